"""Reads a model's files in daemon threads, since their mount may hang.

Nothing can interrupt such a read. Later callers share its thread and its deadline, so threads don't pile up.
"""

import os
import threading
import time
from collections.abc import Callable, Hashable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path
from queue import Empty, SimpleQueue
from typing import Any, Final, Generic, TypeVar

BRIEF_SECONDS: Final = 1.0
PLAN_SECONDS: Final = 5.0
START_SECONDS: Final = 20.0
"""Leaves a sleeping disk time to spin up."""
IDLE_SECONDS: Final = 0.2
"""How long a thread waits for another read."""
_POLL_SECONDS: Final = 0.005
_WEIGHT_SUFFIXES: Final = frozenset({".gguf", ".safetensors"})

T = TypeVar("T")
Subject = TypeVar("Subject", bound=Hashable)


class MountHangs(OSError):
    """A file system has not answered in time."""

    def __init__(self, subject: object) -> None:
        super().__init__(f"{subject} does not answer; check its disk or network mount")


class _Read(Generic[T]):
    def __init__(self) -> None:
        self.outcome: Future[T] = Future()
        self.began = time.monotonic()

    def ends_within(self, seconds: float) -> bool:
        with suppress(TimeoutError):
            self.outcome.exception(timeout=max(0, self.began + seconds - time.monotonic()))
        return self.outcome.done()


_Job = Callable[[], None]
_running: dict[Hashable, _Read[Any]] = {}
_idle: list[SimpleQueue[_Job]] = []
"""The inbox of each thread that waits for a job. One that hangs is not among them."""
os.register_at_fork(after_in_child=_idle.clear)


def read_briefly(work: Callable[[Subject], T], subject: Subject) -> T:
    """Return `work(subject)`, for a caller that can do without it. Raises MountHangs."""
    read = _begin(work, subject)
    if not read.ends_within(BRIEF_SECONDS):
        raise MountHangs(subject)
    return read.outcome.result()


def named_paths(words: Iterable[str]) -> list[Path]:
    """Find the absolute paths among an engine's arguments and the values of its variables."""
    values = (word if word.startswith("/") else word.rpartition("=")[2] for word in words)
    return [Path(value) for value in values if value.startswith("/")]


def hung_paths(paths: Iterable[Path], *, is_start: bool = False) -> set[Path]:
    """Probe all paths at once, and return those that don't answer."""
    reads = {path: _begin(_probe, path) for path in set(paths)}
    seconds = START_SECONDS if is_start else PLAN_SECONDS
    return {path for path, read in reads.items() if not read.ends_within(seconds)}


async def await_files(words: Iterable[str], is_stopping: Callable[[], bool]) -> None:
    """Wait until the paths in an engine's command answer. Raises MountHangs."""
    import asyncio  # noqa: PLC0415 - the other readers of a models file have no event loop

    reads = {path: _begin(_probe, path) for path in named_paths(words)}
    for path, read in reads.items():
        while not read.outcome.done():
            if is_stopping() or time.monotonic() > read.began + START_SECONDS:
                raise MountHangs(path)
            await asyncio.sleep(_POLL_SECONDS)


def _begin(work: Callable[[Subject], T], subject: Subject) -> _Read[T]:
    key, new = (work, subject), _Read[T]()

    def run() -> None:
        try:
            result = work(subject)
        except Exception as error:  # noqa: BLE001 - the caller gets it
            del _running[key]
            new.outcome.set_exception(error)
        else:
            del _running[key]
            new.outcome.set_result(result)

    if (read := _running.setdefault(key, new)) is new:
        try:
            _idle.pop().put(run)
        except IndexError:
            threading.Thread(target=_work, args=(run,), daemon=True).start()
    return read


def _work(job: _Job) -> None:
    """Do a job, and those that follow soon. Starting a thread costs more than most of these reads."""
    inbox = SimpleQueue[_Job]()
    while True:
        job()
        _idle.append(inbox)
        try:
            job = inbox.get(timeout=IDLE_SECONDS)
        except Empty:
            with suppress(ValueError):  # a caller has just taken this thread
                _idle.remove(inbox)
                return
            job = inbox.get()


def _probe(path: Path) -> None:
    with suppress(OSError, ValueError):  # an error is an answer, which the file's reader reports
        os.statvfs(path)  # the kernel may answer `stat` from its cache
        if path.is_file():
            with path.open("rb") as file:
                file.read(1)
        elif path.is_dir():
            for each in path.iterdir():
                if each.suffix in _WEIGHT_SUFFIXES:  # it may be a link to another mount
                    os.statvfs(each)
