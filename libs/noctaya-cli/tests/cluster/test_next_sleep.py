"""When `status` and `explain` say that a model will sleep."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from noctaya_api import names
from noctaya_api.keep import parse_keep
from noctaya_api.v1alpha1.llmservice_schedule import Schedule
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.cluster.status import read_fleet
from noctaya_cli.local.plan.scaling_policy import Scaling, ScalingPolicy
from noctaya_cli.main import app
from noctaya_cli.views.demand import LastRequest
from noctaya_cli.views.next_sleep import NextSleep, next_sleep, sleep_json, sleep_sentence, sleep_text
from noctaya_cli.views.service_view import view_of
from noctaya_cli.views.status import json_of
from noctaya_core.scaling.override import override_at
from noctaya_core.scaling.schedules import parse_schedules
from typer.testing import CliRunner

from . import objects
from .conftest import NOW
from .fake_api import FakeApi, Object

BUSY, UNKNOWN = LastRequest(busy=True), LastRequest()
PIN = "awake until 2026-11-30T11:00:00Z"


def window(start: str, end: str, **effect: Any) -> Object:
    cron = [f"{time[3:]} {time[:2]} * * *" for time in (start, end)]
    name = f"from-{start[:2]}{start[3:]}"
    return {"name": name, "start": cron[0], "end": cron[1], "timeZone": "UTC", **(effect or {"min": 1})}


def running(name: str = "chat", *, keep: str = "", phase: str = "Ready", **scaling: Any) -> Object:
    service = objects.llm_service(name, phase=phase, replicas=int(phase == "Ready"))
    service["spec"]["scaling"] |= scaling
    service["metadata"]["annotations"] = {names.ANNOTATION_KEEP: keep} if keep else {}
    return service


def ago(seconds: float) -> LastRequest:
    return LastRequest(earliest=NOW.timestamp() - seconds, latest=NOW.timestamp() - seconds)


def sleep_of(service: Object, last: LastRequest) -> NextSleep:
    found = next_sleep(replace(view_of(service), last_request=last), NOW)
    assert found is not None
    return found


@pytest.mark.parametrize(
    ("service", "last", "text", "reason", "zero"),
    [
        (running(), ago(60), "in 4m", "idle", "10:04"),
        (running(keepWarm="2h"), ago(3600), "in 60m", "idle", "11:00"),
        (running(keepWarm="1m"), ago(60), "in 4m", "idle", "10:04"),
        (running(keepWarm="10m", keep=PIN), UNKNOWN, "in 70m", "pin", "11:10"),
        (running(keepWarm="2h", standby="1h"), ago(60), "standby in 4m", "idle", "11:59"),
        (running(), ago(330), "now", "idle", "09:59"),
        (running(), ago(3600), "?", "unknown", None),
        (running(), UNKNOWN, "?", "unknown", None),
        (running(), BUSY, "when idle", "busy", None),
        (running(min=1), UNKNOWN, "never", "min", None),
        (running(keep="awake"), BUSY, "never", "pin", None),
        (running(keep="awake until 9999-12-31T23:59:59Z"), ago(1), "never", "pin", None),
        (running(keep=PIN), UNKNOWN, "in 60m", "pin", "11:00"),
        (running(keep="awake until 2026-11-30T10:01:00Z"), ago(60), "in 4m", "idle", "10:04"),
        (running(keep="asleep"), BUSY, "now", "asleep", "10:00"),
        (running(keep="nonsense"), ago(60), "in 4m", "idle", "10:04"),
        (running(schedules=[window("08:00", "11:00")]), ago(9000), "in 65m", "schedule", "11:05"),
        (running(schedules=[window("08:00", "09:58")]), ago(9000), "in 3m", "schedule", "10:03"),
        (running(schedules=[window("10:02", "11:00")]), ago(60), "in 65m", "schedule", "11:05"),
        (running(schedules=[window("08:00", "07:58")]), ago(60), "never", "schedule", None),
        (running(min=1, schedules=[window("12:00", "13:00")]), ago(60), "never", "min", None),
        (
            running(min=1, schedules=[window("22:00", "06:00", asleep=True)]),
            BUSY,
            "in 12h",
            "asleep",
            "22:00",
        ),
        (
            running(keep=PIN, schedules=[window("09:00", "12:00", asleep=True)]),
            BUSY,
            "in 60m",
            "asleep",
            "11:00",
        ),
        (running(standby="8h"), ago(60), "standby in 4m", "idle", "17:59"),
        (running(standby="2m"), ago(60), "in 60s", "idle", "10:01"),
        (running(standby="8h", phase="Standby"), ago(3600), "zero in 7h", "idle", "17:00"),
        (running(standby="8h", keep=PIN), UNKNOWN, "standby in 60m", "pin", "19:00"),
        (running(standby="8h", min=1), ago(60), "standby in 4m", "idle", None),
        (running(standby="8h", min=1, phase="Standby"), ago(600), "never", "min", None),
        (
            running(standby="1h", schedules=[window("08:00", "11:00")]),
            ago(9),
            "standby in 60m",
            "schedule",
            "12:00",
        ),
        (running(scaleDownStabilization="soon"), ago(60), "?", "unknown", None),
    ],
)
def test_the_time_follows_the_rules(
    service: Object, last: LastRequest, text: str, reason: str, zero: str | None
) -> None:
    sleep = sleep_of(service, last)
    shown = sleep_json(sleep, NOW)
    assert shown is not None
    assert (shown["text"], shown["reason"], shown["zeroAt"] and shown["zeroAt"][11:16]) == (
        text,
        reason,
        zero,
    )
    assert sleep_sentence(sleep, NOW)


@pytest.mark.parametrize("standby", [None, 1200])
@pytest.mark.parametrize("keep", ["", "awake until 2026-11-30T10:02:00Z", "awake until 2026-11-30T10:30:00Z"])
@pytest.mark.parametrize(
    "schedules",
    [
        [],
        [window("10:03", "10:10"), window("10:14", "10:20")],
        [window("09:00", "10:10"), window("10:12", "10:40", asleep=True)],
    ],
)
def test_the_time_is_when_the_scaler_of_a_run_goes_to_zero(
    standby: int | None, keep: str, schedules: list[Object]
) -> None:
    service = running(keep=keep, schedules=schedules, **({"standby": f"{standby}s"} if standby else {}))
    windows = parse_schedules([Schedule.model_validate(each) for each in schedules])
    scaling = Scaling(ScalingPolicy(minimum=0, maximum=3, target=1, stabilization=300, standby=standby))
    scaling.resident, now = True, NOW
    scaling.pushed(True, now=ago(60).latest)
    while scaling.replicas:
        now += timedelta(seconds=20)
        held = override_at(windows, parse_keep(keep) if keep else None, now)
        scaling.schedule(
            held.agenda.minimum, asleep=held.asleep, pinned=held.keep.replicas if held.keep else 0
        )
        scaling.polled(False, demand=0, now=now.timestamp())
    assert sleep_of(service, ago(60)).zero_at == pytest.approx(now.timestamp(), abs=20, rel=0)


def activity_path(pod: Object) -> str:
    return objects.metrics_path(pod).removesuffix("/metrics") + names.PATH_ACTIVITY


def test_the_newest_request_at_any_gateway_counts_and_a_silent_or_new_one_makes_it_unknown(
    api: FakeApi, cluster: Cluster
) -> None:
    def text() -> str:
        return str(json_of(read_fleet(cluster, "models", clock=lambda: NOW), now=NOW)[0]["sleep"]["text"])

    pods = [objects.shared_pod(number=1), objects.shared_pod(number=2), objects.gateway_pod("other")]
    service = running()
    service["status"] |= {"gateway": "all-models", "lastActivation": objects.ACTIVATION}
    api.collections[objects.OWN_SERVICES] = [service, objects.llm_service("other")]
    api.collections["/api/v1/namespaces/models/pods"] = pods
    for pod, idle in zip(pods, (200, 60), strict=False):
        api.texts[activity_path(pod)] = json.dumps({"services": {"models/chat": {"idleSeconds": idle}}})
    assert text() == "in 4m"
    assert ("GET", activity_path(pods[2])) not in api.seen
    api.texts[activity_path(pods[1])] = json.dumps({"services": {"models/chat": {}}})
    assert text() == "in 100s"
    pods[1]["status"]["conditions"][0]["lastTransitionTime"] = "2026-11-30T09:59:00Z"
    assert text() == "?"
    api.texts[activity_path(pods[1])] = "an engine's page"
    assert text() == "?"


def test_status_and_explain_show_it(api: FakeApi, tmp_path: Path) -> None:
    def noctaya(*words: str) -> str:
        return CliRunner().invoke(app, [*words, "--kubeconfig", str(api.kubeconfig(tmp_path))]).stdout

    assert "SLEEPS" not in noctaya("status")
    assert json.loads(noctaya("status", "-o", "json"))[0]["sleep"] is None
    service = running(standby="8h", scaleDownStabilization="1h")
    api.collections[objects.OWN_SERVICES], api.objects[f"{objects.OWN_SERVICES}/chat"] = [service], service
    api.texts[activity_path(objects.gateway_pod())] = json.dumps({"services": {"": {"idleSeconds": 1}}})
    assert "  standby in 59m  " in noctaya("status")
    assert "  next     standby in 59m (" in noctaya("explain", "chat")
    sleep = json.loads(noctaya("explain", "chat", "-o", "json"))["sleep"]
    at, zero_at = datetime.fromisoformat(sleep["at"]), datetime.fromisoformat(sleep["zeroAt"])
    assert (sleep["to"], zero_at - at, at > datetime.now(UTC)) == ("standby", timedelta(hours=7), True)


def test_a_stay_of_a_year_reads_never_and_keeps_its_json() -> None:
    sleep = sleep_of(running(keepWarm="8760h"), ago(60))
    assert sleep_text(sleep, NOW) == sleep_text(sleep_of(running(keepWarm="8760h"), BUSY), NOW) == "never"
    assert sleep_sentence(sleep, NOW).startswith("never")
    assert (sleep_json(sleep, NOW) or {}).items() >= {("text", "in 364d"), ("to", "zero")}
    night = running(keepWarm="8760h", schedules=[window("11:00", "12:00", asleep=True)])
    assert sleep_text(sleep_of(night, ago(60)), NOW) == "in 60m"
