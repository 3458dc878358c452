"""Clocks that are wrong by more than a lease lasts: nothing stops, timelines of cold starts are right."""

from __future__ import annotations

from datetime import datetime
from itertools import pairwise

import pytest
from noctaya_api import names
from noctaya_kit import during
from noctaya_scenarios.clocks import shiftable_clocks
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.release import NAMESPACE, OPERATOR
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.turns import Turns

pytestmark = [pytest.mark.fault, pytest.mark.release]

SKEW = 90
"""Seconds: six times the length of a lease, nine times what a silent gateway is remembered for."""
LEASE_SECONDS = 15
SLACK = 5.0
"""What the operator sees for itself is as late as a pass."""
MOMENTS = ("requested", "kedaTold", "replicasWritten", "scheduled", "started", "ready", "firstByte")


def assert_right_timeline(scene: Scene, waited: float) -> None:
    """In order, whole, and no longer than the client waited."""
    record = scene.await_activation()
    moments = [datetime.fromisoformat(record[name]) for name in MOMENTS if name in record]
    assert all(earlier <= later for earlier, later in pairwise(moments)), record
    assert (moments[-1] - moments[0]).total_seconds() <= waited + SLACK, record


@pytest.mark.long
def test_t1_gateway_and_scaler_with_wrong_clocks_keep_a_busy_model_and_tell_the_right_time(
    lab: Lab, scene: Scene
) -> None:
    client = scene.deploy(runtime=scene.runtime(**SLOW))
    deployments = (names.gateway_name("chat"), names.scaler_name("chat"))
    with shiftable_clocks(lab, scene.namespace, *deployments) as shift:
        scene.await_idle()
        shift(scene.ready_pods("gateway")[0], SKEW)
        shift(scene.ready_pods("scaler")[0], -SKEW)
        streams = scene.stream_everywhere(client, tokens=LONG)
        for stream in streams:
            stream.await_tokens(within=WAKE_SECONDS)
        first = streams[0]
        assert_right_timeline(scene, first.first_token_at - first.sent_at)
        during(lambda: scene.replicas() == 1, seconds=20, what="the busy model stays up")
        scene.hurry(scene.replica())
        ended = [stream.result(120) for stream in streams]
        assert all(seen.whole and seen.tokens == LONG for seen in ended), ended


@pytest.mark.alone
def test_t1_an_operator_with_a_wrong_clock_leads_on_and_takes_no_lease_that_holds(
    lab: Lab, scene: Scene, turns: Turns
) -> None:
    client = scene.deploy(scaling={"scaleDownStabilization": "20s"})  # until the operator has seen it ready
    with turns.alone(), shiftable_clocks(lab, NAMESPACE, OPERATOR) as shift:
        leader = lab.await_operators()
        (other,) = set(lab.operators()) - {leader}
        shift(other, SKEW)
        during(lambda: lab.leader() == leader, seconds=LEASE_SECONDS + 5, what=f"{leader} leads on")
        shift(other, 0)
        shift(leader, SKEW)
        scene.await_idle()
        seen = client.stream(tokens=5).result(WAKE_SECONDS)
        assert seen.whole, seen
        assert_right_timeline(scene, seen.first_token_at - seen.sent_at)
        assert lab.leader() == leader
    lab.await_operators()
