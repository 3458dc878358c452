"""Where and when the adapters' Job runs, also on nodes that are rented for it."""

from __future__ import annotations

import pytest
from noctaya_api.messages.adapters import ENV_ORDER, AdapterOrder
from noctaya_operator.kube.pods import template_of
from noctaya_operator.kube.resources import JOBS
from test_variant_stories import (
    CACHES,
    HOUR,
    LAW,
    SQL,
    assert_answers,
    assert_nothing_is_spare,
    edit,
    serving,
    states,
    variants,
)
from world import Adapter, Node, World, simulated
from world.kubernetes import nodes
from world.kubernetes.containers import Container, Exit
from world.programs import agent
from world.programs.adapters import adapters


@simulated
async def test_an_engine_that_names_its_folders_keeps_no_others() -> None:
    async with serving("llamacpp") as world:
        await edit(world, sql=world.outside.retrain(SQL.source))
        assert (await world.ask(model="sql")).ok
        await world.settle(300)
        assert world.replicas()
        assert world.update()["state"] == "Verified"
        assert_nothing_is_spare(world)


@simulated
async def test_a_slow_node_fails_no_adapter(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nodes, "BOOT_SECONDS", 360)
    async with World([], rentable=1, storage="network", traffic=False) as world:
        await world.create(variants=variants(sql=SQL))
        await world.settle(600)
        assert states(world) == {"sql": "Ready"}
        assert "VariantFailed" not in {reason for _, reason, _ in world.events()}


@simulated
async def test_a_missing_adapter_rents_no_node_for_a_sleeping_model() -> None:
    late = Adapter("hf://org/late")
    async with World([], rentable=1, storage="network", traffic=False) as world:
        await world.create(variants=variants(late=late))
        await world.settle(2 * HOUR)
        world.state.journal.adapter_lookups.clear()
        await world.settle(2 * HOUR)
        assert not world.state.journal.adapter_lookups

        world.outside.adapters[late.source] = [late]
        world.set_replicas(1)
        await world.until(lambda: states(world) == {"late": "Ready"})


@pytest.mark.parametrize(
    ("cache", "uri", "placement"),
    [
        ("none", "hf://org/absent", set()),
        ("none", "pvc://models/absent", {"affinity", "nodeSelector", "tolerations"}),
        ("shared", "pvc://models/absent", {"nodeSelector", "tolerations"}),
    ],
)
@simulated
async def test_the_job_follows_the_engine_only_to_a_volume(cache: str, uri: str, placement: set[str]) -> None:
    pool = {"pool": "gpu"}
    async with World([Node("gpu-1", labels=pool)], traffic=False) as world:
        world.put_claim("models", {})
        world.allow_pod_templates()
        await world.restart()
        template = {"spec": {"nodeSelector": pool}}
        await world.create(variants=variants(sql=Adapter(uri)), podTemplate=template, **CACHES[cache])
        await world.until(lambda: "chat-lora" in world.names_of(JOBS))  # a retry, if the first was quick
        pod = template_of(world.the(JOBS, "chat-lora"))["spec"]
        assert pod.keys() & {"affinity", "nodeSelector", "tolerations"} == placement


@pytest.mark.release
@simulated
async def test_a_new_operator_at_each_step_makes_one_update() -> None:
    async with serving("llamacpp") as world:
        retrained = world.outside.retrain(SQL.source)
        await world.change(variants=variants(sql=retrained, law=LAW))
        for seconds in (*[1] * 8, *[30] * 6):
            await world.restart()
            await world.settle(seconds)
        await world.until(lambda: set(states(world).values()) == {"Ready"}, within=300)
        await assert_answers(world, sql=retrained, law=LAW)
        assert len(world.replicas(ever=True)) == 2


@simulated
async def test_an_adapter_that_kills_the_agent_fails_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    async def die_of_b(container: Container) -> None:
        if any(each.name == "b" for each in AdapterOrder.read(container.env[ENV_ORDER]).adapters):
            raise Exit(137, reason="OOMKilled")
        await adapters(container)

    monkeypatch.setattr(agent, "adapters", die_of_b)
    async with World(traffic=False) as world:
        await world.create(variants=variants(**dict.fromkeys("abcdef", SQL)))
        await world.settle(600)
        assert states(world) == dict.fromkeys("acdef", "Ready") | {"b": "Failed"}
        assert "OOMKilled" in world.variants()["b"]["message"]
