"""Workers that take keys off a queue and reconcile them, one failure at a time.

Nothing a reconcile does stops its worker: an error brings the key back later, an exception nobody expected as
well, and one that hangs is ended after a while.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import KW_ONLY, dataclass
from typing import Generic, TypeVar

from noctaya_operator.kube.errors import ApiError, Conflict
from noctaya_operator.kube.metrics import ControllerMetrics
from noctaya_operator.kube.workqueue import QueueShutDown, WorkQueue

log = logging.getLogger(__name__)

K = TypeVar("K", bound=Hashable)

RECONCILE_TIMEOUT = 120.0
"""Seconds; a reconcile makes a few dozen requests of at most 30 s each, and normally takes well under one."""
STOP_GRACE = 3.0
"""Seconds a reconcile may go on when the controller stops; less than what remains of a lost lease."""
LONGEST_WAIT = 60.0
"""Seconds; a Retry-After beyond it is not believed."""

LATER = "later"
"""The lane of keys that come back by themselves, so that a storm of failures stands behind no change."""


@dataclass(frozen=True, slots=True)
class Result:
    """How a reconcile went well."""

    requeue_after: float | None = None
    """Seconds until the key is to be looked at again, None for only when something changes."""


DONE = Result()


@dataclass
class Controller(Generic[K]):
    """Runs `reconcile` for the keys of a queue.

    Args:
        name: for logs.
        reconcile: brings one key's world in order; any exception means "again later".
        queue: where keys come from.
        workers: how many keys are worked on at once.
        timeout: seconds a reconcile may take.
        stop_grace: seconds running reconciles get to finish when the controller stops.
        observer: receives its events.
    """

    name: str
    reconcile: Callable[[K], Awaitable[Result]]
    _: KW_ONLY
    queue: WorkQueue[K]
    workers: int = 1
    timeout: float = RECONCILE_TIMEOUT
    stop_grace: float = STOP_GRACE
    observer: ControllerMetrics | None = None

    async def run(self) -> None:
        """Work until cancelled or the queue is shut down; returns only after every worker has stopped."""
        if self.observer:
            self.observer.started(self.workers)
        workers = [
            asyncio.create_task(self._work(), name=f"{self.name} worker {number}")
            for number in range(self.workers)
        ]
        try:
            ended, _ = await asyncio.wait(workers, return_when=asyncio.FIRST_EXCEPTION)
            for worker in ended:
                worker.result()
        finally:
            self.queue.shut_down()
            await _stop(workers, self.stop_grace)

    async def _work(self) -> None:
        while True:
            try:
                key = await self.queue.get()
            except QueueShutDown:
                return
            try:
                await self._process(key)
            finally:
                self.queue.done(key)

    async def _process(self, key: K) -> None:
        clock = asyncio.get_running_loop().time
        began = clock()
        if self.observer:
            self.observer.began()
        outcome = "error"
        try:
            outcome = await self._attempt(key)
        finally:
            if self.observer:
                self.observer.ended(outcome, clock() - began)

    async def _attempt(self, key: K) -> str:
        try:
            async with asyncio.timeout(self.timeout) as limit:
                again_after = (await self.reconcile(key)).requeue_after
            if again_after is not None:
                self.queue.add_after(key, again_after, lane=LATER)
        except asyncio.CancelledError:
            task = asyncio.current_task()
            if task is not None and task.cancelling():
                raise
            # Something the reconcile awaited was cancelled; that is its failure, not our end.
            return self._failed(key, RuntimeError("cancelled from within"), timed_out=False)
        except Exception as error:  # noqa: BLE001 - `_failed` logs it
            return self._failed(key, error, timed_out=limit.expired())
        self.queue.forget(key)
        return "success" if again_after is None else "requeue_after"

    def _failed(self, key: K, error: Exception, *, timed_out: bool) -> str:
        """Log it, bring the key back later, and name the outcome."""
        asked = error.retry_after if isinstance(error, ApiError) else None
        wait = self.queue.add_rate_limited(key, lane=LATER, at_least=min(asked or 0.0, LONGEST_WAIT))
        if isinstance(error, ApiError):
            level = logging.DEBUG if isinstance(error, Conflict) else logging.WARNING
            log.log(level, "%s: %s: %s; again in %.3f s", self.name, key, error, wait)
            return "error"
        if timed_out and isinstance(error, TimeoutError):
            log.error("%s: %s: not done in %.0f s", self.name, key, self.timeout)
            return "timeout"
        log.error("%s: %s: unexpected", self.name, key, exc_info=error)
        return "panic"


async def _stop(workers: list[asyncio.Task[None]], grace: float) -> None:
    """Wait for the workers, cancel those that need longer, and wait for these too."""
    try:
        await asyncio.wait(workers, timeout=grace)
    finally:
        for worker in workers:
            worker.cancel()
        await asyncio.wait(workers)
