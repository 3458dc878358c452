"""A Pod that HAMi's webhook has missed is replaced."""

from __future__ import annotations

import pytest
from cluster import SECONDS, Cluster
from noctaya_operator.decide.turns.room_requests import missed_hami
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe.pruning import keep_pod
from rooms import GPU, engine

pytestmark = pytest.mark.looptime

SHARE = {GPU: "1", "nvidia.com/gpumem": "8000"}


@pytest.mark.parametrize(
    ("scheduler", "lack", "is_missed"),
    [
        ("default-scheduler", "Insufficient nvidia.com/gpumem", True),
        ("hami-scheduler", "CardInsufficientMemory", False),
        # HAMi can also extend the default scheduler.
        ("default-scheduler", "NodeInsufficientDevice", False),
    ],
)
async def test_only_a_pod_that_hami_does_not_see_is_replaced(
    scheduler: str, lack: str, is_missed: bool
) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.scale(1)
        pod = engine(
            "chat-abc", SHARE, schedulerName=scheduler, message=f"0/1 nodes are available: 1 {lack}."
        )
        pod["metadata"]["creationTimestamp"] = cluster.now().strftime(SECONDS)
        cluster.server.put(pod)
        await cluster.settle(10)
        assert ("HAMi's webhook" in cluster.message("Ready")) is is_missed
        assert cluster.found(PODS, "chat-abc")
        await cluster.settle(10)
        assert (cluster.found(PODS, "chat-abc") is None) is is_missed


def test_the_webhook_can_miss_a_share_of_an_npu_too() -> None:
    share = {"huawei.com/Ascend910B3": "1", "huawei.com/Ascend910B3-memory": "16384"}
    message = "0/1 nodes are available: 1 Insufficient huawei.com/Ascend910B3-memory."
    assert missed_hami(keep_pod(engine("chat", share, message=message)))
