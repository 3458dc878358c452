"""What goes wrong around variants: mistakes in the spec, names that are taken, and sources that are away."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from noctaya_api import names
from noctaya_api.messages.adapters import AdapterResult, AdapterTraits, Cause, Need
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import AdapterSource
from noctaya_operator.decide.adapters.batches import due_tasks, first_batch, with_result
from noctaya_operator.decide.adapters.folders import TABLE_DELAY, deletion_time
from noctaya_operator.kube.objects import annotations_of
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, JOBS, NETWORK_POLICIES, PODS
from noctaya_operator.plan.adapter_record import AdapterRecord, Base, Presence, Task, decode_record
from noctaya_operator.render import shards
from samples import IMAGES
from test_bad_engines import gateways
from test_variant_stories import DEEP, LAW, SQL, assert_answers, edit, serving, sleep, states, variants
from world import Node, World, simulated
from world.programs.gateway import gateway_in

NOW = datetime(2027, 1, 1, tzinfo=UTC)
EMPTY = Base(family=Family.VLLM, model_name="org/model", cache="chat-cache")
DIGEST = "0123456789ab"


def task(name: str = "sql", uri: str = "hf://org/sql") -> Task:
    return Task(name=name, source=AdapterSource(uri=uri), request="1")


def checked() -> Base:
    return with_result(EMPTY, task(), AdapterResult(name="sql", digest=DIGEST, rank=8), serves=False, now=NOW)


def test_a_record_reads_as_it_was_written() -> None:
    record = AdapterRecord(bases={"a": replace(checked(), retired_at=NOW)})
    assert decode_record(record.text) == record
    assert decode_record("edited by hand") == AdapterRecord()


def test_claims_and_retries_get_their_own_batches() -> None:
    hub, bucket, claim = task(), task("b", "s3://bucket/b"), task("c", "pvc://one/c")
    retry = replace(task("d"), is_retry=True)
    assert first_batch([retry, claim, hub, bucket], EMPTY) == (hub, bucket)
    assert first_batch([retry, claim, task("e", "pvc://two/e")], EMPTY) == (claim,)


@pytest.mark.parametrize(
    ("cause", "expected"), [(Cause.UNAVAILABLE, [0, 30, 90, 210]), (Cause.WRONG_BASE, [0])]
)
def test_only_a_failure_that_may_pass_is_tried_again(cause: Cause, expected: list[int]) -> None:
    base, tries = EMPTY, []
    for second in range(300):
        now = NOW + timedelta(seconds=second)
        for due in due_tasks(base, {"sql": task()}, serves=True, now=now):
            base = with_result(base, due, AdapterResult(name="sql", cause=cause), serves=True, now=now)
            tries.append(second)
    assert tries == expected


@pytest.mark.parametrize(("serves", "presence"), [(True, Presence.UNSURE), (False, Presence.MISSING)])
def test_an_outage_takes_no_adapter_from_a_replica(serves: bool, presence: Presence) -> None:
    base = replace(checked(), versions=(replace(checked().versions[0], presence=Presence.UNSURE),))
    (due,) = due_tasks(base, {"sql": task()}, serves=serves, now=NOW)
    base = with_result(base, due, AdapterResult(name="sql", cause=Cause.UNAVAILABLE), serves=serves, now=NOW)
    assert [version.presence for version in base.versions] == [presence]


def test_a_folder_outlasts_a_replica_that_came_just_after_its_retirement() -> None:
    base = replace(EMPTY, retired_at=NOW)
    soon, late = ({"metadata": {"creationTimestamp": f"2027-01-01T00:0{minute}:00Z"}} for minute in (1, 3))
    assert deletion_time(base, [soon, late], NOW) is None
    assert deletion_time(base, [late], NOW) == NOW + TABLE_DELAY


@simulated
async def test_each_mistake_fails_alone_and_restarts_nothing() -> None:
    mistakes = {
        "typo": ({"adapter": {"uri": LAW.source}, "defaults": {"temprature": 0}}, "temperature"),
        "chat": ({}, "the model itself"),
        "scheme": ({"adapter": {"uri": "ftp://org/law"}}, "ftp"),
        "secret": ({"adapter": {"uri": LAW.source, "secretRef": {"name": "A B"}}}, "secretRef"),
        "claim": ({"adapter": {"uri": "pvc://absent/law"}}, "absent"),
        "huge": ({"defaults": {"stop": "x" * 70_000}}, "64 KiB"),
    }
    async with serving(endpoint={"isolateEngine": True}) as world:
        before = [world.the(DEPLOYMENTS, name)["spec"]["template"] for name in ("chat", "chat-gateway")]
        wrong = [{"name": name, **fields} for name, (fields, _) in mistakes.items()]
        await world.change(variants=[*wrong, *variants(sql=SQL, law=LAW)])
        await world.settle(25)

        await assert_answers(world, sql=SQL, law=LAW)
        for name, (_, cause) in mistakes.items():
            assert states(world)[name] == "Failed"
            assert cause in world.variants()[name]["message"]
        assert (await world.ask(model="typo")).status == 503
        assert before == [
            world.the(DEPLOYMENTS, name)["spec"]["template"] for name in ("chat", "chat-gateway")
        ]
        assert {"VariantReady", "VariantFailed"} <= {reason for _, reason, _ in world.events()}
        assert "monitoring-access" in str(world.the(NETWORK_POLICIES, "chat-backend")["spec"])


@simulated
async def test_a_refused_service_keeps_its_adapters_and_refuses_new_ones() -> None:
    async with serving("llamacpp", updatePolicy="Replace") as world:
        await world.change(runtime={"name": "absent"}, variants=variants(sql=SQL, law=LAW))
        await world.settle(20)

        await assert_answers(world, sql=SQL)
        assert "refused" in (await world.ask(model="law")).text


@simulated
async def test_the_older_service_keeps_a_name() -> None:
    async with World() as world:
        await world.create_gateway()
        for name in ("older", "chat"):
            await world.create(name, labels={"gateway": "shared"}, variants=[{"name": "fast"}])
            await world.settle(30)
        assert world.status("older")["variants"][0]["state"] == "Ready"
        assert "the older model older" in world.variants()["fast"]["message"]

        await world.change("older", variants=[])
        await world.settle(30)
        assert states(world) == {"fast": "Ready"}


@simulated
async def test_a_table_without_room_waits_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shards, "_MAX_BYTES", 50_000)
    neighbours = (f"model-{number}" for number in range(200))
    large, small, *_ = (name for name in neighbours if shards.shard_of(name) == shards.shard_of("chat"))
    async with World(traffic=False) as world:
        await world.create_gateway()
        for name, size in {large: 20_000, "chat": 20_000, small: 1}.items():
            variant = {"name": f"{name}-fast", "defaults": {"stop": "x" * size}}
            await world.create(name, labels={"gateway": "shared"}, variants=[variant])
            await world.settle(30)
        written = str([world.the(CONFIGMAPS, name)["data"] for name in world.names_of(CONFIGMAPS)])
        assert [f"{name}-fast" in written for name in (large, "chat", small)] == [True, False, True]
        assert "no room" in world.variants()["chat-fast"]["message"]

        await world.change(large, variants=[])
        await world.settle(30)
        assert states(world) == {"chat-fast": "Ready"}


@simulated
async def test_the_first_job_leaves_the_cache_where_the_engine_can_run() -> None:
    async with World([Node("a-cpu", 0), Node("gpu-1", 1), Node("z-cpu", 0)]) as world:
        await world.create(variants=variants(sql=SQL))
        await world.settle(60)
        await assert_answers(world, sql=SQL)


@pytest.mark.release
@pytest.mark.parametrize("engine", ["vllm", "llamacpp"])
@simulated
async def test_an_adapter_that_stops_the_engine_is_rolled_back(engine: str) -> None:
    async with serving(engine) as world:
        world.fail_starts(1000)
        await world.change(variants=variants(sql=DEEP))
        await world.until(lambda: world.update()["state"] == "RolledBack")
        world.fail_starts(0)
        await assert_answers(world, sql=SQL)
        assert states(world) == {"sql": "Failed"}

        await edit(world, sql=SQL)
        assert (world.update()["state"], states(world)) == ("Verified", {"sql": "Ready"})


@pytest.mark.release
@pytest.mark.parametrize("policy", ["Replace", "Verify"])
@simulated
async def test_a_new_base_with_new_adapters_is_one_start(policy: str) -> None:
    async with serving("llamacpp", "engine's", updatePolicy=policy) as world:
        if policy == "Verify":
            await sleep(world)
        before = len(world.replicas(ever=True))
        await world.change(model={"source": {"uri": "hf://org/new"}}, variants=variants(sql=SQL, law=LAW))
        await world.settle(900)
        assert len(world.replicas(ever=True)) == before + 1
        await assert_answers(world, sql=SQL, law=LAW)


@pytest.mark.release
@simulated
async def test_a_deleted_record_restarts_nothing_and_an_unused_one_goes() -> None:
    async with serving() as world:
        first = world.replicas()
        await world.user.delete(CONFIGMAPS, world.the_deployment()["metadata"]["namespace"], "chat-adapters")
        await world.settle(60)
        await assert_answers(world, sql=SQL)
        assert world.replicas() == first

        await edit(world)
        await sleep(world)
        assert (world.names_of(CONFIGMAPS), world.names_of(JOBS)) == ([], ["chat-prewarm"])


@simulated
async def test_a_version_that_needs_a_flag_answers_once_the_engine_has_it() -> None:
    flag = "--enable-lora-embedding-modules"
    traits = AdapterTraits(needs=(Need.LM_HEAD,), caveat="its chat template differs")
    async with serving() as world:
        retrained = replace(SQL, training=2, traits=traits.text())
        world.outside.adapters[SQL.source].append(retrained)
        await edit(world, sql=retrained)
        assert states(world) == {"sql": "Failed"}
        assert flag in world.variants()["sql"]["message"]
        await assert_answers(world, sql=SQL)

        await world.change(runtime={"argsOverride": [flag, "--max-modle-len"]})
        await world.settle(300)
        assert world.status()["update"]["state"] == "RolledBack"
        assert states(world) == {"sql": "Failed"}
        await assert_answers(world, sql=SQL)

        await world.change(runtime={"argsOverride": [flag]})
        await world.settle(300)
        await assert_answers(world, sql=retrained)
        status = world.variants()["sql"]
        assert (status["state"], status["message"]) == ("Ready", traits.caveat)


@pytest.mark.parametrize(("release", "is_told"), [("0.11.0", False), ("stable", False), ("0.12.0", True)])
@simulated
async def test_end_tokens_go_to_a_gateway_that_can_read_them(release: str, is_told: bool) -> None:
    images = replace(IMAGES, gateway=f"example.com/gateway:{release}")
    async with World([Node("gpu-1", 1)], images=images) as world:
        world.outside.images[images.gateway] = world.outside.images[IMAGES.gateway]
        adapter = replace(SQL, traits=AdapterTraits(end_tokens=(7,)).text())
        world.outside.adapters[SQL.source] = [adapter]
        await world.create(variants=variants(sql=adapter))
        await world.settle(60)
        gateway_in(gateways(world)[0]).is_older = release == "stable"
        await world.ask()
        await world.settle(60)
        pods = [world.the(PODS, name) for name in world.names_of(PODS)]
        tables = [annotations_of(pod).get(names.ANNOTATION_VARIANTS) for pod in pods]
        (table,) = filter(None, tables)
        assert (f'"sql-{world.variants()["sql"]["digest"]}":[7]' in table) == is_told
