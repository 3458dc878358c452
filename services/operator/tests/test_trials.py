"""Under `updatePolicy: Verify`, a sleeping model is started once for a new revision."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from accelerators import START, STOP, Accelerators, Model, sharing
from cluster import NAMESPACE, SECONDS, Cluster, raw_runtime
from noctaya_api import names
from noctaya_operator.decide.update.trial import CAPACITY_WAIT
from noctaya_operator.kinds import INFERENCE_RUNTIMES, LLM_SERVICES
from samples import STANDBY_RUNTIME

pytestmark = [pytest.mark.looptime, pytest.mark.slow]

VERIFY = {"updatePolicy": "Verify"}


class Scene:
    """Models that a request keeps awake for ten minutes."""

    def __init__(self, cluster: Cluster, shared: Accelerators) -> None:
        self.cluster = cluster
        self.shared = shared

    async def add(self, name: str, **scaling: object) -> Model:
        return await self.shared.add(name, scaleDownStabilization="10m", **scaling)

    async def edit(self, model: Model, **parts: object) -> None:
        await self.cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, model.key.name, parts)

    async def on_trial(self, model: Model) -> None:
        await self.edit(model, spec=VERIFY)
        await self.cluster.until(lambda: model.placed)

    async def verified(self, name: str, **scaling: object) -> Model:
        model = await self.add(name, **scaling)
        await self.on_trial(model)
        await self.reaches(model, "Finished")
        return model

    async def new_image(self, image: str) -> None:
        patch = {"spec": {"container": {"image": f"example.com/{image}"}}}
        await self.cluster.user.patch_merge(INFERENCE_RUNTIMES, "", "engine", patch)

    async def reaches(self, model: Model, state: str) -> None:
        await self.cluster.until(lambda: self.trial(model).get("state") == state)

    def trial(self, model: Model) -> dict[str, object]:
        return self.shared.status(model).get("trial", {})

    def state(self, model: Model) -> str:
        return self.shared.status(model)["update"]["state"]

    def failed_activations(self, model: Model) -> int:
        status = self.shared.status(model)
        records = [status.get("lastActivation", {}), *status.get("recentActivations", ())]
        return sum(record.get("outcome") == "Failed" for record in records)

    async def stays_quiet(self) -> None:
        await self.cluster.settle(40)
        self.cluster.forget_requests()
        await self.cluster.settle(120)
        assert not self.cluster.writes()


@asynccontextmanager
async def playing(accelerators: int = 1, **options: object) -> AsyncIterator[Scene]:
    async with sharing({"one": accelerators}, **options) as (cluster, shared):
        shared.counts_replicas = True
        shared.cools_down = True
        yield Scene(cluster, shared)


@pytest.mark.parametrize("scaling", [{}, {"keepWarm": "8h"}, {"standby": "8h"}])
async def test_a_model_that_never_served_is_started_once_and_sleeps_at_once(scaling: dict[str, str]) -> None:
    async with playing(resource=STANDBY_RUNTIME["accelerator"]["resourceName"]) as scene:
        scene.cluster.server.put(raw_runtime(**STANDBY_RUNTIME))
        model = await scene.add("chat", **scaling)
        usual = scene.shared.scaled_object(model)["spec"]
        await scene.on_trial(model)
        await scene.cluster.settle(START + STOP + 2)
        assert (scene.state(model), model.engines) == ("Verified", [])
        await scene.stays_quiet()
        assert scene.shared.scaled_object(model)["spec"] == usual
        assert len(model.stops) == 1


@pytest.mark.parametrize("restart_every", [None, 3])
async def test_the_services_of_a_runtime_are_tried_one_at_a_time(restart_every: int | None) -> None:
    async with playing(3) as scene:
        models = [await scene.verified(name) for name in "abc"]
        # The last by name is first, so a new operator can't get the order right by chance.
        await scene.edit(models[2], spec={"resources": {"memory": "2Gi"}})
        await scene.reaches(models[2], "Running")
        for model in models[:2]:
            await scene.edit(model, spec={"resources": {"memory": "2Gi"}})
        for second in range(30):
            await scene.cluster.settle(1)
            assert sum(len(model.engines) for model in models) <= 1
            if restart_every and second % restart_every == 0:
                await scene.cluster.stop()
                scene.cluster.start()
        assert Counter((scene.state(model), len(model.stops)) for model in models) == {("Verified", 2): 3}


async def test_after_a_failed_trial_the_old_revision_waits_for_a_request() -> None:
    async with playing() as scene:
        model = await scene.verified("chat")
        await scene.new_image("crash:2")
        await scene.cluster.until(lambda: model.placed)
        scene.shared.keda_runs = False
        await scene.cluster.settle(10)
        assert scene.state(model) == "RolledBack"
        assert "crash:2" in str(scene.cluster.the_deployment()["spec"]), "KEDA has not stopped it yet"
        scene.shared.keda_runs = True
        await scene.stays_quiet()
        assert (model.engines, scene.failed_activations(model)) == ([], 0)
        assert scene.shared.status(model)["phase"] == "ScaledToZero"
        await scene.shared.answered(scene.shared.ask(model))


async def test_a_model_that_never_served_fails_once_and_its_correction_is_tried() -> None:
    async with playing() as scene:
        await scene.new_image("crash:2")
        model = await scene.add("chat")
        await scene.on_trial(model)
        await scene.cluster.settle(60)
        await scene.stays_quiet()
        assert (len(model.stops), scene.cluster.condition("Degraded")[0]) == (1, "True")
        await scene.new_image("engine:3")
        await scene.cluster.until(lambda: scene.state(model) == "Verified")


async def test_a_request_for_the_model_keeps_the_replica_and_lets_the_next_trial_begin() -> None:
    async with playing(2) as scene:
        first = await scene.add("first")
        second = await scene.add("second")
        await scene.on_trial(first)
        await scene.edit(second, spec=VERIFY)
        await scene.shared.answered(scene.shared.ask(first))
        await scene.cluster.settle(60)
        assert (len(first.placed), first.stops) == (1, [])
        assert (scene.state(second), second.engines) == ("Verified", [])


@pytest.mark.parametrize("turns", [True, False])
async def test_a_request_for_another_model_takes_the_accelerator(turns: bool) -> None:
    async with playing() as scene:
        tried = await scene.verified("tried", yieldAfterIdle="5m", turns=turns)
        asked = await scene.add("asked", turns=turns)
        await scene.new_image("engine:2")
        await scene.cluster.until(lambda: tried.placed)
        await scene.shared.answered(request := scene.shared.ask(asked))
        assert request.began - request.asked <= STOP + START + 2
        assert (scene.state(tried), scene.trial(tried)["state"]) == ("Untried", "Postponed")
        assert scene.failed_activations(tried) == 0


async def test_a_trial_without_capacity_stops_no_busy_model_and_lets_the_others_go_first() -> None:
    async with playing(2) as scene:
        busy = await scene.add("busy", memory="40Gi", minRunTime="0s")
        large = await scene.add("large", memory="40Gi", maxWait="1s", activationTimeout="10s")
        small = await scene.add("small")
        scene.shared.ask(busy, 1000)
        await scene.cluster.settle()
        await scene.edit(large, spec=VERIFY)
        await scene.reaches(large, "Running")
        await scene.edit(small, spec=VERIFY)
        await scene.cluster.settle(CAPACITY_WAIT + 20)
        assert (scene.state(small), scene.trial(large)["state"], busy.stops) == ("Verified", "Postponed", [])
        assert scene.cluster.condition("Degraded", "large")[0] == "False"
        assert scene.failed_activations(large) == 0

        await scene.edit(busy, metadata={"annotations": {names.ANNOTATION_KEEP: "asleep"}})
        await scene.cluster.until(lambda: scene.state(large) == "Verified")


async def test_a_trial_without_an_accelerator_is_no_wait_in_the_usage() -> None:
    async with playing() as scene:
        scene.shared.refusal = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."
        await scene.add("always", min=1)
        model = await scene.add("chat")
        await scene.edit(model, spec=VERIFY)
        await scene.reaches(model, "Postponed")
        assert "waiting" not in str(scene.shared.status(model)["usage"]).lower()


async def test_a_model_that_is_only_kept_warm_yields_to_a_trial() -> None:
    async with playing() as scene:
        warm = await scene.shared.add("warm", scaleDownStabilization="5s", keepWarm="8h")
        await scene.shared.answered(scene.shared.ask(warm))
        await scene.cluster.settle(20)
        assert warm.placed
        assert scene.trial(await scene.verified("chat"))["attempt"] == 1


async def test_trials_of_two_runtimes_do_not_stop_each_other() -> None:
    async with playing() as scene:
        await scene.cluster.user.create(raw_runtime(name="other"), field_manager="user")
        first = await scene.add("first")
        second = await scene.add("second")
        await scene.cluster.change("second", runtime={"name": "other"})
        await scene.on_trial(first)
        await scene.edit(second, spec=VERIFY)
        await scene.cluster.settle(20)
        assert (scene.state(first), scene.state(second)) == ("Verified", "Verified")


async def test_a_model_kept_asleep_is_tried_afterwards_and_an_old_cooldown_does_not_keep_it() -> None:
    async with playing() as scene:
        model = await scene.verified("chat")
        await scene.shared.answered(scene.shared.ask(model))
        await scene.edit(model, metadata={"annotations": {names.ANNOTATION_KEEP: "asleep"}})
        await scene.cluster.settle()
        await scene.new_image("engine:2")
        await scene.cluster.settle(60)
        assert (scene.state(model), scene.trial(model)) == ("Untried", {})
        await scene.edit(model, metadata={"annotations": None})
        await scene.cluster.settle(START + STOP + 4)
        assert (scene.state(model), model.engines) == ("Verified", [])


@pytest.mark.parametrize("how", ["sleep", "stop", "policy", "refusal", "deletion"])
async def test_an_interrupted_trial_lets_the_next_begin(how: str) -> None:
    async with playing(2) as scene:
        first = await scene.add("first")
        second = await scene.add("second")
        await scene.on_trial(first)
        await scene.edit(second, spec=VERIFY)
        edits = {
            "sleep": {"metadata": {"annotations": {names.ANNOTATION_KEEP: "asleep"}}},
            "stop": {
                "metadata": {"annotations": {names.ANNOTATION_STOP: f"{scene.cluster.now():{SECONDS}}"}}
            },
            "refusal": {"spec": {"runtime": {"name": "absent"}}},
            "policy": {"spec": {"updatePolicy": None}},
        }
        if how == "deletion":
            del scene.shared.models["first"]
            scene.cluster.server.remove(LLM_SERVICES, *first.key)
        else:
            await scene.edit(first, **edits[how])
            await scene.cluster.settle(2)
            assert not first.placed
        await scene.cluster.settle(STOP + START + 3)
        assert scene.state(second) == "Verified"
