"""1 to N and back: replicas follow demand, and requests go where least is in flight."""

from __future__ import annotations

import pytest
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.scene import WAKE_SECONDS, Scene

SCALE_OUT_SECONDS = 180


@pytest.mark.long
@pytest.mark.release
def test_e7_g7_streams_scale_out_new_requests_go_to_free_replicas_and_all_go_to_zero(scene: Scene) -> None:
    client = scene.deploy(runtime=scene.runtime(**SLOW), scaling={"max": 3, "target": 2})
    # A gateway knows by its own requests which replica is busy: all of these go to the first one.
    first = [client.stream(tokens=LONG)]
    first[0].await_tokens(within=WAKE_SECONDS)
    first += scene.stream_everywhere(client, count=5, tokens=LONG)
    for stream in first:
        stream.await_tokens()
    scene.until(
        lambda: len(scene.ready_pods("backend")) == 3, within=SCALE_OUT_SECONDS, what="three replicas ready"
    )
    scene.await_known(3)
    busy = {pod for pod in scene.ready_pods("backend") if scene.stub(pod)["running"]}
    free = set(scene.ready_pods("backend")) - busy
    assert free, "all replicas were busy before they were ready"
    # With the streams' prompt these would be one conversation, which may stay on a replica with one stream.
    answers = [client.ask(messages=[{"role": "user", "content": ""}]) for _ in range(2 * scene.gateways)]
    assert {answer.status for answer in answers} == {200}
    assert {answer.pod for answer in answers} <= free
    assert all(stream.running for stream in first), "the busy replica was not busy for long enough"
    scene.hurry(*busy)
    ended = [stream.result(120) for stream in first]
    assert all(seen.whole and seen.tokens == LONG for seen in ended), ended
    scene.await_zero()
