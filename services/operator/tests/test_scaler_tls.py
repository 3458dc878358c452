"""With mTLS, KEDA reads its certificates again when it needs a new connection."""

from __future__ import annotations

import asyncio
from datetime import timedelta

import pytest
from cluster import EPOCH, NAMESPACE, SECONDS, Cluster, running
from noctaya_api import names
from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import generation_of
from shared import SCALER, shared_gateway

pytestmark = pytest.mark.looptime

MTLS = {"externalScaler": {"tls": {"serverSecretName": "server", "authenticationRef": {"name": "client"}}}}
SCALERS = {
    "gateway": {names.LABEL_GATEWAY: "chat"},
    "aggregate": {names.LABEL_SCALER: "chat"},
    "shared": SCALER | {names.LABEL_LLMGATEWAY: "models"},
}


@pytest.fixture(autouse=True)
def virtual_creation_times(monkeypatch: pytest.MonkeyPatch) -> None:
    def now() -> str:
        return (EPOCH + timedelta(seconds=asyncio.get_running_loop().time())).strftime(SECONDS)

    monkeypatch.setattr("fake_apiserver.writes._now", now)


def changes(cluster: Cluster) -> int:
    return generation_of(cluster.the(SCALED_OBJECTS, "chat")) - 1


async def keda_reports(cluster: Cluster, *, ready: bool = True, seconds: float = 70) -> None:
    status = {"conditions": [{"type": "Ready", "status": str(ready)}]}
    cluster.server.set_status(SCALED_OBJECTS, NAMESPACE, "chat", status)
    await cluster.settle(seconds)


async def scaler_starts(cluster: Cluster, kind: str = "gateway") -> None:
    status = running(ready=True, container="scaler") | {"phase": "Running"}
    status["conditions"] = [{"type": "Ready", "status": "True"}]
    status["containerStatuses"][0]["state"]["running"]["startedAt"] = cluster.now().strftime(SECONDS)
    labels = SCALERS[kind] | {names.LABEL_MANAGED_BY: names.MANAGED_BY}
    await cluster.pod(status, name="scaler", labels=labels)
    await cluster.settle(5)


@pytest.mark.parametrize("kind", SCALERS)
async def test_each_restart_of_the_scaler_causes_one_change(kind: str) -> None:
    async with Cluster(gateways=2 if kind == "aggregate" else 1) as cluster:
        if kind == "shared":
            await shared_gateway(cluster, **MTLS)
            await cluster.settle(60)  # past the start time that its Pods report
            await cluster.service(scaling=MTLS)
            await cluster.settle(10)
        else:
            await cluster.idle_service(scaling=MTLS)
        await keda_reports(cluster)
        assert changes(cluster) == 0
        assert cluster.condition("SettingsApplied") == ("", "")
        for restarts in (1, 2):
            await scaler_starts(cluster, kind)
            assert changes(cluster) == restarts
        await cluster.restart()
        await cluster.settle(70)
        assert changes(cluster) == 2


@pytest.mark.parametrize("has_tls", [True, False])
async def test_the_change_waits_until_the_model_sleeps_and_needs_mtls(has_tls: bool) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling=MTLS if has_tls else {})
        await keda_reports(cluster)
        await cluster.scale(1, ready=1)
        await scaler_starts(cluster)
        assert changes(cluster) == 0
        await cluster.scale(0)
        await cluster.scale(1, ready=1)
        assert changes(cluster) == int(has_tls)


async def test_an_outage_causes_one_change_after_it_has_stopped_flapping() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling=MTLS)
        await keda_reports(cluster, ready=False)
        before = changes(cluster)
        for ready in (True, False, True):
            await keda_reports(cluster, ready=ready, seconds=30)
        assert changes(cluster) == before
        for _ in range(2):
            await cluster.settle(70)
            assert changes(cluster) == before + 1


async def test_the_status_says_that_an_llmgateway_lacks_the_services_mtls() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await cluster.service(scaling=MTLS)
        await cluster.settle(10)
        assert cluster.condition("SettingsApplied") == ("False", "ScalerTLSIgnored")
        assert "spec.externalScaler.tls of LLMGateway models" in cluster.message("SettingsApplied")
        await cluster.change(scaling={"externalScaler": None})
        assert cluster.condition("SettingsApplied") == ("", "")
