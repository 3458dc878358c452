"""Many new services share the check for foreign objects, and still take none over."""

from __future__ import annotations

import math

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS, PVCS, SERVICES
from noctaya_operator.observe.name_survey import MAX_OBJECTS, MIN_SERVICES
from samples import raw_service

pytestmark = pytest.mark.looptime


def put_foreign(cluster: Cluster, name: str, manager: str = "") -> Object:
    labels = {"app.kubernetes.io/managed-by": manager} if manager else {}
    metadata = {"name": name, "namespace": NAMESPACE, "labels": labels}
    cluster.server.put({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {}})
    return cluster.the(SERVICES, name)


async def create_many(cluster: Cluster) -> None:
    await cluster.stop()
    for number in range(MIN_SERVICES):
        cluster.server.put(raw_service(name=f"m{number}"))
    await cluster.restart()


async def test_new_services_read_no_object_by_name() -> None:
    async with Cluster() as cluster:
        await create_many(cluster)
        assert len(cluster.names_of(DEPLOYMENTS)) == 2 * MIN_SERVICES
        assert [request for request in cluster.server.requests if request.verb == "get"] == []


@pytest.mark.parametrize(("manager", "others"), [("", 0), ("Helm", 0), ("noctaya", 0), ("", MAX_OBJECTS)])
async def test_o2_a_foreign_object_stops_its_service_only(manager: str, others: int) -> None:
    async with Cluster() as cluster:
        for number in range(others):
            put_foreign(cluster, f"a{number}")
        put_foreign(cluster, "m3-scaler", manager)
        await create_many(cluster)
        assert cluster.condition("Degraded", "m3") == ("True", "NameConflict")
        assert cluster.names_of(PVCS) == ["m0-cache", "m1-cache", "m2-cache", "m4-cache"]


async def test_o2_an_object_that_appears_after_the_check_is_not_taken_over() -> None:
    async with Cluster() as cluster:
        cluster.server.faults.delay(8, verb="patch", resource=SERVICES, name="m3")
        await create_many(cluster)
        foreign = put_foreign(cluster, "m3")
        await cluster.settle()
        assert cluster.condition("Degraded", "m3") == ("True", "NameConflict")
        assert cluster.the(SERVICES, "m3") == foreign


async def test_o2_a_failed_list_proves_no_name_free() -> None:
    async with Cluster() as cluster:
        put_foreign(cluster, "m9")
        await cluster.settle()
        cluster.server.faults.fail(verb="list", resource=SERVICES, times=math.inf)
        cluster.server.faults.delay(1, verb="get", times=math.inf)
        for number in range(10):
            cluster.server.put(raw_service(name=f"m{number}"))
        await cluster.settle(10)
        assert any(request.status == 500 for request in cluster.server.requests)
        assert cluster.condition("Degraded", "m9") == ("True", "NameConflict")
        assert len(cluster.names_of(PVCS)) == 9
