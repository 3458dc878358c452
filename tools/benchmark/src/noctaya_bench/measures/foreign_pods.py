"""Other workloads' Pods for O1, and a warm replica for whose sake the operator must look at them."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import Final

from noctaya_apiserver.nodes import NODE
from noctaya_apiserver.world import World
from noctaya_kit import ApiClient, Object, until

GPU: Final = "nvidia.com/gpu"
WORKLOADS: Final = 100


def keep_warm(api: ApiClient, service: Object) -> None:
    """Give a service one idle replica that only `keepWarm` keeps, on a node with two GPUs."""
    world, name = World(api, service["metadata"]["namespace"]), service["metadata"]["name"]
    room = {GPU: "2", "cpu": "10k", "memory": "100Ti", "pods": "10k"}
    ready = [{"type": "Ready", "status": "True"}]
    api.merge(f"/api/v1/nodes/{NODE}/status", {"status": {"allocatable": room, "conditions": ready}})
    world.change(name, scaling={"keepWarm": "24h", "scaleDownStabilization": "1s"})
    api.merge(
        f"/apis/apps/v1/namespaces/{world.namespace}/deployments/{name}/scale", {"spec": {"replicas": 1}}
    )
    world.await_phase("Ready", name)


def create_pods(api: ApiClient, count: int, *, within: float) -> None:
    """Half of the Pods run, and one of those has a GPU. The others wait in vain for both GPUs."""
    api.create(_pod(0))
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(api.create, map(_pod, range(1, count))))
    # The stand-in for scheduler and kubelet works in order.
    last = f"/api/v1/namespaces/default/pods/foreign-{count - 1}"
    until(lambda: api.get(last)["status"].get("conditions"), within=within, what="the foreign Pods", every=1)


def _pod(number: int) -> Object:
    limits = {"memory": f"{number // 2 % WORKLOADS + 1}Mi"}
    container = {"name": "work", "image": "example.com/work", "resources": {"limits": limits}}
    spec: Object = {"containers": [container]}
    if number % 2:
        container["image"], limits[GPU] = "example.com/unschedulable", "2"
    else:
        spec["nodeName"], limits[GPU] = NODE, "0" if number else "1"
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"foreign-{number}"}, "spec": spec}
