"""Signals of a run, and the order in which it starts and ends, without processes."""

import asyncio
import os
import signal
from collections.abc import Iterator
from typing import Any

import pytest
from noctaya_cli.local.session import Embedded, first_error
from noctaya_kit import eventually


class Part:
    """A gateway or a service that only writes down what is asked of it."""

    def __init__(self, name: str, calls: list[str]) -> None:
        self._name = name
        self._calls = calls

    def _note(self, what: str) -> None:
        self._calls.append(f"{self._name} {what}")

    def prepare(self) -> None:
        self._note("prepare")

    def open(self) -> None:
        self._note("open")

    async def run(self) -> None:
        self._note("run")
        await asyncio.Event().wait()

    async def start(self) -> None:
        self._note("start")

    async def stop(self) -> None:
        self._note("stop")

    def kill(self) -> None:
        self._note("kill")

    async def close(self) -> None:
        self._note("close")


class Services(Part):
    def stop(self) -> None:  # type: ignore[override]
        self._note("stop")


def embedded(*, calls: list[str]) -> Embedded:
    parts: Any = Services("services", calls), Part("gateway", calls)
    return Embedded(parts[0], gateway=parts[1], stopping=lambda: calls.append("stopping"))


async def test_the_gateway_serves_before_its_services_open_and_drains_before_they_end() -> None:
    calls: list[str] = []
    run = embedded(calls=calls)
    running = asyncio.create_task(run.run())
    await eventually(lambda: "services run" in calls)
    run.stop()
    await asyncio.wait_for(running, 20)
    assert calls == [
        *("services prepare", "gateway start", "services open", "services run"),
        *("services stop", "stopping", "gateway stop", "services close", "gateway close"),
    ]


@pytest.fixture
def silenced_hangup() -> Iterator[None]:
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    yield
    signal.signal(signal.SIGHUP, before)


@pytest.fixture
def audible_hangup() -> Iterator[None]:
    """As in a terminal, also where the tests themselves run under nohup."""
    before = signal.signal(signal.SIGHUP, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGHUP, before)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
async def test_a_signal_ends_the_run(number: signal.Signals, audible_hangup: None) -> None:
    calls: list[str] = []
    running = asyncio.create_task(embedded(calls=calls).run())
    await asyncio.sleep(0)
    os.kill(os.getpid(), number)
    await asyncio.wait_for(running, 20)
    assert calls.count("stopping") == 1


@pytest.mark.parametrize("first", [signal.SIGHUP, signal.SIGTERM])
@pytest.mark.parametrize(("second", "kills"), [(signal.SIGHUP, False), (signal.SIGINT, True)])
async def test_a_hangup_never_cuts_answers(
    first: signal.Signals, second: signal.Signals, kills: bool, audible_hangup: None
) -> None:
    calls: list[str] = []
    running = asyncio.create_task(embedded(calls=calls).run())
    await eventually(lambda: "services run" in calls)
    signal.raise_signal(first)
    signal.raise_signal(second)
    await asyncio.wait_for(running, 20)
    assert ("gateway kill" in calls) == kills


async def test_under_nohup_a_hangup_is_ignored(silenced_hangup: None) -> None:
    running = asyncio.create_task(embedded(calls=[]).run())
    await asyncio.sleep(0)
    os.kill(os.getpid(), signal.SIGHUP)
    await asyncio.sleep(0.1)
    assert not running.done()
    os.kill(os.getpid(), signal.SIGTERM)
    await asyncio.wait_for(running, 20)


def test_the_first_error_of_nested_groups_is_found() -> None:
    error = OSError("disk")
    assert first_error(ExceptionGroup("a", [ExceptionGroup("b", [error]), ValueError()])) is error
    assert first_error(error) is error
