"""O1, O3: one object can't hurt another, and a namespace that goes away is not fought."""

from __future__ import annotations

import asyncio
from itertools import pairwise
from typing import Any

import pytest
from cluster import NAMESPACE, Cluster, pod, raw_runtime
from noctaya_operator.decide import objects
from noctaya_operator.kube.resources import DEPLOYMENTS
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import Rendered, render_all
from samples import raw_service

pytestmark = pytest.mark.looptime


async def test_o1_a_service_that_can_not_be_parsed_is_told_and_the_others_go_on() -> None:
    async with Cluster() as cluster:
        broken = raw_service(name="broken", scaling={"activationTimeout": "soon", "max": "many"})
        cluster.server.put(broken)
        await cluster.idle_service()
        assert cluster.status()["phase"] == "ScaledToZero"
        assert cluster.condition("Ready", "broken") == ("False", "InvalidSpec")
        assert "spec.scaling.activationTimeout" in cluster.message("Ready", "broken")
        assert cluster.names_of(DEPLOYMENTS) == ["chat", "chat-gateway"]
        await cluster.change("broken", scaling={"activationTimeout": "5m", "max": 1})
        assert cluster.condition("Degraded", "broken") == ("False", "Progressing")


async def test_o1_a_runtime_that_can_not_be_parsed_is_told_and_the_others_go_on() -> None:
    async with Cluster() as cluster:
        odd = raw_runtime(name="odd")
        odd["spec"]["container"]["port"] = {"containerPort": "many"}
        cluster.server.put(odd)
        await cluster.idle_service()
        await cluster.service(name="pinned", runtime={"name": "odd"})
        assert cluster.status()["phase"] == "ScaledToZero"
        assert cluster.condition("Ready", "pinned") == ("False", "RuntimeResolution")
        assert "spec.container.port.containerPort" in cluster.message("Ready", "pinned")


async def test_o1_an_object_of_a_service_that_makes_no_sense_hurts_nobody() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(name="other")
        nonsense = pod({}, name="odd", service="other")
        nonsense["status"] = {"conditions": "none", "containerStatuses": [None, 3], "phase": 7}
        nonsense["spec"] = None
        cluster.server.put(nonsense)
        await cluster.idle_service()
        assert cluster.status()["phase"] == "ScaledToZero"


async def test_o3_a_namespace_that_goes_away_is_not_fought() -> None:
    async with Cluster() as cluster:
        cluster.server.terminating_namespaces.add(NAMESPACE)
        cluster.server.put(raw_service())
        await cluster.settle(60)
        assert len(cluster.writes()) <= 2
        assert cluster.status() == {}


async def test_an_error_that_nobody_foresaw_stays_with_its_service(monkeypatch: pytest.MonkeyPatch) -> None:
    passes: list[float] = []

    def faulty(plan: ServicePlan, **given: Any) -> tuple[Rendered, ...]:
        if plan.names.service == "odd":
            passes.append(asyncio.get_running_loop().time())
            raise KeyError("hf_secret")
        return render_all(plan, **given)

    async with Cluster() as cluster:
        await cluster.idle_service(name="odd")
        monkeypatch.setattr(objects, "render_all", faulty)
        await cluster.change("odd", endpoint={"maxQueue": 7})
        await cluster.idle_service()
        assert cluster.status()["phase"] == "ScaledToZero"
        assert cluster.condition("Degraded", "odd") == ("True", "InternalError")
        assert "KeyError" in cluster.message("Degraded", "odd")
        assert "hf_secret" not in cluster.message("Degraded", "odd")
        assert cluster.condition("Ready", "odd") == ("True", "ScaledToZero")

        passes.clear()
        await cluster.settle(600)
        pauses = [round(after - before, 6) for before, after in pairwise(passes)]
        assert len(pauses) > 1
        assert pauses == sorted(pauses)

        monkeypatch.undo()
        await cluster.settle(1000)
        assert cluster.condition("Degraded", "odd") == ("False", "Inactive")
