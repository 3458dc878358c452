"""What the operator reports of a resident replica, which it knows only from the gateways."""

from __future__ import annotations

import math
from typing import Any

import pytest
from cluster import NAMESPACE, Cluster, raw_runtime
from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_operator.cluster.symptoms import refusal
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.objects import annotations_of
from noctaya_operator.kube.resources import CONFIGMAPS, DEPLOYMENTS, EVENTS, PODS
from noctaya_operator.observe.activation_poller import SILENT_AFTER
from noctaya_operator.render.standby import has_standby_label
from noctaya_operator.report.turns import _start_seconds
from residents import Gateway, at_zero, replica, resident
from samples import STANDBY_RUNTIME, standby_spec

pytestmark = pytest.mark.looptime


def records(cluster: Cluster) -> list[dict[str, Any]]:
    return [cluster.status()["lastActivation"], *cluster.status().get("recentActivations", ())]


def notes(cluster: Cluster, reason: str) -> list[str]:
    return [each["note"] for each in cluster.server.all(EVENTS, NAMESPACE) if each["reason"] == reason]


def metric(cluster: Cluster, name: str, **labels: str) -> float | None:
    return cluster.registry.get_sample_value(name, {"namespace": NAMESPACE, "llmservice": "chat", **labels})


async def keep(cluster: Cluster, text: str) -> None:
    body = {"metadata": {"annotations": {names.ANNOTATION_KEEP: text}}}
    await cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, "chat", body)


async def test_y1_the_phase_of_a_ready_pod_follows_its_supervisor() -> None:
    async with resident() as (cluster, gateway):
        await keep(cluster, "awake 1")
        for state, phase, reason in (
            ("waiting", "Standby", "WaitingForDevice"),
            ("waking", "Standby", "Standby"),
            ("awake", "Ready", "Available"),
            ("draining", "Ready", "Available"),
            ("sleeping", "Standby", "Standby"),
            ("standby", "Standby", "Standby"),
            ("down", "Standby", "Standby"),
            ("starting", "Loading", "Standby"),
        ):
            await gateway.reports(state)
            status = cluster.status()
            assert (status["phase"], status["replicas"]) == (phase, 1), state
            assert status["standby"] == {"state": state.capitalize(), "device": "GPU-1"}
            assert cluster.condition("Ready") == ("True", reason)
            assert cluster.condition("Degraded")[0] == "False"
            assert cluster.condition("Kept")[0] == str(state == "awake")


async def test_y1_a_resident_at_rest_costs_no_write_and_one_request_a_second_beside_the_marks() -> None:
    async with resident() as (cluster, _):
        cluster.forget_requests()
        cluster.asked.clear()
        await cluster.settle(300)
        assert {request.verb for request in cluster.server.requests} <= {"watch"}
        assert 250 <= len(cluster.asked_beyond_marks(300)) <= 300
        await cluster.restart()
        await cluster.settle(60)
        assert not cluster.writes()


async def test_y1_a_gateway_out_of_reach_leaves_the_state_unknown() -> None:
    async with resident() as (cluster, gateway):
        await keep(cluster, "awake 1")
        await gateway.reports("awake", failed_wakes=1)
        cluster.progress.clear()
        await cluster.settle(2)
        assert cluster.status()["phase"] == "Ready", "one lost answer changes nothing"
        await cluster.settle(SILENT_AFTER)
        assert (cluster.status()["phase"], cluster.status()["standby"]["state"]) == ("Standby", "Unknown")
        assert cluster.condition("Kept") == ("False", "Waking")
        assert "no gateway reports" in cluster.message("Ready")
        gateway.connect()
        await cluster.settle(2)
        assert cluster.status()["phase"] == "Ready"
        (event,) = [each for each in cluster.server.all(EVENTS, NAMESPACE) if each["reason"] == "WakeFailed"]
        await cluster.settle(60)
        assert cluster.the(EVENTS, event["metadata"]["name"]) == event, "it is not counted again"


async def test_a_pod_that_waits_for_its_device_is_not_loading_and_misses_no_deadline() -> None:
    overdue = [{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]
    async with at_zero() as (cluster, gateway):
        await cluster.scale(1)
        await gateway.reports("waiting", message="team/other\x1b[2J is pinned")
        await replica(cluster, ready=False)
        await cluster.settle(700)
        await cluster.scale(1, conditions=overdue)
        assert (cluster.status()["phase"], cluster.condition("Ready")[1]) == ("Pending", "WaitingForDevice")
        assert "team/other" in cluster.message("Ready")
        assert "\x1b" not in cluster.message("Ready")
        assert "started" not in records(cluster)[0]
        await gateway.reports("starting")
        assert (cluster.status()["phase"], cluster.condition("Degraded")[0]) == ("Loading", "False")
        await cluster.settle(30)
        await replica(cluster, ready=True)
        seconds = "noctaya_activation_phase_seconds_sum"
        assert metric(cluster, seconds, phase="device_wait") == pytest.approx(715, abs=2)
        assert metric(cluster, seconds, phase="load") == pytest.approx(31, abs=2)
        assert _start_seconds(LLMServiceStatus.model_validate(cluster.status())) == pytest.approx(31, abs=2)


async def test_a_cold_start_gets_the_supervisors_own_times_and_stays_a_cold_start() -> None:
    async with at_zero() as (cluster, gateway):
        gateway.begin(resident=False)
        await cluster.scale(1)
        await replica(cluster, ready=False)
        await cluster.settle(20)
        gateway.end(device_wait_seconds=5, other_sleep_seconds=4, wake_seconds=20, full_start=True)
        await gateway.reports("awake")
        await replica(cluster, ready=True)
        (record,) = records(cluster)
        spent = record["durations"]
        assert (spent["deviceWait"], spent["otherSleep"], spent["load"]) == ("5s", "4s", "20s")
        assert not {"resident", "wakeStarted"} & record.keys()
        assert metric(cluster, "noctaya_activation_phase_seconds_count", phase="other_sleep") == 1


async def test_a_request_that_joins_a_start_does_not_shorten_its_load() -> None:
    async with at_zero() as (cluster, gateway):
        await cluster.scale(1)
        await replica(cluster, ready=False)
        await cluster.settle(20)
        gateway.begin(resident=False, ago=2)
        gateway.end(wake_seconds=2, full_start=True)
        await replica(cluster, ready=True)
        assert records(cluster)[0]["durations"]["load"] == "30s"


async def test_y2_a_wake_is_recorded_with_its_phases_apart_from_cold_starts() -> None:
    async with resident() as (cluster, gateway):
        (cold,) = records(cluster)
        await gateway.wakes(
            6, device_wait_seconds=1, other_sleep_seconds=3, wake_seconds=2, other_model="team/b"
        )
        wake, former = records(cluster)
        assert (wake["resident"], wake["otherModel"], wake["id"]) == (
            True,
            "team/b",
            gateway.activations[0].id,
        )
        assert wake["durations"] == {
            "deviceWait": "1s",
            "otherSleep": "3s",
            "wake": "2s",
            "firstByte": "100ms",
            "total": "6s",
        }
        assert former == cold | {"ended": wake["requested"]}
        for _ in range(7):
            await gateway.wakes(0.1)
        for _ in range(3):  # all between two polls
            gateway.begin()
            await cluster.settle(0.05)
            gateway.end(wake_seconds=0.05)
            await cluster.settle(0.05)
        await cluster.settle()
        assert [each.get("resident") for each in records(cluster)] == [True] * 4 + [None]
        assert records(cluster)[-1] == former
        assert metric(cluster, "noctaya_operator_wakes_total", outcome="Succeeded") == 11
        assert metric(cluster, "noctaya_wake_phase_seconds_sum", phase="other_sleep") == 3
        assert metric(cluster, "noctaya_wake_phase_seconds_count", phase="first_byte") == 8
        assert metric(cluster, "noctaya_operator_activations_total", outcome="Succeeded") == 1
        assert metric(cluster, "noctaya_activation_phase_seconds_count", phase="total") == 1
        assert (len(notes(cluster, "Activated")), len(notes(cluster, "Woken"))) == (1, 1)
        await cluster.settle(60)
        cluster.forget_requests()
        await cluster.restart()
        assert not cluster.writes()


async def test_two_gateways_that_hold_requests_make_one_wake() -> None:
    async with resident() as (cluster, gateway):
        other = await Gateway(cluster, "10.1.0.2", gateway.standby).start()
        other.begin(ago=0.5)
        gateway.begin()
        await cluster.settle(2)
        assert records(cluster)[0]["outcome"] == "InProgress"
        gateway.end(wake_seconds=2)
        other.end(wake_seconds=2)
        await cluster.settle(2)
        wake, _ = records(cluster)
        assert (wake["id"], wake["durations"]["total"]) == (other.activations[0].id, "2.5s")


async def test_the_open_wake_of_a_gateway_that_went_silent_hides_no_later_one() -> None:
    async with resident() as (cluster, gateway):
        lost = await Gateway(cluster, "10.1.0.2", gateway.standby).start()
        lost.begin()
        await cluster.settle(2)
        del cluster.progress[f"http://{lost.address}:8080{names.PATH_SERVICES}"]
        await cluster.settle(SILENT_AFTER + 2)
        await gateway.wakes()
        await gateway.wakes()
        assert [each["outcome"] for each in records(cluster)[:3]] == ["Succeeded", "Succeeded", "Failed"]


async def test_a_failed_wake_is_an_event_and_a_load_that_is_no_cold_start() -> None:
    async with resident() as (cluster, gateway):
        gateway.begin()
        await gateway.reports("starting", failed_wakes=1, message="the wake gave another token")
        await cluster.settle(30)
        gateway.end(wake_seconds=31, full_start=True, reason="the wake gave another token")
        await gateway.reports("awake", failed_wakes=1)
        await gateway.reports("down", failed_wakes=1, failed_sleeps=1, message="it kept 20.0 GiB")
        wake = records(cluster)[0]
        assert (wake["durations"]["load"], wake["startReason"]) == ("31s", "the wake gave another token")
        (note,) = notes(cluster, "WakeFailed")
        assert note.endswith("another token")
        (note,) = notes(cluster, "SleepFailed")
        assert (note.endswith("(it kept 20.0 GiB)"), notes(cluster, "Woken")) == (True, [])
        assert metric(cluster, "noctaya_activation_phase_seconds_count", phase="load") == 1


@pytest.mark.parametrize("fault", ["the client leaves", "the gateway restarts"])
async def test_a_wake_that_is_given_up_fails_once_and_begins_no_cold_start(fault: str) -> None:
    async with resident() as (cluster, gateway):
        gateway.begin()
        await gateway.reports("waiting")
        if fault == "the client leaves":
            gateway.change(ended=cluster.now(), outcome="expired")
        else:
            gateway.activations.clear()
        await gateway.reports("standby")
        await cluster.change(endpoint={"maxQueue": 7})
        assert [each["outcome"] for each in records(cluster)] == ["Failed", "Succeeded"]
        assert metric(cluster, "noctaya_operator_wakes_total", outcome="Failed") == 1
        gateway.address = "10.1.0.2"  # for another id
        await gateway.wakes()
        assert [each["outcome"] for each in records(cluster)] == ["Succeeded", "Failed", "Succeeded"]


async def test_after_the_standby_period_the_polling_ends_and_the_next_start_is_cold() -> None:
    async with resident() as (cluster, gateway):
        await gateway.wakes()
        cluster.server.remove(PODS, NAMESPACE, "chat-abc")
        gateway.standby = None
        await cluster.scale(0)
        assert (cluster.status()["phase"], cluster.status().get("standby")) == ("ScaledToZero", None)
        cluster.asked.clear()
        await cluster.settle(60)
        assert not cluster.asked
        await cluster.scale(1)
        await replica(cluster, ready=True)
        assert [each.get("resident") for each in records(cluster)] == [None, True, None]
        assert metric(cluster, "noctaya_operator_activations_total", outcome="Succeeded") == 2


@pytest.mark.parametrize("refused", [False, True])
async def test_a_new_policy_changes_the_pod_at_once_and_twice_more(refused: bool) -> None:
    async with resident() as (cluster, _):
        if refused:
            await cluster.change(runtime={"name": "missing"})
        before = cluster.the(CONFIGMAPS, "chat-standby")["data"]
        seen = [annotations_of(cluster.the(PODS, "chat-abc"))[names.ANNOTATION_STANDBY_POLICY]]
        await keep(cluster, "awake 1")
        for seconds in (0.5, 1.5, 5, 120):
            await cluster.settle(seconds)
            assert cluster.the(CONFIGMAPS, "chat-standby")["data"] != before
            seen.append(annotations_of(cluster.the(PODS, "chat-abc"))[names.ANNOTATION_STANDBY_POLICY])
        assert (len(set(seen)), seen[-1]) == (4, seen[-2])


@pytest.mark.parametrize(
    ("message", "refused"), [("policy denies hostPath", True), ("exceeded quota", False)]
)
async def test_standby_is_not_turned_on_if_admission_refuses_its_pod(message: str, refused: bool) -> None:
    async with Cluster() as cluster:
        cluster.server.put(raw_runtime(**STANDBY_RUNTIME))
        await cluster.idle_service(**standby_spec(scaling={"standby": None}))
        cluster.server.faults.fail(
            status=403,
            reason="Forbidden",
            message=message,
            verb="create",
            resource=DEPLOYMENTS,
            times=math.inf,
        )
        await cluster.change(scaling={"standby": "8h"})
        assert (cluster.condition("Degraded") == ("True", StepReason.STANDBY)) is refused
        assert has_standby_label(cluster.the_deployment("chat-gateway")) is not refused


def test_pod_security_that_forbids_the_locks_names_standby() -> None:
    _, message = refusal('violates PodSecurity "baseline:latest": hostPath volumes (volume "standby-locks")')
    assert "remove scaling.standby" in message
