"""A run's files on a disk without room."""

import errno
import json
import os
import tempfile
from pathlib import Path

import pytest
from noctaya_cli.local.directory.machine import write_atomically
from noctaya_cli.local.directory.reserve import FILE, SIZE, disk_problem, reserving
from noctaya_cli.local.journal.events import EventFile, EventKind, EventLog


def test_control_files_borrow_from_the_reserve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def write(path: Path, content: bytes) -> None:
        if (tmp_path / FILE).stat().st_size + len(content) > SIZE:
            raise OSError(errno.ENOSPC, "No space left on device")
        path.write_text(content.decode())

    monkeypatch.setattr(Path, "write_bytes", write)
    (tmp_path / "services").mkdir()
    with reserving(tmp_path):
        for name in ("endpoints", "services/chat.json"):
            write_atomically(tmp_path / name, "new")
            assert (tmp_path / name).read_text() == "new"
            assert (tmp_path / FILE).stat().st_size == SIZE
    assert not (tmp_path / FILE).exists()


def test_control_files_are_written_without_inodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def write(path: Path, content: bytes) -> None:
        if not path.exists():
            raise OSError(errno.ENOSPC, "No space left on device")
        path.write_text(content.decode())

    monkeypatch.setattr(Path, "write_bytes", write)
    file = tmp_path / "endpoints"
    with reserving(tmp_path):
        for text in map(str, range(100)):
            write_atomically(file, text)
            assert file.read_text() == text
    assert list(tmp_path.iterdir()) == [file]


def test_a_full_disk_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert not disk_problem(tmp_path)
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda **_: Path("/dev/full").open("wb"))  # noqa: SIM115
    assert f"the disk of {tmp_path} is full" in disk_problem(tmp_path)


def test_events_go_on_when_there_is_room(tmp_path: Path) -> None:
    events, sink = EventLog(), EventFile(Path("/dev/full"))
    events.subscribe(sink)
    for text in ("cut", "lost"):
        events.emit(EventKind.NOTE, {"text": text}, service="chat")
    with (tmp_path / "events").open("w+") as room:
        os.dup2(room.fileno(), sink._file.fileno())
        events.emit(EventKind.NOTE, {"text": "later"}, service="chat")
        sink.close()
        room.seek(0)
        assert [json.loads(line)["text"] for line in room] == ["cut", "later"]
