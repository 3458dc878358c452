"""Adapters come, change and go while their model serves, sleeps, is updated or loses its cache."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from typing import Any

import pytest
from noctaya_api import names
from noctaya_operator.kube.objects import Object, annotations_of
from world import Adapter, Node, Weights, World, simulated
from world.combinations import cases
from world.files import File

HOUR = 3600
SQL, LAW = Adapter("hf://org/sql"), Adapter("hf://org/law")
DEEP = Adapter("hf://org/deep", rank=64)
PREWARMED = {"prewarm": True, "replace": True}
SHARED = {"strategy": "SharedPVC", "storageClassName": "shared"}
CACHES: dict[str, Object] = {
    "local": {"cache": PREWARMED},
    "shared": {"cache": PREWARMED | SHARED},
    "host": {"cache": PREWARMED | {"strategy": "HostPath"}},
    "engine's": {},
    "per-replica": {"cache": {"strategy": "PerReplica"}},
    "none": {"cache": {"strategy": "None"}},
    "pvc": {"uri": "pvc://models/model"},
}
ENGINES = {
    "vllm": {"image": "example.com/engine:1"},
    "llamacpp": {"image": "example.com/llamacpp:1", "args": ["--model", "{{ .Model.Path }}"]},
    "sglang": {"image": "example.com/sglang:1", "args": ["--model-path", "{{ .Model.Path }}"]},
}
GATEWAYS = {"own": {}, "LLMGateway": {"gateway": "shared"}}


def variants(**adapters: Adapter) -> list[Object]:
    return [
        {"name": name, "adapter": {"uri": each.source}, "version": str(each.training)}
        for name, each in adapters.items()
    ]


@asynccontextmanager
async def serving(
    engine: str = "vllm",
    cache: str = "local",
    gateway: str = "own",
    *,
    gpus: int = 1,
    gateways: int = 1,
    **spec: Any,
) -> AsyncIterator[World]:
    """A model with the adapter `sql`, which was the first name to be asked."""
    async with World([Node("gpu-1", gpus)], busy=True, gateways=gateways) as world:
        world.put_claim("models", {"model": "hf://org/model"})
        world.outside.sources["hf://org/model"] = Weights(download_seconds=5)
        await world.change_runtime(family=engine, container=ENGINES[engine])
        if GATEWAYS[gateway]:
            await world.create_gateway(replicas=gateways)
        usual = {"updatePolicy": "Rollback", "scaling": {"scaleDownStabilization": "20m"}} | CACHES[cache]
        await world.create(labels=GATEWAYS[gateway], variants=variants(sql=SQL), **usual | spec)
        await world.settle(20)
        await assert_answers(world, sql=SQL)
        await world.settle(60)
        yield world
        assert not world.state.journal.early_removals


async def assert_answers(world: World, **adapters: Adapter) -> None:
    """Ask the names and the base at once."""
    answers = await asyncio.gather(*(world.ask(model=name) for name in (*adapters, None)))
    assert all(answer.ok for answer in answers), (answers, world.variants())
    assert [answer.adapters for answer in answers] == [*((each,) for each in adapters.values()), ()]


async def edit(world: World, **adapters: Adapter) -> None:
    await world.change(variants=variants(**adapters))
    await world.settle(300)


async def sleep(world: World) -> None:
    await world.settle(HOUR)
    assert not world.replicas()


def states(world: World) -> dict[str, str]:
    return {name: status["state"] for name, status in world.variants().items()}


def assert_nothing_is_spare(world: World) -> None:
    in_use = {f"{name}-{status.get('digest')}" for name, status in world.variants().items()}
    assert world.cache().adapters() <= in_use


@cases("engine, gateway", [*ENGINES], [*GATEWAYS], usual=["vllm own", "llamacpp LLMGateway"])
@simulated
async def test_an_adapter_is_added_retrained_broken_and_removed(engine: str, gateway: str) -> None:
    async with serving(engine, gateway=gateway) as world:
        first = world.replicas()
        await edit(world, sql=SQL, law=LAW)
        await assert_answers(world, sql=SQL, law=LAW)

        retrained = world.outside.retrain(LAW.source)
        await edit(world, sql=SQL, law=retrained)
        await assert_answers(world, sql=SQL, law=retrained)

        await edit(world, sql=SQL, law=world.outside.retrain(LAW.source, is_broken=True))
        await assert_answers(world, sql=SQL, law=retrained)
        assert states(world) == {"sql": "Ready", "law": "Failed"}
        assert "tensors" in world.variants()["law"]["message"]

        await edit(world, sql=SQL)
        await assert_answers(world, sql=SQL)
        assert (await world.ask(model="law")).status == 404
        assert (world.replicas() == first) is (engine == "vllm")

        await edit(world, sql=SQL, law=world.outside.retrain(LAW.source, is_broken=True))
        assert "digest" not in world.variants()["law"]
        assert (await world.ask(model="law")).status != 200
        await edit(world, sql=SQL)

        await sleep(world)
        assert_nothing_is_spare(world)


@cases("gateway, gateways", [*GATEWAYS], ["1", "2"], usual=["own 2", "LLMGateway 1"])
@simulated
async def test_the_last_version_that_answered_stands_in_for_a_refused_one(
    gateway: str, gateways: str
) -> None:
    async with serving(gateway=gateway, gateways=int(gateways)) as world:
        proven = world.variants()["sql"]["digest"]
        await sleep(world)
        await edit(world, sql=world.outside.retrain(SQL.source))
        await edit(world, sql=world.outside.retrain(SQL.source, is_refused=True))
        await sleep(world)
        assert len(world.cache().adapters()) == 2

        await assert_answers(world, sql=SQL)
        await world.settle(20)
        failed = world.variants()["sql"]
        assert (failed["state"], failed["digest"]) == ("Failed", proven)
        assert "'sql' was found but could not be loaded" in failed["message"]

        await sleep(world)
        await world.restart()
        await world.settle(60)
        assert world.variants()["sql"] == failed

        mended = world.outside.retrain(SQL.source)
        await edit(world, sql=mended)
        await assert_answers(world, sql=mended)
        await sleep(world)
        assert_nothing_is_spare(world)


@simulated
async def test_a_version_without_a_verdict_stays_until_a_newer_one_has_answered() -> None:
    async with serving() as world:
        await edit(world, sql=SQL, law=LAW)
        await edit(world, sql=SQL, law=world.outside.retrain(LAW.source, is_refused=True))
        await world.ask(model="law")
        await world.settle(20)

        assert states(world) == {"sql": "Ready", "law": "Failed"}
        await assert_answers(world, law=LAW)


@simulated
async def test_replicas_with_their_own_copies_go_back_to_the_version_that_answered() -> None:
    async with serving(cache="none") as world:
        await edit(world, sql=world.outside.retrain(SQL.source, is_refused=True))
        assert "could not be loaded" in (await world.ask(model="sql")).text
        await world.settle(120)  # going back takes a new Pod

        await assert_answers(world, sql=SQL)
        assert states(world) == {"sql": "Failed"}


@cases("change", ["version", "engine"], usual=["engine"])
@simulated
async def test_a_refused_adapter_gets_another_try(change: str) -> None:
    async with serving() as world:
        law = world.outside.retrain(LAW.source, is_refused=True)
        await edit(world, sql=SQL, law=law)
        assert (await world.ask(model="law")).status == 503
        await world.settle(20)
        assert states(world) == {"sql": "Ready", "law": "Failed"}

        if change == "version":
            await edit(world, sql=SQL, law=replace(law, training=9))
        else:
            await world.change_runtime(container={"image": "example.com/engine:2"})
            await world.settle(300)
        assert states(world) == {"sql": "Ready", "law": "Ready"}


@simulated
async def test_the_first_variant_is_ready_once_no_gateway_lacks_it() -> None:
    async with World([Node("gpu-1", 1)], busy=True) as world:
        await world.create()
        await world.settle(60)
        await world.change(variants=[{"name": "fast", "defaults": {"seed": 1}}])
        async with asyncio.timeout(HOUR):
            while states(world) != {"fast": "Ready"}:
                await world.settle(0.2)

        (gateway,) = (pod for pod in world.state.pods.values() if names.LABEL_GATEWAY in pod.labels)
        assert "fast" in annotations_of(gateway.stored)[names.ANNOTATION_VARIANTS]


@cases("engine, cache", ["vllm", "llamacpp"], [*CACHES], usual=["vllm engine's", "llamacpp pvc"])
@simulated
async def test_a_wake_has_the_versions_that_were_checked(engine: str, cache: str) -> None:
    async with serving(engine, cache) as world:
        await sleep(world)
        await edit(world, sql=SQL, law=LAW)
        world.outside.retrain(SQL.source, is_broken=True)

        await assert_answers(world, law=LAW, sql=SQL)


@cases("engine, cache", ["vllm", "llamacpp"], ["local", "engine's"], usual=["vllm local"])
@simulated
async def test_a_new_operator_and_a_wake_need_no_hub(engine: str, cache: str) -> None:
    async with serving(engine, cache) as world:
        first = world.replicas()
        world.set_outage("hub", down=True)
        world.state.journal.adapter_lookups.clear()
        await world.restart()
        await world.settle(60)
        assert world.replicas() == first

        await sleep(world)
        await assert_answers(world, sql=SQL)
        assert not world.state.journal.adapter_lookups


@cases("engine, cache", ["vllm", "llamacpp"], ["local", "none"], usual=["vllm local"])
@simulated
async def test_a_base_that_is_rolled_back_keeps_its_adapters(engine: str, cache: str) -> None:
    async with serving(engine, cache) as world:
        await sleep(world)
        await world.change(model={"source": {"uri": "hf://org/corrupt"}})
        await world.settle(300)

        await assert_answers(world, sql=SQL)
        assert world.update()["state"] == "RolledBack"


@cases("engine, cache", ["vllm", "llamacpp"], ["local", "none"], usual=["vllm local"])
@simulated
async def test_a_new_base_checks_its_adapters_again(engine: str, cache: str) -> None:
    narrow = Adapter("hf://org/narrow", width=2048)
    async with serving(engine, cache) as world:
        await edit(world, sql=SQL, law=narrow)
        assert states(world) == {"sql": "Ready", "law": "Failed"}

        await world.change(model={"source": {"uri": "hf://org/other"}})
        await world.settle(600)

        await assert_answers(world, law=narrow)
        assert "another base" in (await world.ask(model="sql")).text
        assert states(world) == {"sql": "Failed", "law": "Ready"}
        await sleep(world)
        assert_nothing_is_spare(world)


@cases(
    "engine, change, gpus",
    ["vllm", "llamacpp"],
    ["rank", "base"],
    ["1", "2"],
    usual=["vllm rank 2", "vllm base 1"],
)
@simulated
async def test_one_update_costs_no_request_of_an_adapter(engine: str, change: str, gpus: str) -> None:
    changes = {
        "rank": {"variants": variants(sql=SQL, deep=DEEP)},
        "base": {"model": {"source": {"uri": "hf://org/new"}}},
    }
    async with serving(engine, gpus=int(gpus)) as world:
        starts = len(world.state.journal.starts)
        await world.change(**changes[change])
        for _ in range(40):
            await assert_answers(world, sql=SQL)
            await world.settle(4)

        assert set(states(world).values()) == {"Ready"}
        assert len(world.state.journal.starts) == starts + 1
        if change == "rank":
            await assert_answers(world, deep=DEEP)


@cases(
    "engine, cache, damage",
    ["vllm", "llamacpp"],
    ["local", "engine's"],
    ["empty", "lose_claim"],
    usual=["vllm local empty"],
)
@simulated
async def test_a_lost_adapter_returns_in_the_version_that_served(
    engine: str, cache: str, damage: str
) -> None:
    async with serving(engine, cache) as world:
        await sleep(world)
        world.outside.retrain(SQL.source, is_broken=True)
        getattr(world.cache(), damage)()

        await assert_answers(world, sql=SQL)


@cases("engine, cache", ["vllm", "llamacpp"], ["local", "pvc"], usual=["llamacpp pvc"])
@simulated
async def test_an_adapter_that_is_gone_everywhere_fails_alone(engine: str, cache: str) -> None:
    async with serving(engine, cache) as world:
        await edit(world, sql=SQL, law=LAW)
        await sleep(world)
        del world.outside.adapters[LAW.source]
        world.cache().empty()

        await assert_answers(world, sql=SQL)
        assert not (await world.ask(model="law")).ok
        await world.settle(300)
        assert states(world) == {"sql": "Ready", "law": "Failed"}


@cases("cache", ["local", "none"], usual=["local"])
@simulated
async def test_adapters_come_from_a_volume_and_with_a_secret_that_is_late(cache: str) -> None:
    own = Adapter("pvc://models/own")
    private = Adapter("hf://org/private", token="hub-token")
    async with serving(cache=cache) as world:
        world.files("models")["/own/adapter_model.safetensors"] = File(adapter=own)
        gated = {"name": "private", "adapter": {"uri": private.source, "secretRef": {"name": "hub"}}}
        await world.change(variants=[*variants(sql=SQL, own=own), gated])
        await world.settle(300)
        await assert_answers(world, sql=SQL, own=own)

        world.put_secret("hub", {"HF_TOKEN": "hub-token"})
        await world.settle(HOUR)
        await assert_answers(world, private=private)


@pytest.mark.release
@pytest.mark.parametrize("engine", ["vllm", "llamacpp"])
@simulated
async def test_the_last_adapter_leaves_nothing_behind(engine: str) -> None:
    async with serving(engine) as world:
        await edit(world)
        assert (await world.ask(model="sql")).status == 404
        await assert_answers(world)
        await sleep(world)
        assert not world.cache().adapters()


@pytest.mark.release
@simulated
async def test_five_hundred_adapters_answer() -> None:
    many = {f"tune-{number}": Adapter(f"hf://org/tune-{number}") for number in range(500)}
    async with serving() as world:
        world.outside.adapters |= {each.source: [each] for each in many.values()}
        await edit(world, **many)
        assert states(world) == dict.fromkeys(many, "Ready")
        await assert_answers(world, **dict(list(many.items())[::25]))
