"""What Noctaya is for, with the real KEDA: a request wakes a model, silence puts it to sleep."""

from __future__ import annotations

import httpx
import pytest
from noctaya_api import names
from noctaya_apiserver.keda_stand_in import scale
from noctaya_kit import Object, until
from noctaya_wake import Fleet
from noctaya_wake.answers import lines_of

CHAT = {"model": "stub", "messages": [{"role": "user", "content": "Good morning"}]}
ENDLESS = {**CHAT, "stream": True, "max_tokens": 1_000_000}
"""Lasts until the client leaves, so the model is in use for as long as the test looks at it."""

FORCED = names.ANNOTATION_KEDA_FORCE_ACTIVATION
pytestmark = pytest.mark.xdist_group("wake")


@pytest.mark.timeout(500)  # 30 s on two idle cores
def test_a_request_wakes_a_sleeping_service_and_silence_puts_it_back_to_sleep(reachable: Fleet) -> None:
    fleet = reachable
    fleet.create("chat")
    first, second = fleet.gateways("chat")
    assert fleet.replicas("chat") == 0
    assert not fleet.engines("chat")

    with (
        httpx.Client(trust_env=False, timeout=120) as client,
        client.stream("POST", f"{first}/v1/chat/completions", json=ENDLESS) as stream,
    ):
        assert stream.status_code == 200, stream.read()
        lines = lines_of(stream)  # the connection closes with its last reference
        assert any("token0" in line for line in lines)
        assert fleet.replicas("chat") == 1
        (engine,) = fleet.engines("chat")
        answer = client.post(f"{second}/v1/chat/completions", json=CHAT)
        assert answer.json()["choices"][0]["message"]["content"].startswith("token0 token1")

    until(lambda: fleet.replicas("chat") == 0, what="no replica wanted")
    until(lambda: not engine.child.running, what="the engine's process gone")
    assert not fleet.engines("chat")

    # Its requests and tokens outlast one gateway, and those of the other are not counted again.
    before = stored_traffic(fleet, requests=2)
    next(fleet.node.containers("models", {names.LABEL_GATEWAY: "chat"})).child.kill()
    (new,) = until(lambda: {*fleet.gateways("chat")} - {first, second}, what="a restarted gateway")
    used = httpx.post(f"{new}/v1/chat/completions", json=CHAT, trust_env=False, timeout=120).json()["usage"]
    after = stored_traffic(fleet, requests=3)
    assert after["inputTokens"] == before["inputTokens"] + used["prompt_tokens"]
    assert after["outputTokens"] == before["outputTokens"] + used["completion_tokens"]


@pytest.mark.release
@pytest.mark.timeout(500)
def test_a_scale_in_takes_the_idle_replica_and_leaves_the_long_answer(
    reachable: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    def costly() -> list[str]:
        pods = fleet.api.items("/api/v1/namespaces/models/pods", labelSelector=names.LABEL_RUNTIME)
        metadata = [pod["metadata"] for pod in pods]
        cost = names.ANNOTATION_POD_DELETION_COST
        return [each["name"] for each in metadata if cost in each.get("annotations", {})]

    fleet = reachable
    monkeypatch.setattr(fleet.node, "reachable_engines", True)
    fleet.create("chat", scaling={"max": 2, "scaleDownStabilization": "1h"})
    url, _ = fleet.gateways("chat")
    with httpx.stream(
        "POST", f"{url}/v1/chat/completions", json=ENDLESS, trust_env=False, timeout=120
    ) as stream:
        lines = lines_of(stream)
        assert any("token0" in line for line in lines)
        (answering,) = fleet.engines("chat")
        scale(fleet.api, namespace="models", deployment="chat", replicas=2)
        until(lambda: fleet.world().status("chat").get("replicas") == 2, what="two ready replicas")
        (idle,) = [engine for engine in fleet.engines("chat") if engine is not answering]
        assert len(until(costly, within=60, what="a cost for the replica that answers")) == 1

        scale(fleet.api, namespace="models", deployment="chat", replicas=1)
        until(lambda: not idle.child.running, what="the idle replica gone")
        assert fleet.engines("chat") == [answering]
        assert costly()


@pytest.mark.slow
@pytest.mark.timeout(500)
def test_a_request_that_meets_the_scale_to_zero_is_answered(one_gateway: Fleet) -> None:
    fleet = one_gateway
    fleet.node.extra["chat"]["STUB_STALL_AFTER"] = "1"
    fleet.create("chat", scaling={"drainTimeout": "2m"})
    (url,) = fleet.gateways("chat")
    outlasts_the_hook = {**ENDLESS, "max_tokens": 100}

    with httpx.stream(
        "POST", f"{url}/v1/chat/completions", json=outlasts_the_hook, trust_env=False, timeout=120
    ) as stream:
        lines = lines_of(stream)
        assert any("token0" in line for line in lines)
        (engine,) = fleet.engines("chat")
        control = f"http://{engine.address(8000)}/control"
        httpx.post(control, json={"stallAfter": None}, trust_env=False, timeout=120).raise_for_status()
        # KEDA writes this when it has polled just before the request came.
        scale = "/apis/apps/v1/namespaces/models/deployments/chat/scale"
        fleet.api.merge(scale, {"spec": {"replicas": 0}})
        events = list(filter(None, lines))

    assert events[-1] == "data: [DONE]"
    assert any("token99" in event for event in events)
    until(lambda: not engine.child.running, what="the engine's process gone")


@pytest.mark.timeout(500)
def test_a_pinned_service_starts_while_its_scaler_can_not_be_reached(fleet: Fleet) -> None:
    fleet.create("chat")
    fleet.gateways("chat")
    world = fleet.world()
    world.await_object("keda.sh/v1alpha1/scaledobjects", "chat")
    until(lambda: scaled_object(fleet).get("status", {}).get("hpaName"), what="KEDA made its HPA")
    fleet.keda.scalers_reachable = False
    for scaler in fleet.node.containers("models", {names.LABEL_SCALER: "chat"}):
        scaler.child.kill()
    assert fleet.replicas("chat") == 0

    pinned = {"metadata": {"annotations": {names.ANNOTATION_KEEP: "awake"}}}
    fleet.api.merge(world.path("chat"), pinned)
    until(lambda: fleet.replicas("chat") == 1, what="a replica wanted")
    until(
        lambda: FORCED not in scaled_object(fleet)["metadata"].get("annotations", {}),
        what="KEDA is forced no longer",
    )
    assert fleet.replicas("chat") == 1


def stored_traffic(fleet: Fleet, *, requests: int) -> Object:
    """The sums in the service's status, once they have so many requests."""

    def look() -> Object | None:
        total = fleet.world().status("chat").get("usage", {}).get("traffic", {}).get("total", {})
        return total if total.get("requests") == requests else None

    return until(look, within=120, what=f"{requests} stored requests")


def scaled_object(fleet: Fleet) -> Object:
    """KEDA's object of the service."""
    return fleet.api.get("/apis/keda.sh/v1alpha1/namespaces/models/scaledobjects/chat")
