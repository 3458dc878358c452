"""Room under Volcano, HAMi and Kueue, with Pods and nodes as their sources write them."""

from __future__ import annotations

import json
from typing import Any

import pytest
from noctaya_api import names
from noctaya_operator.kube.objects import Object
from noctaya_operator.room.accounts import lacks_room, why_unplaced
from rooms import GPU, World, engine, pod

pytestmark = pytest.mark.looptime

MEMORY, CORES = "nvidia.com/gpumem", "nvidia.com/gpucores"
REGISTER, ALLOCATED = "hami.io/node-nvidia-register", "hami.io/vgpu-devices-allocated"


def hami_node(world: World, gpus: int = 1, *, annotations: Object | None = None, **gpu: Any) -> None:
    """A node whose GPUs of 24000 MB are each advertised ten times."""
    usual = {"count": 10, "devmem": 24000, "devcore": 100, "type": "NVIDIA-A10", "mode": "hami-core"}
    entries = [{"id": f"GPU-{index}", **usual, "health": True, **gpu} for index in range(gpus)]
    world.node(
        "one", {GPU: str(10 * gpus)}, annotations={REGISTER: json.dumps(entries)} | (annotations or {})
    )


def hami_replica(world: World, name: str, gpu: int, memory: int, cores: int = 0) -> Object:
    limits = {GPU: "1", MEMORY: str(memory), CORES: str(cores)}
    allocated = {ALLOCATED: f"GPU-{gpu},NVIDIA,{memory},{cores}:;"}
    return world.add(engine(name, limits, node="one", annotations=allocated))


def hami_waiting(world: World, limits: Object, **more: Any) -> Object:
    message = "0/1 nodes are available: 1 NodeUnfitPod."
    return world.add(
        engine("waiting", {GPU: "1"} | limits, message=message, schedulerName="hami-scheduler", **more)
    )


async def test_hami_a_whole_gpu_is_taken_although_the_node_advertises_nine_more() -> None:
    world = World()
    hami_node(world)
    holder = hami_replica(world, "first", 0, 24000, 100)
    # HAMi's webhook gives all cores to a Pod that asks for no share.
    waiting = hami_waiting(world, {CORES: "100"})
    room = await world.read()
    assert (world.fits(room, waiting), world.fits(room, waiting, holder)) == (set(), {"one"})


@pytest.mark.parametrize("share", [{MEMORY: "18k"}, {"nvidia.com/gpumem-percentage": "75"}])
async def test_hami_memory_must_be_free_on_one_gpu(share: Object) -> None:
    world = World()
    hami_node(world, 2)
    a, b = hami_replica(world, "a", 0, 8000), hami_replica(world, "b", 0, 8000)
    c = hami_replica(world, "c", 1, 8000)
    world.add(pod("notebook", {GPU: "1"}, node="one", annotations={ALLOCATED: ";GPU-1,NVIDIA,7000,0:;"}))
    waiting = hami_waiting(world, share)
    room = await world.read()
    assert (world.fits(room, waiting, a, c), world.fits(room, waiting, a, b)) == (set(), {"one"})


@pytest.mark.parametrize(
    ("held", "wanted", "fits"),
    [
        ((60,), 40, True),
        ((60,), 50, False),
        ((0,), 100, False),
        ((100,), 0, False),
        ((50, 50), 0, False),
        ((0,) * 10, 0, False),
    ],
)
async def test_hami_cores_and_slots_of_a_gpu_run_out(held: tuple[int, ...], wanted: int, fits: bool) -> None:
    world = World()
    hami_node(world)
    holders = [hami_replica(world, f"holder{index}", 0, 1000, cores) for index, cores in enumerate(held)]
    waiting = hami_waiting(world, {MEMORY: "1000", CORES: str(wanted)})
    room = await world.read()
    assert bool(world.fits(room, waiting)) is fits
    assert world.fits(room, waiting, holders[0])


@pytest.mark.parametrize(("gpus", "count", "options"), [(3, 2, 3), (8, 4, 70), (16, 8, 9), (1, 2, 0)])
async def test_hami_several_gpus_are_different_ones(gpus: int, count: int, options: int) -> None:
    world = World()
    hami_node(world, gpus)
    waiting = hami_waiting(world, {GPU: str(count), MEMORY: "1000"})
    assert len((await world.read()).options(waiting)) == options


async def test_hami_an_ascend_card_is_taken_although_the_node_advertises_three_more() -> None:
    world = World()
    npu = "huawei.com/Ascend910B3"
    card = {"id": "NPU-0", "count": 4, "devmem": 65536, "devcore": 20, "health": True}
    world.node("one", {npu: "4"}, annotations={"hami.io/node-register-Ascend910B3": json.dumps([card])})
    limits = {npu: "1", f"{npu}-memory": "65536"}
    allocated = {"hami.io/Ascend910B3-devices-allocated": "NPU-0,Ascend910B3,65536,0:;"}
    holder = world.add(engine("first", limits, node="one", annotations=allocated))
    message = "0/1 nodes are available: 1 NodeUnfitPod."
    waiting = world.add(engine("waiting", limits, message=message, schedulerName="hami-scheduler"))
    room = await world.read()
    assert (world.fits(room, waiting), world.fits(room, waiting, holder)) == (set(), {"one"})


async def test_hami_a_share_larger_than_any_gpu_is_a_shortage() -> None:
    world = World()
    hami_node(world, 2)
    waiting = hami_waiting(world, {MEMORY: "30000"})
    assert (await world.read()).shortage(waiting) == (
        f"it needs 1 GPU with 30000 of {MEMORY} on one node, and no suitable node has that; "
        f"the largest GPU has 24000 of {MEMORY} for models"
    )


@pytest.mark.parametrize(
    ("node", "filters", "usable"),
    [
        ({"mode": "mig"}, {}, False),
        ({"health": False}, {}, False),
        ({"annotations": {"hami.io/device-cordon": "GPU-0"}}, {}, False),
        ({}, {"nvidia.com/use-gputype": "h100,a10"}, True),
        ({}, {"nvidia.com/use-gputype": "H100"}, False),
        ({}, {"nvidia.com/nouse-gputype": "A10"}, False),
        ({}, {"nvidia.com/use-gpuuuid": "GPU-1"}, False),
        ({}, {"nvidia.com/nouse-gpuuuid": "GPU-0"}, False),
    ],
)
async def test_hami_only_usable_gpus_are_options(node: Object, filters: Object, usable: bool) -> None:
    world = World()
    hami_node(world, **node)
    waiting = hami_waiting(world, {}, annotations=filters)
    room = await world.read()
    assert (bool(room.options(waiting)), "excluded, or in MIG mode" in room.shortage(waiting)) == (
        usable,
        not usable,
    )


@pytest.mark.parametrize(
    "text", ["GPU-0,10,24000,100,NVIDIA-A10,0,true:", "GPU-0,10,24000,100,NVIDIA-A10,0,true,0,hami-core:"]
)
async def test_hami_older_node_annotations_are_read(text: str) -> None:
    world = World()
    hami_node(world, annotations={REGISTER: text})
    holder, waiting = hami_replica(world, "first", 0, 20000), hami_waiting(world, {MEMORY: "8000"})
    room = await world.read()
    assert (world.fits(room, waiting), world.fits(room, waiting, holder)) == (set(), {"one"})


@pytest.mark.parametrize("text", ["[", "[null]", '[{"count": 1}]', '[{"id": "a", "count": 1e999}]', "a,b,c:"])
async def test_hami_annotations_that_cannot_be_read_lead_to_no_turn(text: str) -> None:
    world = World()
    hami_node(world, annotations={REGISTER: text})
    world.add(pod("notebook", {GPU: "1"}, node="one", annotations={ALLOCATED: text}))
    waiting = hami_waiting(world, {CORES: "100"})
    assert f"of {CORES}" in (await world.read()).shortage(waiting)


async def test_hami_no_model_stops_for_a_pod_that_the_webhook_has_missed() -> None:
    world = World()
    hami_node(world)
    holder = hami_replica(world, "first", 0, 24000)
    message = f"0/1 nodes are available: 1 Insufficient {MEMORY}."
    waiting = world.add(engine("waiting", {GPU: "1", MEMORY: "8000"}, message=message))
    room = await world.read()
    assert not world.fits(room, waiting, holder)
    assert "HAMi's webhook" in room.shortage(waiting)


def volcano_waiting(world: World, limits: Object | None = None) -> Object:
    annotations = {names.ANNOTATION_VOLCANO_QUEUE: "research", "scheduling.k8s.io/group-name": "podgroup-1"}
    message = "pod group is not ready, 1 Pending, 1 minAvailable; Pending: 1 Unschedulable"
    return world.add(
        engine("waiting", limits, schedulerName="volcano", annotations=annotations, message=message)
    )


async def test_volcano_a_full_node_is_freed_and_a_full_queue_is_named() -> None:
    world = World()
    world.node("one")
    holder, waiting = world.add(engine("first", node="one")), volcano_waiting(world)
    room = await world.read()
    assert lacks_room(waiting)
    assert (world.fits(room, waiting), world.fits(room, waiting, holder)) == (set(), {"one"})
    assert why_unplaced(waiting).startswith(
        "the scheduler volcano has not placed its Pod in the queue research (pod group is not ready, "
    )


async def test_volcano_vgpu_memory_is_counted_for_each_gpu() -> None:
    world = World()
    number, memory = "volcano.sh/vgpu-number", "volcano.sh/vgpu-memory"
    register = "".join(f"GPU-{index},10,16384,NVIDIA-Tesla T4,true,hami-core:" for index in range(2))
    world.node(
        "one", {number: "20", memory: "32768"}, annotations={"volcano.sh/node-vgpu-register": register}
    )
    holders = [
        world.add(
            engine(
                f"holder{index}",
                {number: "1", memory: "10000"},
                node="one",
                annotations={"volcano.sh/vgpu-ids-new": f"GPU-{index},NVIDIA,10000,0:"},
            )
        )
        for index in range(2)
    ]
    waiting = volcano_waiting(world, {number: "1", memory: "10000"})
    room = await world.read()
    assert (world.fits(room, waiting), world.fits(room, waiting, holders[1])) == (set(), {"one"})


def kueue_waiting(world: World, name: str, queue: str) -> Object:
    gates = [{"name": "kueue.x-k8s.io/admission"}, {"name": "kueue.x-k8s.io/topology"}]
    gated = engine(name, labels={"kueue.x-k8s.io/queue-name": queue}, schedulingGates=gates)
    gated["status"]["conditions"][0] |= {
        "reason": "SchedulingGated",
        "message": "Scheduling is blocked due to non-empty scheduling gates",
    }
    return world.add(gated)


async def test_kueue_a_gated_pod_gets_the_tolerations_that_its_queue_gave_a_replica() -> None:
    world = World()
    world.node("one", taints=[{"key": "spot", "effect": "NoSchedule"}])
    flavor = [{"key": "spot", "operator": "Exists"}]
    holder = world.add(
        engine("first", node="one", labels={"kueue.x-k8s.io/queue-name": "a"}, tolerations=flavor)
    )
    same, other = kueue_waiting(world, "second", "a"), kueue_waiting(world, "third", "b")
    room = await world.read()
    assert (world.fits(room, same), world.fits(room, same, holder)) == (set(), {"one"})
    assert not room.options(other)
    world.remove("first")
    assert world.fits(await world.read(), same) == {"one"}


async def test_kueue_a_gated_pod_that_fits_a_free_node_waits_for_its_queue() -> None:
    world = World()
    world.node("one")
    world.node("two")
    world.add(engine("first", node="one"))
    waiting = kueue_waiting(world, "second", "a")
    assert lacks_room(waiting)
    assert world.fits(await world.read(), waiting) == {"two"}
    assert why_unplaced(waiting) == (
        "Kueue has not admitted its Pod from the queue a, and turns don't see Kueue's quotas"
    )


@pytest.mark.parametrize(
    ("wanted", "is_refused"),
    [
        ({GPU: "2", MEMORY: "12k"}, True),
        # The webhook passes a Pod that comes before the other is placed, and any whole GPU.
        ({GPU: "2", MEMORY: "12k"}, False),
        ({CORES: "100"}, False),
    ],
)
async def test_hami_models_take_turns_within_a_quota_on_memory(wanted: Object, is_refused: bool) -> None:
    world = World()
    hami_node(world, 4)
    world.quota({f"limits.{MEMORY}": "35k"}, scopes=["Terminating"])  # HAMi ignores scopes
    holder = hami_replica(world, "holder", 0, 8000)
    world.add(pod("notebook", {GPU: "1"}, node="one", annotations={ALLOCATED: "GPU-0,NVIDIA,7000,0:;"}))
    world.add(pod("unplaced", {GPU: "1", MEMORY: "20k"}))
    waiting = world.refuse(engine("waiting", wanted), "") if is_refused else hami_waiting(world, wanted)
    room = await world.read()
    assert world.fits(room, waiting) == set()
    assert world.fits(room, waiting, holder) == {"one"}

    world.quota({f"limits.{MEMORY}": "30k"})
    room = await world.read_later()
    assert not room.options(waiting)
    assert room.shortage(waiting).startswith(f"it needs 24000 of limits.{MEMORY}, and the ")
    assert room.shortage(waiting).endswith("gpus has 23000 for models")
