"""What turns read of Pods, nodes and quotas, as the real API server and ReplicaSet controller write it."""

from __future__ import annotations

import asyncio

import pytest
from noctaya_api import names
from noctaya_apiserver import ControlPlane
from noctaya_apiserver.noctaya import OPERATOR
from noctaya_apiserver.world import World
from noctaya_kit import Object, Refused, until
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.observe.caches import Caches
from noctaya_operator.observe.nodes import RoomReader
from noctaya_operator.observe.pruning import keep_pod
from noctaya_operator.room.accounts import ClusterRoom, pod_of_template
from noctaya_operator.room.requests import accelerators_of
from noctaya_operator.watches import WATCHES

pytestmark = pytest.mark.slow

CARD = "example.com/card"
LABELS = {names.LABEL_MANAGED_BY: names.MANAGED_BY, names.LABEL_LLMSERVICE: "chat", names.LABEL_RUNTIME: "x"}


def create(world: World, version: str, kind: str, name: str, spec: Object) -> None:
    metadata = {"name": name, "namespace": world.namespace}
    world.api.create({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec})


def pod_spec(limits: Object) -> Object:
    return {"containers": [{"name": "serving", "image": "example.com/a:1", "resources": {"limits": limits}}]}


def default_limits(world: World, limits: Object) -> None:
    """Call this before any Pod is created: admission remembers that a namespace had no LimitRange."""
    create(world, "v1", "LimitRange", "defaults", {"limits": [{"type": "Container", "default": limits}]})


def deploy(world: World) -> None:
    """An engine with one card."""
    template = {"metadata": {"labels": LABELS}, "spec": pod_spec({CARD: "1"})}
    create(
        world, "apps/v1", "Deployment", "chat", {"selector": {"matchLabels": LABELS}, "template": template}
    )


def test_a_device_that_admission_adds_is_not_the_accelerator(bench: World) -> None:
    default_limits(bench, {"a.example/gpu-link": "1"})
    deploy(bench)
    (pod,) = until(lambda: bench.api.items(f"/api/v1/namespaces/{bench.namespace}/pods"), what="a Pod")
    kept = keep_pod(pod)
    assert kept["spec"]["requests"] == {CARD: 1, "a.example/gpu-link": 1}
    assert accelerators_of(kept) == (CARD, 1)


def test_the_operator_reads_the_room_for_a_pod_that_a_quota_refuses(
    bench: World, workshop: ControlPlane
) -> None:
    node, hard = bench.namespace, {"requests.memory": "3Gi"}
    status = {"capacity": {CARD: "2", "memory": "8Gi", "pods": "10"}}
    bench.api.create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node}, "status": status})
    try:
        bench.api.merge(f"/api/v1/nodes/{node}", {"spec": {"taints": None}})  # a new node is "not ready"
        default_limits(bench, {"memory": "2Gi"})
        create(bench, "v1", "Pod", "other", pod_spec({CARD: "1", "memory": "1Gi"}) | {"nodeName": node})
        create(bench, "v1", "ResourceQuota", "memory", {"hard": hard})
        # No quota controller runs. The count is as if a replica used the rest.
        path = f"/api/v1/namespaces/{bench.namespace}/resourcequotas/memory/status"
        bench.api.merge(path, {"status": {"hard": hard, "used": hard}})
        until(lambda: refuses(bench), what="admission knows the quota")
        deploy(bench)
        waiting = until(
            lambda: pod_of_template(bench.await_object("apps/v1/deployments", "chat")), what="a refusal"
        )

        async def read() -> ClusterRoom:
            client = await KubeClient.connect(workshop.kubeconfig(OPERATOR))
            try:
                return await RoomReader(client, Caches(client, WATCHES)).read([waiting], [])
            finally:
                await client.close()

        room = asyncio.run(read())
    finally:
        bench.api.delete(f"/api/v1/nodes/{node}")
    (option,) = room.options(waiting)
    assert {place[0]: (need, room.capacity[place]) for place, need in option.needs.items()} == {
        CARD: (1, 1),
        "memory": (2 * 2**30, 7 * 2**30),
        "pods": (1, 9),
        "requests.memory": (2 * 2**30, 2 * 2**30),
    }


def refuses(world: World) -> bool:
    metadata = {"name": "probe", "namespace": world.namespace}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod_spec({"memory": "1Gi"})}
    try:
        world.api.create(pod, dryRun="All")
    except Refused as refusal:
        return "exceeded quota" in str(refusal)
    return False
