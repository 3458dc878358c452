"""The four rules of an update, as clients and owners see them in the simulated world."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from world import Node, World, simulated

pytestmark = pytest.mark.slow

OLD, NEW = "example.com/engine:1", "example.com/engine:2"
MINUTE, DAY = 60, 86_400
ALWAYS_AWAKE = {"min": 1}
SPREAD = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule"}
TIME_SLICED = {"sharing": {"timeSliced": True, "deviceMemory": "24Gi"}}
MISTYPED_RESOURCE = {"accelerator": {"resourceName": "nvidia.com/gpus"}}


def pod(**spec):
    return {"podTemplate": {"spec": spec}}


def mounted(**volume):
    mount = {"name": "serving", "volumeMounts": [{"name": "extra", "mountPath": "/extra"}]}
    return pod(volumes=[{"name": "extra", **volume}], containers=[mount])


@asynccontextmanager
async def served(*, gpus=1, asleep=False, accelerator=None, **spec) -> AsyncIterator[World]:
    async with World([Node("one", gpus=gpus)]) as world:
        await world.change_runtime(accelerator=accelerator or {})
        await world.create(**{"updatePolicy": "Rollback", **spec})
        await world.ask()
        await world.until(lambda: world.update().get("state") == "Verified")
        if asleep:
            await world.until(lambda: not world.replicas())
        yield world


async def reaches(world: World, state: str, within: float = 3600) -> None:
    await world.until(lambda: world.update()["state"] == state, within)


@pytest.mark.parametrize(
    ("accelerator", "edit", "state", "named"),
    [
        ({}, MISTYPED_RESOURCE, "RolledBack", "nvidia.com/gpus"),
        (TIME_SLICED, MISTYPED_RESOURCE, "RolledBack", "nvidia.com/gpus"),
        ({}, {"accelerator": {"nodeSelector": {"pool": "typo"}}}, "Failed", "selectors"),
        ({}, mounted(persistentVolumeClaim={"claimName": "typo"}), "RolledBack", "typo"),
        (
            {},
            pod(
                topologySpreadConstraints=[SPREAD],
                containers=[{"name": "serving", "resources": {"requests": {"memory": "640Gi"}}}],
            ),
            "RolledBack",
            "640Gi",
        ),
    ],
    ids=["resource", "resource on a shared GPU", "selector", "claim", "memory"],
)
@simulated
async def test_a_pod_that_fits_nowhere_costs_no_replica(accelerator, edit, state, named):
    async with served(scaling=ALWAYS_AWAKE, accelerator=accelerator) as world:
        (working,) = world.replicas()
        await world.change_runtime(**edit)
        await reaches(world, state, within=90)
        assert named in world.update()["cause"]
        await world.settle(17 * MINUTE)
        assert (await world.ask()).pod is working


@simulated
async def test_a_request_waits_little_for_a_pod_that_fits_nowhere():
    async with served(asleep=True) as world:
        await world.change_runtime(**MISTYPED_RESOURCE)
        answer = await world.ask()
        assert answer.ok
        assert answer.seconds < 90 + world.outside.sources["hf://org/model"].load_seconds


@pytest.mark.parametrize("resources", [{"memory": "2Gi"}, {"accelerators": 2}])
@simulated
async def test_a_larger_pod_gets_the_old_replicas_place(resources):
    async with served(gpus=resources.get("accelerators", 1), scaling=ALWAYS_AWAKE) as world:
        await world.change(resources=resources)
        await reaches(world, "Verified", within=5 * MINUTE)


@simulated
async def test_a_wait_that_the_old_revision_would_have_too_does_not_count():
    async with served(asleep=True) as world:
        await world.create("pinned", scaling=ALWAYS_AWAKE)
        await world.change(resources={"memory": "2Gi"})
        await world.ask(patience=3 * MINUTE)
        assert world.update()["state"] == "Trying"


@pytest.mark.parametrize("accelerator", [{}, TIME_SLICED], ids=["room", "slices"])
@simulated
async def test_an_unlucky_update_of_a_model_that_never_sleeps_arrives(accelerator):
    async with served(gpus=2, scaling=ALWAYS_AWAKE, accelerator=accelerator) as world:
        world.fail_starts()
        await world.change_runtime(container={"image": NEW})
        await reaches(world, "RolledBack")
        await reaches(world, "Verified", within=20 * MINUTE)
        await world.settle(MINUTE)
        assert (await world.ask()).image == NEW


@pytest.mark.parametrize("accelerator", [{}, TIME_SLICED], ids=["full", "slices"])
@simulated
async def test_a_second_try_waits_until_the_replica_is_idle(accelerator):
    async with served(scaling=ALWAYS_AWAKE, accelerator=accelerator) as world:
        world.fail_starts()
        await world.change_runtime(container={"image": NEW})
        await reaches(world, "RolledBack")
        serving = (await world.ask()).pod
        await world.settle(10 * MINUTE)
        for _ in range(10):
            assert (await world.ask(seconds=MINUTE)).pod is serving
        await reaches(world, "Verified", within=20 * MINUTE)


@simulated
async def test_a_third_try_needs_room_beside_the_serving_replica():
    async with served(scaling=ALWAYS_AWAKE) as world:
        world.fail_starts()
        await world.change_runtime(container={"image": NEW})
        await reaches(world, "RolledBack")
        await world.ask()
        world.fail_starts()
        await world.until(lambda: world.update().get("failedTries") == 2)
        serving = (await world.ask()).pod
        await world.settle(130 * MINUTE)
        assert "retry-update" in world.update()["message"]
        assert not serving.has_ended

        await world.change(scaling={"min": 0})
        await world.until(lambda: not world.replicas())
        assert (await world.ask()).pod.image == NEW


@simulated
async def test_a_failure_that_the_old_revision_shares_lengthens_no_pause():
    async with served(asleep=True) as world:
        await world.change_runtime(container={"image": NEW})
        world.fail_starts(3)
        assert (await world.ask()).pod.image == OLD
        assert "in the same way" in world.update()["message"]
        assert "failedTries" not in world.update()


@simulated
async def test_a_model_that_always_loads_slowly_gets_that_time_in_an_update():
    async with served(asleep=True, uri="hf://org/slow") as world:
        await world.change_runtime(container={"image": NEW})
        assert (await world.ask()).pod.image == NEW


@pytest.mark.parametrize(
    "edit",
    [
        mounted(configMap={"name": "typo"}),
        pytest.param({"container": {"image": "example.com/engine:hangs"}}, marks=pytest.mark.release),
        pytest.param({"container": {"image": "example.com/engine:mute"}}, marks=pytest.mark.release),
    ],
    ids=["missing ConfigMap", "never loads", "never answers"],
)
@simulated
async def test_a_failed_update_that_nobody_asks_for_costs_little(edit):
    async with served(asleep=True, updatePolicy="Verify") as world:
        before = world.gpu_seconds()
        await world.change_runtime(**edit)
        await world.settle(DAY)
        assert world.gpu_seconds() - before < 0.05 * DAY
        assert world.update()["failedTries"] == 3

        await world.settle(DAY)
        assert world.update()["failedTries"] == 4


@simulated
async def test_an_evicted_pod_fails_the_update():
    async with served(asleep=True) as world:
        await world.change_runtime(container={"image": "example.com/engine:fills-disk"})
        assert (await world.ask()).pod.image == OLD
        assert "Evicted" in world.update()["cause"]


@simulated
async def test_a_probe_that_both_revisions_fail_keeps_neither_the_update_away_nor_deletes_weights():
    async with World() as world:
        await world.change_runtime(container={"image": "example.com/engine:500"})
        await world.create(updatePolicy="Rollback", cache={"prewarm": True, "replace": True})
        await world.ask()
        await world.until(lambda: not world.replicas())
        await world.change(model={"source": {"uri": "hf://org/new"}})
        await reaches(world, "Untried")
        await world.ask()
        await world.settle(2 * MINUTE)
        assert world.update()["state"] == "Verified"
        assert "failed the test request too" in world.update()["limitation"]
        assert "unanswered" in world.update()["lastGood"]
        assert world.cached() == {"hf://org/model", "hf://org/new"}

        await world.until(lambda: not world.replicas())
        world.outside.images["example.com/engine:500"] = world.outside.images[OLD]
        assert (await world.ask()).ok
        await world.settle(2 * MINUTE)
        assert world.cached() == {"hf://org/new"}


@simulated
async def test_a_requirement_that_cannot_be_checked_is_tried_and_then_rolled_back():
    async with served(scaling=ALWAYS_AWAKE) as world:
        await world.change(**pod(topologySpreadConstraints=[SPREAD | {"topologyKey": "typo"}]))
        await reaches(world, "RolledBack", within=10 * MINUTE)
        assert (await world.ask()).ok
        await world.settle(40 * MINUTE)
        stopped = [each for each in world.replicas(ever=True) if each.node and each.has_ended]
        assert len(stopped) <= 2


@simulated
async def test_models_that_fill_all_gpus_and_never_sleep_get_their_runtimes_update():
    models = ("chat", "code", "tools")
    async with World([Node("gpu-1", gpus=3)]) as world:
        for name in models:
            await world.create(name, updatePolicy="Rollback", scaling=ALWAYS_AWAKE)
        await world.settle(5 * MINUTE)
        await world.change_runtime(container={"image": NEW})
        await world.settle(14 * MINUTE)
        assert [(await world.ask(name)).image for name in models] == [NEW] * 3


@simulated
async def test_an_update_does_not_give_its_gpu_to_a_model_that_would_keep_it():
    async with World() as world:
        for name in ("chat", "code"):
            await world.create(name, updatePolicy="Rollback", scaling=ALWAYS_AWAKE)
            await world.settle(2 * MINUTE)
        await world.change(runtime={"argsOverride": ["--max-num-seqs=4"]})
        await world.settle(5 * MINUTE)
        assert (world.update()["state"], world.ready("chat")) == ("RolledBack", [OLD])
