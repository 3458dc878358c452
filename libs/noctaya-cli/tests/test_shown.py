"""What people and programs get to see: events, sentences, timelines, phases, the picture."""

import asyncio
import errno
import io
import json
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest
from noctaya_api.gateway_services import ListedService, ServiceState
from noctaya_cli.local.journal.events import Event, EventFile, EventKind, EventLog
from noctaya_cli.local.journal.timeline import Activation, Mark, TimelineRecorder
from noctaya_cli.local.replicas.log_tail import LogFollower, bound_size, last_line
from noctaya_cli.local.report.display import LiveView, PlainLines, render_service
from noctaya_cli.local.report.process_logs import follow_logs
from noctaya_cli.local.report.sentences import SENTENCES, describe
from noctaya_cli.local.report.status import Phase, ServiceStatus
from rich.console import Console

from .planned import bare_plan


def event(kind: EventKind, at: float = 0.0, service: str = "one", **details: object) -> Event:
    return Event(kind, service, at, 1_000_000_000 + at, "one-1", details)


def test_events_reach_every_subscriber_with_both_clocks() -> None:
    log = EventLog(clock=lambda: 50.0, wall=lambda: 1000.0)
    seen: list[Event] = []
    log.subscribe(seen.append)
    log.emit(EventKind.ACTIVATED, {"by": "push"}, service="one")
    log.emit(EventKind.REQUESTED, service="one", wall=999.5)
    assert [(e.kind, e.at, e.wall) for e in seen] == [
        (EventKind.ACTIVATED, 50.0, 1000.0),
        (EventKind.REQUESTED, 49.5, 999.5),
    ]


def test_the_events_file_has_one_json_object_a_line_and_keeps_what_was_there(tmp_path: Path) -> None:
    path = tmp_path / "events"
    for _ in range(2):
        file = EventFile(path)
        file(event(EventKind.PROCESS_STARTED, 1.5, pid=7))
        file.close()
    first, second = path.read_text().splitlines()
    assert first == second
    assert json.loads(first) == {
        "event": "process_started",
        "service": "one",
        "replica": "one-1",
        "monotonic": 1.5,
        "wall": 1_000_000_001.5,
        "pid": 7,
    }


DETAILS: dict[str, object] = dict.fromkeys(
    ("model", "url", "text", "reason", "phase", "taker", "how", "command", "files"), "text"
)
DETAILS |= dict.fromkeys(("from", "to", "pid", "port", "seconds", "ran_seconds"), 2)


@pytest.mark.parametrize("kind", list(EventKind))
def test_every_sentence_can_be_made(kind: EventKind) -> None:
    sentence = describe(Event(kind, "one", 0.0, 0.0, "one-1", DETAILS))
    assert (sentence is not None) == (kind in {*SENTENCES, EventKind.PHASE})
    assert sentence is None or "{" not in sentence


def test_a_failed_state_comes_with_its_cause() -> None:
    details = {"phase": Phase.DEGRADED, "reason": "one-1 does not answer"}
    event = Event(EventKind.PHASE, "one", 0.0, 0.0, details=details)
    assert describe(event) == "failed: one-1 does not answer"


def test_plain_lines_have_a_time_and_a_service() -> None:
    out = io.StringIO()
    lines = PlainLines(out, timelines=TimelineRecorder())
    lines(event(EventKind.REPLICA_READY))
    lines(event(EventKind.DEMAND, demand=1))
    (line,) = out.getvalue().splitlines()
    assert line.endswith(" one: engine one-1 is ready")


def test_t1_a_cold_start_gets_a_line_of_its_own() -> None:
    out, timelines = io.StringIO(), TimelineRecorder()
    lines = PlainLines(out, timelines=timelines)
    for kind, at in (
        (EventKind.ACTIVATED, 1.1),
        (EventKind.REQUESTED, 1.0),
        (EventKind.PROCESS_STARTED, 1.2),
        (EventKind.REPLICA_READY, 3.0),
        (EventKind.FIRST_BYTE, 3.5),
    ):
        timelines(event(kind, at))
        lines(event(kind, at, pid=7, port=8))
    last = out.getvalue().splitlines()[-1]
    assert last.endswith("one: cold start of 2.00 s: demand 0.10 → load 1.80 → first byte 0.50")


def test_a_cold_start_is_told_once_even_if_its_gateway_is_restarted() -> None:
    out, timelines = io.StringIO(), TimelineRecorder()
    lines = PlainLines(out, timelines=timelines)
    first = [EventKind.ACTIVATED, EventKind.FIRST_BYTE, EventKind.GATEWAY_STARTED, EventKind.FIRST_BYTE]
    for at, kind in enumerate([*first, EventKind.ACTIVATED, EventKind.FIRST_BYTE], start=1):
        timelines(event(kind, float(at)))
        lines(event(kind, float(at)))
    assert out.getvalue().count("cold start") == 2


def test_a_timeline_keeps_the_first_moment_of_each_kind() -> None:
    recorder = TimelineRecorder()
    for kind, at in (
        (EventKind.ACTIVATED, 10.2),
        (EventKind.REQUESTED, 10.0),
        (EventKind.PROCESS_STARTED, 10.5),
        (EventKind.PROCESS_STARTED, 12.0),
        (EventKind.REPLICA_READY, 13.0),
        (EventKind.FIRST_BYTE, 13.25),
    ):
        recorder(event(kind, at))
    activation = recorder.last("one")
    assert activation is not None
    assert {mark: round(at - 10, 3) for mark, at in activation.marks.items()} == {
        Mark.REQUESTED: 0.0,
        Mark.ACTIVATED: 0.2,
        Mark.PROCESS_STARTED: 0.5,
        Mark.READY: 3.0,
        Mark.FIRST_BYTE: 3.25,
    }


def test_a_new_activation_starts_a_new_timeline_and_services_have_their_own() -> None:
    recorder = TimelineRecorder()
    recorder(event(EventKind.ACTIVATED, 1))
    recorder(event(EventKind.REPLICA_READY, 2))
    recorder(event(EventKind.ACTIVATED, 5))
    recorder(event(EventKind.REPLICA_READY, 6, service="two"))
    activation = recorder.last("one")
    assert activation is not None
    assert not activation.ready
    assert activation.marks == {Mark.ACTIVATED: 5}
    assert recorder.last("two") is None


def status(phase: Phase = Phase.LOADING, *, demand: int | None = 2, reason: str = "") -> ServiceStatus:
    return ServiceStatus(
        plan=bare_plan("one"),
        url="http://127.0.0.1:8080/v1",
        phase=phase,
        reason=reason,
        ready=0,
        listed=None
        if demand is None
        else ListedService(
            namespace="default",
            name="one",
            state=ServiceState.ACTIVATING,
            demand=demand,
            pending=demand,
            held=demand,
        ),
        activation=Activation({Mark.REQUESTED: 1.0, Mark.ACTIVATED: 1.25}),
    )


def drawn(picture: object) -> str:
    console = Console(file=io.StringIO(), width=120)
    console.print(picture)
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue()


def test_a_service_is_drawn_with_its_numbers_and_its_activation() -> None:
    text = drawn(render_service(status().published.view, now=datetime.fromtimestamp(3, UTC)))
    assert "◐ one  starting  0 of at most 3 replicas ready  2 requests queued" in text
    assert "http://127.0.0.1:8080/v1" in text
    assert "cold start going on for 2.00 s: demand 0.25 → scheduling 1.75 …" in text


def test_unknown_numbers_are_left_out_and_reasons_are_shown() -> None:
    text = drawn(
        render_service(
            status(Phase.DEGRADED, demand=None, reason="one-1: exit code 3").published.view,
            now=datetime.now(UTC),
        )
    )
    assert "request" not in text
    assert "one-1: exit code 3" in text


def test_the_picture_has_services_recent_events_and_the_log_directory() -> None:
    console = Console(file=io.StringIO(), width=120)
    view = LiveView(console, statuses=lambda: [status()], directory=Path("/var/log/run"))
    view(event(EventKind.REPLICA_READY))
    text = drawn(view.picture())
    for part in ("one  starting", "one: engine one-1 is ready", "/var/log/run", "Ctrl-C"):
        assert part in text


def test_the_last_line_of_a_log_is_found(tmp_path: Path) -> None:
    log = tmp_path / "log"
    assert last_line(log) == ""
    log.write_text("first\nlast words \n\n")
    assert last_line(log) == "last words"
    log.write_bytes(b"x" * 20_000 + b"\nlast \xff\n")
    assert last_line(log) == "last \N{REPLACEMENT CHARACTER}"


def test_a_follower_shows_whole_lines_once(tmp_path: Path) -> None:
    log, seen = tmp_path / "log", list[str]()
    follower = LogFollower(log, show=seen.append)
    assert not follower.read()
    log.write_text("one\ntw")
    assert follower.read()
    with log.open("a") as file:
        file.write("o\n")
    assert follower.read()
    assert not follower.read()
    assert seen == ["one", "two"]


def test_the_message_of_a_structured_line_is_what_counts(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_text('{"level": "error", "msg": "the gateway can\'t start"}\n')
    assert last_line(log) == "the gateway can't start"


def test_a_log_that_grows_too_large_is_moved_aside_and_followed_on(tmp_path: Path) -> None:
    log, seen = tmp_path / "log", list[str]()
    follower = LogFollower(log, show=seen.append)
    with log.open("a") as process:
        process.write("one\n" * 10)
        process.flush()
        follower.read()
        bound_size(log, limit=1000)
        assert log.stat().st_size == 40
        bound_size(log, limit=10)
        assert (tmp_path / "log.1").stat().st_size == 40
        process.write("two\n")
    follower.read()
    assert seen[-1] == "two"
    assert log.read_text() == "two\n"


def test_a_log_is_emptied_even_when_the_disk_has_no_room_for_a_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = tmp_path / "log"
    log.write_text("flood\n" * 100)

    def full(_source: Path, target: Path) -> None:
        target.write_text("half")
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(shutil, "copyfile", full)
    bound_size(log, limit=10)
    assert [path.name for path in tmp_path.iterdir()] == ["log"]
    assert log.read_text() == ""


async def test_following_a_flood_leaves_time_for_everything_else(tmp_path: Path) -> None:
    log, seen = tmp_path / "log", list[str]()
    log.write_text("0123456789\n" * 200_000)
    following = asyncio.create_task(
        follow_logs(tmp_path, lambda: {"a": log}, lambda _, line: seen.append(line))
    )
    await asyncio.sleep(0)
    await asyncio.sleep(0)
    assert 0 < len(seen) < 100_000
    following.cancel()


def test_a_reader_that_is_gone_ends_no_service() -> None:
    class Broken(io.StringIO):
        def write(self, _text: str) -> int:
            raise BrokenPipeError

    lines = PlainLines(Broken(), timelines=TimelineRecorder())
    lines.line("one", "first")
    lines.line("one", "second")


def test_lines_go_on_when_a_full_disk_has_room_again() -> None:
    class Disk(io.StringIO):
        def write(self, text: str) -> int:
            if "while full" in text:
                raise OSError(errno.ENOSPC, "No space left on device")
            return super().write(text)

    lines = PlainLines(disk := Disk(), timelines=TimelineRecorder())
    lines.line("one", "while full")
    lines.line("one", "later")
    assert disk.getvalue().endswith(" one: later\n")


def test_a_full_disk_ends_the_events_file_only(capsys: pytest.CaptureFixture[str]) -> None:
    file = EventFile(Path("/dev/full"))
    file(event(EventKind.REPLICA_READY))
    file(event(EventKind.REPLICA_READY))
    file.close()
    assert "stopped writing events: No space left on device" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("lines", "cause"),
    [
        (
            ["0.00.017.612 E no such file", "0.00.017.751 E failed to load", "0.00.017.752 I exit"],
            "no such file",
        ),
        (
            [
                "(APIServer pid=7)   Value error, max_model_len is too large [type=value_error, input=1]",
                "(APIServer pid=7)     For further information visit https://errors.pydantic.dev/2/v/x",
            ],
            "Value error, max_model_len is too large",
        ),
        (
            [
                "(EngineCore pid=8) torch.OutOfMemoryError: tried to allocate 2 GiB",
                "(APIServer pid=7)     raise RuntimeError(",
                "(APIServer pid=7) RuntimeError: Engine core initialization failed. See root cause above.",
            ],
            "torch.OutOfMemoryError: tried to allocate 2 GiB",
        ),
    ],
    ids=["llama.cpp", "vLLM's arguments", "vLLM's core"],
)
def test_a_failed_start_is_explained_by_its_cause(tmp_path: Path, lines: list[str], cause: str) -> None:
    (log := tmp_path / "log").write_text("\n".join(lines))
    assert last_line(log) == cause
