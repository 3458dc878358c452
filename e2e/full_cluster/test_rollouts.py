"""Gateways and backends that leave while streams run: nothing is cut."""

from __future__ import annotations

import pytest
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic

STREAMS = 50


@pytest.mark.long
@pytest.mark.release
def test_g8_fifty_streams_survive_the_end_of_their_gateways_then_of_their_backend(scene: Scene) -> None:
    client = scene.deploy(
        runtime=scene.runtime(**SLOW), scaling={"target": 200, "max": 1, "drainTimeout": "3m"}
    )
    streams = [client.stream(tokens=LONG) for _ in range(STREAMS)]
    for stream in streams:
        stream.await_tokens(within=WAKE_SECONDS)
    with Traffic(client, clients=2, tokens=1) as traffic:
        before = set(scene.ready_pods("gateway"))
        scene.change(endpoint={"coldStart": {"heartbeatInterval": "700ms"}})
        scene.until(
            lambda: len(now := scene.ready_pods("gateway")) == scene.gateways and not before & set(now),
            within=240,
            what="new gateways",
        )
        assert all(stream.running for stream in streams), "the streams ended before the rollout did"
        old = scene.replica()
        scene.delete_pod(old)
        scene.await_another("backend", old)
        scene.until(lambda: client.ask().pod not in ("", old), within=60, what="another replica answers")
        assert all(stream.running for stream in streams), "the streams ended before their backend did"
        scene.hurry(old, *scene.ready_pods("backend"))
        ended = [stream.result(120) for stream in streams]
        traffic.stop_and_check(at_least=20)
    assert [seen for seen in ended if not (seen.whole and seen.tokens == LONG)] == []


@pytest.mark.long
@pytest.mark.release
def test_g8_an_edit_that_replaces_gateways_and_engine_loses_no_waiting_request(scene: Scene) -> None:
    scaling = {"max": 1, "concurrency": 1, "drainTimeout": "15s"}
    client = scene.deploy(runtime=scene.runtime(**SLOW), scaling=scaling)
    scene.await_answer()
    before = set(scene.ready_pods("gateway"))
    backlog = [client.stream(tokens=3) for _ in range(STREAMS)]
    scene.change(scaling=scaling | {"concurrency": 2})
    scene.runtime(STUB_TOKEN_DELAY="1900ms")
    scene.until(lambda: not before & set(scene.ready_pods("gateway")), within=240, what="new gateways")
    assert any(stream.running for stream in backlog), "the backlog ended before the rollout did"
    assert [seen for stream in backlog if not (seen := stream.result(420)).whole] == []
