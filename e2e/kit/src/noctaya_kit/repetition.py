"""Jobs that repeat in the background."""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager


@contextmanager
def repeating(*jobs: Callable[[], object], pause: float = 0.0) -> Iterator[threading.Event]:
    """Repeat each job on a thread. An error stops all jobs, sets the event and is raised after the block."""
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
        finally:
            stopped.set()
            list(results)
