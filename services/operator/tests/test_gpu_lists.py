"""A runtime whose `nodeSelectorIn` lists several kinds of node."""

from __future__ import annotations

from noctaya_operator.render.affinity import on_labels
from noctaya_operator.room.placement import required_values
from world import Node, World, simulated

HOSTNAME = "kubernetes.io/hostname"
MODEL = {"source": {"uri": "hf://org/model"}}


@simulated
async def test_the_download_and_the_engine_meet_both_the_list_and_the_owners_affinity() -> None:
    async with World(
        [Node("gpu-1", is_preferred=True), Node("gpu-2", is_preferred=True), Node("gpu-3")]
    ) as world:
        await world.change_runtime(
            accelerator={"nodeSelectorIn": {HOSTNAME: ["gpu-2", "gpu-3"]}},
            podTemplate={"spec": {"affinity": on_labels({HOSTNAME: ["gpu-1", "gpu-3"]})}},
        )
        await world.create(model=MODEL, cache={"prewarm": True})
        assert (await world.ask()).pod.node.name == "gpu-3"


@simulated
async def test_a_model_takes_the_other_listed_kind_and_no_third() -> None:
    async with World([Node("gpu-1", is_preferred=True), Node("gpu-2"), Node("gpu-3")]) as world:
        await world.change_runtime(accelerator={"nodeSelectorIn": {HOSTNAME: ["gpu-2", "gpu-3"]}})
        await world.create(model=MODEL, cache={"strategy": "None"})
        first = (await world.ask()).pod.node.name
        await world.settle(900)
        world.remove_node(first)
        assert {first, (await world.ask()).pod.node.name} == {"gpu-2", "gpu-3"}


@simulated
async def test_only_caches_that_tell_gpus_apart_keep_their_kernels() -> None:
    async with World([Node("gpu-1")]) as world:
        lists = {"nodeSelectorIn": {HOSTNAME: ["gpu-1", "gpu-2"]}}
        await world.change_runtime(accelerator=lists, podSecurity={"level": "restricted"})
        await world.create(model=MODEL, cache={"prewarm": True, "kernels": True})
        variables = {each["name"] for each in (await world.ask()).pod.spec["containers"][0]["env"]}
        assert "TRITON_CACHE_DIR" in variables
        assert "TVM_FFI_CACHE_DIR" not in variables


def test_a_wait_knows_the_listed_node_pools() -> None:
    pod = {"affinity": on_labels({"pool": ["l4", "a10g"]})}
    assert required_values(pod, "pool") == ["a10g", "l4"]
    assert required_values(pod, "zone") == []
