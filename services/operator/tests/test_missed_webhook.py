"""A Pod that HAMi's webhook has missed is replaced."""

from __future__ import annotations

import pytest
from cluster import SECONDS, Cluster
from noctaya_operator.kube.resources import NODES, PODS
from noctaya_operator.observe.pruning import keep_pod
from noctaya_operator.room.requests import missed_hami
from rooms import GPU, World, engine

pytestmark = pytest.mark.looptime

SHARE = {GPU: "1", "nvidia.com/gpumem": "8000"}
MISSED = "Insufficient nvidia.com/gpumem"


def put_pod(cluster: Cluster, lack: str = MISSED, scheduler: str = "default-scheduler") -> None:
    pod = engine("chat-abc", SHARE, schedulerName=scheduler, message=f"0/1 nodes are available: 1 {lack}.")
    pod["metadata"]["creationTimestamp"] = cluster.now().strftime(SECONDS)
    cluster.server.put(pod)


@pytest.mark.parametrize(
    ("scheduler", "lack", "is_missed"),
    [
        ("default-scheduler", MISSED, True),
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
        put_pod(cluster, lack, scheduler)
        await cluster.settle(10)
        assert ("HAMi's webhook" in cluster.message("Ready")) is is_missed
        assert cluster.found(PODS, "chat-abc")
        await cluster.settle(10)
        assert (cluster.found(PODS, "chat-abc") is None) is is_missed


@pytest.mark.slow
@pytest.mark.parametrize(("away", "pause"), [(120, 60), (600, 120)])
async def test_pods_are_replaced_less_often_while_hami_stays_away(away: int, pause: int) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.scale(1)
        put_pod(cluster)
        await cluster.settle(away)
        put_pod(cluster)
        await cluster.settle(pause - 5)
        assert cluster.found(PODS, "chat-abc")
        await cluster.settle(30)
        assert not cluster.found(PODS, "chat-abc")


async def test_a_pod_stays_where_nodes_advertise_the_memory_of_their_cards() -> None:
    async with Cluster() as cluster:
        status = {"allocatable": SHARE}
        cluster.server.put(
            {"apiVersion": "v1", "kind": NODES.kind, "metadata": {"name": "one"}, "status": status}
        )
        await cluster.idle_service()
        await cluster.scale(1)
        put_pod(cluster)
        await cluster.settle(25)
        assert cluster.found(PODS, "chat-abc")
        assert "HAMi" not in cluster.message("Ready")


@pytest.mark.parametrize("is_advertised", [True, False])
async def test_a_turn_helps_only_if_the_default_scheduler_can_count_the_memory(is_advertised: bool) -> None:
    world = World()
    world.node("one", SHARE if is_advertised else {GPU: "1"})
    holder = world.add(engine("holder", SHARE, node="one"))
    waiting = world.add(engine("waiting", SHARE, message=MISSED))
    room = await world.read()
    assert bool(world.fits(room, waiting, holder)) is is_advertised
    assert ("HAMi" in room.shortage(waiting)) is not is_advertised


def test_the_webhook_can_miss_a_share_of_an_npu_too() -> None:
    share = {"huawei.com/Ascend910B3": "1", "huawei.com/Ascend910B3-memory": "16384"}
    message = "0/1 nodes are available: 1 Insufficient huawei.com/Ascend910B3-memory."
    assert missed_hami(keep_pod(engine("chat", share, message=message)), nodes=())


@pytest.mark.slow
async def test_a_long_sleep_does_not_lengthen_the_first_pause() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service()
        await cluster.settle(600)
        await cluster.scale(1)
        put_pod(cluster)
        await cluster.settle(40)
        assert not cluster.found(PODS, "chat-abc")
