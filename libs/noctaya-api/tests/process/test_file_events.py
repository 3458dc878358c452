"""A change of a file ends a wait, however it was made, and nothing else does."""

import asyncio
import errno
import os
import shutil
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, ClassVar

import pytest
import uvloop
from noctaya_service.process import file_events
from noctaya_service.process.file_events import FileEvents, listening_in_thread

NEVER = 3600.0
PATIENCE = 30.0

Run = Callable[[Awaitable[None]], None]


@pytest.fixture(autouse=True)
def no_slow_poll(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_events, "SLOW_POLL", NEVER)
    monkeypatch.setattr(file_events, "_THREAD_TIMEOUT", NEVER)


def run_with_thread(work: Awaitable[None]) -> None:
    async def main() -> None:
        with listening_in_thread():
            await work

    asyncio.run(main())


@pytest.fixture(params=[uvloop.run, run_with_thread], ids=["uvloop", "thread"])
def run(request: pytest.FixtureRequest) -> Run:
    return request.param


class Reader:
    """Reads a file after each wait, as a user of the events does."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._texts: asyncio.Queue[str | None] = asyncio.Queue()

    async def follow(self, events: FileEvents) -> None:
        while True:
            await events.wait()
            text = None
            with suppress(OSError):
                text = self._file.read_text()
            self._texts.put_nowait(text)

    async def sees(self, text: str | None) -> None:
        async with asyncio.timeout(PATIENCE):
            while await self._texts.get() != text:
                pass


@asynccontextmanager
async def reading(
    file: Path, *, watched: Path | None = None, interval: float = NEVER
) -> AsyncIterator[Reader]:
    reader = Reader(file)
    with FileEvents(lambda: [watched or file], interval=interval) as events:
        task = asyncio.create_task(reader.follow(events))
        try:
            yield reader
        finally:
            task.cancel()
            await asyncio.wait([task])


def make_folder(folder: Path, text: str) -> None:
    folder.mkdir(parents=True)
    (folder / "a").write_text(text)


def point(link: Path, target: Path | str) -> None:
    (new := link.with_name("new-link")).symlink_to(target)
    new.replace(link)


def write_in_place(root: Path, text: str) -> None:
    (root / "conf").mkdir(exist_ok=True)
    (root / "conf/a").write_text(text)


def rename_as_an_editor(root: Path, text: str) -> None:
    (root / "conf").mkdir(exist_ok=True)
    with suppress(FileNotFoundError):
        (root / "conf/a").replace(root / "conf/a~")
    (root / "conf/a.new").write_text(text)
    (root / "conf/a.new").replace(root / "conf/a")


def point_the_folder_elsewhere(root: Path, text: str) -> None:
    make_folder(root / "releases" / text, text)
    point(root / "conf", f"releases/{text}")


def write_behind_a_linked_folder(root: Path, text: str) -> None:
    if not (root / "conf").exists():
        point_the_folder_elsewhere(root, text)
    (root / "conf").resolve().joinpath("a").write_text(text)


def replace_the_target_of_a_link(root: Path, text: str) -> None:
    if not (root / "conf").exists():
        (root / "dotfiles").mkdir()
        (root / "conf").mkdir()
        point(root / "conf/a", "../dotfiles/conf/a")
    rename_as_an_editor(root / "dotfiles", text)


def swap_as_a_kubelet(root: Path, text: str) -> None:
    make_folder(root / "conf" / f"..{text}", text)
    former = list((root / "conf").glob("..data"))
    gone = [link.resolve() for link in former]
    point(root / "conf/..data", f"..{text}")
    if not former:
        point(root / "conf/a", "..data/a")
    for folder in gone:
        shutil.rmtree(folder)


def delete_the_folder_and_make_it_again(root: Path, text: str) -> None:
    shutil.rmtree(root / "conf", ignore_errors=True)
    make_folder(root / "conf", text)


def move_another_folder_in(root: Path, text: str) -> None:
    make_folder(root / "next", text)
    with suppress(FileNotFoundError):
        (root / "conf").rename(root / f"before-{text}")
    (root / "next").rename(root / "conf")


IN_THE_FOLDER = [
    write_in_place,
    rename_as_an_editor,
    point_the_folder_elsewhere,
    write_behind_a_linked_folder,
    swap_as_a_kubelet,
    delete_the_folder_and_make_it_again,
    move_another_folder_in,
]


@pytest.mark.parametrize(
    ("change", "watched"),
    [
        *((change, watched) for change in IN_THE_FOLDER for watched in ("conf", "conf/a")),
        (replace_the_target_of_a_link, "conf/a"),
    ],
)
def test_each_change_is_heard_from_before_the_folder_exists(
    tmp_path: Path, run: Run, change: Callable[[Path, str], None], watched: str
) -> None:
    root = tmp_path / "not" / "yet"

    async def follow() -> None:
        async with reading(root / "conf/a", watched=root / watched) as reader:
            await reader.sees(None)
            root.mkdir(parents=True)
            for text in ("one", "two", "three"):
                change(root, text)
                await reader.sees(text)
            shutil.rmtree(root)
            await reader.sees(None)

    run(follow())


def test_a_write_through_another_name_of_the_file_is_heard(tmp_path: Path, run: Run) -> None:
    """So is a file written that was mounted alone into a container."""
    make_folder(tmp_path / "outside", "one")
    (tmp_path / "inside").mkdir()
    os.link(tmp_path / "outside/a", tmp_path / "inside/a")

    async def follow() -> None:
        async with reading(tmp_path / "inside/a") as reader:
            await reader.sees("one")
            (tmp_path / "outside/a").write_text("two")
            await reader.sees("two")

    run(follow())


def test_a_relative_path_and_a_circle_of_links_are_followed(
    tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("a").symlink_to("a")

    async def follow() -> None:
        async with reading(Path("a")) as reader:
            await reader.sees(None)
            (tmp_path / "b").write_text("one")
            point(tmp_path / "a", tmp_path / "b")
            await reader.sees("one")

    run(follow())


def test_only_names_that_count_end_a_wait(tmp_path: Path, run: Run) -> None:
    make_folder(folder := tmp_path / "conf", "one")

    async def follow() -> None:
        with FileEvents(lambda: [folder], interval=NEVER, counts=lambda name: name == "b") as events:
            await events.wait()
            for file in (tmp_path / "beside", folder / "a", folder / "b"):
                file.touch()
            assert await events.wait(PATIENCE) == {"b"}

    run(follow())


class CountingLoop(uvloop.Loop):
    """Notes the name of each event that the process has to handle."""

    names: ClassVar[list[bytes]] = []

    def _monitor_fs(self, path: str, callback: Any) -> Any:
        def note(name: bytes, kind: object) -> None:
            self.names.append(name)
            callback(name, kind)

        return super()._monitor_fs(path, note)


@pytest.fixture
def handled(monkeypatch: pytest.MonkeyPatch) -> list[bytes]:
    monkeypatch.setattr(uvloop, "Loop", CountingLoop)
    monkeypatch.setattr(CountingLoop, "names", [])
    return CountingLoop.names


def test_a_busy_folder_is_polled_and_its_events_cost_no_more(
    tmp_path: Path, run: Run, handled: list[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(file_events, "MOST_EVENTS", 5)

    async def follow() -> None:
        async with reading(tmp_path / "a", interval=0.01) as reader:
            await reader.sees(None)
            for number in range(50):
                (tmp_path / f"download-{number}").touch()
            for text in ("one", "two"):
                (tmp_path / "a").write_text(text)
                await reader.sees(text)

    run(follow())
    assert len(handled) == 5


def test_a_file_that_grows_sends_one_event_for_each_look(
    tmp_path: Path, run: Run, handled: list[bytes]
) -> None:
    (log := tmp_path / "log").touch()

    async def follow() -> None:
        with FileEvents(lambda: [log], interval=NEVER) as events, log.open("ab", buffering=0) as file:
            await events.wait()
            file.write(b"one")
            file.write(b"two")
            await events.wait(PATIENCE)

    run(follow())
    assert handled == [b"log"]


def test_a_mount_that_hangs_in_the_thread_leaves_the_others_polling(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    released = threading.Event()

    def hang(_: object) -> dict[str, object]:
        released.wait()
        return {}

    monkeypatch.setattr(file_events, "_places_of", hang)
    monkeypatch.setattr(file_events, "_THREAD_TIMEOUT", 0.01)
    try:
        run_with_thread(follow_two_writes(tmp_path / "a", interval=0.01))
    finally:
        released.set()


class SilentLoop(uvloop.Loop):
    """Has watches that never send an event, as on another machine's file system."""

    def _monitor_fs(self, path: str, callback: Any) -> Any:
        return super()._monitor_fs(path, lambda *_: None)


def test_a_change_without_an_event_is_found_by_the_slow_poll(
    tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(uvloop, "Loop", SilentLoop)
    monkeypatch.setattr(file_events, "SLOW_POLL", 0.01)
    run(follow_two_writes(tmp_path / "a", interval=NEVER))


@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EMFILE], ids=["watches", "instances"])
def test_without_a_free_watch_the_files_are_polled_at_the_callers_interval(
    tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch, code: int
) -> None:
    class ExhaustedLoop(uvloop.Loop):
        def _monitor_fs(self, path: str, callback: Any) -> Any:
            raise OSError(code, os.strerror(code))

    monkeypatch.setattr(uvloop, "Loop", ExhaustedLoop)
    run(follow_two_writes(tmp_path / "a", interval=0.01))


def test_a_loop_without_events_polls_at_the_callers_interval(tmp_path: Path) -> None:
    asyncio.run(follow_two_writes(tmp_path / "a", interval=0.01))


@pytest.mark.looptime
async def test_the_interval_counts_from_the_end_of_a_look(tmp_path: Path) -> None:
    """Or two intervals would end just before a deadline that a look has set, and a third would follow."""
    clock = asyncio.get_running_loop().time
    with FileEvents(lambda: [tmp_path], interval=1, is_paced=True) as events:
        await events.wait()
        await asyncio.sleep(0.25)
        looked_at = clock()
        await events.wait()
        assert clock() - looked_at == pytest.approx(1)


async def follow_two_writes(file: Path, *, interval: float) -> None:
    async with reading(file, interval=interval) as reader:
        await reader.sees(None)
        for text in ("one", "two"):
            await asyncio.to_thread(file.write_text, text)
            await reader.sees(text)
