"""`scaling.schedules` on a fake clock, which starts on Monday, 2026-11-30, at 08:00 UTC (09:00 in Berlin)."""

from __future__ import annotations

import json

import pytest
from cluster import NAMESPACE, Cluster
from noctaya_api import names
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.resources import PODS
from shared import documents, shared_gateway

pytestmark = pytest.mark.looptime

WINDOW = {"start": "10 9 * * mon", "end": "30 9 * * mon", "timeZone": "Europe/Berlin"}
OFFICE = {**WINDOW, "name": "office", "min": 2}
REPAIRS = {**WINDOW, "name": "repairs", "asleep": True}
START, END = "2026-11-30T08:10:00Z", "2026-11-30T08:30:00Z"
MESSAGE = f"the schedule repairs keeps the service asleep until {END}"
NOTICE = {"state": "asleep", "message": MESSAGE, "readyAt": END}
TRIGGER = {
    "type": "cron",
    "name": "office",
    "metadata": {
        "start": "10 9 * * mon",
        "end": "30 9 * * mon",
        "timezone": "Europe/Berlin",
        "desiredReplicas": "2",
    },
}


async def advance_to(cluster: Cluster, minute: int, second: int = 1) -> None:
    now = cluster.now()
    await cluster.settle((now.replace(minute=minute, second=second) - now).total_seconds())


async def keep(cluster: Cluster, text: str) -> None:
    body = {"metadata": {"annotations": {names.ANNOTATION_KEEP: text}}}
    await cluster.user.patch_merge(LLM_SERVICES, NAMESPACE, "chat", body)
    await cluster.settle()


def paused(cluster: Cluster) -> bool:
    return names.ANNOTATION_KEDA_PAUSED_REPLICAS in annotations_of(cluster.the(SCALED_OBJECTS, "chat"))


def cron_triggers(cluster: Cluster) -> list[Object]:
    return list(cluster.the(SCALED_OBJECTS, "chat")["spec"]["triggers"][1:])


def notice(cluster: Cluster) -> Object:
    annotations = annotations_of(cluster.the(PODS, "chat-gateway-x"))
    return dict(json.loads(annotations.get(names.ANNOTATION_PREWARMING, "{}")))


async def test_keda_carries_out_a_window_with_replicas_and_the_operator_reports_it() -> None:
    office = {"name": "office", "state": "Awake", "replicas": 2}
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"max": 3, "schedules": [OFFICE]})
        assert cron_triggers(cluster) == [TRIGGER]
        assert cluster.status()["schedule"] == {"next": office, "nextStart": START}
        cluster.forget_requests()
        await advance_to(cluster, 10)
        next_week = {"next": office, "nextStart": "2026-12-07T08:10:00Z"}
        assert cluster.status()["schedule"] == {"current": office, "until": END, **next_week}
        await advance_to(cluster, 30)
        assert cluster.status()["schedule"] == next_week
        assert SCALED_OBJECTS not in {write.resource for write in cluster.writes()}
        reasons = [reason for _, reason, action in cluster.events() if action == "FollowSchedule"]
        assert reasons == ["ScheduleStarted", "ScheduleEnded"]


async def test_an_asleep_window_pauses_the_service_and_tells_its_gateway() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"min": 1, "schedules": [REPAIRS]})
        await cluster.gateway_pod()
        await advance_to(cluster, 9, 58)
        assert (paused(cluster), notice(cluster)) == (False, {})
        await advance_to(cluster, 10)
        assert (paused(cluster), notice(cluster)) == (True, NOTICE)
        assert cluster.condition("Ready") == ("True", "Asleep")
        assert cluster.message("Ready") == f"{MESSAGE}; requests are refused"
        cluster.forget_requests()
        await cluster.restart()
        await advance_to(cluster, 20)
        assert cluster.writes() == []
        await advance_to(cluster, 30)
        assert (paused(cluster), notice(cluster)) == (False, {})


async def test_schedules_apply_behind_an_llmgateway() -> None:
    async with Cluster() as cluster:
        await shared_gateway(cluster)
        await cluster.service(scaling={"max": 2, "schedules": [OFFICE, REPAIRS]})
        await advance_to(cluster, 10, 5)
        assert cluster.status()["gateway"] == "models"
        assert (paused(cluster), cron_triggers(cluster)) == (True, [TRIGGER])
        assert json.loads(documents(cluster)["chat.prewarming"]) == NOTICE
        await advance_to(cluster, 30, 5)
        assert not {"chat.prewarming", "chat.failure"} & documents(cluster).keys()


async def test_a_wake_suspends_an_asleep_window_while_it_lasts() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"schedules": [REPAIRS]})
        await keep(cluster, "awake until 2026-11-30T08:15:00Z")
        await advance_to(cluster, 14)
        assert (paused(cluster), cluster.status()["schedule"].get("overridden")) == (False, True)
        await advance_to(cluster, 15)
        assert (paused(cluster), cluster.status()["schedule"].get("overridden")) == (True, None)


async def test_sleep_overrides_a_window_with_replicas() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"max": 2, "schedules": [OFFICE]})
        await keep(cluster, "asleep until 9999-12-31T23:59:59Z")
        await advance_to(cluster, 10)
        assert (paused(cluster), cluster.status()["schedule"].get("overridden")) == (True, True)


async def test_clients_get_the_end_of_the_window_in_which_a_sleep_ends() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"schedules": [REPAIRS]})
        await cluster.gateway_pod()
        await keep(cluster, "asleep until 2026-11-30T08:15:00Z")
        assert notice(cluster)["readyAt"] == END


@pytest.mark.parametrize(("field", "value"), [("start", "0 8 * * 7"), ("timeZone", "Berlin")])
async def test_an_invalid_schedule_is_named_and_its_trigger_stays(field: str, value: str) -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"max": 2, "schedules": [OFFICE]})
        await cluster.change(scaling={"schedules": [REPAIRS, {**OFFICE, field: value}]})
        assert cluster.condition("Degraded") == ("True", "InvalidSchedule")
        assert cluster.message("Degraded").startswith(f"scaling.schedules[1].{field}: {value!r}")
        assert cron_triggers(cluster) == [TRIGGER]
        await cluster.change(scaling={"schedules": None})
        assert cluster.condition("Degraded")[0] == "False"
        assert cron_triggers(cluster) == []
        assert "schedule" not in cluster.status()


async def test_editing_a_schedule_cannot_stop_a_busy_service_with_a_short_cooldown() -> None:
    async with Cluster() as cluster:
        await cluster.idle_service(scaling={"max": 2, "scaleDownStabilization": "0s", "schedules": [OFFICE]})
        active = {"conditions": [{"type": "Active", "status": "True"}]}
        cluster.server.set_status(SCALED_OBJECTS, NAMESPACE, "chat", active)
        await cluster.settle()
        await cluster.change(scaling={"schedules": [{**OFFICE, "min": 1}]})
        spec = cluster.the(SCALED_OBJECTS, "chat")["spec"]
        assert spec["cooldownPeriod"] > spec["pollingInterval"]
