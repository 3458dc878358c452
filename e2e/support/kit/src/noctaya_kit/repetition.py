"""Jobs that repeat in the background."""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager


@contextmanager
def repeating(*jobs: Callable[[], object], pause: float = 0.0) -> Iterator[threading.Event]:
    """Repeat each job on a thread. An error stops all jobs and sets the event. It is raised after the block,
    or becomes a note of the block's own error."""
    stopped = threading.Event()

    def repeat(job: Callable[[], object]) -> None:
        try:
            while not stopped.is_set():
                job()
                stopped.wait(pause)
        finally:
            stopped.set()

    with ThreadPoolExecutor(len(jobs)) as pool:
        results = pool.map(repeat, jobs)
        try:
            yield stopped
        except BaseException as error:
            stopped.set()
            try:
                list(results)
            except Exception as other:  # noqa: BLE001  it becomes a note
                error.add_note(f"A repeating job failed too: {other!r}")
            raise
        stopped.set()
        list(results)
