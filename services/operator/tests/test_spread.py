"""First downloads spread over the fixed GPU nodes."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_operator.facts.engine_nodes import preferred_nodes
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.objects import deleting
from noctaya_operator.kube.resources import JOBS
from samples import raw_service
from test_cache_nodes import HOSTNAME, JOB, UNPLACED, put_hami_node, put_node
from world import Node, World, simulated

PREWARMED = {"prewarm": True}
HOST_PATH = {"prewarm": True, "strategy": "HostPath"}


def two_nodes(**options: Any) -> World:
    """Make a cluster whose scheduler would put every download on the node `a`."""
    return World([Node("a", zone="a", is_preferred=True), Node("b", zone="b")], traffic=False, **options)


async def deploy(world: World, name: str, **spec: Any) -> str:
    """Create a service, and name the node of its finished download."""
    await world.create(name, **spec)
    await world.until(lambda: world.status(name)["prewarm"]["state"] == "Complete", within=300)
    return world.status(name)["prewarm"]["node"]


@pytest.mark.parametrize(
    ("cache", "storage"), [(PREWARMED, "local"), (PREWARMED, "zonal"), (HOST_PATH, "local")]
)
@simulated
async def test_models_that_come_one_after_another_alternate(cache: dict[str, Any], storage: str) -> None:
    async with two_nodes(storage=storage) as world:
        nodes = [await deploy(world, f"model-{number}", cache=cache) for number in range(4)]
        assert nodes == ["a", "b", "a", "b"]


@simulated
async def test_thirty_models_at_once_spread_by_gpus_while_the_watches_lag() -> None:
    async with World([Node("a", is_preferred=True), Node("b", gpus=2)], traffic=False) as world:
        for kind in ("Job", "Pod", "PersistentVolumeClaim"):
            world.delay_watches(kind, 20)
        for number in range(30):
            service = raw_service(name=f"model-{number}", cache=PREWARMED)
            await world.user.create(service, field_manager="user")
        await world.settle(5)
        first_choices = Counter(preferred_nodes(job)[0] for job in world.server.all(JOBS, NAMESPACE))
        assert first_choices == {"a": 10, "b": 20}


@simulated
async def test_a_cache_that_outlives_its_service_does_not_count() -> None:
    async with two_nodes(storage="local") as world:
        assert await deploy(world, "old", cache=PREWARMED | {"retain": True}) == "a"
        world.server.remove(LLM_SERVICES, NAMESPACE, "old")
        assert await deploy(world, "new", cache=PREWARMED) == "a"


@pytest.mark.parametrize("cause", ["deleted Job", "other weights"])
@simulated
async def test_a_second_download_returns_to_its_directory(cause: str) -> None:
    async with two_nodes() as world:
        await deploy(world, "old", cache=HOST_PATH)
        assert await deploy(world, "chat", cache=HOST_PATH | {"replace": True}) == "b"
        world.server.remove(LLM_SERVICES, NAMESPACE, "old")
        before = world.status()["prewarm"]["startedAt"]
        if cause == "deleted Job":
            world.server.remove(JOBS, NAMESPACE, JOB)
        else:
            await world.change(model={"source": {"uri": "hf://org/other"}})
        await world.settle(60)
        assert world.status()["prewarm"]["startedAt"] != before
        assert world.status()["prewarm"]["node"] == "b"


@pytest.mark.parametrize("kind", ["preferred", "required"])
@simulated
async def test_the_owners_affinity_wins(kind: str) -> None:
    term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": ["b"]}]}
    terms = [{"weight": 1, "preference": term}] if kind == "preferred" else {"nodeSelectorTerms": [term]}
    affinity = {"nodeAffinity": {f"{kind}DuringSchedulingIgnoredDuringExecution": terms}}
    async with two_nodes() as world:
        world.allow_pod_templates()
        await world.restart()
        assert (
            await deploy(world, "chat", cache=PREWARMED, podTemplate={"spec": {"affinity": affinity}}) == "b"
        )


@pytest.mark.looptime
async def test_a_job_without_a_node_counts_in_other_namespaces() -> None:
    async with Cluster() as cluster:
        put_node(cluster, "a", gpus=1)
        put_node(cluster, "b", gpus=1)
        await cluster.service(namespace="other", cache=PREWARMED)
        await cluster.settle(300)
        await cluster.service(cache=PREWARMED)
        assert preferred_nodes(cluster.the(JOBS, JOB)) == ("b", "a")


@pytest.mark.looptime
@pytest.mark.parametrize(
    "node",
    [
        {"labels": {"karpenter.sh/nodepool": "gpu"}},
        {"labels": {"eks.amazonaws.com/nodegroup": "gpu"}},
        {"taints": [{"key": "spare", "effect": "PreferNoSchedule"}]},
        {"unschedulable": True},
    ],
)
async def test_a_node_that_should_stay_empty_is_not_preferred(node: dict[str, Any]) -> None:
    async with Cluster() as cluster:
        put_node(cluster, "a", gpus=8, **node)
        put_hami_node(cluster, "one-shared-card", 1)
        put_node(cluster, "two-cards", gpus=2)
        await cluster.service(cache=PREWARMED)
        assert preferred_nodes(cluster.the(JOBS, JOB)) == ("two-cards", "one-shared-card")


@pytest.mark.looptime
@pytest.mark.parametrize("labels", [{}, {"eks.amazonaws.com/nodegroup": "gpu"}])
async def test_a_waiting_job_stays_when_a_new_one_would_prefer_another_node(labels: dict[str, str]) -> None:
    """With the labels it has no preference, like the Job of an earlier release."""
    async with Cluster() as cluster:
        put_node(cluster, "a", gpus=1, labels=labels)
        put_node(cluster, "b", gpus=1, labels=labels)
        await cluster.service(cache=PREWARMED)
        put_node(cluster, "a", gpus=1)
        put_node(cluster, "b", gpus=4)
        await cluster.prewarm_pod(UNPLACED, node="")
        await cluster.settle(30)
        job = cluster.the(JOBS, JOB)
        assert not deleting(job)
        assert preferred_nodes(job) == (() if labels else ("a", "b"))
