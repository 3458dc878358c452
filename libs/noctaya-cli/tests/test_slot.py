"""A service that is removed while an earlier edit still drains it."""

import asyncio
import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import AsyncMock, Mock

from noctaya_api.keep import parse_keep
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.plan.gateway_plan import failure_file
from noctaya_cli.local.reload.slot import Slot, SlotHost
from noctaya_cli.local.reload.slot_state import SlotState, Weights
from noctaya_cli.local.report.usage import UsageRecorder
from noctaya_cli.local.service import LocalService
from noctaya_cli.local.weights.downloads import Downloads

from .test_gateway import gateway, machine
from .test_machine import service_plan

PIN = parse_keep("awake")


async def test_a_service_that_is_removed_during_a_drain_forgets_its_pin(tmp_path: Path) -> None:
    plan, draining, drained = service_plan(tmp_path), asyncio.Event(), asyncio.Event()

    class Draining(LocalService):
        """A service without a gateway to watch, whose drain ends when the test says so."""

        async def run(self) -> None:
            pass

        async def close(self) -> None:
            draining.set()
            await drained.wait()

    events, timelines = EventLog(), TimelineRecorder()
    host = SlotHost(
        make_service=lambda plan, url: Draining(
            plan,
            url=url,
            gateway=gateway(1, tmp_path),
            machine=machine(tmp_path),
            events=events,
            timelines=timelines,
            usage=UsageRecorder(None, timelines=timelines),
        ),
        changed=Mock(),
        take_up=AsyncMock(),
        refuse_held=Mock(),
        downloads=Downloads(Mock()),
        events=events,
    )
    slot, requests = Slot(plan, url="", host=host), RequestFiles(tmp_path, plan.name)
    requests.ask_keep(PIN, manifest=None)
    failures = failure_file(tmp_path, plan.name)
    generation = json.loads(failures.read_text())["generation"]
    running = asyncio.create_task(slot.run())
    slot.want(replace(plan, container=replace(plan.container, arguments=("other",))))
    await draining.wait()
    assert requests.keep(None) == PIN, "the next engine of an edited service keeps the pin"
    assert json.loads(failures.read_text())["generation"] != generation, "earlier failures refuse no request"

    slot.remove()
    assert requests.keep(None) is None
    refusal = json.loads(failures.read_text())
    assert refusal["message"] == "tiny was removed from this run"

    # A later service of this name must not inherit what a command asks for during the drain.
    requests.ask_keep(PIN, manifest=None)
    requests.ask_stop(drain=True)
    drained.set()
    await running
    assert (requests.keep(None), requests.stop()) == (None, None)


async def test_a_service_that_is_removed_before_it_opens_ends_although_its_name_comes_back() -> None:
    state = SlotState()
    state.await_weights()
    state.remove()
    state.serve()
    assert not state.has_opened

    state.open()
    assert state.is_ending
    await state.until_ending()

    state.renew()
    assert not state.is_ending
    assert state.weights is Weights.PRESENT


def test_the_end_of_a_successors_download_leaves_a_service_its_weights() -> None:
    state = SlotState()
    state.stop(ends_download=True)
    assert state.weights is Weights.PRESENT
