"""Services without a replica poll nothing, and are woken by commands and by the gateway's numbers."""

import asyncio
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Self

import pytest
from noctaya_api.gateway_services import ListedService, ServiceState
from noctaya_api.keep import parse_keep, time_text
from noctaya_api.v1alpha1.llmservice_schedule import Schedule
from noctaya_cli.fit.size import Capacity, Memory
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.gateway.process import Listing
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.plan.ports import PortPool
from noctaya_cli.local.reload.fleet import Fleet
from noctaya_cli.local.reload.lookout import Lookout
from noctaya_cli.local.replicas.accelerators import Accelerators
from noctaya_cli.local.report.usage import UsageRecorder
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.service import LocalService
from noctaya_core.scaling.schedules import parse_schedules
from noctaya_kit import eventually
from noctaya_kit.simulation.stand_ins import dates, standing_in
from noctaya_service.process import file_events

from .test_gateway import machine
from .test_machine import service_plan

QUIET = ListedService(namespace="default", name="any", state=ServiceState.COLD)


@dataclass
class CountingGateway:
    """A gateway and its scaler without requests, which count what they are asked."""

    numbers: dict[str, ListedService]
    asked: Counter[str] = field(default_factory=Counter)
    url = "http://127.0.0.1:1/v1"
    slow = stopping = False
    slow_seconds = 0.0
    refuse_held = None
    telling_files: tuple[Path, ...] = ()

    @property
    def scaler(self) -> Self:
        return self

    def for_object(self, **_: object) -> Self:
        return self

    async def stream_is_active(self) -> AsyncGenerator[bool, None]:
        yield False
        self.asked["stream"] += 1
        await asyncio.Event().wait()

    async def is_active(self) -> bool:
        self.asked["scaler"] += 1
        return False

    async def metric(self) -> float:
        return 0

    def describe(self, _routes: object) -> None:
        self.asked["describe"] += 1

    async def activity(self) -> None:
        pass

    async def take_up(self) -> None:
        pass

    async def stats(self, service: str) -> Listing:
        self.asked[service] += 1
        return Listing(self.numbers, 0)

    async def all_stats(self) -> Listing:
        self.asked["all"] += 1
        return Listing(self.numbers, 0)


@asynccontextmanager
async def resting(
    directory: Path, count: int, **changes: Any
) -> AsyncIterator[tuple[Fleet, CountingGateway]]:
    plans = [replace(service_plan(directory, f"m{number}"), **changes) for number in range(count)]
    gateway: Any = CountingGateway({plan.name: QUIET for plan in plans})
    events, timelines = EventLog(), TimelineRecorder()
    parts: dict[str, Any] = {"gateway": gateway, "events": events}
    usage, here = UsageRecorder(None, timelines=timelines), machine(directory)
    fleet = Fleet(
        plans,
        RunOptions(files=[], port=0),
        make_service=lambda plan, url: LocalService(
            plan, url=url, machine=here, timelines=timelines, usage=usage, **parts
        ),
        pool=PortPool(),
        **parts,
    )
    fleet.prepare()
    assert fleet.statuses()[0] is fleet.statuses()[0], "no snapshot is repeated while the gateway starts"
    gateway.telling_files = (directory / "gateway.log",)
    running = asyncio.gather(fleet.run(), Lookout(fleet, directory=directory, **parts).run())
    try:
        # A service may rest before its stream has connected, which renews its snapshot.
        await eventually(lambda: len(fleet.resting()) == gateway.asked["stream"] == count, every=0)
        yield fleet, gateway
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)


async def test_the_work_at_rest_does_not_grow_with_the_services(tmp_path: Path) -> None:
    async with resting(tmp_path, 20) as (fleet, gateway):
        # Once all has settled, the lookout asks for one service, to see that the gateway doesn't hang.
        await eventually(lambda: gateway.asked["all"] and gateway.asked["m0"] >= 3)
        assert gateway.asked["describe"] <= 3
        statuses = fleet.statuses()
        assert gateway.asked["m1"] == 1
        gateway.asked.clear()
        await eventually(lambda: gateway.asked["m0"] >= 2)
        assert gateway.asked.keys() == {"m0"}
        assert all(now is before for now, before in zip(fleet.statuses(), statuses, strict=True))


async def test_a_command_and_other_numbers_wake_only_their_service(tmp_path: Path) -> None:
    async with resting(tmp_path, 3) as (fleet, gateway):
        fleet.statuses()
        gateway.asked.clear()
        gateway.numbers["m0"] = QUIET.model_copy(update={"problem": "its keys can't be read"})
        (tmp_path / "gateway.log").write_text("the key file can't be read\n")
        (requests := RequestFiles(tmp_path, "m1")).ask_stop(drain=False)
        await eventually(lambda: fleet.statuses()[0].published.unreadable_keys and requests.stop() is None)
        await eventually(lambda: len(fleet.resting()) == 3)
        assert "m2" not in gateway.asked


async def test_numbers_that_change_without_a_sign_are_found_by_the_slow_poll(tmp_path: Path) -> None:
    async with resting(tmp_path, 2) as (fleet, gateway):
        await eventually(lambda: gateway.asked["m0"] >= 2)  # the first question was the service's own
        gateway.numbers["m1"] = QUIET.model_copy(update={"problem": "its keys can't be read"})
        await eventually(lambda: fleet.statuses()[1].published.unreadable_keys)


def test_a_reading_of_the_memory_is_a_change_of_the_run() -> None:
    """The last one comes after the last engine has ended, when no service looks any more."""
    events, changes = EventLog(), list[Capacity]()
    activity = CountingGateway({}).activity
    rotation = Rotation(Accelerators(1, environment={}), activity=activity, events=events)
    events.on_change(lambda: changes.append(rotation.limits.capacity))
    capacity = Capacity(devices=(Memory(total=1 << 30),))
    rotation.set_capacity(capacity)
    rotation.set_capacity(capacity)
    assert changes == [capacity]


@pytest.fixture
def only_events(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_events, "SLOW_POLL", 3600)
    monkeypatch.setattr(file_events, "_THREAD_TIMEOUT", 3600)


@pytest.mark.usefixtures("only_events")
async def test_the_events_of_files_tell_of_a_command_and_of_other_keys(tmp_path: Path) -> None:
    (keys := tmp_path / "keys").write_text("sk-0123456789abcdef\n")
    endpoint = replace(service_plan(tmp_path).endpoint, api_key_file=keys)
    with file_events.listening_in_thread():
        async with resting(tmp_path, 2, endpoint=endpoint) as (fleet, gateway):
            await eventually(lambda: gateway.asked["all"])
            gateway.numbers["m0"] = QUIET.model_copy(update={"problem": "its keys can't be read"})
            keys.unlink()
            await eventually(lambda: fleet.statuses()[0].published.unreadable_keys)
            RequestFiles(tmp_path, "m1").ask_keep(parse_keep("asleep"), manifest=None)
            await eventually(lambda: fleet.statuses()[1].keep and len(fleet.resting()) == 2)


@dataclass
class Wall:
    now: datetime = datetime(2027, 1, 4, 12, tzinfo=UTC)

    def seconds(self) -> float:
        return self.now.timestamp()


@pytest.fixture
def wall() -> Iterator[Wall]:
    wall = Wall()
    with standing_in(("noctaya_cli.local.scaling.",), dates(wall.seconds)):
        yield wall


async def test_a_sleep_of_a_resting_service_ends_after_a_suspend(tmp_path: Path, wall: Wall) -> None:
    keep = parse_keep(f"asleep until {time_text(wall.now + timedelta(hours=8))}")
    async with resting(tmp_path, 1, keep=keep) as (fleet, _):
        assert fleet.statuses()[0].keep == keep
        wall.now += timedelta(hours=9)
        await eventually(lambda: fleet.statuses()[0].keep is None)


async def test_the_schedule_of_a_resting_service_follows_a_clock_that_is_set(
    tmp_path: Path, wall: Wall
) -> None:
    nights = {"name": "nights", "start": "0 22 * * *", "end": "0 6 * * *", "timeZone": "UTC", "asleep": True}
    schedules = parse_schedules([Schedule.model_validate(nights)])
    async with resting(tmp_path, 1, schedules=schedules) as (fleet, _):

        def rests_in_a_window() -> bool | None:
            return bool(fleet.statuses()[0].schedule.current) if fleet.resting() else None

        assert rests_in_a_window() is False
        wall.now += timedelta(hours=11)
        await eventually(rests_in_a_window)
        wall.now -= timedelta(hours=5)
        await eventually(lambda: rests_in_a_window() is False)
