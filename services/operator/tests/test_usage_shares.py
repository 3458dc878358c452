"""Shares of a device count as their part."""

from __future__ import annotations

import json
import math

import pytest
from cluster import NAMESPACE, raw_runtime
from metering import GPU, Metered, metered
from noctaya_core.cluster.cards import HAMI, VOLCANO, Plugin
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import NODES, PODS
from noctaya_operator.observe.pruning import keep_pod
from residents import resident
from rooms import World
from samples import ALL_TEMPLATES, STANDBY_RUNTIME, standby_spec

pytestmark = pytest.mark.looptime

SHARED = f"{GPU}.shared"


def rates(cluster: Metered, name: str = "chat") -> tuple[float, float]:
    """Accelerators held and saved."""
    found = cluster.ledger(name).accelerators
    return round(found.held, 3), round(found.saved, 3)


@pytest.mark.parametrize(
    ("accelerator", "labels", "part"),
    [
        ({"resourceName": GPU}, {f"{GPU}.replicas": "1"}, 1),
        ({"resourceName": GPU}, {f"{GPU}.replicas": "4"}, 1 / 4),
        ({"resourceName": GPU}, {f"{GPU}.replicas": "many"}, 1),
        ({"resourceName": GPU}, {"cloud.google.com/gke-max-shared-clients-per-gpu": "3"}, 1 / 3),
        ({"resourceName": GPU, "sharing": {"timeSliced": True}}, {}, 1 / 8),
        ({"resourceName": SHARED}, {f"{GPU}.count": "2"}, 1 / 4),
        ({"resourceName": "nvidia.com/mig-3g.20gb"}, {}, 3 / 7),
        ({"resourceName": GPU}, {f"{GPU}.product": "A100-SXM4-40GB-MIG-1g.5gb"}, 1 / 7),
    ],
)
async def test_o14_the_node_says_which_part_of_a_device_a_replica_has(
    accelerator: Object, labels: Object, part: float
) -> None:
    async with metered() as cluster:
        cluster.node(offers={accelerator["resourceName"]: "8"}, labels=labels)
        await cluster.change_runtime(accelerator=accelerator)
        cluster.place()
        await cluster.settle(1)
        assert rates(cluster) == (round(part, 3), 0)
        cluster.remove()
        await cluster.restart()
        assert rates(cluster) == (0, round(part, 3))


async def test_a_share_of_hami_is_its_part_of_the_memory_on_a_known_device() -> None:
    async with metered() as cluster:
        gpus = [{"id": "GPU-7", "count": 10, "devmem": 24000, "devcore": 100, "health": True}]
        cluster.node(annotations={HAMI.node_annotation: json.dumps(gpus)})
        cluster.place(annotations={HAMI.pod_annotation: "GPU-7,NVIDIA,6000,0:;"})
        await cluster.settle(1)
        assert [(span.device, span.accelerators) for span in cluster.ledger().history] == [("GPU-7", 0.25)]


@pytest.mark.parametrize("claim", [True, False], ids=["one claim", "a node that may not be read"])
async def test_residents_divide_a_device_whose_shares_are_unknown(claim: bool) -> None:
    spec = standby_spec(cache={"strategy": "None"})
    if claim:
        pod = {"resourceClaims": [{"name": "gpu", "resourceClaimName": "the-gpu"}]}
        spec |= {"resources": {"accelerators": 0, "memory": "32Gi"}, "podTemplate": {"spec": pod}}
    async with metered() as cluster:
        cluster.server.faults.fail(status=403, reason="Forbidden", times=math.inf, resource=NODES)
        cluster.server.put(raw_runtime(name="sleeper", **STANDBY_RUNTIME))
        await cluster.restart(pod_templates=ALL_TEMPLATES)
        for name in "abc":
            await cluster.idle_service(name=name, **spec | {"runtime": spec["runtime"] | {"name": "sleeper"}})
            cluster.place(f"{name}-1")
        await cluster.settle()
        assert [rates(cluster, name) for name in "abc"] == [(0.333, 0.667)] * 3
        cluster.remove("c-1")
        await cluster.settle()
        assert [rates(cluster, name) for name in "abc"] == [(0.5, 0.5), (0.5, 0.5), (0, 1)]


async def test_a_node_is_read_once_and_again_after_a_failure() -> None:
    async with metered() as cluster:
        cluster.node(labels={f"{GPU}.replicas": "4"})
        cluster.server.faults.fail(status=400, reason="BadRequest", resource=NODES)
        cluster.place(ready=True)
        await cluster.settle(40)
        cluster.place("chat-b", ready=True)
        await cluster.settle(100)
        assert rates(cluster) == (0.5, 0)
        assert sum(request.resource == NODES for request in cluster.server.requests) == 2


async def test_a_resident_follows_its_supervisor_and_counts_wakes_apart() -> None:
    async with resident() as (cluster, gateway):
        pod, template = cluster.the(PODS, "chat-abc"), cluster.the_deployment()["spec"]["template"]
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        pod["metadata"] = {name: pod["metadata"][name] for name in ("name", "namespace", "labels")}
        cluster.server.put(pod | {"spec": template["spec"] | {"nodeName": "one"}})
        await cluster.settle()
        await gateway.reports("waiting")
        await gateway.reports("waking")
        await gateway.wakes()
        await gateway.reports("standby")
        usage = cluster.status()["usage"]
        states = [span["state"] for span in usage["history"]]
        assert states == ["Standby", "Waiting", "Starting", "Awake", "Standby"]
        assert {(span["device"], span["accelerators"]) for span in usage["history"]} == {("GPU-1", 0.5)}
        assert (usage["starts"], usage["wakes"], usage["waits"]) == (1, 1, 1)
        assert usage["accelerators"] == {"standby": 0.5, "saved": 0.5}
        cluster.forget_requests()
        await cluster.restart()
        await cluster.settle(30)
        assert cluster.writes() == []
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        await cluster.scale(0)
        assert cluster.status()["usage"]["accelerators"] == {"saved": 1}


@pytest.mark.parametrize(
    ("method", "plugin", "gpus"),
    [
        ("HAMi", HAMI, "GPU-7,10,24576,100,L4,0,true:"),
        ("Volcano", VOLCANO, "GPU-7,10,24576,L4,true,hami-core:"),
    ],
)
async def test_a_rendered_fraction_counts_in_the_room_and_in_usage(
    method: str, plugin: Plugin, gpus: str
) -> None:
    async with metered() as cluster:
        await cluster.change_runtime(
            accelerator={"resourceName": plugin.count, "sharing": {"method": method}}
        )
        await cluster.idle_service(
            name="part", resources={"fraction": {"memory": "6Gi", "cores": 30}}, cache={"strategy": "None"}
        )
        cluster.node(offers={plugin.count: "10"}, annotations={plugin.node_annotation: gpus})
        cluster.place("part-a", annotations={plugin.pod_annotation: "GPU-7,NVIDIA,6144,30:;"})
        await cluster.settle(1)
        assert rates(cluster, "part") == (0.25, 0)
        world, replica = World(), keep_pod(cluster.the(PODS, "part-a"))
        world.node("one", {plugin.count: "10"}, annotations={plugin.node_annotation: gpus})
        room = await world.reader.read([replica], [])
        (option,) = room.options(replica)
        assert option.needs[plugin.memory, "one/GPU-7"] == 6144
        assert option.needs.items() <= room.uses(replica).items()
