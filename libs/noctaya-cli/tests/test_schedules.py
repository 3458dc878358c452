"""`scaling.schedules` in `noctaya validate` and `noctaya run`."""

import asyncio
import json
import signal
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest
from noctaya_cli.local.decide.notices import asleep_notice
from noctaya_cli.local.plan.scaling_policy import Scaling, ScalingPolicy
from noctaya_cli.local.scaling.overrides import OverrideClock
from noctaya_cli.main import app
from noctaya_core.manifests.loading import load_manifests
from noctaya_core.scaling.override import Override
from noctaya_core.scaling.schedules import parse_schedules
from noctaya_kit import eventually
from typer.testing import CliRunner

from .running import Run, ask

EXAMPLE = Path(__file__).parents[3] / "examples" / "schedules" / "service.yaml"


@pytest.mark.parametrize(
    ("old", "new", "valid", "output"),
    [
        ("", "", True, "LLMService/office-chat: schedules: "),
        ("0 18 * * mon-fri", "0 18 * * *", True, "warning: schedule office: no start lies between the ends"),
        ("0 6 * * *", "0 6 * * 7", False, "schedules[1].end: '0 6 * * 7': day of week '7' must be 0 to 6"),
        ("Europe/Berlin", "Berlin", False, "did you mean Europe/Berlin?"),
        ("name: nights", "name: office", False, "two schedules are named office"),
    ],
)
def test_validate_checks_schedules(tmp_path: Path, old: str, new: str, valid: bool, output: str) -> None:
    (tmp_path / "service.yaml").write_text(EXAMPLE.read_text().replace(old, new))
    result = CliRunner().invoke(app, ["validate", str(tmp_path)])
    assert (result.exit_code == 0) is valid
    assert output in result.output


def test_a_window_keeps_its_replicas_until_the_cooldown_after_its_end() -> None:
    scaling = Scaling(ScalingPolicy(minimum=0, maximum=4, target=1, stabilization=60))
    assert scaling.schedule(2, asleep=False) == 2
    assert scaling.polled(True, demand=3, now=0) == 3
    assert scaling.polled(False, demand=0, now=1000) == 2
    scaling.schedule(0, asleep=False)
    assert scaling.polled(False, demand=0, now=1055) == 2
    assert scaling.polled(False, demand=0, now=1060) == 0


def test_an_asleep_window_wins_over_demand_and_the_minimum() -> None:
    scaling = Scaling(ScalingPolicy(minimum=1, maximum=4, target=1, stabilization=60))
    assert scaling.schedule(0, asleep=True) == 0
    assert scaling.pushed(True, now=0) == 0
    assert scaling.polled(True, demand=3, now=1) == 0
    assert scaling.schedule(0, asleep=False) == 1


@pytest.mark.looptime
async def test_windows_follow_a_wall_clock_that_jumps_in_both_directions() -> None:
    windows = parse_schedules(load_manifests([EXAMPLE]).services[0].spec.scaling.schedules)
    now, changes = datetime(2027, 1, 4, 6, tzinfo=UTC), list[Override]()
    clock: OverrideClock = OverrideClock(
        windows, keep=lambda: None, changed=lambda: changes.append(clock.override), now=lambda: now
    )
    following = asyncio.create_task(clock.run())
    for hour in (7, 8, 21, 20):
        now = now.replace(hour=hour)
        await asyncio.sleep(2)
    following.cancel()
    assert [each.agenda.current and each.agenda.current.name for each in changes] == [
        "office",
        "nights",
        None,
    ]
    assert [bool(asleep_notice(each)) for each in changes] == [False, True, False]


@pytest.mark.slow
async def test_run_starts_one_service_by_its_window_and_refuses_requests_to_a_sleeping_one(
    run: Run, client: httpx.AsyncClient
) -> None:
    now = datetime.now(UTC)
    end = now + timedelta(hours=3)
    window = {"start": f"0 {now.hour} * * *", "end": f"0 {end.hour} * * *", "timeZone": "UTC"}
    for name, effect in (("day", {"min": 1}), ("night", {"asleep": True})):
        run.add(name)
        schedules = json.dumps([{"name": name, **window, **effect}])
        run.manifests = run.manifests.replace("{max:", f"{{schedules: {schedules}, max:")
    address, _ = await run.start()
    refusal = await ask(client, address, "night")
    error = refusal.json()["error"]
    assert (refusal.status_code, error["code"], refusal.headers["retry-after"]) == (503, "asleep", "3600")
    assert f"schedule night keeps the service asleep until {end:%Y-%m-%dT%H}:00:00Z" in error["message"]
    await eventually(lambda: run.events("replica_ready"))
    assert [event["service"] for event in run.events("process_started")] == ["day"]
    runner = CliRunner(env={"XDG_STATE_HOME": str(run.directory)})
    await eventually(lambda: "day: awake until" in runner.invoke(app, ["status", "--local"]).output)
    assert run.end(signal.SIGTERM) == 0
