"""A deleted LLMGateway serves its members until they have moved, however it is deleted."""

from __future__ import annotations

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_operator.kinds import LLM_GATEWAYS, LLM_SERVICES
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, SECRETS, SERVICES
from samples import raw_service
from shared import leads_to, raw_gateway
from workloads import playing

pytestmark = pytest.mark.looptime

KINDS = (DEPLOYMENTS, SERVICES, CONFIGMAPS, SECRETS)


def shared_objects(cluster: Cluster) -> set[str]:
    found = (obj["metadata"] for kind in KINDS for obj in cluster.server.all(kind, NAMESPACE))
    return {metadata["uid"] for metadata in found if metadata["name"].startswith("models")}


async def members(cluster: Cluster, *services: str) -> None:
    await cluster.user.create(raw_gateway(), field_manager="user")
    for name in services:
        await cluster.user.create(raw_service(name=name), field_manager="user")
    await cluster.until(lambda: all(cluster.found(SERVICES, name) for name in services))
    await cluster.settle(10)


@pytest.mark.parametrize("propagation", ["Foreground", "Background"])
async def test_members_move_first_and_nothing_is_left(propagation: str) -> None:
    async with playing() as (cluster, workloads):
        await members(cluster, "chat", "code")
        before = shared_objects(cluster)
        await cluster.stop()
        await cluster.user.delete(LLM_SERVICES, NAMESPACE, "code", propagation=propagation)
        await cluster.user.delete(LLM_GATEWAYS, NAMESPACE, "models", propagation=propagation)
        await cluster.settle(40)
        cluster.forget_requests()
        cluster.start()
        for _ in range(50):
            assert workloads.keys_at("chat"), "a Pod serves the clients"
            assert shared_objects(cluster) == before
            await cluster.settle(2)
        assert leads_to(cluster) == "chat"
        applied = [write for write in cluster.writes() if write.resource == DEPLOYMENTS]
        assert len(applied) <= 2, "the operator does not fight the garbage collector"
        await cluster.until(lambda: not cluster.found(LLM_GATEWAYS, "models") and not shared_objects(cluster))


async def test_objects_of_an_earlier_release_get_their_other_owners() -> None:
    async with playing() as (cluster, workloads):
        await members(cluster, "chat")
        await cluster.stop()
        for kind in KINDS:
            for obj in cluster.server.all(kind, NAMESPACE):
                del obj["metadata"]["ownerReferences"][1:]
                cluster.server.put(obj)
        await cluster.restart()
        await cluster.user.delete(LLM_GATEWAYS, NAMESPACE, "models", propagation="Foreground")
        for _ in range(20):
            await cluster.settle(2)
            assert workloads.keys_at("chat")


async def test_a_gateway_outlives_its_members_and_few_of_them_own_it() -> None:
    services = [f"model-{number}" for number in range(5)]
    async with playing() as (cluster, _):
        await members(cluster, *services)
        before = shared_objects(cluster)
        assert len(cluster.the_deployment("models-llmgateway")["metadata"]["ownerReferences"]) == 4
        for name in services:
            await cluster.user.delete(LLM_SERVICES, NAMESPACE, name, propagation="Foreground")
        await cluster.settle(20)
        assert (cluster.names_of(LLM_SERVICES), shared_objects(cluster)) == ([], before)


async def test_nothing_is_left_when_the_finalizer_is_removed_by_hand() -> None:
    async with playing() as (cluster, _):
        await members(cluster, "chat")
        cluster.server.remove(LLM_GATEWAYS, NAMESPACE, "models")
        await cluster.until(lambda: not shared_objects(cluster))
