"""A read-write lock on the cluster, across test processes. The kernel releases it if a process dies."""

import fcntl
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, Self

from noctaya_kit.waiting import WAITED, NotYet, until

OTHERS_SECONDS: Final = 600.0
"""The longest wait for other scenarios to begin. A scenario whose fixture has failed never begins."""


class Turns:
    """As a context manager, it shares the cluster with other scenarios.

    `alone` first waits for `others_have_begun`, so that it doesn't hold up the scenarios that need no turn.
    """

    def __init__(self, folder: Path, others_have_begun: Callable[[], bool] = lambda: True) -> None:
        self._others_have_begun = others_have_begun
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder

    def __enter__(self) -> Self:
        self._cluster = (self._folder / "cluster.lock").open("a")
        self._lock(fcntl.LOCK_SH)
        return self

    def __exit__(self, *_: object) -> None:
        self._cluster.close()

    @contextmanager
    def alone(self) -> Iterator[None]:
        """No other scenario runs during the block.

        Another one may have replaced Pods and objects just before: wait for them and read them in the block.
        """
        with suppress(NotYet):
            until(self._others_have_begun, within=OTHERS_SECONDS, what="its turn", every=1)
        self._lock(fcntl.LOCK_EX)
        try:
            yield
        finally:
            self._lock(fcntl.LOCK_SH)

    def _lock(self, mode: int) -> None:
        start = time.monotonic()
        fcntl.flock(self._cluster, fcntl.LOCK_UN)
        with (self._folder / "queue.lock").open("a") as queue:  # keeps new scenarios from starving `alone`
            fcntl.flock(queue, fcntl.LOCK_EX)
            fcntl.flock(self._cluster, mode)
        WAITED["its turn"] += time.monotonic() - start
