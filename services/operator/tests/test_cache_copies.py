"""Which copies of a cache are made, kept and deleted. world/short/copies.py has more faults."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import pytest
from cluster import NAMESPACE
from noctaya_operator.facts.stranded import zones_of
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Object, annotations_of, uid_of
from noctaya_operator.kube.resources import JOBS, PVCS, SERVICES
from noctaya_operator.plan.copy_record import RECORD
from samples import OCI
from world import Node, Weights, World, simulated
from world.kubernetes.state import ZONE
from world.outside import Image
from world.programs.client import Answer

HUB = "hf://org/model"
SERVED = Weights()
TWO = {"prewarm": True, "maxCopies": 2}
BOTH = {"chat-cache": "gpu-1", "chat-cache-2": "gpu-2"}
ADAPTER = {"variants": [{"name": "sql", "adapter": {"uri": "hf://org/sql"}}]}
UNTIL_ASLEEP = 700


@asynccontextmanager
async def slept(
    *, cache: dict[str, Any] | None = None, busy: bool = True, **spec: Any
) -> AsyncIterator[World]:
    """A model has answered on `gpu-1`, and `gpu-2` has joined since."""
    async with World([Node("gpu-1")], busy=busy) as world:
        await world.change_runtime(podSecurity={"level": "restricted"})
        await world.create(cache=TWO | (cache or {}), **spec)
        await world.settle(100)
        await wake(world, "gpu-1")
        world.add_node(Node("gpu-2"))
        yield world


@asynccontextmanager
async def moved(**spec: Any) -> AsyncIterator[World]:
    """It has then answered on `gpu-2`, because `gpu-1` is cordoned."""
    async with slept(**spec) as world:
        world.cordon("gpu-1")
        await wake(world, "gpu-2")
        world.state.journal.downloads.clear()
        yield world


async def wake(world: World, node: str, **request: Any) -> Answer:
    answer = await world.ask(**request)
    assert answer.ok, (answer, world.status().get("cache"))
    assert answer.pod.node.name == node
    await world.settle(UNTIL_ASLEEP)
    assert not world.replicas()
    return answer


def states(world: World) -> dict[str, str]:
    return {each["claim"]: each["state"] for each in world.status()["cache"]["copies"]}


def swap_cordons(world: World) -> None:
    world.uncordon("gpu-1")
    world.cordon("gpu-2")


@pytest.mark.parametrize(
    "spec",
    [
        pytest.param(ADAPTER | {"updatePolicy": "Rollback"}, id="adapter"),
        pytest.param(
            {"scaling": {"max": 2, "activationTimeout": "45s"}},
            id="impatient replicas",
            marks=pytest.mark.slow,
        ),
        pytest.param({"uri": OCI}, id="artifact", marks=pytest.mark.slow),
    ],
)
@simulated
async def test_a_copy_costs_one_download_and_then_seconds(spec: dict[str, Any]) -> None:
    async with slept(busy=False, **spec) as world:
        usual = await wake(world, "gpu-1")
        world.outside.push(HUB)
        world.cordon("gpu-1")
        first = await wake(world, "gpu-2")
        assert first.commit == SERVED.commit
        assert first.seconds <= usual.seconds + SERVED.download_seconds + 90
        assert world.cache(claim="chat-cache-2").adapters() == world.cache(claim="chat-cache").adapters()
        swap_cordons(world)
        world.set_outage("hub", down=True)
        back = await wake(world, "gpu-1")
        assert back.seconds <= usual.seconds + 3
        assert states(world) == dict.fromkeys(BOTH, "Complete")
        assert "chat-copy" not in world.names_of(JOBS)
        assert not [event for event in world.events() if event[0] == "Warning"]


@pytest.mark.parametrize(("storage", "place"), [("local", {"node": "gpu-1"}), ("zonal", {"zone": "a"})])
@simulated
async def test_the_status_shows_where_a_single_claim_is(storage: str, place: dict[str, str]) -> None:
    async with World([Node("gpu-1", zone="a")], storage=storage) as world:
        await world.create(cache={"prewarm": True})
        await world.settle(120)
        only = {"claim": "chat-cache", "state": "Complete", "mounted": True}
        assert world.status()["cache"]["copies"] == [only | place]


@pytest.mark.parametrize(
    ("storage", "selector", "has_copy"),
    [("zonal", {}, True), ("zone-redundant", {}, False), ("zonal", {ZONE: "a"}, False)],
)
@simulated
async def test_a_node_is_rented_for_a_copy_only_if_a_zone_is_left(
    storage: str, selector: dict[str, str], has_copy: bool
) -> None:
    async with World([], storage=storage, rentable=2, zones=("a", "b"), busy=False) as world:
        await world.change_runtime(accelerator={"resourceName": "nvidia.com/gpu", "nodeSelector": selector})
        await world.create(cache=TWO)
        assert (await world.ask()).ok
        await world.settle(3600)
        world.sell_out("a", "b")
        await world.ask(patience=200)
        assert ("chat-cache-2" in states(world)) is has_copy


@pytest.mark.parametrize(
    ("named", "zones"),
    [(["a"], {"a"}), (["a", "b"], {"a", "b"}), (["a", "b", "c"], set()), ([""], set())],
)
def test_a_volume_has_zones_only_if_it_leaves_one_out(named: list[str], zones: set[str]) -> None:
    term = {"matchExpressions": [{"key": "topology.gke.io/zone", "operator": "In", "values": named}]}
    assert zones_of([{"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}]) == zones


@pytest.mark.slow
@simulated
async def test_a_copy_is_made_where_another_model_can_yield() -> None:
    async with slept() as world:
        world.cordon("gpu-1")
        await world.create("code", scaling={"scaleDownStabilization": "1h"})
        assert (await world.ask("code")).ok
        await wake(world, "gpu-2")


@simulated
async def test_a_turn_beside_a_free_gpu_brings_a_copy_for_the_next_time() -> None:
    async with slept(busy=False) as world:
        world.cordon("gpu-2")
        await world.create("code", scaling={"scaleDownStabilization": "1h"})
        assert (await world.ask("code")).ok
        world.uncordon("gpu-2")
        await world.settle(120)
        await wake(world, "gpu-1")
        assert (await world.ask("code")).ok
        await wake(world, "gpu-2")
        assert world.replicas("code")


@simulated
async def test_at_the_limit_a_copy_makes_way_only_for_a_complete_one() -> None:
    async with moved() as world:
        world.cordon("gpu-2")
        world.add_node(Node("gpu-3"))
        world.set_outage("hub", down=True)
        assert not (await world.ask()).ok
        await world.settle(UNTIL_ASLEEP)
        assert world.claims() == BOTH
        world.set_outage("hub", down=False)
        await world.settle(900)  # the pause after three failures
        await wake(world, "gpu-3")
        assert world.claims() == {"chat-cache": "gpu-1", "chat-cache-3": "gpu-3"}


@pytest.mark.slow
@simulated
async def test_the_only_complete_copy_gets_a_successor_that_outlasts_the_demand() -> None:
    async with moved(scaling={"scaleDownStabilization": "10s"}) as world:
        world.outside.sources[HUB] = Weights(download_seconds=600)
        world.remove_node("gpu-1")
        world.cordon("gpu-2")
        world.add_node(Node("gpu-3"))
        await world.ask(patience=100)
        await world.settle(1000)
        assert states(world)["chat-cache-3"] == "Complete"
        assert "chat-cache-2" not in world.claims()


@simulated
async def test_the_last_complete_copy_stays_until_the_first_claim_has_its_weights() -> None:
    async with moved(cache={"replace": True}) as world:
        await world.change(model={"source": {"uri": "hf://org/new"}})
        await world.settle(120)
        world.cordon("gpu-2")
        await world.change(cache={"maxCopies": None})
        await world.settle(UNTIL_ASLEEP)
        assert states(world) == {"chat-cache": "Incomplete", "chat-cache-2": "Complete"}
        world.uncordon("gpu-1")
        await world.settle(300)
        assert world.claims() == {"chat-cache": "gpu-1"}
        assert world.cached() == {"hf://org/new"}
        assert RECORD not in annotations_of(world.the(SERVICES, "chat-backend"))
        await wake(world, "gpu-1")


@pytest.mark.parametrize("cause", ["no longer has", "quota"])
@pytest.mark.slow
@simulated
async def test_a_copy_that_fails_backs_off_and_leaves_nothing(cause: str) -> None:
    async with slept() as world:
        if cause == "quota":
            world.server.faults.fail(status=403, reason="Forbidden", verb="create", resource=PVCS, times=99)
        else:
            world.outside.push(HUB)
            world.outside.history.clear()
        world.cordon("gpu-1")
        world.forget_requests()
        await world.change(scaling={"min": 1})
        await world.settle(1000)
        assert cause in world.status()["cache"]["copies"][1]["message"]
        assert sum((each.verb, each.resource) == ("create", PVCS) for each in world.writes()) in {2, 3}
        assert world.claims() == {"chat-cache": "gpu-1"}
        world.uncordon("gpu-1")
        await world.settle(60)
        assert (await world.ask()).commit == SERVED.commit


@pytest.mark.parametrize(("claim", "node"), [("chat-cache", "gpu-2"), ("chat-cache-2", "gpu-1")])
@pytest.mark.slow
@simulated
async def test_a_deleted_claim_leaves_the_other_in_charge(claim: str, node: str) -> None:
    async with moved() as world:
        world.uncordon("gpu-1")
        await world.user.delete(PVCS, NAMESPACE, claim)
        await world.settle(30)
        await wake(world, node)
        assert list(world.claims().values()) == [node]
        assert not world.state.journal.downloads


@pytest.mark.slow
@simulated
async def test_deleting_the_first_claim_with_its_job_brings_the_newest_commit() -> None:
    async with moved(updatePolicy="Rollback") as world:
        world.outside.push(HUB)
        swap_cordons(world)
        await world.user.delete(JOBS, NAMESPACE, "chat-prewarm")
        await world.settle(2)
        await world.user.delete(PVCS, NAMESPACE, "chat-cache")
        await world.settle(30)
        assert (await wake(world, "gpu-1")).commit == world.outside.sources[HUB].commit
        assert states(world) == {"chat-cache": "Complete", "chat-cache-2": "Incomplete"}


@pytest.mark.slow
@simulated
async def test_retained_copies_serve_the_next_service_and_go_with_one_that_keeps_nothing() -> None:
    async with moved() as world:
        await world.change(cache={"retain": True})
        await world.user.delete(LLM_SERVICES, NAMESPACE, "chat")
        world.uncordon("gpu-1")
        await world.settle(200)
        await world.create(cache=TWO)
        await world.settle(30)
        world.cordon("gpu-1")
        await wake(world, "gpu-2")
        assert not world.state.journal.downloads
        await world.user.delete(LLM_SERVICES, NAMESPACE, "chat")
        await world.settle(200)
        assert not world.claims()


@pytest.mark.slow
@simulated
async def test_a_lost_record_costs_no_download() -> None:
    async with moved() as world:
        await world.user.delete(SERVICES, NAMESPACE, "chat-backend")
        await world.settle(30)
        await wake(world, "gpu-2")
        swap_cordons(world)
        await wake(world, "gpu-1")
        assert not world.state.journal.downloads


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "left"),
    [
        ({"strategy": "PerReplica", "maxCopies": None}, []),
        ({"strategy": "SharedPVC", "storageClassName": "shared", "maxCopies": None}, ["chat-cache"]),
        ({"prewarm": None, "maxCopies": None}, ["chat-cache"]),
        ({"size": "30Gi"}, ["chat-cache-2"]),
    ],
)
@simulated
async def test_other_cache_settings_leave_no_copy_behind(change: dict[str, Any], left: list[str]) -> None:
    async with moved(cache={"replace": True}) as world:
        world.uncordon("gpu-1")
        await world.change(cache=change)
        await world.settle(200)
        assert (await world.ask()).ok
        await world.settle(UNTIL_ASLEEP)
        assert list(world.claims()) == left


@pytest.mark.slow
@simulated
async def test_an_untried_update_follows_the_model_to_another_copy() -> None:
    async with moved(cache={"replace": True}, updatePolicy="Rollback") as world:
        await world.change(model={"source": {"uri": "hf://org/new"}})
        await world.settle(200)
        assert world.update()["state"] == "Untried"
        swap_cordons(world)
        await wake(world, "gpu-1")
        assert (await wake(world, "gpu-1")).source == "hf://org/new"
        assert states(world) == {"chat-cache": "Complete", "chat-cache-2": "Incomplete"}


@pytest.mark.slow
@simulated
async def test_a_drain_fails_no_request_although_the_next_node_lacks_a_large_image() -> None:
    async with slept(scaling={"activationTimeout": "2m"}) as world:
        assert (await world.ask()).ok
        world.outside.images["example.com/engine:1"] = Image(pull_seconds=400)
        world.drain("gpu-1")
        await world.settle(10)
        asked = world.ask()
        await world.until(lambda: {"chat-copy", "chat-image"} <= set(world.names_of(JOBS)), within=120)
        assert (await asked).ok


@pytest.mark.slow
@simulated
async def test_a_restored_claim_is_checked_before_it_is_mounted() -> None:
    async with moved() as world:
        record = annotations_of(world.the(SERVICES, "chat-backend"))[RECORD]
        for claim in BOTH:
            record = record.replace(f'"{uid_of(world.the(PVCS, claim))}"', '"of-the-backup"')
        patch = {"metadata": {"annotations": {RECORD: record}}}
        await world.user.patch_merge(SERVICES, NAMESPACE, "chat-backend", patch, field_manager="velero")
        world.files("chat-cache").clear()
        world.outside.push(HUB)
        await world.settle(200)
        assert states(world) == {"chat-cache": "Incomplete", "chat-cache-2": "Complete"}
        swap_cordons(world)
        assert (await wake(world, "gpu-1")).commit == SERVED.commit


@pytest.mark.slow
@simulated
async def test_replacing_the_first_claim_does_not_ask_for_the_newest_commit() -> None:
    async with moved(cache={"replace": True}, updatePolicy="Replace") as world:
        world.outside.sources[HUB] = Weights(download_seconds=10)
        await world.change(cache={"size": "30Gi"})
        await world.settle(400)
        assert world.claims() == {"chat-cache-2": "gpu-2"}


@pytest.mark.slow
@simulated
async def test_a_copy_passes_over_the_name_of_another_claim() -> None:
    async with slept() as world:
        world.put_claim("chat-cache-2", {})
        world.cordon("gpu-1")
        await wake(world, "gpu-2")
        assert states(world) == {"chat-cache": "Complete", "chat-cache-3": "Complete"}
        assert "chat-cache-2" in world.names_of(PVCS)


@simulated
async def test_a_crd_without_the_field_gets_no_writes_for_it(monkeypatch: pytest.MonkeyPatch) -> None:
    update = KubeClient.update_status

    async def pruned(client: KubeClient, obj: Object, **options: Any) -> Object:
        status = {name: value for name, value in obj["status"].items() if name != "cache"}
        return await update(client, obj | {"status": status}, **options)

    monkeypatch.setattr(KubeClient, "update_status", pruned)
    async with World([Node("gpu-1")]) as world:
        await world.create(cache={"prewarm": True})
        await world.settle(200)
        world.forget_requests()
        await world.user.delete(SERVICES, NAMESPACE, "chat-backend")
        await world.settle(30)
        assert not [each for each in world.writes() if each.resource == LLM_SERVICES]
        monkeypatch.undo()
        await world.change(cache=TWO)
        assert states(world) == {"chat-cache": "Complete"}


@pytest.mark.slow
@simulated
async def test_an_outdated_copy_loses_its_former_weights() -> None:
    async with moved(cache={"replace": True}, updatePolicy="Rollback") as world:
        await world.change(model={"source": {"uri": "hf://org/new"}})
        await world.settle(200)
        await wake(world, "gpu-2")
        swap_cordons(world)
        await wake(world, "gpu-1")
        assert world.cached() == {"hf://org/new"}


@simulated
async def test_after_a_failed_copy_nobody_is_told_that_all_nodes_are_taken() -> None:
    async with slept() as world:
        world.set_outage("hub", down=True)
        world.occupy("gpu-1")
        answer = await world.ask()
        assert "no node that can reach the model's cache has room" in str(answer)
