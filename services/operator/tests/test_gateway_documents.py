"""How soon the documents of services behind an LLMGateway are written."""

from __future__ import annotations

import math

import pytest
from cluster import Cluster
from noctaya_operator.kube.resources import CONFIGMAPS
from samples import raw_service
from shared import document, shared_gateway

pytestmark = pytest.mark.looptime


@pytest.mark.slow
async def test_one_write_of_many_config_maps_keeps_the_next_service_waiting_no_longer() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        cluster.server.faults.delay(0.01, times=math.inf, resource=CONFIGMAPS)
        for number in range(40):
            cluster.server.put(raw_service(name=f"model-{number}"))
        await cluster.settle(2)
        cluster.server.put(raw_service())
        await cluster.settle(1)
        assert document(cluster) is not None
