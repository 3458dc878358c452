"""Gateways hear of a replica as soon as it has an address, and that it is stopped before it gets its SIGTERM,
two seconds later."""

from __future__ import annotations

import asyncio

import pytest
from cluster import NAMESPACE, Cluster, pod, running
from noctaya_core.engine.drain import NOTICE
from noctaya_operator.kube.resources import PODS

pytestmark = pytest.mark.looptime


def told(cluster: Cluster, gateway: str, which: str = "leaving") -> object:
    annotations = cluster.the(PODS, gateway)["metadata"].get("annotations") or {}
    return annotations.get(f"serving.noctaya.io/{which}-replicas")


async def test_gateways_are_told_which_replicas_leave_until_they_are_gone() -> None:
    async with Cluster(gateways=2) as cluster:
        await cluster.idle_service()
        for number in (1, 2):
            await cluster.gateway_pod(name=f"gateway-{number}", address=f"10.0.1.{number}")
        status = running(ready=True) | {"phase": "Running"}
        await cluster.pod(status | {"podIP": "10.0.0.1"}, name="chat-a")
        await cluster.pod(status | {"podIP": "10.0.0.2"}, name="chat-b")
        await cluster.scale(2, ready=2)
        assert (told(cluster, "gateway-1"), told(cluster, "gateway-2")) == (None, None)
        began = asyncio.get_running_loop().time()
        stopped = cluster.now().isoformat()
        cluster.server.put(pod(status | {"podIP": "10.0.0.2"}, name="chat-b", deletionTimestamp=stopped))
        await cluster.until(lambda: told(cluster, "gateway-1") == told(cluster, "gateway-2") == "10.0.0.2")
        assert asyncio.get_running_loop().time() - began < NOTICE / 4
        cluster.forget_requests()
        await cluster.settle(60)
        assert cluster.writes() == []
        cluster.server.remove(PODS, NAMESPACE, "chat-b")
        await cluster.until(lambda: told(cluster, "gateway-1") is told(cluster, "gateway-2") is None)


async def test_gateways_are_told_of_a_replica_that_starts_before_it_is_ready() -> None:
    async with Cluster(gateways=2) as cluster:
        await cluster.idle_service()
        for number in (1, 2):
            await cluster.gateway_pod(name=f"gateway-{number}", address=f"10.0.1.{number}")
        status = running(ready=False) | {"phase": "Running"}
        await cluster.pod(status, name="chat-a")
        assert told(cluster, "gateway-1", "running") is None
        await cluster.pod(status | {"podIP": "10.0.0.1"}, name="chat-a")
        await cluster.until(
            lambda: (
                told(cluster, "gateway-1", "running") == told(cluster, "gateway-2", "running") == "10.0.0.1"
            )
        )
        cluster.forget_requests()
        await cluster.pod(running(ready=True) | {"phase": "Running", "podIP": "10.0.0.1"}, name="chat-a")
        await cluster.settle(60)
        assert [write for write in cluster.writes() if "gateway" in str(write)] == []
        cluster.server.remove(PODS, NAMESPACE, "chat-a")
        await cluster.until(lambda: told(cluster, "gateway-1", "running") is None)
