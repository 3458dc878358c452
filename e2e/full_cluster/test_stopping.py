"""A stopped replica gives its accelerator back with its last answer."""

from __future__ import annotations

import time

import pytest
from noctaya_scenarios.manifests import LONG, SLOW
from noctaya_scenarios.scene import WAKE_SECONDS, ZERO_SECONDS, Scene

pytestmark = pytest.mark.release

GONE_SECONDS = 100.0
"""A third of `drainTimeout`. 5 s are promised; the rest is for a kubelet on a machine that is overloaded."""
DRAIN = {"drainTimeout": "300s", "scaleDownStabilization": "10s"}
TOKENS = 20
"""Of a stream that goes on, a token a second, after its replica was stopped."""
IN_A_ROW = 5
"""Answers of the new replica. Each gateway learns by itself that the old replica leaves."""


def seconds_to_go(scene: Scene, pod: str, *, name: str = "vllm") -> float:
    """How long a Pod that is stopped is still there."""

    def found() -> dict[str, bool]:
        return {each["metadata"]["name"]: "deletionTimestamp" in each["metadata"] for each in pods()}

    def pods() -> list[dict[str, dict[str, str]]]:
        return scene.pods("backend", name)

    scene.until(lambda: found().get(pod, True), within=ZERO_SECONDS, what=f"{pod} is stopped")
    began = time.monotonic()
    scene.until(lambda: pod not in found(), within=ZERO_SECONDS, what=f"{pod} is gone")
    return time.monotonic() - began


def test_an_idle_replica_is_gone_at_once_and_a_busy_one_with_its_last_answer(scene: Scene) -> None:
    # Its Service gives every Pod that wants such variables a VLLM_PORT, with which vLLM doesn't start.
    client = scene.deploy("vllm", runtime=scene.runtime(vllm=True, **SLOW), scaling=DRAIN)
    first = client.ask(tokens=1, within=WAKE_SECONDS)
    assert first.status == 200
    idle = seconds_to_go(scene, first.pod)
    print(f"an idle replica was gone after {idle:.1f} s")
    assert idle < GONE_SECONDS

    stream = client.stream(tokens=LONG)
    stream.await_tokens(within=WAKE_SECONDS)
    busy = scene.replica("vllm")
    scene.delete_pod(busy)
    # At first it still takes requests, and finishes them. Then it refuses them, and gets none.
    answers = [client.ask(within=WAKE_SECONDS) for _ in range(IN_A_ROW)]
    while stream.running and busy in {answer.pod for answer in answers[-IN_A_ROW:]}:
        answers.append(client.ask(within=WAKE_SECONDS))
    assert {answer.status for answer in answers} == {200}
    assert stream.running, "the stopped replica got requests until its drain was over"
    scene.hurry(busy)
    seen = stream.result(120)
    assert seen.whole
    assert seen.tokens == LONG
    ended = seconds_to_go(scene, busy)
    print(f"a busy replica was gone {ended:.1f} s after its last answer")
    assert ended < GONE_SECONDS


@pytest.mark.parametrize("engine", ["", "sglang"])
def test_an_engine_that_can_not_be_told_to_finish_is_stopped_when_it_is_idle(
    scene: Scene, engine: str
) -> None:
    """One breaks its answers off at SIGTERM, the other looks for it every 5 s."""
    family = engine or "custom"
    runtime = scene.runtime(
        spec={"family": family, "lifecycle": {"shell": True}},
        STUB_ENGINE=engine,
        STUB_TOKEN_DELAY="1s",
    )
    client = scene.deploy("other", runtime=runtime, scaling=DRAIN)
    first = client.ask(tokens=1, within=WAKE_SECONDS)
    assert first.status == 200
    idle = seconds_to_go(scene, first.pod, name="other")
    print(f"an idle replica of {family} was gone after {idle:.1f} s")
    assert idle < GONE_SECONDS

    keeper = client.stream(tokens=LONG)  # the short stream could end before the kubelet reports the Pod ready
    keeper.await_tokens(within=WAKE_SECONDS)
    busy = scene.replica("other")
    stream = client.stream(tokens=TOKENS)
    stream.await_tokens(within=WAKE_SECONDS)
    keeper.leave()
    scene.delete_pod(busy)
    seen = stream.result(120)
    assert seen.whole
    assert seen.tokens == TOKENS
    ended = seconds_to_go(scene, busy, name="other")
    print(f"a busy replica of {family} was gone {ended:.1f} s after its last answer")
    assert ended < GONE_SECONDS
