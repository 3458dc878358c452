"""The check that fault scenarios make of the status."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from noctaya_kit import Object
from noctaya_scenarios import chat
from noctaya_scenarios.chat import Client, Event, Target
from noctaya_scenarios.status_check import DELAYS, Journal, Judge

CHAT = Target("chat", "stub")
HELD: dict[int, list[Event]] = {0: ["sent"]}
REFUSED: dict[int, list[Event]] = {second: ["sent", "refused"] for second in range(0, 300, 10)}
BROKEN: dict[int, list[Event]] = {second: ["sent", "broken"] for second in range(0, 300, 10)}


def service(phase: str = "Ready", *, name: str = "chat", degraded: bool = False, **status: object) -> Object:
    truths = {"Ready": True, "AutoscalingReady": True, "Degraded": degraded}
    conditions = [{"type": kind, "status": str(holds), "reason": ""} for kind, holds in truths.items()]
    status |= {"phase": phase, "conditions": conditions}
    return {"kind": "LLMService", "metadata": {"name": name}, "status": status}


def first_violation(
    events: dict[int, list[Event]],
    objects: Callable[[int], list[Object] | None] = lambda second: [service()],
    renewal: Callable[[int], int] = lambda second: second,
) -> int | None:
    """The second at which the check fails, in five minutes. Without objects the API server is away."""
    journal, judge = Journal(), Judge(DELAYS)
    for second in range(0, 300, 2):
        for event in events.get(second, ()):
            journal.record(CHAT, 1, event, second)
        read = objects(second)
        if read and list(judge.violations(journal.troubles(), read, str(renewal(second)), second)):
            return second
    return None


def test_lasting_trouble_under_a_healthy_status_fails_after_its_delay() -> None:
    assert [first_violation(events) for events in (REFUSED, HELD, BROKEN)] == [30, 120, 120]
    assert first_violation(HELD | {50: ["token"]}) == 170, "a stream that falls silent"
    assert first_violation(HELD, lambda _: [service(), service(name="other", degraded=True)]) == 120


def test_passing_trouble_is_allowed() -> None:
    assert first_violation({0: ["sent", "refused"]}) is None
    assert first_violation(REFUSED | {second: ["sent", "answered"] for second in range(0, 300, 30)}) is None
    assert first_violation(HELD | {second: ["token"] for second in range(100, 300, 100)}) is None
    assert (
        first_violation(HELD, lambda second: [service("Loading" if second > 100 else "ScaledToZero")]) == 222
    )


@pytest.mark.parametrize("events", [HELD, REFUSED, BROKEN])
def test_a_status_that_gives_a_reason_is_true(events: dict[int, list[Event]]) -> None:
    gateway = {"kind": "LLMGateway", "metadata": {"name": "models"}, "status": {}}
    assert first_violation(events, lambda second: [service(degraded=second > 20)]) is None
    assert first_violation(events, lambda _: [service(turn={})]) is None
    assert first_violation(events, lambda _: [service(gateway="models"), gateway]) is None


def test_the_delay_begins_when_operator_and_api_server_are_back() -> None:
    assert first_violation(HELD, renewal=lambda second: max(second, 100)) == 220
    assert first_violation(HELD, lambda second: None if 10 < second < 100 else [service()]) == 220


def test_clients_announce_how_their_requests_go(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    events: list[Event] = []
    monkeypatch.setattr(chat, "LISTENERS", [lambda target, number, event, now: events.append(event)])
    client.get("/health")
    client.ask()
    client.stream(tokens=1).result(30)
    assert events == ["sent", "answered", "sent", "token", "answered"]


SCENARIOS = f"""
import socket, threading, time
from contextlib import nullcontext
from types import SimpleNamespace
import pytest
from noctaya_scenarios import plugin
from noctaya_scenarios.chat import Client
from noctaya_scenarios.status_check import Delays

plugin.DELAYS = Delays(unanswered=0.0, pause=0.01)
reads = threading.Semaphore(0)

def lease(path):
    reads.release()
    return {{"spec": {{"renewTime": str(time.monotonic())}}}}

@pytest.fixture
def turns(): ...

@pytest.fixture
def lab():
    api = SimpleNamespace(items=lambda path: [{service()}], get=lease)
    return SimpleNamespace(scene=lambda name: nullcontext(SimpleNamespace(api=api, namespace="")))

@pytest.mark.fault
def test_a_request_hangs(scene):
    with socket.create_server(("127.0.0.1", 0)) as server:
        stream = Client(*server.getsockname()).stream()
        assert reads.acquire(timeout=60) and reads.acquire(timeout=60)
        stream.leave()
"""


def test_a_scenario_gets_the_check_from_its_marker(tmp_path: Path) -> None:
    (tmp_path / "test_new.py").write_text(SCENARIOS)
    command = [sys.executable, "-m", "pytest", "-p", "noctaya_scenarios.plugin", "--cluster=cloud"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stdout
    assert "the status was untrue: a request has got nothing for 0 s, but chat is Ready" in done.stdout
