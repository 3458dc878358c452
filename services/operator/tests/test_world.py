"""The world itself: a Pod's fate follows from its spec, and from what the cluster has."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from noctaya_operator.kube.objects import Object
from samples import OCI
from world import GPU, Node, World, simulated

OLD, NEW = "example.com/engine:1", "example.com/engine:2"


def test_it_imports_none_of_the_operators_judgments() -> None:
    code = "".join(path.read_text() for path in Path(__file__).with_name("world").rglob("*.py"))
    imported = set(re.findall(r"(?:from|import) noctaya_operator\.?(kube|[\w.]*)", code))
    assert imported == {"kube", "kinds", "observe.poller"}


@pytest.mark.parametrize(
    "spec",
    [
        {},
        {"cache": {"prewarm": True}, "labels": {"gateway": "shared"}},
        {"cache": {"strategy": "PerReplica"}},
        {"uri": OCI},
    ],
)
@simulated
async def test_a_model_wakes_answers_and_sleeps(spec: Object) -> None:
    async with World() as world:
        await world.create_gateway()
        await world.create(**spec)
        answer = await world.ask()
        assert answer.source == spec.get("uri", "hf://org/model"), answer
        await world.settle(3600)
        assert not world.replicas()
        assert world.status()["lastActivation"]["outcome"] == "Succeeded"


@simulated
async def test_a_pod_waits_for_its_secret_and_a_download_needs_the_right_token() -> None:
    async with World(gateways=2) as world:
        source = {"secretRef": {"name": "hub"}}
        await world.create(uri="hf://org/gated", model={"source": source}, cache={"prewarm": True})
        assert not (await world.ask(patience=200)).ok
        world.put_secret("hub", {"HF_TOKEN": "wrong"})
        await world.until(lambda: world.status()["prewarm"].get("reason") == "NotAuthorised")
        world.put_secret("hub", {"HF_TOKEN": "hub-token"})
        await world.until(world.cached)
        assert (await world.ask()).ok


@pytest.mark.parametrize("limit", ["node", "quota", "hami", "volcano"])
@simulated
async def test_two_models_take_turns_under_any_limit(limit: str) -> None:
    async with World([Node("one", gpus=1 if limit in {"node", "hami"} else 2)], add_ons=[limit]) as world:
        if limit == "quota":
            world.put_quota({f"requests.{GPU}": "1"})
        if limit == "volcano":
            world.put_volcano_queue("team", gpus=1)
            await world.change_runtime(accelerator={"scheduler": {"name": "volcano", "queue": "team"}})
        for name in ("chat", "code"):
            await world.create(name, scaling={"scaleDownStabilization": "1h"})
            assert (await world.ask(name)).ok
        assert not world.replicas("chat")


@simulated
async def test_a_request_rents_a_node_which_goes_again() -> None:
    async with World([], rentable=1, storage="network") as world:
        await world.create()
        asking = world.ask()
        await world.until(lambda: world.status().get("podWait", {}).get("cause") == "NodeComing")
        assert (await asking).ok
        await world.settle(3600)
        assert list(world.state.nodes) == ["system"]


@pytest.mark.looptime
async def test_without_traffic_the_test_scales_and_a_rollout_keeps_a_replica() -> None:
    async with World([Node("one", gpus=2)], traffic=False) as world:
        await world.create()
        world.set_replicas(1)
        await world.until(world.ready)
        await world.change_runtime(container={"image": NEW})
        await world.until(lambda: OLD not in world.ready())
        assert world.ready() == [NEW]


@simulated
async def test_a_cordon_or_a_training_job_keeps_a_model_from_its_disk() -> None:
    async with World([Node("gpu-1"), Node("gpu-2")]) as world:
        await world.create()
        home = (await world.ask()).pod.node.name
        assert world.claims() == {"chat-cache": home}
        running = world.ask(seconds=20)
        await world.settle(5)
        world.occupy(home)
        world.drain(home)
        assert (await running).ok
        assert not (await world.ask(patience=120)).ok
        assert "1 node(s) were unschedulable" in str(world.replicas()[0].stored["status"])
        world.uncordon(home)
        assert not (await world.ask(patience=120)).ok
        world.vacate()
        assert (await world.ask()).ok


@simulated
async def test_a_zonal_disk_ties_a_model_to_the_zone_of_its_first_pod() -> None:
    async with World([], storage="zonal", rentable=2, zones=("a", "b")) as world:
        world.sell_out("a")
        await world.create()
        assert (await world.ask()).ok
        assert world.claims() == {"chat-cache": "b"}
        await world.settle(3600)
        world.sell_out("b")
        assert not (await world.ask(patience=300)).ok
        assert list(world.state.nodes) == ["system"]
