"""O13: the annotation `stop`, between played gateways, KEDA and Kubernetes."""

from __future__ import annotations

import pytest
from accelerators import START, STOP, sharing
from cluster import NAMESPACE, Cluster, running
from noctaya_api import names
from noctaya_core.scaling.stop import StopRequest
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import annotations_of
from prometheus_client import generate_latest
from test_turns import serving

pytestmark = pytest.mark.looptime


async def annotate(cluster, text: str | None) -> None:
    change = {"metadata": {"annotations": {names.ANNOTATION_STOP: text}}}
    await cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, "first", change)


async def stop(cluster, *, drain: bool = True) -> str:
    await annotate(cluster, text := StopRequest(cluster.now(), drain=drain).text)
    return text


def state(cluster) -> str:
    return cluster.status("first")["lastStop"]["state"]


@pytest.mark.parametrize("turns", [True, False])
async def test_o13_an_idle_model_stops_at_once_stays_down_and_wakes_on_request(turns: bool) -> None:
    async with sharing(turns=turns) as (cluster, shared):
        model, _ = await serving(cluster, shared)
        await shared.answered(shared.ask(model))
        await stop(cluster)
        await cluster.settle(STOP + 1.5)
        assert (state(cluster), model.engines) == ("Stopped", [])
        assert cluster.condition("AutoscalingReady", "first")[0] == "True"
        await cluster.settle(40)
        assert not model.engines, "its last request does not start it again"
        assert (annotations_of(shared.scaled_object(model)), shared.notice(model)) == ({}, None)
        assert "operator_turns_total{" not in generate_latest(cluster.registry).decode()
        cluster.forget_requests()
        cluster.asked.clear()
        await cluster.settle(120)
        assert (cluster.server.requests, cluster.asked) == ([], [])
        await shared.answered(shared.ask(model), within=START + 2)


@pytest.mark.parametrize("reachable", [True, False])
async def test_o13_a_running_answer_ends_and_a_new_request_waits_across_a_restart(reachable: bool) -> None:
    async with sharing(reachable=reachable) as (cluster, shared):
        model, answer = await serving(cluster, shared, seconds=80)
        await stop(cluster)
        await cluster.settle(2)
        later, before = shared.ask(model), shared.notice(model)
        assert before.drain.stop
        await cluster.restart()
        assert (state(cluster), shared.notice(model)) == ("Draining", before)
        await cluster.settle(60)
        assert shared.notice(model).renewal == 1
        await shared.answered(answer, later, within=40)
        assert (answer.outcome, later.outcome, model.stops) == ("whole", "whole", ["one"])
        assert answer.ended < later.began < answer.ended + 15


async def test_o13_a_request_that_is_replayed_stops_nothing() -> None:
    async with sharing() as (cluster, shared):
        model, _ = await serving(cluster, shared)
        first = await stop(cluster)
        await cluster.settle(10)
        await stop(cluster)
        await cluster.settle(1)
        await shared.answered(shared.ask(model))
        for text in (None, first, None, first):
            await annotate(cluster, text)
            await cluster.restart()
        assert (model.stops, len(model.placed), state(cluster)) == (["one"], 1, "Stopped")


@pytest.mark.parametrize(("drain", "seconds"), [(False, 0), (True, 50)])
async def test_answers_are_ended_on_request_or_at_the_yield_timeout(drain: bool, seconds: int) -> None:
    async with sharing() as (cluster, shared):
        model, answer = await serving(cluster, shared, seconds=1e6, yieldTimeout="50s")
        asked = shared.ask(model).asked
        await stop(cluster, drain=drain)
        await shared.answered(answer)
        assert answer.outcome == "turn_timeout"
        assert answer.ended - asked == pytest.approx(seconds, abs=2)
        await cluster.settle(STOP + 2)
        assert model.stops == ["one"]


async def test_a_minimum_starts_again_after_one_stop() -> None:
    async with sharing() as (cluster, shared):
        model, _ = await serving(cluster, shared, min=1)
        await stop(cluster)
        await cluster.settle(60)
        assert (model.stops, len(model.placed), state(cluster)) == (["one"], 1, "Stopped")


async def test_a_service_that_waits_gets_the_accelerator_of_a_stopped_one() -> None:
    async with sharing() as (cluster, shared):
        second = await shared.add("second", maxWait="1h")
        _, answer = await serving(cluster, shared, seconds=10, yieldAfterIdle="1h", minRunTime="1h")
        other = shared.ask(second)
        await cluster.settle(2)
        await stop(cluster)
        await shared.answered(answer, other, within=20)
        assert (answer.outcome, other.outcome) == ("whole", "whole")


async def test_a_refused_service_can_be_stopped() -> None:
    async with sharing() as (cluster, shared):
        model, _ = await serving(cluster, shared)
        await cluster.change("first", runtime={"name": "missing"})
        assert cluster.status("first")["phase"] == "Degraded"
        await stop(cluster)
        await cluster.settle(5)
        assert (state(cluster), model.engines) == ("Stopped", [])


async def test_o13_a_model_that_keda_does_not_stop_serves_again_for_good() -> None:
    async with sharing() as (cluster, shared):
        model, _ = await serving(cluster, shared)
        shared.keda_runs = False
        await stop(cluster)
        await cluster.settle(5)
        await shared.answered(shared.ask(model), within=60)
        shared.keda_runs = True
        await cluster.restart()
        assert (state(cluster), model.stops, shared.notice(model)) == ("Failed", [], None)
        assert "KEDA did not" in cluster.status("first")["lastStop"]["message"]


async def test_removing_the_annotation_ends_a_drain() -> None:
    async with sharing() as (cluster, shared):
        model, _ = await serving(cluster, shared, seconds=100)
        await stop(cluster)
        await cluster.settle(2)
        await annotate(cluster, None)
        await shared.answered(shared.ask(model), within=3)
        assert state(cluster) == "Failed"


@pytest.mark.parametrize("fault", ["malformed", "no zone", "future", "paused"])
async def test_a_request_that_can_not_be_followed_says_why_and_changes_nothing(fault: str) -> None:
    async with sharing() as (cluster, shared):
        model, _ = await serving(cluster, shared)
        if fault == "paused":
            pause = {"metadata": {"annotations": {names.ANNOTATION_KEDA_PAUSED_REPLICAS: "1"}}}
            await cluster.user.patch_merge(SCALED_OBJECTS, NAMESPACE, "first", pause)
            await cluster.settle(1)
        text, why = {
            "malformed": ("x" * 1000, "is not 'TIME'"),
            "no zone": ("2026-11-30T08:10:00", "is not 'TIME'"),
            "future": ("9999-12-31T23:59:59Z", "within 5 minutes"),
            "paused": (StopRequest(cluster.now()).text, "is paused"),
        }[fault]
        await annotate(cluster, text)
        await cluster.settle()
        assert (state(cluster), model.stops, shared.notice(model)) == ("Failed", [], None)
        assert why in cluster.status("first")["lastStop"]["message"]
        cluster.forget_requests()
        await cluster.restart()
        assert not cluster.writes()


async def test_o13_a_request_that_no_operator_saw_in_time_is_dropped() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(name="first")
        await cluster.pod(running(ready=True), service="first")
        await cluster.stop()
        await stop(cluster, drain=False)
        await cluster.settle(301)
        await cluster.restart()
        assert state(cluster) == "Failed"
        assert not annotations_of(cluster.the(SCALED_OBJECTS, "first"))
