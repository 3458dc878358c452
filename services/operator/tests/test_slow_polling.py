"""When KEDA polls a service behind an LLMGateway rarely, and when as usual."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
from cluster import NAMESPACE, Cluster, pod, running
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import PODS
from shared import SCALER, shared_gateway

pytestmark = pytest.mark.looptime

USUAL, SLOW = 30, 180


def spec(cluster: Cluster) -> Object:
    return dict(cluster.the(SCALED_OBJECTS, "chat")["spec"])


async def interval_after(cluster: Cluster, seconds: float) -> int:
    await cluster.settle(seconds)
    return int(spec(cluster)["pollingInterval"])


def keda_reports(cluster: Cluster, *, ready: bool = True, active: bool = False, **status: Any) -> None:
    conditions = [{"type": "Ready", "status": str(ready)}, {"type": "Active", "status": str(active)}]
    cluster.server.put(
        {**cluster.the(SCALED_OBJECTS, "chat"), "status": {"conditions": conditions, **status}}
    )


async def scaler_turns(cluster: Cluster, *, ready: bool, restarted: bool = False) -> None:
    now = cluster.now().isoformat()
    labels = SCALER | {"serving.noctaya.io/llmgateway": "models"}
    status = running(ready=ready, container="scaler") | {"phase": "Running"}
    status["conditions"] = [{"type": "Ready", "status": str(ready), "lastTransitionTime": now}]
    if restarted:
        status["containerStatuses"][0]["state"]["running"]["startedAt"] = now
    await cluster.pod(status, name="models-llmgateway-scaler-1", labels=labels)


@asynccontextmanager
async def sleeping() -> AsyncIterator[Cluster]:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await cluster.service()
        await cluster.settle(10)
        keda_reports(cluster)
        assert await interval_after(cluster, 10) == USUAL
        assert await interval_after(cluster, 60) == SLOW
        yield cluster


async def test_nothing_is_written_at_rest_or_after_a_restart() -> None:
    async with sleeping() as cluster:
        metadata = spec(cluster)["triggers"][0]["metadata"]
        assert (metadata["slowPollingSeconds"], metadata["lingerSeconds"]) == ("180", "30")
        cluster.forget_requests()
        await cluster.restart()
        await cluster.settle(400)
        assert cluster.writes() == []


async def test_a_woken_service_is_polled_as_usual_until_it_has_slept_for_a_minute() -> None:
    async with sleeping() as cluster:
        keda_reports(cluster, active=True)
        await cluster.scale(1)
        cluster.server.put(pod(running(), name="chat-a", creationTimestamp=cluster.now().isoformat()))
        assert await interval_after(cluster, 25) == SLOW, "no write competes with the wake"
        assert await interval_after(cluster, 6) == USUAL
        assert "slowPollingSeconds" not in spec(cluster)["triggers"][0]["metadata"]
        keda_reports(cluster, lastActiveTime=cluster.now().isoformat())
        assert await interval_after(cluster, 300) == USUAL
        await cluster.user.delete(PODS, NAMESPACE, "chat-a")
        await cluster.scale(0)
        assert await interval_after(cluster, 30) == USUAL
        assert await interval_after(cluster, 30) == SLOW


async def test_the_scaled_object_changes_once_a_restarted_scaler_is_ready() -> None:
    async with sleeping() as cluster:
        before = spec(cluster)
        await scaler_turns(cluster, ready=False)
        keda_reports(cluster, ready=False)
        await cluster.settle()
        assert spec(cluster) == before
        keda_reports(cluster)
        await cluster.settle(100)
        await scaler_turns(cluster, ready=True, restarted=True)
        assert await interval_after(cluster, 1) == SLOW
        assert spec(cluster) != before


async def test_a_failed_readiness_probe_of_the_scaler_changes_nothing() -> None:
    async with sleeping() as cluster:
        cluster.forget_requests()
        await scaler_turns(cluster, ready=False)
        await scaler_turns(cluster, ready=True)
        await cluster.settle(100)
        assert [write for write in cluster.writes() if write.resource == SCALED_OBJECTS] == []


async def test_a_failed_poll_restores_the_usual_interval_without_flapping() -> None:
    async with sleeping() as cluster:
        for ready in (False, True, False, True):
            keda_reports(cluster, ready=ready)
            assert await interval_after(cluster, 40) == USUAL
        assert await interval_after(cluster, 30) == SLOW


@pytest.mark.parametrize(
    ("scaling", "interval"),
    [
        ({"min": 1}, USUAL),
        ({"activationTimeout": "3m"}, USUAL),
        ({"scaleDownStabilization": "5s"}, 5),
        (
            {
                "schedules": [
                    {"name": "day", "start": "0 8 1 6 *", "end": "0 9 1 6 *", "timeZone": "UTC", "min": 1}
                ]
            },
            USUAL,
        ),
    ],
)
async def test_a_service_that_depends_on_polls_keeps_them(scaling: Object, interval: int) -> None:
    async with sleeping() as cluster:
        await cluster.change(scaling=scaling)
        assert await interval_after(cluster, 1) == interval
        assert await interval_after(cluster, 120) == interval


async def test_a_service_with_its_own_gateway_is_polled_as_usual() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        keda_reports(cluster)
        assert await interval_after(cluster, 120) == USUAL


async def test_a_service_behind_mutual_tls_is_polled_as_usual() -> None:
    tls = {"serverSecretName": "server", "authenticationRef": {"name": "client"}}
    async with Cluster() as cluster:
        await shared_gateway(cluster, externalScaler={"tls": tls})
        await cluster.service()
        await cluster.settle(10)
        keda_reports(cluster)
        assert await interval_after(cluster, 120) == USUAL
        assert spec(cluster)["triggers"][0]["authenticationRef"]["name"] == "client"
