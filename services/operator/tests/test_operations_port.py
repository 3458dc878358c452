"""Gateways with an operations port: what is rendered, and that the operator asks each Pod at its own port."""

from __future__ import annotations

import json

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import PODS
from noctaya_operator.render.shared_gateway import render_gateway
from noctaya_operator.settings import load_settings
from shared import Anything, documents, leads_to, pods_are_ready, raw_gateway, shared_gateway

PORT = {"name": "operations", "containerPort": 8081, "protocol": "TCP"}
ID = "0af7651916cd43dd8448eb211c80319c"


def rendered(defaults: Defaults, **spec: int) -> dict[tuple[str, str], Object]:
    objects = render_gateway(LLMGateway.model_validate(raw_gateway(**spec)), defaults, ())
    return {(each.object["kind"], each.object["metadata"]["name"]): each.object for each in objects}


@pytest.mark.parametrize(
    ("default", "spec"), [(0, {"operationsPort": 8081}), (8081, {}), (9000, {"operationsPort": 8081})]
)
def test_only_the_gateways_pods_change_and_no_service_exposes_the_port(
    default: int, spec: dict[str, int]
) -> None:
    before, after = rendered(Defaults()), rendered(Defaults(gateway_operations_port=default), **spec)
    assert "operations" not in json.dumps(list(before.values())).lower()
    pod = after["Deployment", "models-llmgateway"]["spec"]["template"]
    (container,) = pod["spec"]["containers"]
    assert container["ports"].pop() == PORT
    assert container["env"].pop() == {"name": "NOCTAYA_OPERATIONS_LISTEN_ADDR", "value": ":8081"}
    assert pod["metadata"]["annotations"].pop("serving.noctaya.io/operations-port") == "8081"
    assert after == before


@pytest.mark.parametrize("port", ["80", "8080", "9090", "65536"])
def test_the_flag_refuses_a_port_that_gateways_can_not_use(
    port: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as exited:
        load_settings([f"--gateway-operations-port={port}"])
    assert exited.value.code == 1
    assert "--gateway-operations-port (NOCTAYA_GATEWAY_OPERATIONS_PORT): " in capsys.readouterr().err


async def give_port(cluster: Cluster, pod: str) -> None:
    container = {"name": "gateway", "ports": [{"name": "http", "containerPort": 8080}, PORT]}
    await cluster.user.patch_merge(PODS, NAMESPACE, pod, {"spec": {"containers": [container]}})
    await cluster.settle()


def tells_of_activation(cluster: Cluster, url: str) -> None:
    now = cluster.now().isoformat()
    cluster.progress[url] = json.dumps({"now": now, "activations": [{"id": ID, "requested": now}]}).encode()


@pytest.mark.looptime
async def test_old_and_new_pods_of_a_rollout_both_confirm_a_new_service() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await pods_are_ready(cluster, number=2)
        await give_port(cluster, "models-llmgateway-2")
        asked: set[str] = set()

        def answer(address: str) -> bytes:
            asked.add(address)
            files = documents(cluster).items()
            revisions = {name.removesuffix(".revision"): text for name, text in files if "revision" in name}
            return json.dumps({"services": [], "revisions": revisions}).encode()

        cluster.progress = {}
        for address in ("10.1.0.1:8080", "10.1.0.2:8081"):
            url = f"http://{address}/noctaya/services"
            cluster.progress = Anything(url, lambda address=address: answer(address), cluster.progress)
        await cluster.service()
        await cluster.settle(10)
        assert asked == {"10.1.0.1:8080", "10.1.0.2:8081"}
        assert leads_to(cluster) == "models"

        cluster.progress = {}
        tells_of_activation(cluster, "http://10.1.0.2:8081/noctaya/activations?service=team/chat")
        await cluster.scale(1)
        assert cluster.status()["lastActivation"]["id"] == ID


@pytest.mark.looptime
async def test_a_services_own_gateway_is_asked_for_activations_at_its_operations_port() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.gateway_pod(address="10.0.0.9")
        await give_port(cluster, "chat-gateway-x")
        tells_of_activation(cluster, "http://10.0.0.9:8081/noctaya/activations")
        await cluster.scale(1)
        assert cluster.status()["lastActivation"]["id"] == ID
