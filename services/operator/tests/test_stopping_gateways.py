"""A gateway that stops keeps a waiting request only as long as something is under way for it."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import pytest
from cluster import NAMESPACE
from noctaya_api import names
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import NAMESPACES, PODS, SERVICES
from world import World, simulated
from world.kubernetes.state import Node, Pod
from world.programs.client import Answer
from world.programs.gateway import gateway_in

MINUTE = 60
LONG = 200
"""Seconds, far more than a gateway needs to give up, and less than `activationTimeout`."""
PREWARMED = {"prewarm": True}
FURTHER = pytest.mark.release
FRONTENDS = ["one", pytest.param("two", marks=FURTHER), "shared"]


@asynccontextmanager
async def serving(frontend: str = "one", *, spec: Any = None, **site: Any) -> AsyncIterator[World]:
    """A model that has answered once, and sleeps. To measure seconds, give `exact`."""
    async with World(gateways=2 if frontend == "two" else 1, **site) as world:
        if frontend == "shared":
            await world.create_gateway(drainTimeout="30m")
        scaling = {"scaling": {"scaleDownStabilization": "30s"}}
        await world.create(labels={"gateway": "shared"}, **scaling | (spec or {}))
        await world.settle(MINUTE)
        assert (await world.ask()).ok
        await world.until(lambda: not world.replicas())
        yield world


def gateways(world: World) -> list[Pod]:
    return [pod for pod in world.state.pods.values() if names.LABEL_GATEWAY in pod.labels]


async def evict_holder(world: World, name: str = "chat") -> asyncio.Task[Answer]:
    """Send a request, and evict the gateway that holds it."""
    asked = world.ask(name)
    await world.settle(1)
    for pod in gateways(world):
        if any(service.line for service in gateway_in(pod).services):
            world.state.delete_pod(pod)
            return asked
    raise AssertionError(f"no gateway holds the request: {await asked}")


def assert_draining(answer: Answer, *, within: float = MINUTE) -> None:
    assert (answer.status, '"draining"' in answer.text) == (503, True), answer
    assert answer.seconds <= within, answer


def slow_down(world: World, **seconds: float) -> None:
    sources = world.outside.sources
    sources.update({name: replace(weights, **seconds) for name, weights in sources.items()})


# Nothing is under way


@pytest.mark.parametrize("frontend", FRONTENDS)
@simulated
async def test_a_request_for_a_model_whose_only_cache_is_drained_gets_draining(frontend: str) -> None:
    async with serving(frontend, exact=True) as world:
        world.add_node(Node("gpu-2"))
        world.drain("gpu-1")
        assert_draining(await (await evict_holder(world)))
        await world.settle(MINUTE)
        assert not any(pod.is_leaving for pod in gateways(world))

        world.forget_requests()
        await world.settle(MINUTE)
        assert not [write for write in world.writes() if names.NOTICE_STUCK in str(write)]
        world.uncordon("gpu-1")
        assert (await world.ask()).ok


@FURTHER
@simulated
async def test_so_does_one_for_a_model_whose_accelerator_another_workload_holds() -> None:
    async with serving(exact=True) as world:
        world.occupy("gpu-1")
        assert_draining(await (await evict_holder(world)))


@simulated
async def test_so_does_one_for_a_download_that_gets_no_node() -> None:
    async with World(exact=True) as world:
        slow_down(world, download_seconds=LONG)
        await world.create(cache=PREWARMED)
        world.drain("gpu-1")
        await world.settle(MINUTE)
        assert_draining(await (await evict_holder(world)))


@pytest.mark.parametrize("frontend", ["one", pytest.param("two", marks=FURTHER)])
@simulated
async def test_the_gateways_of_a_deleted_model_go(frontend: str) -> None:
    async with serving(frontend, exact=True) as world:
        slow_down(world, load_seconds=LONG)
        asked = world.ask()
        await world.settle(5)
        world.state.remove(LLM_SERVICES, Key(NAMESPACE, "chat"))
        assert_draining(await asked)
        await world.until(lambda: not gateways(world), within=MINUTE)


@pytest.mark.parametrize("frontend", FRONTENDS)
@simulated
async def test_a_deleted_namespace_loses_its_pods_although_its_services_go_last(frontend: str) -> None:
    async with serving(frontend) as world:
        await world.create("code", labels={"gateway": "shared"})
        await world.settle(MINUTE)
        running = world.ask(seconds=25)
        await world.until(world.ready)
        asked = world.ask("code")
        await world.settle(5)
        deleted = {"name": NAMESPACE, "deletionTimestamp": "2030-01-01T00:00:00Z", "finalizers": ["a.b/c"]}
        world.state.put(NAMESPACES, deleted)
        world.server.admission.append(lambda _, resource, __: "terminating" if resource == PODS else None)
        for pod in list(world.state.pods.values()):
            world.state.delete_pod(pod)

        await world.settle(10)
        assert "chat" in world.names_of(SERVICES), "a proxy may cut the answers of a deleted Service"
        assert (await running).ok
        await world.until(lambda: not world.state.pods, within=MINUTE)
        assert_draining(await asked, within=2 * MINUTE)


# Something is under way


@pytest.mark.parametrize("frontend", FRONTENDS)
@simulated
async def test_a_slow_start_is_awaited(frontend: str) -> None:
    async with World(gateways=2 if frontend == "two" else 1) as world:
        slow_down(world, load_seconds=LONG, download_seconds=1)
        if frontend == "shared":
            await world.create_gateway(drainTimeout="30m")
        await world.create(labels={"gateway": "shared"})
        await world.settle(MINUTE)
        await assert_answered_late(await evict_holder(world))


async def assert_answered_late(asked: Awaitable[Answer], *, after: float = MINUTE) -> None:
    answer = await asked
    assert answer.ok, answer
    assert answer.seconds > after, "the gateway had no time to give up"


@simulated
async def test_a_long_download_is_awaited() -> None:
    async with World() as world:
        slow_down(world, download_seconds=LONG)
        await world.create(cache=PREWARMED)
        await assert_answered_late(await evict_holder(world))


@simulated
async def test_a_gateway_that_stops_without_requests_starts_no_model() -> None:
    async with serving() as world:
        world.state.delete_pod(*gateways(world))
        await world.settle(LONG)
        assert len(world.replicas(ever=True)) == 1


@simulated
async def test_a_gateway_on_a_lost_node_starts_no_model() -> None:
    async with serving(exact=True) as world:
        (gateway,) = gateways(world)
        world.add_node(Node("system-2", gpus=0))
        world.set_node(gateway.node.name, up=False)
        world.state.delete_pod(gateway)
        await world.settle(2 * MINUTE)
        assert gateway.is_leaving
        assert len(world.replicas(ever=True)) == 1


@pytest.mark.parametrize("frontend", ["two", pytest.param("shared", marks=FURTHER)])
@simulated
async def test_a_gateway_on_a_lost_node_is_not_told_that_its_model_is_stuck(frontend: str) -> None:
    async with serving(frontend) as world:
        lost = gateways(world)
        world.add_node(Node("system-2", gpus=0))
        world.occupy("gpu-1")
        world.set_node("system", up=False)
        await world.settle(MINUTE)
        world.cordon("gpu-1")
        for pod in list(world.state.pods_on(world.state.nodes["system"])):
            world.state.delete_pod(pod)
        await world.change(scaling={"min": 1})
        await world.settle(MINUTE)
        assert all(pod.is_leaving for pod in lost)
        assert world.status()["podWait"]
        assert any(pod.is_ready and not pod.is_leaving for pod in gateways(world))
        assert not is_told_stuck(world)


def is_told_stuck(world: World) -> bool:
    staying = (gateway_in(pod) for pod in gateways(world) if pod.is_ready and not pod.is_leaving)
    return any(service.prewarming.stuck for gateway in staying for service in gateway.services)


@simulated
async def test_a_preemption_is_awaited() -> None:
    async with serving() as world:
        world.cordon("gpu-1")
        asked = await evict_holder(world)
        await world.until(world.replicas)
        world.state.update(PODS, world.replicas()[0].key, status={"nominatedNodeName": "gpu-1"})
        await world.settle(100)
        world.uncordon("gpu-1")
        await assert_answered_late(asked)


@simulated
async def test_a_gateway_answers_only_about_its_own_model() -> None:
    async with World() as world:
        slow_down(world, download_seconds=LONG)
        await world.create(cache=PREWARMED)
        await world.settle(MINUTE)
        gateway = gateway_in(*gateways(world))
        assert gateway.readyz(f"{NAMESPACE}/chat") == {"under_way": True}
        assert gateway.readyz(f"{NAMESPACE}/x") == gateway.readyz("x") == {}


@simulated
async def test_a_copy_is_awaited() -> None:
    async with serving(spec={"cache": PREWARMED | {"maxCopies": 2}}) as world:
        world.add_node(Node("gpu-2"))
        world.drain("gpu-1")
        await assert_answered_late(await evict_holder(world))


@simulated
async def test_an_announced_node_is_awaited() -> None:
    async with World([], rentable=1, storage="network") as world:
        await world.create()
        await assert_answered_late(await evict_holder(world))


@simulated
async def test_a_turn_is_awaited() -> None:
    async with serving() as world:
        await world.create("code")
        assert (await world.ask("code")).ok
        running = world.ask("code", seconds=100)
        await assert_answered_late(await evict_holder(world))
        assert (await running).ok


@pytest.mark.parametrize("frontend", ["two", pytest.param("one", marks=FURTHER)])
@simulated
async def test_a_turn_is_awaited_beyond_the_activation_timeout(frontend: str) -> None:
    scaling = {"scaleDownStabilization": "30s", "activationTimeout": "2m"}
    async with serving(frontend, spec={"scaling": scaling}) as world:
        await world.create("code")
        assert (await world.ask("code")).ok
        running = world.ask("code", seconds=360)
        await assert_answered_late(await evict_holder(world), after=360)
        assert (await running).ok


@simulated
async def test_a_queue_is_awaited() -> None:
    async with World(add_ons=["kueue"]) as world:
        world.put_kueue_queue("team", gpus=1)
        for name in ("chat", "code"):
            await world.create(name, labels={"kueue.x-k8s.io/queue-name": "team"}, scaling={"turns": False})
        world.add_node(Node("gpu-2"))
        assert (await world.ask("code")).ok
        asked = await evict_holder(world)
        await world.settle(100)
        assert world.status()["podWait"]["cause"] == "AwaitingAdmission"
        world.put_kueue_queue("team", gpus=2)
        await assert_answered_late(asked)


@simulated
async def test_an_update_is_awaited_until_it_is_rolled_back() -> None:
    async with serving(spec={"updatePolicy": "Rollback"}) as world:
        await world.change(resources={"accelerators": 4})
        await assert_answered_late(await evict_holder(world))


@simulated
async def test_a_repair_is_awaited() -> None:
    async with serving(spec={"updatePolicy": "Rollback", "cache": PREWARMED}) as world:
        world.files().clear()
        await assert_answered_late(await evict_holder(world))


# It is not known


@simulated
async def test_a_paused_model_is_awaited() -> None:
    async with serving("two") as world:

        async def pause(replicas: str | None) -> None:
            patch = {"metadata": {"annotations": {"autoscaling.keda.sh/paused-replicas": replicas}}}
            await world.user.patch_merge(SCALED_OBJECTS, NAMESPACE, "chat", patch, field_manager="user")

        await pause("0")
        asked = await evict_holder(world)
        await world.settle(100)
        await pause(None)
        await assert_answered_late(asked)


@simulated
async def test_a_model_without_keda_is_awaited() -> None:
    async with serving("two") as world:
        world.set_outage("keda", down=True)
        await world.settle(5)
        asked = await evict_holder(world)
        await world.settle(100)
        world.set_outage("keda", down=False)
        await assert_answered_late(asked)


async def stop_the_operator(world: World) -> None:
    await world.settle(15)
    notices = [
        pod.stored["metadata"].get("annotations", {}).get(names.ANNOTATION_PREWARMING, "")
        for pod in gateways(world)
    ]
    assert names.NOTICE_STUCK in "".join(notices), "its last notice stays behind"
    await world.stop()


async def get_an_older_successor(world: World) -> None:
    await world.until(lambda: any(pod.is_ready and not pod.is_leaving for pod in gateways(world)))
    for pod in gateways(world):
        gateway_in(pod).is_older = True


@pytest.mark.parametrize("change", [stop_the_operator, get_an_older_successor])
@simulated
async def test_a_gateway_that_hears_nothing_new_waits(change: Callable[[World], Awaitable[None]]) -> None:
    async with serving() as world:
        world.drain("gpu-1")
        asked = await evict_holder(world)
        await change(world)
        await world.settle(100)
        world.uncordon("gpu-1")
        await assert_answered_late(asked)


@pytest.mark.parametrize("code", [socket.EAI_AGAIN, socket.EAI_NONAME], ids=["silent", "knows no name"])
@simulated
async def test_a_failure_of_dns_is_no_deletion(code: int) -> None:
    async with World() as world:
        slow_down(world, load_seconds=LONG, download_seconds=1)
        await world.create()
        asked = await evict_holder(world)
        world.kubernetes.network.dns_error = code
        await world.settle(100)
        world.kubernetes.network.dns_error = 0
        await assert_answered_late(asked)
