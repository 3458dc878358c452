"""A model that 0.12.0 left running on a copy of its cache is taken over as it is."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path

import yaml
from cluster import Cluster
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import JOBS, PVCS
from world import simulated

STORED = Path(__file__).parents[3] / "e2e/promises/stored/37efa8a7/copies.yaml"
AFTER_THE_RECORD = timedelta(minutes=90)
"""The stored times lie within this span from the start of the virtual clock."""


def stored(kind: str, name: str) -> Object:
    (found,) = (obj for obj in everything() if (obj["kind"], obj["metadata"]["name"]) == (kind, name))
    return found


def everything() -> list[Object]:
    return list(yaml.load_all(STORED.read_text(), yaml.CSafeLoader))


@asynccontextmanager
async def taken_over() -> AsyncIterator[Cluster]:
    cluster = Cluster(runtime=False)
    cluster.clock_error = AFTER_THE_RECORD
    for obj in everything():
        cluster.server.put(obj)
    async with cluster:
        await cluster.change(endpoint={"maxQueue": 7})
        await cluster.settle(60)
        assert cluster.status()["observedGeneration"] == 2
        yield cluster


@simulated
async def test_the_engine_keeps_running_and_nothing_is_downloaded_or_deleted() -> None:
    async with taken_over() as cluster:
        assert cluster.the_deployment()["spec"] == stored("Deployment", "chat")["spec"]
        assert cluster.names_of(JOBS) == ["chat-prewarm"]
        assert cluster.names_of(PVCS) == ["chat-cache", "chat-cache-2"]
        assert [write for write in cluster.writes() if write.verb == "delete"] == []


@simulated
async def test_the_status_keeps_the_copies_the_replacement_and_the_last_good_revision() -> None:
    before = stored("LLMService", "chat")["status"]
    async with taken_over() as cluster:
        status = cluster.status()
    assert [copy["state"] for copy in status["cache"]["copies"]] == ["Complete", "Complete"]
    assert status["cache"] == before["cache"]
    assert status["repair"]["replaced"] == before["repair"]["replaced"]
    assert (status["update"]["state"], status["update"]["revision"]) == (
        "Verified",
        before["update"]["revision"],
    )


@simulated
async def test_the_sleeping_model_keeps_its_copy() -> None:
    async with taken_over() as cluster:
        await cluster.scale(0)
        await cluster.settle(60)
        volumes = cluster.the_deployment()["spec"]["template"]["spec"]["volumes"]
    claims = [
        each["persistentVolumeClaim"]["claimName"] for each in volumes if "persistentVolumeClaim" in each
    ]
    assert claims == ["chat-cache-2"]
