"""The room on devices of dynamic resource allocation, their part in usage, and other workloads' Pods."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from cluster import NAMESPACE
from metering import metered
from noctaya_api import names
from noctaya_core.turns import Contender, Replica, decide
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import NODES, PODS, RESOURCE_CLAIMS, RESOURCE_SLICES, Resource
from noctaya_operator.observe.nodes import FRESH
from noctaya_operator.observe.pruning import keep_foreign_pod
from noctaya_operator.room.accounts import lacks_room
from noctaya_operator.room.pods import REQUIRED
from rooms import GPU, World, engine, pod, service_labels

pytestmark = pytest.mark.looptime

CLASS = "gpu.example.com"
QUOTA = f"{CLASS}.deviceclass.resource.k8s.io/devices"


def dra(kind: str, name: str, spec: Object, **metadata: Any) -> Object:
    return {
        "apiVersion": "resource.k8s.io/v1",
        "kind": kind,
        "metadata": {"name": name, **metadata},
        "spec": spec,
    }


def published(devices: str = "x", **entry: Any) -> Object:
    """Shareable devices of 24Gi, one for each letter."""
    entry = {"allowMultipleAllocations": True, "capacity": {"memory": {"value": "24Gi"}}} | entry
    spec = {"driver": CLASS, "pool": {"name": "one"}, "nodeName": "one"}
    spec["sharedCounters"] = [{"name": "card", "counters": {"slices": {"value": "7"}}}]
    return dra("ResourceSlice", "one", spec | {"devices": [{"name": name} | entry for name in devices]})


def claim(name: str, size: int, on: str = "", *, namespace: str = "team", **request: Any) -> Object:
    """The claim of the Pod `name` for `size` Gi, or for all; that of `job` is another workload's."""
    memory = {"memory": f"{size}Gi"} if size else {}
    request = {"deviceClassName": CLASS, "capacity": {"requests": memory}} | request
    found = dra(
        "ResourceClaim",
        name,
        {"devices": {"requests": [{"name": "gpu", "exactly": request}]}},
        namespace=namespace,
        labels={} if name == "job" else service_labels(name),
        ownerReferences=[{"kind": "Pod", "name": name, "uid": name}],
    )
    result = {
        "driver": CLASS,
        "pool": "one",
        "consumedCapacity": memory,
        "adminAccess": "adminAccess" in request,
    }
    results = [result | {"device": device} for device in on]
    return found | {"status": {"allocation": {"devices": {"results": results}}} if on else {}}


class Devices(World):
    """One node without extended resources."""

    def __init__(self, devices: str = "x", **entry: Any) -> None:
        super().__init__()
        status = {"allocatable": {"cpu": "8", "pods": "110"}}
        self.server.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "one"}, "status": status})
        self.server.put(dra("DeviceClass", CLASS, {}))
        self.server.put(published(devices, **entry))

    def model(self, name: str, size: int, on: str = "", *, created: bool = True, **request: Any) -> Object:
        made = claim(name, size, on, **request)
        self.server.put(dra("ResourceClaimTemplate", name, {"spec": made["spec"]}, namespace="team"))
        full = engine(
            name,
            {"cpu": "1"},
            node="one" if on else "",
            annotations={names.ANNOTATION_ACCELERATOR: CLASS},
            resourceClaims=[{"name": "gpu", "resourceClaimTemplateName": name}],
        )
        if created:
            self.server.put(made)
            full["status"]["resourceClaimStatuses"] = [{"name": "gpu", "resourceClaimName": name}]
        else:
            full["status"]["conditions"] = []
        return self.add(full)

    async def victims(self, waiting: Object) -> set[str]:
        room = await self.read()
        holders = [
            Contender(
                name=each["metadata"]["name"],
                resource=CLASS,
                replicas=[Replica(name="", node="one", uses=room.uses(each))],
                serving_since=0,
                idle_since=0,
            )
            for each in self.engines(placed=True)
        ]
        new = Contender(name="new", resource=CLASS, waiting_since=990, options=room.options(waiting))
        return {turn.giver for turn in decide([*holders, new], 1000, capacity=room.capacity).turns}


@pytest.mark.parametrize(
    ("size", "count", "victims"),
    [(2, 1, ""), (14, 1, "a"), (20, 1, "ab"), (0, 1, "abc"), (14, 2, "ade"), (25, 1, "")],
)
async def test_just_enough_models_leave(size: int, count: int, victims: str) -> None:
    world = Devices("xy")
    for name, held, device in zip("abcdefg", (12, 6, 4, 7, 7, 5, 5), "xxxyyyy", strict=True):
        world.model(name, held, device)
    assert await world.victims(world.model("new", size, count=count)) == set(victims)


@pytest.mark.parametrize(("more", "victims"), [({}, set()), ({"adminAccess": True}, {"a"})])
async def test_other_workloads_claims_stay_and_admin_access_takes_nothing(more: Object, victims: set) -> None:
    world = Devices()
    world.model("a", 12, "x")
    world.server.put(claim("job", 8, "x", namespace="other", **more))
    assert await world.victims(world.model("new", 20)) == victims


@pytest.mark.parametrize("devices", ["x", "xy"], ids=["whole", "overlapping partitions"])
async def test_a_device_that_cannot_be_shared(devices: str) -> None:
    drawn = [{"counterSet": "card", "counters": {"slices": {"value": "4"}}}] if "y" in devices else []
    world = Devices(devices, allowMultipleAllocations=False, consumesCounters=drawn)
    world.model("a", 0, "x")
    assert await world.victims(world.model("new", 1)) == {"a"}


async def test_nobody_else_leaves_for_a_claim_that_is_not_released_yet() -> None:
    world = Devices()
    world.model("a", 12, "x")
    world.server.put(claim("gone", 12, "x"))
    waiting = world.model("new", 12)
    assert world.fits(await world.read(), waiting) == {"one"}


async def test_claims_newer_than_the_list_count_at_once_and_the_list_is_soon_read_again() -> None:
    world = Devices()
    world.model("a", 20)
    await world.read()
    await asyncio.sleep(0.01)
    world.model("a", 20, "x")
    assert await world.victims(world.model("new", 20)) == {"a"}
    assert world.reader.again_in < 0.5
    await asyncio.sleep(world.reader.again_in + 0.01)
    await world.read()
    assert world.reader.again_in == FRESH


async def test_a_quota_on_the_class_that_refuses_the_claim() -> None:
    world = Devices("xy")
    world.quota({QUOTA: "1"})
    world.model("a", 4, "x")
    waiting = world.model("new", 4, created=False)
    assert lacks_room(waiting)
    assert await world.victims(waiting) == {"a"}
    world.server.put(claim("job", 1))
    assert "ResourceQuota team/gpus has 0 for models" in (await world.read_later()).shortage(waiting)


@pytest.mark.parametrize(
    ("asked", "entry", "why"),
    [
        ({"deviceClassName": "other"}, {}, "the DeviceClass other does not exist"),
        ({"selectors": [{"cel": {"expression": "a ? b : c"}}]}, {}, "can't evaluate the selector"),
        ({"allocationMode": "All"}, {}, "allocationMode All, which turns can't check"),
        ({}, {"taints": [{"key": "broken", "effect": "NoSchedule"}]}, "an untainted device"),
        ({}, {"capacity": {}}, "with 8Gi of memory, which is more than any device has"),
    ],
)
async def test_why_no_turn_would_help(asked: Object, entry: Object, why: str) -> None:
    world = Devices(**entry)
    waiting = world.model("new", 8, **asked)
    assert why in (await world.read()).shortage(waiting)


async def test_devices_are_read_only_for_a_waiting_claim_and_a_missing_right_is_named() -> None:
    world = Devices()
    world.model("a", 8, "x")
    world.add(engine("plain"))
    await world.read()
    assert not {RESOURCE_CLAIMS, RESOURCE_SLICES} & {request.resource for request in world.server.requests}
    world.forbid(RESOURCE_SLICES)
    waiting = world.model("new", 20)
    assert "may not list ResourceSlices" in (await world.read()).shortage(waiting)


@pytest.mark.parametrize("claims", [[], [{"name": "gpu", "resourceClaimName": "job"}]])
async def test_a_foreign_pod_gets_the_cpus_or_the_device_of_a_model(claims: list[Object]) -> None:
    world = Devices()
    world.model("a", 8, "x")
    world.server.put(claim("job", 20))
    world.stand_ins = [keep_foreign_pod(pod("job", {} if claims else {"cpu": "8"}, resourceClaims=claims))]
    assert await world.victims(*world.stand_ins) == {"a"}


@pytest.mark.parametrize(
    ("spec", "hidden"),
    [
        ({}, None),
        ({}, PODS),
        ({}, NODES),
        ({"schedulerName": "volcano"}, None),
        ({"schedulingGates": [{"name": "later"}]}, None),
        ({"labels": {"noisy": "yes"}}, None),
        ({"topologySpreadConstraints": [{"whenUnsatisfiable": "DoNotSchedule"}]}, None),
        ({"volumes": [{"persistentVolumeClaim": {"claimName": "absent"}}]}, None),
        ({"resourceClaims": [{"name": "nic", "resourceClaimName": "absent"}]}, None),
    ],
)
async def test_nothing_is_guessed_for_a_foreign_pod(spec: Object, hidden: Resource | None) -> None:
    world = World()
    world.node("one")
    world.add(engine("a", node="one"))
    terms = {REQUIRED: [{"labelSelector": {"matchLabels": {"noisy": "yes"}}}]}
    world.add(pod("quiet", {}, node="one", affinity={"podAntiAffinity": terms}))
    if hidden:
        world.forbid(hidden)
    world.stand_ins = [keep_foreign_pod(pod("job", {GPU: "1"}, **spec))]
    assert bool((await world.read()).options(*world.stand_ins)) == (not spec and not hidden)


@pytest.mark.parametrize(("size", "devices", "held"), [(6, "x", 0.25), (0, "xy", 2)])
async def test_usage_counts_the_claimed_part_of_each_device(size: int, devices: str, held: float) -> None:
    async with metered() as cluster:
        await cluster.change_runtime(
            accelerator={"deviceClassName": CLASS, "resourceName": None, "sharing": {"method": "DRA"}}
        )
        resources = {"fraction": {"memory": f"{size}Gi"}} if size else {"accelerators": 2}
        await cluster.idle_service(name="big", resources=resources)
        cluster.server.put(published("xy"))
        cluster.server.put(claim("big-a", size, devices, namespace=NAMESPACE))
        cluster.place("big-a")
        named = {"resourceClaimStatuses": [{"name": "accelerator", "resourceClaimName": "big-a"}]}
        cluster.server.set_status(PODS, NAMESPACE, "big-a", cluster.the(PODS, "big-a")["status"] | named)
        await cluster.settle(1)
        assert [span.device for span in cluster.ledger("big").history] == list(devices)
        assert cluster.ledger("big").accelerators.held == held
        cluster.remove("big-a")
        await cluster.restart()
        assert cluster.ledger("big").accelerators.saved == held


async def test_a_claim_with_our_labels_is_not_free_while_another_workload_has_it() -> None:
    world = Devices()
    world.model("a", 12, "x")
    world.server.put(claim("debug", 8, "x"))
    copied = [{"name": "gpu", "resourceClaimTemplateName": "a"}]
    world.server.put(pod("debug", {"cpu": "1"}, namespace="team", node="one", resourceClaims=copied))
    assert await world.victims(world.model("new", 20)) == set()


@pytest.mark.parametrize(("requests", "terms", "why"), [(5, 1, "4 requests"), (1, 200, "1000 characters")])
async def test_claims_that_would_take_long_are_not_evaluated(requests: int, terms: int, why: str) -> None:
    world = Devices()
    waiting = world.model("new", 1)
    large = claim("new", 1, selectors=[{"cel": {"expression": " && ".join(["true"] * terms)}}])
    large["spec"]["devices"]["requests"] *= requests
    world.server.put(large)
    assert why in (await world.read()).shortage(waiting)


async def test_a_foreign_pod_with_many_claims_does_not_use_up_the_reads() -> None:
    world, many = Devices(), [f"c{number}" for number in range(100)]
    job = pod(
        "job",
        {"cpu": "1"},
        volumes=[{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in many],
        resourceClaims=[{"name": name, "resourceClaimName": name} for name in many],
    )
    waiting = keep_foreign_pod(job)
    assert not (await world.reader.read([waiting], [])).options(waiting)
    assert len(world.server.requests) < 10
