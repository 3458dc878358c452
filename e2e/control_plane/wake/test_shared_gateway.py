"""Several models behind one LLMGateway with the real KEDA, and the way of one in and out of it."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import TYPE_CHECKING

import httpx
import pytest
from noctaya_api import names
from noctaya_kit import Object, until
from noctaya_wake import Fleet, container
from noctaya_wake.answers import lines_of

if TYPE_CHECKING:
    from openai import OpenAI

MODELS = ("blue", "red")
SCALED = "keda.sh/v1alpha1/scaledobjects"
MOVE_SECONDS = 240.0
"""The operator can't ask Pods here, so it waits until their kubelet must have told them."""
pytestmark = pytest.mark.xdist_group("moves")


def wake_at_one_url(fleet: Fleet) -> None:
    """See that no model has a gateway of its own, and wake each through the LLMGateway."""
    world = fleet.world()
    for name in MODELS:
        world.await_object(SCALED, name, within=MOVE_SECONDS)
        assert world.get("apps/v1/deployments", f"{name}-gateway") is None
    with official_client(fleet, "all") as client:
        for name in MODELS:
            assert fleet.replicas(name) == 0
            answer = client.chat.completions.create(model=name, messages=[{"role": "user", "content": "Hi"}])
            assert (answer.model, bool(answer.choices[0].message.content)) == (name, True)


def move_the_operations_pages(fleet: Fleet) -> None:
    """Give the running LLMGateway an operations port. After the rollout, only that port lists services."""
    namespace = fleet.world().namespace
    path = f"/apis/{names.API_VERSION}/namespaces/{namespace}/llmgateways/all"
    fleet.api.merge(path, {"spec": {"operationsPort": 8081}})

    def rolled_out() -> container.Container | None:
        pods = list(
            fleet.node.containers(namespace, {names.LABEL_LLMGATEWAY: "all", names.LABEL_GATEWAY: ""})
        )
        return pods[0] if len(pods) == 1 and 8081 in pods[0].ports else None

    pod = until(rolled_out, within=MOVE_SECONDS, what="a gateway with an operations port")
    with httpx.Client(trust_env=False, timeout=60) as http:
        assert http.get(f"http://{pod.address(names.GATEWAY_PORT)}{names.PATH_SERVICES}").status_code == 404
        listed = http.get(f"http://{pod.address(8081)}{names.PATH_SERVICES}").json()["services"]
    assert {service["name"] for service in listed} == set(MODELS)


@pytest.mark.slow
@pytest.mark.timeout(750)
@pytest.mark.release
def test_models_wake_at_one_url_and_no_request_fails_while_they_leave_it_and_come_back(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Who has found a gateway's address must still reach it, as in a cluster.
    monkeypatch.setitem(container.QUICK, names.ENV_LAME_DUCK, "5s")
    api, world = fleet.api, fleet.world()
    alone = {"matchExpressions": [{"key": "alone", "operator": "DoesNotExist"}]}
    api.create(
        {
            "apiVersion": names.API_VERSION,
            "kind": names.LLMGATEWAY_KIND,
            "metadata": {"name": "all", "namespace": world.namespace},
            "spec": {"serviceSelector": alone},
        }
    )
    for name in MODELS:
        fleet.create(name, scaling={"drainTimeout": "40s", "scaleDownStabilization": "10s"})
    wake_at_one_url(fleet)
    fleet.node.extra["blue"]["STUB_STARTUP_DELAY"] = "12s"
    assert stream(fleet, "red") == ""
    engines = [engine.pod for engine in fleet.engines("red")]

    stopping, outcomes = threading.Event(), list[str]()

    def ask_on() -> None:
        while not stopping.wait(0.1):
            outcomes.append(stream(fleet, "red"))

    with ThreadPoolExecutor(3) as clients:
        try:
            for _ in range(2):
                clients.submit(ask_on)
            for label, gateway in (("yes", None), (None, "all")):
                until(lambda: fleet.replicas("blue") == 0, within=MOVE_SECONDS, what="a sleeping service")
                cold = clients.submit(stream, fleet, "blue")
                until(lambda: fleet.replicas("blue") == 1, what="a cold request that is held")
                for name in MODELS:
                    api.merge(world.path(name), {"metadata": {"labels": {"alone": label}}})
                for name in MODELS:
                    scaler = f"{gateway}-llmgateway-scaler" if gateway else f"{name}-scaler"
                    until(
                        lambda name=name, gateway=gateway, scaler=scaler: (
                            world.status(name).get("gateway") == gateway
                            and scalers(world.get(SCALED, name)) == [scaler]
                        ),
                        within=MOVE_SECONDS,
                        what=f"{name} served by {gateway or 'a gateway of its own'}",
                        every=0.5,
                    )
                assert cold.result() == ""
        finally:
            stopping.set()
    assert set(outcomes) == {""}
    assert [engine.pod for engine in fleet.engines("red")] == engines, "the engine was started anew"

    move_the_operations_pages(fleet)


def stream(fleet: Fleet, service: str) -> str:
    """Ask at a service's own URL for a stream; what went wrong, empty for nothing."""
    question = {"model": service, "stream": True, "max_tokens": 30}
    question["messages"] = [{"role": "user", "content": "Hi"}]
    host = f"{service}.models.svc"
    url = f"http://{fleet.node.resolve(host, names.SERVICE_PORT)}/v1/chat/completions"
    try:
        with (
            httpx.Client(trust_env=False, timeout=200, verify=False) as http,  # loads no authorities
            http.stream("POST", url, json=question, headers={"Host": host}) as answer,
        ):
            text = "\n".join(lines_of(answer))
    except httpx.HTTPError as error:
        return repr(error)
    whole = answer.is_success and "[DONE]" in text and '"error"' not in text
    return "" if whole else f"{answer.status_code} {text[-300:]}"


@contextmanager
def official_client(fleet: Fleet, service: str) -> Iterator[OpenAI]:
    """A client of a Service, which tries nothing twice."""
    from openai import OpenAI  # It would cost each worker 1.6 s, and only a release runs the test.

    address = until(lambda: fleet.node.resolve(f"{service}.models.svc", names.SERVICE_PORT), what=service)
    with (
        httpx.Client(trust_env=False, timeout=120) as http,
        OpenAI(base_url=f"http://{address}/v1", api_key="none", http_client=http, max_retries=0) as client,
    ):
        yield client


def scalers(scaled_object: Object | None) -> list[str]:
    """Whom KEDA asks."""
    triggers = (scaled_object or {"spec": {"triggers": []}})["spec"]["triggers"]
    return [trigger["metadata"]["scalerAddress"].partition(".")[0] for trigger in triggers]
