"""Services without a replica poll nothing, and are woken by commands and by the gateway's numbers."""

import asyncio
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from noctaya_api.gateway_services import ListedService, ServiceState
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.gateway.process import Listing
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.plan.ports import PortPool
from noctaya_cli.local.reload.fleet import Fleet
from noctaya_cli.local.reload.lookout import Lookout
from noctaya_cli.local.report.usage import UsageRecorder
from noctaya_cli.local.service import LocalService
from noctaya_kit import eventually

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
async def resting(directory: Path, count: int) -> AsyncIterator[tuple[Fleet, CountingGateway]]:
    plans = [service_plan(directory, f"m{number}") for number in range(count)]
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
        await eventually(lambda: gateway.asked["all"])
        assert gateway.asked["describe"] <= 3
        statuses = fleet.statuses()
        assert gateway.asked["m0"] == 1
        gateway.asked.clear()
        await eventually(lambda: gateway.asked["m0"] >= 3)  # which shows that the gateway doesn't hang
        assert gateway.asked.keys() <= {"m0", "all", "describe"}
        assert gateway.asked["all"] <= 1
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
