"""Models on a card in slices, whose memory the node declares as an extended resource."""

from __future__ import annotations

from itertools import combinations

import pytest
from noctaya_core.cluster.cards import GPU_MEMORY
from noctaya_operator.kube.objects import Object
from noctaya_operator.room.pods import describe, likeliest_accelerator
from world import GPU, Node, Pod, World, simulated

pytestmark = pytest.mark.slow

COUNTED: Object = {"sharing": {"method": "ExtendedResource"}}
NEW = "example.com/engine:2"
PATCH = "kubectl patch node gpu-1 --subresource=status"


def card(memory: str | None = "20Gi", name: str = "gpu-1", resource: str = GPU) -> Node:
    return Node(name, gpus=4, gpu_memory=memory, resource=resource)


async def create(world: World, name: str, memory: str, **spec: object) -> None:
    scaling = {"scaleDownStabilization": "1h", "minRunTime": "0s"}
    await world.create(name, resources={"fraction": {"memory": memory}}, scaling=scaling, **spec)


async def assert_answers(world: World, *models: str) -> None:
    for model in models:
        answer = await world.ask(model)
        assert answer.status == 200, (answer, world.status(model))


def ran_together(pods: list[Pod]) -> bool:
    spans = [(pod.placed_at, pod.ended_at or float("inf")) for pod in pods if pod.node]
    return any(max(one[0], other[0]) < min(one[1], other[1]) for one, other in combinations(spans, 2))


async def await_wait(world: World) -> Object:
    world.ask(patience=600)
    await world.settle(60)
    return world.status()["podWait"]


def test_the_cards_memory_is_a_size_and_never_the_accelerator() -> None:
    assert likeliest_accelerator([GPU_MEMORY, "devic.es/dri"]) == "devic.es/dri"
    assert describe(f"requests.{GPU_MEMORY}", 3 << 29) == "1.5Gi"


@pytest.mark.parametrize(
    "resource", [f"{GPU}.shared", pytest.param("devic.es/dri", marks=pytest.mark.release)]
)
@simulated
async def test_large_models_take_turns_beside_a_small_one(resource: str) -> None:
    async with World([card(resource=resource)]) as world:
        await world.change_runtime(accelerator=COUNTED | {"resourceName": resource})
        for name, memory in {"small": "2Gi", "chat": "17Gi", "code": "15Gi"}.items():
            await create(world, name, memory)
        await assert_answers(world, "small", "chat", "code", "chat")

        assert not ran_together(world.replicas("chat", ever=True) + world.replicas("code", ever=True))
        assert world.replicas("small", ever=True) == world.replicas("small")
        usage = {name: world.status(name)["usage"] for name in ("small", "chat", "code")}
        assert {name: each["share"] for name, each in usage.items()} == {
            "small": 0.1,
            "chat": 0.85,
            "code": 0.75,
        }
        assert usage["code"]["waits"] == 1


@pytest.mark.release
@simulated
async def test_models_take_turns_for_a_quota_on_the_cards_memory() -> None:
    async with World([card()]) as world:
        world.put_quota({f"requests.{GPU_MEMORY}": "10Gi"})
        await world.change_runtime(accelerator=COUNTED)
        await create(world, "chat", "8Gi")
        await create(world, "code", "8Gi")
        await assert_answers(world, "chat", "code", "chat")


@pytest.mark.parametrize(
    ("memory", "overlaps"), [("17Gi", False), pytest.param("8Gi", True, marks=pytest.mark.release)]
)
@simulated
async def test_an_update_starts_a_second_engine_only_if_that_fits(memory: str, overlaps: bool) -> None:
    async with World([card()]) as world:
        await world.change_runtime(accelerator=COUNTED)
        await create(world, "small", "2Gi")
        await create(world, "chat", memory, updatePolicy="Rollback")
        await assert_answers(world, "small", "chat")

        await world.change(runtime={"argsOverride": ["--fine"]})
        await world.settle(600)
        assert world.update()["state"] == "Verified"
        assert len(world.replicas(ever=True)) == 2
        assert ran_together(world.replicas(ever=True)) is overlaps
        assert world.replicas("small", ever=True) == world.replicas("small")


@simulated
async def test_a_fraction_above_the_declared_memory_is_rolled_back_and_stops_nobody() -> None:
    async with World([card()]) as world:
        await world.change_runtime(accelerator=COUNTED)
        await create(world, "chat", "17Gi", updatePolicy="Rollback")
        await assert_answers(world, "chat")
        (replica,) = world.replicas()

        await world.change(resources={"fraction": {"memory": "22Gi"}})
        await world.until(lambda: world.update()["state"] == "RolledBack")
        assert world.update()["reason"] == "TooLarge"
        assert f"22Gi of {GPU_MEMORY}, and the largest suitable node has 20Gi" in world.update()["message"]
        assert not replica.has_ended


@pytest.mark.parametrize(
    ("declared", "cause", "words"),
    [
        ("0", "GpuMemoryUndeclared", (f"gpu-1 has 0 of {GPU_MEMORY}", PATCH)),
        (None, "GpuMemoryUndeclared", (f"gpu-1 doesn't declare {GPU_MEMORY}", PATCH)),
        ("20000", "GpuMemoryUndeclared", ("20000", "a number without a unit is bytes", PATCH)),
        ("16Gi", "TooLarge", (f"17Gi of {GPU_MEMORY}", "has 16Gi")),
    ],
)
@simulated
async def test_the_status_names_what_the_node_lacks_until_it_is_declared(
    declared: str | None, cause: str, words: tuple[str, ...]
) -> None:
    async with World([card(declared)]) as world:
        await world.change_runtime(accelerator=COUNTED)
        await create(world, "chat", "17Gi")
        wait = await await_wait(world)
        assert wait["cause"] == cause
        assert all(each in wait["message"] for each in words), wait

        world.declare_gpu_memory("gpu-1", "20Gi")
        await assert_answers(world, "chat")


@simulated
async def test_a_model_that_waits_for_a_pinned_one_names_the_cards_memory() -> None:
    async with World([card()]) as world:
        await world.change_runtime(accelerator=COUNTED)
        await world.create("code", resources={"fraction": {"memory": "15Gi"}}, scaling={"min": 1})
        await create(world, "chat", "17Gi")
        wait = await await_wait(world)
        assert wait["cause"] == "AcceleratorsInUse"
        assert GPU_MEMORY in wait["message"]


@simulated
async def test_the_download_goes_to_the_declared_card_and_its_node_is_named_once_it_has_0() -> None:
    nodes = [card(None, name="gpu-0"), card(), card("8Gi", name="gpu-2")]
    nodes[0].is_preferred = True
    async with World(nodes) as world:
        await world.change_runtime(accelerator=COUNTED)
        await create(world, "chat", "17Gi", cache={"prewarm": True})
        await world.settle(600)
        assert world.claims() == {"chat-cache": "gpu-1"}

        world.declare_gpu_memory("gpu-1", "0")
        assert PATCH in (await await_wait(world))["message"]


@pytest.mark.parametrize(
    ("declared", "surges"), [("20Gi", False), pytest.param(None, True, marks=pytest.mark.release)]
)
@simulated
async def test_an_uncounted_service_on_a_declared_card_stops_its_old_replica_first(
    declared: str | None, surges: bool
) -> None:
    async with World([card(None)]) as world:
        await world.create(updatePolicy="Rollback", scaling={"min": 1})
        await assert_answers(world, "chat")
        world.declare_gpu_memory("gpu-1", declared)
        await world.restart()
        await world.settle(60)
        (replica,) = world.replicas(ever=True)
        assert not replica.requests[GPU_MEMORY]

        await world.change_runtime(container={"image": NEW})
        await world.until(lambda: len(world.replicas(ever=True)) == 2)
        assert (replica.has_ended or "deletionTimestamp" in replica.stored["metadata"]) is not surges
        await world.until(lambda: world.ready() == [NEW])


@pytest.mark.parametrize("declared", ["20Gi", pytest.param(None, marks=pytest.mark.release)])
@simulated
async def test_a_move_to_the_method_never_has_two_engines_on_the_card(declared: str | None) -> None:
    async with World([card(declared)]) as world:
        await world.change_runtime(accelerator={"sharing": {"timeSliced": True}})
        await create(world, "chat", "17Gi", updatePolicy="Rollback")
        await assert_answers(world, "chat")
        running = world.ask(seconds=20)

        await world.change_runtime(accelerator={"sharing": COUNTED["sharing"] | {"timeSliced": None}})
        await world.settle(600)
        assert (await running).status == 200
        assert not ran_together(world.replicas(ever=True))
        assert world.update()["state"] == ("Verified" if declared else "RolledBack")
        (replica,) = world.replicas()
        assert (replica is world.replicas(ever=True)[0]) is (declared is None)


@pytest.mark.release
@simulated
async def test_a_further_try_stops_no_uncounted_replica_that_serves() -> None:
    async with World([card()]) as world:
        await world.create(updatePolicy="Rollback", scaling={"min": 1})
        await assert_answers(world, "chat")
        world.fail_starts(100)
        await world.change_runtime(container={"image": NEW})
        await world.until(lambda: world.update()["state"] == "RolledBack")
        world.fail_starts(0)
        await assert_answers(world, "chat")
        assert "retryAt" in world.update()
        (replica,) = [pod for pod in world.replicas() if pod.is_ready]

        await world.settle(3600)
        assert not replica.has_ended
