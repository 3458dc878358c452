"""Engines that pass their health checks, and hang, give errors, or only seem to."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import pairwise
from typing import Any

import pytest
from cluster import NAMESPACE
from noctaya_api import names
from noctaya_operator.kube.resources import EVENTS, SERVICES
from noctaya_operator.plan.turns import deletion_cost
from samples import STANDBY_RUNTIME, standby_spec
from world import Defect, Node, World, simulated
from world.combinations import cases
from world.kubernetes.state import GPU, Pod
from world.machine import monotonic
from world.programs.engine import BAD_CLIENT, engines_in
from world.programs.gateway import gateway_in

STALL = 120
LIMITED = {"stallTimeout": f"{STALL}s"}
RUNTIME = {"lifecycle": {"preStopDrain": True}, "podSecurity": {"level": "restricted"}}
PAIR = {"scaling": {"min": 2, "max": 2}, "cache": {"strategy": "None"}}


@asynccontextmanager
async def serving(
    front: str = "own", *, nodes: int = 1, engine: dict[str, Any] | None = None, **spec: Any
) -> AsyncIterator[World]:
    """A model has answered through its `own` gateway, `two` of them, or a `shared` one."""
    resource = (engine or {}).get("accelerator", {}).get("resourceName", GPU)
    machines = [Node(f"gpu-{n + 1}", resource=resource, is_preferred=n == 0) for n in range(nodes)]
    async with World(machines, storage="network", gateways=2 if front == "two" else 1) as world:
        await world.change_runtime(**engine or RUNTIME)
        if front == "shared":
            await world.create_gateway()
        await world.create(labels={"gateway": front}, **spec)
        assert (await world.ask()).ok
        await world.settle(20)
        yield world


def spoil(world: World, defect: Defect | None) -> Pod:
    pod = world.replicas()[0]
    engines_in(pod)[0].defect = defect
    return pod


async def traffic(world: World, duration: int, *, every: int = 5, **request: Any) -> None:
    for _ in range(duration // every):
        world.ask(**request)
        await world.settle(every)


def replacements(world: World) -> list[str]:
    return [
        each["note"] for each in world.server.all(EVENTS, NAMESPACE) if each["reason"] == "EngineReplaced"
    ]


def gateways(world: World) -> list[Pod]:
    return [pod for pod in world.state.pods.values() if names.LABEL_GATEWAY in pod.labels]


def is_left_alone(world: World) -> bool:
    return all(pod.is_active for pod in world.replicas(ever=True)) and "repair" not in world.status()


# Broken engines


@cases(
    "front, policy",
    ["own", "two", "shared"],
    ["Replace", "Rollback"],
    usual=["own Replace", "two Rollback", "shared Replace"],
)
@simulated
async def test_an_engine_that_gives_only_errors_is_replaced_within_45_s(front: str, policy: str) -> None:
    async with serving(front, updatePolicy=policy) as world:
        old = spoil(world, Defect.ANSWERS_500)
        await traffic(world, 45)

        assert old.has_ended
        assert world.replicas()[0].node
        assert (await world.ask()).ok
        await world.settle(30)
        assert replacements(world) == [
            f"the engine in Pod {old.name} was replaced because it answered a test request with status 500"
        ]
        assert (world.status()["repair"]["state"], world.status()["repair"]["steps"]) == ("Repaired", ["Pod"])
        assert world.condition("Degraded")[0] == "False"
        assert world.update().get("state", "Verified") == "Verified"
        labels = {"namespace": NAMESPACE, "llmservice": "chat", "reason": "RequestsFailing"}
        assert world.registry.get_sample_value("noctaya_operator_engine_replacements_total", labels) == 1


@cases(
    "front, trouble",
    ["own", "two", "shared"],
    ["none", "restart", "refusal"],
    usual=["own refusal", "shared restart"],
)
@simulated
async def test_a_hung_engine_is_closed_and_its_successor_answers_who_waited(front: str, trouble: str) -> None:
    async with serving(front, endpoint=LIMITED) as world:
        old = spoil(world, Defect.NEVER_ANSWERS)
        await traffic(world, 180, every=15, patience=30)
        assert world.condition("Ready") == ("False", "EngineSilent")

        waiting = world.ask()
        if trouble == "restart":
            await world.restart()
        elif trouble == "refusal":
            await world.change(runtime={"name": "missing"})
            await world.settle(20)
            await world.change(runtime={"name": "engine"})
        await world.until(lambda: old.has_ended, within=STALL)

        assert (await waiting).ok
        assert world.status()["repair"]["replaced"]["reason"] == "EngineSilent"


@pytest.mark.parametrize("front", ["own", pytest.param("two", marks=pytest.mark.release)])
@pytest.mark.slow
@simulated
async def test_a_stream_that_stays_keeps_a_hung_engine_for_six_minutes_beyond_the_timeout(front: str) -> None:
    async with serving(front, endpoint={"stallTimeout": "10m"}) as world:
        world.clock.longest_stride = 2
        old = spoil(world, Defect.NEVER_ANSWERS)
        first = world.ask(stream=True)
        await world.settle(800)
        waiting = world.ask()
        assert old.is_active

        await world.until(lambda: old.has_ended, within=160)
        assert "backend_stalled" not in (await first).text
        assert (await waiting).ok


@pytest.mark.slow
@simulated
async def test_an_engine_that_turns_unready_for_good_is_replaced() -> None:
    async with serving() as world:
        old = spoil(world, None)
        engines_in(old)[0].has_lost_its_device = True
        for container in old.containers.values():
            container.on_healthy(lambda port, path: False)
        await world.until(lambda: old.has_ended, within=120)

        assert (await world.ask()).ok
        assert replacements(world)[0].endswith("it answered a test request with status 424")


@simulated
async def test_only_the_status_has_the_masked_log_and_keeps_it_over_a_restart() -> None:
    async with serving() as world:
        old = spoil(world, Defect.ANSWERS_500)
        world.server.api.logs[old.name, False] = "api_key=hunter2\nthe device was lost\n"
        await traffic(world, 45)
        await world.restart()
        await world.settle(60)

        log = world.status()["repair"]["replaced"]["log"]
        assert log.endswith("the device was lost")
        assert "hunter2" not in log
        assert "was lost" not in str(
            [
                world.the(SERVICES, "chat-backend"),
                world.server.all(EVENTS, NAMESPACE),
                gateways(world)[0].stored,
            ]
        )


@simulated
async def test_a_resident_is_replaced_too() -> None:
    async with serving(engine=STANDBY_RUNTIME, **standby_spec()) as world:
        old = spoil(world, Defect.ANSWERS_500)
        assert names.LABEL_STANDBY in old.labels
        await traffic(world, 45)

        assert old.has_ended
        assert (await world.ask()).ok


@pytest.mark.slow
@simulated
async def test_a_hung_engine_keeps_no_other_model_from_its_turn() -> None:
    async with serving(endpoint=LIMITED) as world:
        await world.create("code")
        spoil(world, Defect.NEVER_ANSWERS)
        await traffic(world, 180, every=15, patience=30)
        answers = [world.ask(), world.ask("code")]

        for answer in answers:
            assert (await answer).ok


@pytest.mark.slow
@simulated
async def test_replicas_that_go_bad_together_are_replaced_without_a_pause() -> None:
    async with serving(nodes=2, **PAIR) as world:
        old = world.replicas()
        for pod in old:
            engines_in(pod)[0].defect = Defect.ANSWERS_500
        await traffic(world, 40, every=2)

        assert [pod.has_ended for pod in old] == [True, True]
        assert len(replacements(world)) == 2


# Faults that return


@simulated
async def test_only_an_answer_shows_that_a_replacement_has_helped() -> None:
    async with serving(scaling={"min": 1}) as world:
        node = spoil(world, Defect.ANSWERS_500).node
        node.defect = Defect.ANSWERS_500
        await traffic(world, 15)
        await world.settle(120)
        assert world.status()["repair"]["state"] == "Starting"
        assert world.condition("Degraded")[0] == "False"

        assert not (await world.ask()).ok
        node.defect = None
        spoil(world, Defect.ANSWERS_500)
        await world.settle(180)
        assert len(replacements(world)) == 2
        assert world.condition("Degraded") == ("True", "RequestsFailing")
        assert world.message("Degraded").endswith("its successor has not answered yet")

        assert (await world.ask()).ok
        await world.settle(30)
        assert world.status()["repair"]["state"] == "Repaired"
        assert world.condition("Degraded")[0] == "False"


@pytest.mark.slow
@simulated
async def test_a_fault_in_each_pod_gets_the_further_steps_and_growing_pauses() -> None:
    async with serving(cache={"prewarm": True, "kernels": True}, updatePolicy="Rollback") as world:
        spoil(world, Defect.ANSWERS_500).node.defect = Defect.ANSWERS_500
        await traffic(world, 1100, every=20)

        ends = [pod.ended_at for pod in world.replicas(ever=True) if pod.has_ended]
        pauses = [later - earlier for earlier, later in pairwise(ends)]
        assert pauses[1:] == pytest.approx([120, 240, 480], abs=20)
        assert world.status()["repair"]["steps"] == ["Pod", "Check", "Kernels", "Pod"]
        assert replacements(world)[-1].endswith("(5 replacements in a row)")
        assert world.update()["state"] == "Verified"


@pytest.mark.slow
@simulated
async def test_a_fault_that_returns_on_one_node_moves_the_model() -> None:
    async with serving(nodes=2, cache={"strategy": "None"}) as world:
        bad = spoil(world, Defect.ANSWERS_500).node
        bad.defect = Defect.ANSWERS_500
        # The first new Pod is placed while the old one still has its GPU.
        bad.gpus = 2
        await traffic(world, 300, every=10)

        assert (await world.ask()).pod.node is not bad
        assert world.status()["repair"]["steps"] == ["Pod", "Node"]
        assert world.status()["repair"]["avoidedNode"] == bad.name


@pytest.mark.release
@simulated
async def test_a_fault_that_returns_has_damaged_weights_downloaded_again() -> None:
    async with serving(cache={"prewarm": True}) as world:
        spoil(world, Defect.ANSWERS_500)
        await traffic(world, 80)
        world.cache().rot_weights()
        spoil(world, Defect.ANSWERS_500)
        await traffic(world, 40)

        assert (await world.ask()).ok
        assert world.status()["repair"]["steps"] == ["Pod", "Check", "Weights", "Pod"]


# Healthy engines


@pytest.mark.parametrize("spec", [{}, PAIR], ids=["one replica", "two replicas"])
@simulated
async def test_a_client_whose_requests_all_fail_gets_nothing_replaced(spec: dict[str, Any]) -> None:
    async with serving(nodes=2, **spec) as world:
        await traffic(world, 150, every=3, user=BAD_CLIENT)

        assert (await world.ask()).seconds < 2
        assert is_left_alone(world)
        assert "RequestsFailing" not in [reason for _, reason, _ in world.events()]


@pytest.mark.parametrize("gateway", ["stays", "terminates"])
@pytest.mark.slow
@simulated
async def test_a_long_answer_that_fills_the_engine_is_not_cut(gateway: str) -> None:
    async with serving("two", endpoint=LIMITED, scaling={"drainTimeout": "20m"}) as world:
        engines_in(world.replicas()[0])[0].limit_slots(1)
        long = world.ask(seconds=400)
        await world.settle(5)
        for pod in gateways(world) if gateway == "terminates" else ():
            world.state.delete_pod(pod)
        await traffic(world, 360, every=30, patience=30)
        assert world.condition("Ready") == ("False", "EngineSilent")

        assert (await long).ok
        assert (await world.ask()).ok
        await world.settle(30)
        assert is_left_alone(world)
        assert world.condition("Degraded")[0] == "False"


@pytest.mark.release
@simulated
async def test_a_closed_replica_with_a_long_answer_is_the_last_to_stop() -> None:
    async with serving(nodes=2, endpoint=LIMITED, **PAIR) as world:
        for pod in world.replicas():
            engines_in(pod)[0].limit_slots(1)
        long = world.ask(seconds=260)
        world.ask(seconds=200)
        await traffic(world, 240, every=10, patience=30)
        assert world.condition("Degraded") == ("True", "EngineSilent")
        costs = {pod.name: deletion_cost(pod.stored) for pod in world.replicas()}

        assert costs.pop((await long).pod.name) > max(costs.values())


# Where Noctaya may not act


@pytest.mark.slow
@simulated
async def test_without_a_stall_timeout_silence_is_only_reported() -> None:
    async with serving() as world:
        spoil(world, Defect.NEVER_ANSWERS)
        await traffic(world, 300, every=30, patience=30)

        assert world.condition("Degraded") == ("True", "EngineSilent")
        assert "endpoint.stallTimeout" in world.message("Degraded")
        assert world.received[-1].at > monotonic() - 30
        assert is_left_alone(world)


@pytest.mark.slow
@simulated
async def test_a_custom_engine_is_replaced_only_after_its_revision_has_answered_the_probe() -> None:
    async def is_replaced_for_errors() -> bool:
        pod = spoil(world, Defect.ANSWERS_500)
        await traffic(world, 60)
        return pod.has_ended

    async with serving(engine={"family": "custom"}) as world:
        assert not await is_replaced_for_errors()
        assert "noctaya stop chat --now" in world.message("Degraded")

        spoil(world, None)
        await world.ask()
        await traffic(world, 60, user=BAD_CLIENT)
        await world.settle(1000)
        assert not world.replicas()
        await world.restart()
        await world.ask()
        assert await is_replaced_for_errors()

        await traffic(world, 60, user=BAD_CLIENT)
        await world.change(runtime={"argsOverride": ["--other"]})
        await traffic(world, 300, every=60)
        assert not await is_replaced_for_errors()


@simulated
async def test_beside_an_older_gateway_no_replica_is_closed() -> None:
    async with serving("two") as world:
        gateway_in(gateways(world)[0]).is_older = True
        spoil(world, Defect.ANSWERS_500)
        await traffic(world, 90)

        assert world.condition("Degraded") == ("True", "RequestsFailing")
        assert [(await world.ask()).status for _ in range(2)] == [500, 500]
        assert is_left_alone(world)


@pytest.mark.slow
@simulated
async def test_a_gateway_out_of_reach_delays_a_replacement_until_it_counts_as_dead() -> None:
    async with serving("two") as world:
        lost = gateways(world)[0]
        gateway_in(lost).answers_operator = False
        old = spoil(world, Defect.ANSWERS_500)
        await traffic(world, 90)
        assert "out of reach" in world.message("Degraded")
        assert is_left_alone(world)

        for container in lost.containers.values():
            container.on_healthy(lambda port, path: path != "/readyz")
        await world.until(lambda: old.has_ended, within=150)
