"""The API server goes away and comes back: the operator stays, and goes on by itself."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from noctaya_apiserver import ControlPlane
from noctaya_apiserver.noctaya import new_namespace
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import World
from noctaya_kit import during, until

pytestmark = [pytest.mark.slow, pytest.mark.release]
RECOVERY = 150.0
"""Seconds. Controllers and stand-ins have to come back as well, each after up to half a minute."""

Start = Callable[..., OperatorProcess]


def test_operators_started_before_and_during_an_outage_go_on_after_it(
    workshop: ControlPlane, bench: World, start_operator: Start
) -> None:
    early = start_operator()
    bench.create()
    bench.await_condition("AutoscalingReady", "True", "ScaledObjectApplied")
    other = World(bench.api, new_namespace(bench.api))
    other.create()

    workshop.stop_apiserver()
    late = start_operator(namespace=other.namespace, ready=False)
    # Long enough for every watch to fail and to be tried again some times.
    during(lambda: early.child.running and not late.ready(), seconds=3.0, what="both operators wait")
    workshop.start_apiserver()

    bench.create("after")
    bench.await_condition("AutoscalingReady", "True", "ScaledObjectApplied", "after", within=RECOVERY)
    other.await_condition("AutoscalingReady", "True", "ScaledObjectApplied", within=RECOVERY)
    until(lambda: early.ready() and late.ready(), within=RECOVERY, what="readiness")
    until(lambda: early.metric("workqueue_depth") == 0, what="an empty queue")
