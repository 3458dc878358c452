"""The memory of a run's devices in `status`, `top` and the page's data."""

import asyncio
import json
from dataclasses import replace

import pytest
from noctaya_api.gateway_services import ListedStandby
from noctaya_api.v1alpha1.llmservice_status import TurnState, TurnStatus
from noctaya_cli.commands.status import draw_runs
from noctaya_cli.control.local import LocalControl
from noctaya_cli.local.directory.runs import read_runs
from noctaya_cli.local.report.status import Phase
from noctaya_cli.text.sizes import GIB, MIB
from noctaya_cli.ui import views
from noctaya_cli.views.memory import DeviceMemory, Holder, draw_memory

from .test_local_status import home, service, start_run, status

__all__ = ["home"]

GPU = DeviceMemory(
    name="GPU 0",
    total=24 * GIB,
    foreign=800 * MIB,
    holders=(
        Holder(service="coder", size=2 * GIB, on_standby=True),
        Holder(service="embedder", size=2 * GIB, is_stated=True),
        Holder(service="chat", size=12 * GIB, is_measured=True),
    ),
)
RAM = DeviceMemory(name="RAM", total=64 * GIB)
DRAWN = [
    "GPU 0 [###############===zzo.........] 7.2 GiB free of 24.0 GiB",
    "  #  12.0 GiB  chat (measured)",
    "  =   2.0 GiB  embedder (stated)",
    "  z   2.0 GiB  coder (on standby, estimated)",
    "  o   800 MiB  other programs",
    "RAM   [..............................] 64.0 GiB free of 64.0 GiB",
]


def crowded(name: str = "GPU 0") -> DeviceMemory:
    holders = (Holder(service=f"{number}-{'long' * 15}", size=GIB, on_standby=True) for number in range(50))
    return DeviceMemory(name=name, total=100 * GIB, holders=tuple(holders))


def control() -> LocalControl:
    return LocalControl(read_runs()[0])


async def test_status_shows_who_holds_how_much() -> None:
    await start_run(service("chat", Phase.READY), memory=(GPU, RAM))
    assert (await asyncio.to_thread(status)).stdout.splitlines()[3:] == ["", *DRAWN]


async def test_programs_get_each_services_part_and_the_page_all_parts() -> None:
    await start_run(service("chat", Phase.READY), memory=(GPU, RAM))
    (chat,) = json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)
    assert chat["memory"][0] == {
        "name": "GPU 0",
        "totalBytes": 24 * GIB,
        "otherProgramsBytes": 800 * MIB,
        "freeBytes": 8 * GIB - 800 * MIB,
        "holders": [{"name": "chat", "bytes": 12 * GIB, "origin": "measured", "onStandby": False}],
    }
    gpu, ram = views.fleet(control())["memory"]
    assert ([each["name"] for each in gpu["holders"]], ram["holders"]) == (["chat", "embedder", "coder"], [])


async def test_a_resident_that_waits_says_what_is_missing() -> None:
    standby = ListedStandby(state="waiting", message="waiting for coder; 3.0 GiB are missing")
    await start_run(replace(service("chat", Phase.STANDBY), standby=standby), memory=(GPU, RAM))
    assert f"chat: {standby.message}" in (await asyncio.to_thread(status)).stdout
    assert views.fleet(control())["services"][0]["deviceWait"] == standby.message


async def test_a_run_of_an_older_release_shows_no_memory() -> None:
    file = await start_run(service("chat", Phase.READY), memory=(GPU,)) / "status.json"
    state = json.loads(file.read_text())
    del state["memory"], state["services"][0]["planned_size"]
    file.write_text(json.dumps(state))
    assert len((await asyncio.to_thread(status)).stdout.splitlines()) == 3
    assert "memory" not in json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)[0]


async def test_top_keeps_the_bars_and_the_turns_in_sight_above_many_services() -> None:
    services = (service(f"model-{number}", Phase.SCALED_TO_ZERO) for number in range(50))
    turn = TurnStatus(state=TurnState.WAITING, since="2026-01-01T00:00:00Z", message="3.0 GiB are missing")
    await start_run(*services, replace(service("waiter", Phase.PENDING), turn=turn), memory=(GPU, RAM))
    lines, waits = list(draw_runs([control()], height=23)), "waiter: 3.0 GiB are missing"
    assert (lines[1:4], lines.count(waits)) == ([DRAWN[0], DRAWN[-1], waits], 1)
    assert list(draw_runs([control()], height=62))[-len(DRAWN) :] == DRAWN


@pytest.mark.parametrize("width", [36, 45, 60, 80])
def test_no_line_is_wider_than_the_terminal_or_needs_unicode(width: int) -> None:
    lines = list(draw_memory([*(crowded(f"GPU {index}") for index in range(8)), GPU, RAM], width=width))
    assert max(map(len, lines)) <= width
    assert "".join(lines).isascii()
    assert sum("free of" in line for line in lines) == 10
    assert sum("(on standby, estimated)" in line for line in lines) == 8 * 7 + 1
    assert lines.count("  +  43.0 GiB  43 more models") == 8


def test_a_pipe_gets_every_holder_and_small_parts_add_up_in_the_bar() -> None:
    bar, *holders = draw_memory([crowded()], width=None)
    assert (f"[{'z' * 15}{'.' * 15}]" in bar, len(holders)) == (True, 50)


@pytest.mark.parametrize(
    ("total", "first_line"),
    [
        (8 * GIB, f"RAM [{'#' * 30}] 4.0 GiB OVER its 8.0 GiB"),
        (12 * GIB, f"RAM [{'#' * 30}] nothing free of 12.0 GiB"),
        (4096 * GIB, f"RAM [#{'.' * 29}] 4084.0 GiB free of 4096.0 GiB"),
        (0, f"RAM [{'#' * 30}] size unknown"),
    ],
)
def test_two_replicas_are_one_holder_whatever_the_device_has(total: int, first_line: str) -> None:
    device = DeviceMemory(name="RAM", total=total, holders=(Holder(service="chat", size=6 * GIB),) * 2)
    assert list(draw_memory([device], width=None)) == [first_line, "  #  12.0 GiB  chat (estimated)"]
