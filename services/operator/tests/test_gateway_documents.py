"""When the documents of services behind an LLMGateway are written."""

from __future__ import annotations

import json
import math
from dataclasses import replace

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_api import names
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, PODS
from samples import IMAGES, raw_service
from shared import document, pods_are_ready, shared_gateway

pytestmark = pytest.mark.looptime


@pytest.mark.slow
async def test_one_write_of_many_config_maps_keeps_the_next_service_waiting_no_longer() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        cluster.server.faults.delay(0.01, times=math.inf, resource=CONFIGMAPS)
        for number in range(40):
            cluster.server.put(raw_service(name=f"model-{number}"))
        await cluster.settle(2)
        cluster.server.put(raw_service())
        await cluster.settle(1)
        assert document(cluster) is not None


async def test_a_description_waits_for_new_gateways_and_restarts_no_engine() -> None:
    async def use_image(number: int, image: str) -> None:
        change = {"spec": {"containers": [{"name": "gateway", "image": image}]}}
        await cluster.user.patch_merge(PODS, NAMESPACE, f"models-llmgateway-{number}", change)
        await cluster.settle(10)

    async def annotate(text: str) -> None:
        change = {"metadata": {"annotations": {names.ANNOTATION_DESCRIPTION: text}}}
        await cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, "chat", change)
        await cluster.settle(10)

    def described() -> object:
        return json.loads((document(cluster) or {}).get("modelDescription", "null"))

    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await use_image(1, "noctaya-gateway:earlier")
        await cluster.user.create(raw_service(), field_manager="user")
        await cluster.settle(10)
        engine = cluster.the(DEPLOYMENTS, "chat")["spec"]["template"]
        assert document(cluster)
        assert described() is None
        template = cluster.the(DEPLOYMENTS, "models-llmgateway")["spec"]["template"]
        await pods_are_ready(cluster, number=2)
        await use_image(2, "mirror.test/" + template["spec"]["containers"][0]["image"])
        await cluster.user.delete(PODS, NAMESPACE, "models-llmgateway-1")
        await cluster.settle(10)
        assert described() == {"sleepAfter": 300}
        await annotate('{"capabilities": ["completion"], "context": 4096, "later": 1}')
        assert described() == {"capabilities": ["completion"], "context": 4096, "sleepAfter": 300}
        await annotate('{"context": "long"}')
        assert described() == {"sleepAfter": 300}
        assert "description is ignored: context: " in json.dumps(cluster.the(LLM_SERVICES, "chat")["status"])
        assert cluster.the(DEPLOYMENTS, "chat")["spec"]["template"] == engine


async def test_a_gateway_that_is_pinned_to_an_earlier_release_gets_no_description() -> None:
    async with Cluster(images=replace(IMAGES, gateway="example.com/gateway:0.6.0")) as cluster:
        await shared_gateway(cluster)
        await cluster.user.create(raw_service(), field_manager="user")
        await cluster.settle(10)
        written = document(cluster)
        assert written
        assert "modelDescription" not in written


@pytest.mark.parametrize("pinned", [False, True])
async def test_a_replicas_room_waits_until_no_gateway_of_an_earlier_release_is_left(*, pinned: bool) -> None:
    def room() -> list[object]:
        written = document(cluster)
        assert written
        return [written.get("concurrency"), written.get("engineRoom")]

    service = raw_service()
    service["spec"].setdefault("scaling", {})["concurrency"] = 3
    service["spec"]["runtime"]["argsOverride"] = ["--max-num-seqs=8"]
    images = replace(IMAGES, gateway="example.com/gateway:0.7.0") if pinned else IMAGES
    async with Cluster(images=images) as cluster:
        await shared_gateway(cluster)
        earlier = {"spec": {"containers": [{"name": "gateway", "image": "noctaya-gateway:earlier"}]}}
        await cluster.user.patch_merge(PODS, NAMESPACE, "models-llmgateway-1", earlier)
        await cluster.user.create(service, field_manager="user")
        await cluster.settle(10)
        assert room() == [None, None]
        await pods_are_ready(cluster, number=2)
        await cluster.user.delete(PODS, NAMESPACE, "models-llmgateway-1")
        await cluster.settle(10)
        assert room() == ([None, None] if pinned else ["3", "8"])


@pytest.mark.parametrize(("release", "engine"), [("0.8.0", None), ("0.9.0", "vllm"), ("0.10.0", "vllm")])
async def test_only_a_gateway_that_knows_priorities_gets_them(release: str, engine: str | None) -> None:
    service, image = raw_service(), f"example.com/gateway:{release}"
    service["spec"]["runtime"]["argsOverride"] = ["--scheduling-policy=priority"]
    async with Cluster(images=replace(IMAGES, gateway=image)) as cluster:
        await shared_gateway(cluster)
        await cluster.user.create(service, field_manager="user")
        await cluster.settle(10)
        written = document(cluster)
        assert written
        assert written.get("enginePriorities") == engine
