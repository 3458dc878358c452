"""An engine that can't start with some adapters starts without them."""

from __future__ import annotations

from test_variant_stories import HOUR, LAW, PREWARMED, SQL, assert_answers, serving, states, variants
from world import Adapter, Node, World, simulated
from world.combinations import cases

ERRORS = {"named": "failed to load lora adapter '{}'", "silent": "Segmentation fault"}
POLICIES = ["Replace", "Rollback", "Verify"]


@cases("policy", POLICIES, usual=["Replace"])
@simulated
async def test_a_base_that_takes_no_adapters_answers_its_first_request(policy: str) -> None:
    async with World(busy=True) as world:
        spec = {"updatePolicy": policy, "cache": PREWARMED, "variants": variants(sql=SQL)}
        await world.create(uri="hf://org/no-lora", **spec)
        await world.settle(120)
        await assert_answers(world)
        await world.settle(20)
        assert "does not support LoRA" in world.variants()["sql"]["engineError"]
        refusal = (await world.ask(model="sql")).text
        assert "can't start with this adapter" in refusal
        assert "GPT2" not in refusal

        await world.restart()
        await world.settle(HOUR)
        await assert_answers(world)
        assert sum(not start.has_loaded for start in world.state.journal.starts) <= 2

        await world.change(model={"source": {"uri": "hf://org/new"}})
        await world.settle(600)
        await assert_answers(world, sql=SQL)


@cases("policy, error, gpus", POLICIES, [*ERRORS], ["1", "2"], usual=["Rollback named 1", "Replace silent 1"])
@simulated
async def test_one_of_two_new_adapters_fails_alone(policy: str, error: str, gpus: str) -> None:
    bad = Adapter("hf://org/bad", start_error=ERRORS[error])
    async with serving("llamacpp", gpus=int(gpus), updatePolicy=policy) as world:
        world.outside.adapters[bad.source] = [bad]
        await world.change(variants=variants(sql=SQL, bad=bad, law=LAW))
        for _ in range(10):
            await world.settle(30)
            await assert_answers(world, sql=SQL)
        assert states(world) == {"sql": "Ready", "bad": "Failed", "law": "Ready"}

        replicas = world.replicas()
        await world.settle(1000)
        await assert_answers(world, law=LAW)
        assert world.replicas() == replicas


@cases("policy", POLICIES, usual=["Replace"])
@simulated
async def test_a_broken_gpu_fails_no_adapter(policy: str) -> None:
    node = Node("gpu-1", 1)
    async with World([node], busy=True) as world:
        node.has_broken_gpus = True
        await world.create(updatePolicy=policy, cache=PREWARMED, variants=variants(sql=SQL))
        assert not (await world.ask()).ok
        assert states(world) == {"sql": "Pending"}

        node.has_broken_gpus = False
        await world.settle(HOUR)
        await assert_answers(world, sql=SQL)
