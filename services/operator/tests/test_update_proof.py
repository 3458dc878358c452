"""The probe neither condemns a good revision nor lets a bad one pass, whatever happens around it."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
from noctaya_operator.kube.resources import NODES
from samples import IMAGES
from test_update_rules import ALWAYS_AWAKE, MINUTE, MISTYPED_RESOURCE, NEW, OLD, reaches, served
from world import Node, World, simulated
from world.outside import Defect, Image, Weights

pytestmark = pytest.mark.slow

PREWARMED = {"prewarm": True, "replace": True}


async def change_weights(world: World, name: str) -> None:
    await world.change(model={"source": {"uri": f"hf://org/{name}"}})


@simulated
async def test_an_operator_that_was_away_does_not_take_that_for_the_engines_silence():
    async with served(asleep=True) as world:
        await world.change_runtime(container={"image": NEW})
        asking = world.ask(seconds=8 * MINUTE)
        await world.settle(15)
        await world.stop()
        await world.settle(6 * MINUTE)
        world.start()
        assert (await asking).pod.image == NEW
        assert world.update()["state"] == "Verified"


@simulated
async def test_a_model_that_never_sleeps_may_take_minutes_for_its_first_answer():
    async with served(scaling=ALWAYS_AWAKE) as world:
        world.outside.sources["hf://org/new"] = Weights(first_answer_seconds=330)
        await change_weights(world, "new")
        await reaches(world, "Verified", within=10 * MINUTE)


@asynccontextmanager
async def served_despite(defect: Defect, *, gpus=1, **spec) -> AsyncIterator[World]:
    """Both images have the defect."""
    async with World([Node("one", gpus=gpus)]) as world:
        world.outside.images |= dict.fromkeys((OLD, NEW), Image(defect=defect))
        await world.change_runtime(lifecycle={"preStopDrain": True, "engineDrains": True})
        await world.create(updatePolicy="Rollback", **spec)
        await world.ask()
        await reaches(world, "Verified")
        yield world


@pytest.mark.parametrize(("gpus", "minimum"), [(1, 0), (1, 1), (2, 1)])
@simulated
async def test_a_probe_that_both_revisions_fail_alike_delays_no_edit_and_cuts_no_answer(gpus, minimum):
    async with served_despite(Defect.FAILS_THE_PROBE, gpus=gpus, scaling={"min": minimum}) as world:
        await world.until(lambda: len(world.replicas()) == minimum)
        await world.change_runtime(container={"image": NEW})
        requests = []
        for _ in range(6):
            requests.append(world.ask(seconds=55))
            await world.settle(MINUTE)  # the comparison needs an idle moment
        assert world.update()["state"] == "Verified"
        answers = [await each for each in requests]
        assert all(each.ok for each in answers), answers
        assert answers[-1].image == NEW


@pytest.mark.release
@simulated
async def test_an_edit_arrives_if_both_revisions_ignore_the_probe():
    async with served_despite(Defect.IGNORES_THE_PROBE, scaling=ALWAYS_AWAKE) as world:
        await world.change_runtime(container={"image": NEW})
        await reaches(world, "RolledBack")
        await reaches(world, "Verified")
        assert (await world.ask()).image == NEW


@pytest.mark.parametrize(
    ("first", "later"),
    [
        (Defect.DIES_AT_A_REQUEST, Defect.DIES_AT_A_REQUEST),
        pytest.param(Defect.NEVER_ANSWERS, Defect.NEVER_ANSWERS, marks=pytest.mark.release),
        (Defect.FAILS_THE_PROBE, Defect.CRASHES_AT_START),
    ],
)
@simulated
async def test_a_revision_with_a_fault_of_its_own_does_not_get_the_replicas_place_again(first, later):
    async with served_despite(Defect.FAILS_THE_PROBE, scaling=ALWAYS_AWAKE) as world:
        world.outside.images[NEW] = Image(defect=first)
        await world.change_runtime(container={"image": NEW})
        await reaches(world, "RolledBack")
        world.outside.images[NEW] = Image(defect=later)
        await world.settle(5 * MINUTE)
        working = await world.ask()
        assert working.image == OLD
        await world.settle(17 * MINUTE)
        assert (await world.ask()).pod is working.pod


@simulated
async def test_a_shared_failure_excuses_no_later_edit():
    async with served(asleep=True) as world:
        world.outside.images[OLD] = Image(defect=Defect.DIES_AT_A_REQUEST)
        await change_weights(world, "new")
        await world.ask()
        await world.until(lambda: not world.replicas())
        assert "in the same way" in world.update()["message"]

        world.outside.images[OLD] = Image()
        await change_weights(world, "deadly")
        assert (await world.ask()).source == "hf://org/model"


@simulated
async def test_without_a_way_back_the_probe_is_repeated():
    async with served(gpus=2, scaling=ALWAYS_AWAKE) as world:
        world.outside.images[NEW] = Image(defect=Defect.DIES_AT_A_REQUEST)
        await world.change_runtime(container={"image": NEW, "env": [{"name": "SSL_CERT_DIR", "value": "/"}]})
        await reaches(world, "Failed")
        world.reaches_pods = False
        await world.settle(2 * MINUTE)
        assert world.update()["state"] == "Failed"

        world.reaches_pods = True
        world.outside.images[NEW] = Image()
        # The container that runs now still has the defect, so it takes two more probes.
        await reaches(world, "Verified")


@simulated
async def test_a_second_edit_keeps_the_only_weights_that_have_answered():
    async with served(gpus=2, scaling=ALWAYS_AWAKE, cache=PREWARMED) as world:
        world.reaches_pods = False
        world.outside.sources["hf://org/new"] = Weights(defect=Defect.ANSWERS_500)
        await change_weights(world, "new")
        await reaches(world, "Verified")
        await change_weights(world, "corrupt")
        await reaches(world, "RolledBack")
        assert "hf://org/model" in world.cached()


@simulated
async def test_a_rollback_keeps_a_replica_from_before_an_upgrade():
    async with served(scaling=ALWAYS_AWAKE, cache=PREWARMED) as world:
        (working,) = world.replicas()
        world.outside.images["example.com/agent:next"] = Image(pull_seconds=0)
        await world.restart(images=replace(IMAGES, prewarm="example.com/agent:next"))
        await world.change_runtime(**MISTYPED_RESOURCE)
        await world.settle(4 * MINUTE)
        assert world.replicas() == [working]


@simulated
async def test_a_larger_pod_arrives_although_nodes_cannot_be_read():
    async with served(gpus=2, scaling=ALWAYS_AWAKE) as world:
        world.server.faults.fail(status=403, reason="Forbidden", times=1000, resource=NODES)
        await world.change(resources={"accelerators": 2})
        await reaches(world, "Verified", within=5 * MINUTE)


@simulated
async def test_requests_hear_of_a_failed_update_of_an_awake_model():
    async with served(scaling={"min": 1, "activationTimeout": "30m"}, labels={"gateway": "shared"}) as world:
        await world.create_gateway()
        await world.settle(3 * MINUTE)
        await world.change(runtime={"argsOverride": ["--api-key=new", "--max-modle-len"]})
        await reaches(world, "Failed")
        assert (await world.ask(patience=5 * MINUTE)).status == 503


@simulated
async def test_a_refusal_that_both_revisions_share_is_compared_only_once():
    async with served_despite(Defect.REFUSES_THE_PROBE) as world:
        for image in (NEW, OLD):
            await world.until(lambda: not world.replicas())
            world.state.journal.starts.clear()
            await world.change_runtime(container={"image": image})
            assert (await world.ask()).ok
            await reaches(world, "Verified", within=5 * MINUTE)
        assert len(world.state.journal.starts) == 1


@simulated
async def test_the_first_edit_of_a_base_model_takes_one_start():
    async with served_despite(Defect.NO_CHAT_TEMPLATE) as world:
        assert (await world.ask(path="/v1/completions")).ok
        await world.until(lambda: not world.replicas())
        world.state.journal.starts.clear()
        await world.change_runtime(container={"image": NEW})
        assert (await world.ask(path="/v1/completions")).image == NEW
        await reaches(world, "Verified", within=MINUTE)
        assert len(world.state.journal.starts) == 1


@simulated
async def test_a_change_to_a_base_model_is_rolled_back_and_names_the_way_out():
    async with served(asleep=True) as world:
        world.outside.sources["hf://org/base"] = Weights(defect=Defect.NO_CHAT_TEMPLATE)
        await change_weights(world, "base")
        assert (await world.ask()).source == "hf://org/model"
        assert "updatePolicy to Replace" in world.update()["message"]

        await world.change(updatePolicy="Replace")
        await world.settle(4 * MINUTE)
        assert (await world.ask(path="/v1/completions")).source == "hf://org/base"


@pytest.mark.parametrize(("task", "state"), [(None, "RolledBack"), ("embed", "Verified")])
@simulated
async def test_a_new_refusal_fails_an_update_unless_the_task_has_changed(task, state):
    async with served(scaling=ALWAYS_AWAKE) as world:
        world.outside.sources["hf://org/new"] = Weights(defect=Defect.REFUSES_THE_PROBE)
        await world.change(model={"source": {"uri": "hf://org/new"}, "task": task})
        await world.settle(4 * MINUTE)
        assert world.update()["state"] == state
