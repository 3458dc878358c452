"""Models take turns on one accelerator, with the real KEDA and an operator that can't reach the gateways."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx
import pytest
from noctaya_api import names
from noctaya_apiserver.world import runtime
from noctaya_kit import until
from noctaya_wake import Fleet
from noctaya_wake.answers import lines_of
from noctaya_wake.fleet import DRAINS, HEALTH, IMAGE

MODELS = ("first", "second", "third")
QUESTION = {"model": "stub", "messages": [{"role": "user", "content": "Good morning"}]}
STREAM = {**QUESTION, "stream": True, "max_tokens": 100}
"""Takes some seconds."""
TURN_SECONDS = 300.0
"""A turn that KEDA has not carried out within a minute is tried again a minute later."""
pytestmark = pytest.mark.xdist_group("restarts")


@pytest.fixture
def scarce(one_gateway: Fleet) -> Fleet:
    """One accelerator, and a runtime whose engines take it and finish their answers as vLLM does."""
    one_gateway.node.offer("nvidia.com/gpu", 1)
    one_gateway.api.apply(
        runtime(
            "gpu",
            image=IMAGE,
            family="vllm",
            health={"readiness": HEALTH},
            vendor="nvidia",
            accelerator={"resourceName": "nvidia.com/gpu"},
            lifecycle=DRAINS,
        )
    )
    return one_gateway


def create(fleet: Fleet, *models: str, **scaling: Any) -> None:
    """Services that would keep the accelerator for an hour without turns."""
    for name in models:
        given = {"scaleDownStabilization": "1h", "drainTimeout": "30s", "minRunTime": "0s", **scaling}
        fleet.create(name, scaling=given, runtime={"name": "gpu"})


def ask(fleet: Fleet, name: str) -> None:
    """Ask for an answer, and again when the gateway dies, as clients do."""

    def answered() -> httpx.Response | None:
        (url,) = fleet.gateways(name)
        try:
            return http.post(f"{url}/v1/chat/completions", json=QUESTION)
        except (httpx.NetworkError, httpx.RemoteProtocolError):
            return None

    with httpx.Client(timeout=TURN_SECONDS, trust_env=False) as http:
        answer = until(answered, within=TURN_SECONDS, what=f"an answer of {name}")
    assert answer.status_code == 200, answer.text


def stream(fleet: Fleet, name: str) -> None:
    """Ask for a streamed answer, which must be whole."""
    (url,) = fleet.gateways(name)
    with httpx.stream(
        "POST", f"{url}/v1/chat/completions", json=STREAM, timeout=200, trust_env=False
    ) as answer:
        assert answer.status_code == 200, answer.read()
        lines = lines_of(answer, within=TURN_SECONDS)
        events = [line.removeprefix("data: ") for line in lines if line.startswith("data: ")]
    assert events[-1] == "[DONE]", events[-1]
    assert sum("token" in event for event in events) == STREAM["max_tokens"]


def usage(fleet: Fleet, name: str) -> dict[str, Any]:
    """The ledger of accelerator time in a service's status."""
    return dict(until(lambda: fleet.world().status(name).get("usage"), what=f"the ledger of {name}"))


def gives(fleet: Fleet, name: str) -> bool:
    """Whether a service is to give its accelerator."""
    scaled_object = fleet.world().await_object("keda.sh/v1alpha1/scaledobjects", name)
    return names.ANNOTATION_TURN in scaled_object["metadata"].get("annotations", {})


@pytest.mark.slow
@pytest.mark.timeout(750)
def test_three_models_take_turns_whoever_dies_in_the_middle_of_one(scarce: Fleet) -> None:
    operator = scarce.operators["models"]

    def kill_gateways() -> None:
        for name in MODELS:
            for gateway in scarce.node.containers("models", {names.LABEL_GATEWAY: name}):
                gateway.child.kill()

    def kill_operator() -> None:
        operator.kill()
        operator.start()

    def kill_keda() -> None:
        scarce.keda.kill()
        scarce.keda.start()

    create(scarce, *MODELS, maxWait="1h")
    last = MODELS[0]
    ask(scarce, last)
    since = [usage(scarce, name)["since"] for name in MODELS]
    deaths: dict[str, Callable[[], None]] = {
        "second": kill_operator,
        "third": kill_keda,
        "first": kill_gateways,
    }
    for name, kill in deaths.items():
        with ThreadPoolExecutor() as clients:
            answer = clients.submit(ask, scarce, name)
            # The whole turn can pass while this process stalls.
            until(
                lambda giver=last, answer=answer: gives(scarce, giver) or answer.done(),
                what=f"{last} gives its accelerator",
            )
            kill()
            answer.result()
        last = name
        until(lambda: not any(gives(scarce, name) for name in MODELS), what="nobody is held back", every=0.5)
    assert [scarce.replicas(name) for name in MODELS] == [1, 0, 0]
    until(lambda: "turn" not in scarce.world().status("third"), what="the turn over", every=0.5)

    rates = [{"idle": 1}, {"saved": 1}, {"saved": 1}]
    until(
        lambda: [usage(scarce, name)["accelerators"] for name in MODELS] == rates,
        what="one is counted",
        every=0.5,
    )
    assert [usage(scarce, name)["since"] for name in MODELS] == since
    for name in MODELS:
        assert usage(scarce, name)["acceleratorSeconds"].keys() - {"saved"}, f"{name} held nothing"
    held = {"namespace": "models", "llmservice": "first", "state": "awake"}
    until(lambda: operator.metric("noctaya_operator_accelerators", **held) == 1, what="the metric")

    with ThreadPoolExecutor() as clients:  # a turn cuts no stream
        answers = clients.submit(stream, scarce, "first"), clients.submit(ask, scarce, "second")
        answers[0].result()
        answers[1].result()
