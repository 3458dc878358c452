"""The whole operator under a ResourceQuota and behind scheduling gates."""

from __future__ import annotations

import asyncio

import accelerators
import pytest
from accelerators import GPU, START, STEP, STOP, Accelerators, Model, sharing
from cluster import NAMESPACE
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS
from rooms import engine, refused_deployment

pytestmark = pytest.mark.looptime


class UnderQuota(Accelerators):
    """A quota admits one engine. A refused ReplicaSet waits twice as long each time, unless it is scaled."""

    limit = (f"requests.{GPU}", "1")
    requested = f"requests.{GPU}=1"

    def __init__(self, *arguments, **options) -> None:
        super().__init__(*arguments, **options)
        self._retries: dict[Model, tuple[float, float]] = {}
        metadata = {"name": "gpus", "namespace": NAMESPACE}
        limits = {"hard": dict([self.limit])}
        self.cluster.server.put(
            {
                "apiVersion": "v1",
                "kind": "ResourceQuota",
                "metadata": metadata,
                "spec": limits,
                "status": limits,
            }
        )

    def _replica_set(self, model: Model) -> None:
        now, (retry_at, delay) = asyncio.get_running_loop().time(), self._retries.get(model, (0, STEP))
        wanted = model.replicas > sum(each.gone_at is None for each in model.engines)
        if wanted and now < retry_at:
            return
        if wanted and any(other.engines for other in self.models.values()):
            self._retries[model] = now + delay, 2 * delay
            status = refused_deployment(engine(model.key.name), self.requested)["status"]
            self.cluster.server.set_status(DEPLOYMENTS, *model.key, status)
            return
        super()._replica_set(model)
        if self._retries.pop(model, None):
            self.cluster.server.set_status(DEPLOYMENTS, *model.key, {"conditions": []})


class UnderHamiQuota(UnderQuota):
    """HAMi's webhook admits the cores of one GPU, and its scheduler notes each Pod's share."""

    limit = ("limits.nvidia.com/gpucores", "100")
    requested = ""

    def _scheduler(self) -> None:
        share = {"hami.io/vgpu-devices-allocated": "GPU-0,NVIDIA,24000,100:;"}
        for model, each in self._queue:
            if not each.node and each.gone_at is None:
                self._change(model, each, metadata={"annotations": share})
        super()._scheduler()


class BehindGates(Accelerators):
    """Kueue with a quota of one: a Pod is gated until the one that was admitted before is gone."""

    def _scheduler(self) -> None:
        taken = any(each.node for model in self.models.values() for each in model.engines)
        for model, each in self._queue:
            if not each.node and each.gone_at is None:
                gates = [{"name": "kueue.x-k8s.io/admission"}] if taken else []
                if self._get(PODS, model, each.name)["spec"].get("schedulingGates", []) != gates:
                    self._change(model, each, spec={"schedulingGates": gates})
        if not taken:
            super()._scheduler()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("played", "size", "answer_seconds"),
    [
        (UnderQuota, 2, 70),
        (UnderHamiQuota, 2, 1),
        (BehindGates, 1, 1),
        pytest.param(UnderHamiQuota, 2, 70, marks=pytest.mark.release),
        pytest.param(UnderQuota, 2, 1, marks=pytest.mark.release),
        pytest.param(BehindGates, 1, 70, marks=pytest.mark.release),
    ],
)
async def test_the_waiting_model_starts_as_soon_as_the_other_has_answered_and_stopped(
    monkeypatch: pytest.MonkeyPatch, played: type[Accelerators], size: int, answer_seconds: int
) -> None:
    monkeypatch.setattr(accelerators, "Accelerators", played)
    async with sharing({"one": size}) as (cluster, shared):
        first, second = await shared.add("first"), await shared.add("second")
        for holder, waiter in ((first, second), (second, first)):
            running = shared.ask(holder, answer_seconds)
            await cluster.settle(START + 1)
            waiting = shared.ask(waiter)
            await shared.answered(running, waiting, within=200)
            assert (running.outcome, waiting.outcome) == ("whole", "whole")
            assert waiting.began - max(running.ended, waiting.asked) <= STOP + START + 3
        assert (first.stops, second.stops) == (["one"], ["one"])


async def test_nobody_yields_to_a_gated_pod_that_has_room_and_the_status_names_kueue(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(accelerators, "Accelerators", BehindGates)
    async with sharing({"one": 2}) as (cluster, shared):
        first, second = await shared.add("first"), await shared.add("second")
        await shared.answered(shared.ask(first))
        shared.ask(second)
        await cluster.settle(90)
        assert "Kueue has not admitted its Pod" in shared.status(second)["turn"]["message"]
        assert not first.stops


async def test_a_wait_in_vain_for_another_services_quota_is_no_failure(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(accelerators, "Accelerators", UnderQuota)
    async with sharing({"one": 2}) as (cluster, shared):
        shared.ask(await shared.add("holder"), 1000)
        await cluster.settle(START + 1)
        shared.ask(waiter := await shared.add("waiter"))
        await cluster.settle(20)
        waiter.held.clear()
        await cluster.settle(20)
        assert "turn" not in shared.status(waiter)
        waiter.replicas, backend = 0, cluster.the(DEPLOYMENTS, "waiter")  # KEDA's cooldown ends
        cluster.server.put(backend | {"spec": backend["spec"] | {"replicas": 0}})
        await cluster.settle(5)
        assert shared.status(waiter)["phase"] == "ScaledToZero"
