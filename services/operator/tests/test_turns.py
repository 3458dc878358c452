"""Services take turns on accelerators: the operator between played gateways, KEDA and Kubernetes."""

from __future__ import annotations

import json
from collections import Counter

import pytest
from accelerators import START, STOP, sharing
from cluster import NAMESPACE
from noctaya_api import names
from noctaya_api.duration import parse_duration
from noctaya_core.turns import Turn
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import annotations_of
from noctaya_operator.kube.resources import NODES, PODS
from noctaya_operator.plan.turns import TurnOrders, turn_of, turn_text
from prometheus_client import generate_latest

pytestmark = pytest.mark.looptime

PAUSED = names.ANNOTATION_KEDA_PAUSED_REPLICAS


async def serving(cluster, shared, name="first", *, seconds=1, **given):
    """A model with an answer of so many seconds that has just begun."""
    model = await shared.add(name, **given)
    request = shared.ask(model, seconds)
    await cluster.settle(START + 1)
    assert request.began is not None
    return model, request


async def test_a_lone_user_waits_only_for_the_pods_and_nothing_comes_back() -> None:
    async with sharing() as (cluster, shared):
        first, second, third = [await shared.add(name) for name in ("first", "second", "third")]
        for model in (first, second, first, third):
            await shared.answered(request := shared.ask(model))
            assert request.began - request.asked <= STOP + START + 1.5
        await cluster.settle(45)
        assert [len(model.engines) for model in (first, second, third)] == [0, 0, 1]
        for model in (first, second, third):
            assert not annotations_of(shared.scaled_object(model))
            assert (shared.notice(model), shared.status(model).get("turn")) == (None, None)
        cluster.forget_requests()
        cluster.asked.clear()
        await cluster.settle(120)
        assert not cluster.server.requests
        assert not [url for url in cluster.asked_beyond_marks(120) if url.endswith(names.PATH_ACTIVITY)]


@pytest.mark.slow
@pytest.mark.parametrize("reachable", [True, False])
async def test_two_answers_of_200_seconds_both_arrive(reachable: bool) -> None:
    async with sharing(reachable=reachable) as (cluster, shared):
        second = await shared.add("second")
        first, one = await serving(cluster, shared, seconds=200)
        other = shared.ask(second, 200)
        await cluster.settle(100)
        later = shared.ask(first)
        await shared.answered(one, other, later, within=330)
        assert [request.outcome for request in (one, other, later)] == ["whole"] * 3
        assert other.ended - one.asked <= 420
        assert later.began > other.ended, "new requests are held while a model yields"


@pytest.mark.slow
async def test_under_steady_traffic_every_start_is_recorded_with_the_wait_of_its_first_request() -> None:
    async with sharing() as (cluster, shared):
        shared.counts_replicas = True
        models = [await shared.add(name, minRunTime="10s", maxWait="10s") for name in "abc"]
        asked = {model: [shared.ask(model, 6)] for model in models}
        while len(models[-1].stops) < 2:
            await cluster.settle(1)
            for model in models:
                if not model.held and asked[model][-1].began is not None:
                    await cluster.settle(0.5)
                    asked[model].append(shared.ask(model, 6))
        for model in models:
            status = shared.status(model)
            records = [status["lastActivation"], *status.get("recentActivations", ())][::-1]
            totals = [
                parse_duration(each["durations"]["total"])
                for each in records
                if each["outcome"] == "Succeeded"
            ]
            waits = [each.began - each.asked for each in asked[model] if each.began is not None]
            assert totals == pytest.approx([wait for wait in waits if wait >= START], abs=2)
            assert len(totals) >= 2
            assert "Failed" not in {each["outcome"] for each in records}


async def test_a_model_that_yields_right_after_its_last_request_records_no_further_start() -> None:
    async with sharing() as (cluster, shared):
        shared.counts_replicas = True
        first, _ = await serving(cluster, shared, seconds=8)
        await shared.answered(shared.ask(await shared.add("second")))
        await cluster.settle(60)
        status = shared.status(first)
        assert (status["lastActivation"]["outcome"], status.get("recentActivations", [])) == ("Succeeded", [])
        assert status["lastActivation"]["ended"]


async def test_an_answer_that_never_ends_is_ended_by_the_gateway_at_the_limit() -> None:
    async with sharing() as (cluster, shared):
        second = await shared.add("second", maxWait="0s")
        first, endless = await serving(cluster, shared, seconds=1e6, minRunTime="0s", yieldTimeout="130s")
        other = shared.ask(second)
        renewals = []
        for _ in range(3):
            await cluster.settle(45)
            renewals.append(shared.notice(second).renewal if other.began is None else None)
            assert endless.outcome or shared.notice(first).renewal == renewals[-1]
        await shared.answered(other)
        assert renewals[:2] == [0, 1]
        assert (endless.outcome, other.outcome) == ("turn_timeout", "whole")


async def test_whoever_waits_is_told_for_whom_why_and_how_long() -> None:
    async with sharing() as (cluster, shared):
        second = await shared.add("second")
        first, _ = await serving(cluster, shared, seconds=100)
        shared.ask(second)
        await cluster.settle(10)
        waiting, notice = shared.status(second)["turn"], shared.notice(second)
        assert (waiting["state"], waiting["reason"], waiting["services"]) == (
            "Waiting",
            "Protected",
            ["team/first"],
        )
        assert "team/first, still starting or in use" in notice.message
        assert notice.queued
        assert 45 <= (notice.expected_at - cluster.now()).total_seconds() <= 55
        assert waiting["expectedAt"] == notice.expected_at.strftime("%Y-%m-%dT%H:%M:%SZ")

        await cluster.settle(55)
        giving = shared.status(first)["turn"]
        assert (giving["state"], giving["services"]) == ("Giving", ["team/second"])
        assert "running answers end first" in giving["message"]
        assert {"GivesAccelerator", "WaitsForAccelerator"} <= {reason for _, reason, _ in cluster.events()}
        assert cluster.condition("AutoscalingReady", "first")[0] == "True"
        metrics = generate_latest(cluster.registry).decode()
        assert 'noctaya_operator_turns_total{llmservice="first",namespace="team"} 1.0' in metrics
        assert 'operator_waiting_for_accelerators{llmservice="second",namespace="team"} 1.0' in metrics


@pytest.mark.parametrize("single_tenant", [False, True])
async def test_a_priority_takes_another_namespaces_minimum_only_in_one_tenant(single_tenant: bool) -> None:
    async with sharing(single_tenant=single_tenant) as (cluster, shared):
        production, _ = await serving(cluster, shared, "production", namespace="other", min=1)
        request = shared.ask(await shared.add("eager", priority=1, maxWait="0s"))
        await cluster.settle(90)
        assert (request.outcome, production.stops) == (("whole", ["one"]) if single_tenant else ("", []))
        assert production.placed, "a minimum counts as waiting"


async def test_nobody_yields_to_a_pod_that_fits_no_node_and_nothing_is_written_meanwhile() -> None:
    async with sharing() as (cluster, shared):
        first, _ = await serving(cluster, shared)
        shared.ask(typo := await shared.add("typo", memory="640Gi"))
        await cluster.settle(40)
        assert "640Gi of memory" in shared.status(typo)["turn"]["message"]
        assert not shared.notice(typo).queued
        cluster.forget_requests()
        await cluster.settle(150)
        assert not cluster.writes()
        assert not first.stops


@pytest.mark.parametrize("users_cost", [None, "-2000000000"])
async def test_one_replica_of_several_stops_and_it_is_the_one_that_was_drained(
    users_cost: str | None,
) -> None:
    async with sharing({"one": 2, "two": 1}) as (cluster, shared):
        wide, other = (
            await shared.add("wide", max=3, minRunTime="0s"),
            await shared.add("other", maxWait="0s"),
        )
        wide.wanted_replicas = 3
        shared.ask(wide)
        await cluster.settle(15)
        patch = {"metadata": {"annotations": {names.ANNOTATION_POD_DELETION_COST: users_cost}}}
        for engine in wide.engines:
            await cluster.user.patch_merge(PODS, NAMESPACE, engine.name, patch)
        answers = [shared.ask(wide, seconds) for seconds in (20, 80, 80)]
        await shared.answered(shared.ask(other, 100), *answers, within=150)
        assert [answer.outcome for answer in answers] == ["whole"] * 3
        assert wide.stops == ["one"]
        assert cluster.condition("AutoscalingReady", "wide")[0] == "True"
        assert PAUSED not in annotations_of(shared.scaled_object(wide))
        assert not any(
            names.ANNOTATION_POD_DELETION_COST in annotations_of(pod) for pod in cluster.server.all(PODS)
        )


@pytest.mark.parametrize("turns", [True, False])
async def test_a_further_replica_takes_no_models_only_replica_and_its_wait_is_no_failure(turns: bool) -> None:
    async with sharing({"one": 2}) as (cluster, shared):
        shared.counts_replicas = True
        idle, _ = await serving(cluster, shared, "idle", keepWarm="8h", scaleDownStabilization="10s")
        wide = await shared.add("wide", max=2, maxWait="0s", turns=turns)
        wide.wanted_replicas = 2
        answer = shared.ask(wide, 100)
        await cluster.settle(90)
        assert (idle.stops, len(wide.engines), len(wide.placed)) == ([], 2, 1)
        assert (shared.status(wide)["phase"], shared.status(wide).get("turn")) == ("Ready", None)
        assert (cluster.condition("Degraded", "wide")[0], shared.notice(wide)) == ("False", None)
        await shared.answered(answer)


@pytest.mark.slow
async def test_the_higher_priority_gets_the_accelerator_although_the_scheduler_prefers_the_other() -> None:
    async with sharing() as (cluster, shared):
        low, high = await shared.add("low"), await shared.add("high", priority=1)
        await serving(cluster, shared, seconds=100)
        earlier = shared.ask(low)
        await cluster.settle(10)
        later = shared.ask(high)
        await shared.answered(earlier, later, within=130)
        assert later.began < earlier.began
        assert not low.stops


@pytest.mark.slow
async def test_while_a_node_is_coming_only_an_idle_model_yields() -> None:
    async with sharing() as (cluster, shared):
        second = await shared.add("second", maxWait="20s")
        first, answer = await serving(cluster, shared, seconds=60, minRunTime="0s")
        request = shared.ask(second)
        await cluster.settle(1)
        cluster.server.put(
            {
                "apiVersion": "events.k8s.io/v1",
                "kind": "Event",
                "metadata": {"name": "nominated", "namespace": NAMESPACE},
                "regarding": {"kind": "Pod", "name": second.engines[0].name, "namespace": NAMESPACE},
                "reason": "Nominated",
                "note": "Pod should schedule on: nodeclaim/l4-x7k2p",
                "eventTime": cluster.now().isoformat(),
            }
        )
        await cluster.settle(50)
        assert shared.status(second)["podWait"]["cause"] == "NodeComing"
        assert shared.notice(first) is None
        await shared.answered(answer, request, within=20)


async def test_demand_that_no_client_is_behind_starts_no_turn() -> None:
    async with sharing() as (cluster, shared):
        first, _ = await serving(cluster, shared)
        second = await shared.add("second")
        second.leased = True
        await cluster.settle(90)
        assert (len(second.engines), first.stops) == (1, [])
        await shared.answered(shared.ask(second), within=10)


async def test_a_pin_starts_a_turn_and_keeps_the_accelerator_until_it_ends() -> None:
    async with sharing() as (cluster, shared):
        first, _ = await serving(cluster, shared)
        pinned = await shared.add("pinned")
        keep = {"metadata": {"annotations": {names.ANNOTATION_KEEP: "awake until 2026-11-30T08:02:00Z"}}}
        await cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, "pinned", keep)
        await cluster.settle(15)
        request = shared.ask(first)
        await cluster.settle(60)
        assert (len(pinned.placed), shared.status(first)["turn"]["reason"]) == (1, "Kept")
        await shared.answered(request)


async def test_a_window_keeps_the_accelerator_until_it_ends() -> None:
    schedule = {"name": "batch", "start": "0 8 * * *", "end": "2 8 * * *", "timeZone": "UTC", "min": 1}
    async with sharing() as (cluster, shared):
        await serving(cluster, shared, schedules=[schedule])
        await shared.answered(request := shared.ask(await shared.add("second")), within=130)
        assert request.began > 120


async def test_a_pause_by_the_user_keeps_a_model_and_stays() -> None:
    async with sharing() as (cluster, shared):
        first, _ = await serving(cluster, shared)
        await cluster.user.patch_merge(
            SCALED_OBJECTS, NAMESPACE, "first", {"metadata": {"annotations": {PAUSED: "1"}}}
        )
        shared.ask(second := await shared.add("second"))
        await cluster.settle(20)
        assert annotations_of(shared.scaled_object(first)) == {PAUSED: "1"}
        assert shared.status(second)["turn"]["reason"] == "Kept"


async def test_a_model_that_keda_does_not_stop_serves_again() -> None:
    async with sharing() as (cluster, shared):
        first, _ = await serving(cluster, shared, yieldAfterIdle="10s")
        shared.ask(second := await shared.add("second"))
        await cluster.settle(1)
        shared.keda_runs = False
        await cluster.settle(10)
        assert annotations_of(shared.scaled_object(first))[PAUSED] == "0"
        await shared.answered(shared.ask(first), within=70)
        assert shared.status(second)["turn"]["reason"] == "Backoff"


async def test_a_failed_poll_of_keda_is_not_taken_for_the_end_of_an_answer() -> None:
    async with sharing(reachable=False) as (cluster, shared):
        second = await shared.add("second", maxWait="0s")
        first, answer = await serving(cluster, shared, seconds=40, minRunTime="0s")
        other = shared.ask(second)
        await cluster.settle(15)
        assert shared.notice(first).drain
        shared.keda_runs = False
        failed = [{"type": kind, "status": "False"} for kind in ("Ready", "Active")]
        cluster.server.set_status(SCALED_OBJECTS, NAMESPACE, "first", {"conditions": failed})
        await cluster.settle(5)
        shared.keda_runs = True
        await shared.answered(answer, other)
        assert answer.outcome == "whole"


@pytest.mark.slow
async def test_a_replica_that_is_ready_again_after_a_failed_probe_has_not_started_anew() -> None:
    async with sharing() as (cluster, shared):
        second = await shared.add("second")
        first, _ = await serving(cluster, shared)
        await cluster.settle(600)
        status = cluster.the(PODS, first.engines[0].name)["status"]
        status["conditions"][-1]["lastTransitionTime"] = cluster.now().isoformat()
        cluster.server.set_status(PODS, NAMESPACE, first.engines[0].name, status)
        await shared.answered(shared.ask(first))
        await shared.answered(shared.ask(second), within=10)


async def test_only_the_gateways_that_a_turn_waits_for_are_polled_often() -> None:
    async with sharing({"one": 3}) as (cluster, shared):
        for name in ("a", "b", "c"):
            await serving(cluster, shared, name, seconds=1000)
        shared.ask(await shared.add("waiter"))
        await cluster.settle(2)
        cluster.asked.clear()
        await cluster.settle(10)
        asked = cluster.asked_beyond_marks(10)
        polls = sorted(Counter(url for url in asked if url.endswith(names.PATH_ACTIVITY)).values())
        assert [round(count / 10) for count in polls] == [2, 2, 4, 4]


@pytest.mark.slow
async def test_a_turn_outlives_the_operator() -> None:
    async with sharing() as (cluster, shared):
        second = await shared.add("second")
        first, one = await serving(cluster, shared, seconds=110)
        other = shared.ask(second)
        await cluster.settle(70)
        before = shared.notice(first), shared.status(second)["turn"]["since"]
        await cluster.restart()
        assert (shared.notice(first), shared.status(second)["turn"]["since"]) == before
        await shared.answered(one, other)
        assert (one.outcome, other.outcome) == ("whole", "whole")


async def test_turns_go_on_where_nodes_can_not_be_read() -> None:
    async with sharing() as (cluster, shared):
        cluster.server.faults.fail(resource=NODES, status=403, reason="Forbidden", times=999)
        shared.refusal = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."
        await serving(cluster, shared)
        await shared.answered(shared.ask(await shared.add("second")), within=15)


@pytest.mark.parametrize("off", ["everywhere", "holder", "waiter"])
async def test_turns_can_be_turned_off(off: str) -> None:
    async with sharing(turns=off != "everywhere") as (cluster, shared):
        first, _ = await serving(cluster, shared, turns=off != "holder")
        shared.ask(second := await shared.add("second", turns=off != "waiter"))
        await cluster.settle(70)
        assert not first.stops
        assert ("turn" in shared.status(second)) is (off == "holder")


def test_a_recorded_turn_is_read_back_also_in_the_format_without_replicas() -> None:
    def read(text):
        return turn_of({"metadata": {"annotations": {names.ANNOTATION_TURN: text}}})

    fields = {"giver": "a/b", "taker": "a/c", "resource": "gpu", "node": "n", "amount": 1, "since": 5.5}
    assert read(json.dumps(fields | {"drain": True, "busy": False})) == Turn(
        **fields, drain=True, stopped_at=5.5
    )
    for since in (float("nan"), float("inf"), -1e300):
        assert read(json.dumps(fields | {"since": since})) is None
    for turn in (Turn(**fields), Turn(**fields, drain=True, replicas=("b-1",), keeps=2, deadline=905.5)):
        assert read(turn_text(TurnOrders(turn=turn))) == turn
    assert [read(text) for text in ("", "[]", "{}", "[" * 10**5, turn_text(TurnOrders(deferred_at=0)))] == [
        None
    ] * 5
