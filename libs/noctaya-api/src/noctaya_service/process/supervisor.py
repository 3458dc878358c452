"""Background tasks that nobody waits for: one that fails is reported and starts again.

asyncio says nothing of such a failure until the task is thrown away, and what the task did just stops.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, Final

from prometheus_client.core import CounterMetricFamily
from prometheus_client.metrics_core import Metric

FIRST_PAUSE: Final = 0.5
"""Seconds until a task that failed starts again; doubles with each further failure."""
LONGEST_PAUSE: Final = 30.0
"""The most it grows to. A task that ran longer than this has recovered."""

logger = logging.getLogger("noctaya_api.process.supervisor")  # log filters know this name

Work = Callable[[], Coroutine[Any, Any, None]]


class Supervisor:
    """Runs tasks until they return or are cancelled.

    Args:
        first_pause: seconds until a task that failed starts again.
        longest_pause: what this grows to.
    """

    def __init__(self, *, first_pause: float = FIRST_PAUSE, longest_pause: float = LONGEST_PAUSE) -> None:
        self._first_pause = first_pause
        self._longest_pause = longest_pause
        self._last_failures: dict[str, tuple[float, str]] = {}
        self.failures: Counter[str] = Counter()
        """How often tasks failed, by kind."""

    def start(self, kind: str, work: Work, *, name: str | None = None) -> asyncio.Task[None]:
        """Run `work()` in the background, and again after each failure. Cancel the task to end it.

        Args:
            kind: what the task does: a label of the metric, so one of a few.
            work: makes the coroutine.
            name: of the task, where there are several of a kind.
        """
        return asyncio.create_task(self.keep(kind, work), name=name or kind)

    async def keep(self, kind: str, work: Work) -> None:
        """The same in the task of the caller, such as one of a group; returns when `work` has returned."""
        clock = asyncio.get_running_loop().time
        pause = self._first_pause
        while True:
            began = clock()
            error = await _run(work)
            if error is None:
                return
            if clock() - began > self._longest_pause:
                pause = self._first_pause
            self.failures[kind] += 1
            self._last_failures[kind] = (clock(), f"{type(error).__name__}: {error}")
            details = {"task": kind, "again_in": pause}
            logger.error("a background task failed and starts again", exc_info=error, extra=details)
            await asyncio.sleep(pause)
            pause = min(2 * pause, self._longest_pause)

    @property
    def failing(self) -> dict[str, str]:
        """Why tasks failed within the last minute, by kind; empty when all is well."""
        since = asyncio.get_running_loop().time() - 2 * self._longest_pause
        return {kind: reason for kind, (at, reason) in self._last_failures.items() if at > since}

    def collect(self, metric: str) -> Iterator[Metric]:
        """The failures as the counter `metric`, named without its `_total`; nothing before the first one."""
        if not self.failures:
            return
        family = CounterMetricFamily(
            metric, "Background tasks that failed and started again.", labels=["task"]
        )
        for kind, count in sorted(self.failures.items()):
            family.add_metric([kind], count)
        yield family


async def _run(work: Work) -> Exception | None:
    """What ended the work, None when it returned."""
    try:
        await work()
    except asyncio.CancelledError:
        task = asyncio.current_task()
        if task is not None and task.cancelling():
            raise
        # Something that the work waited for was cancelled. That is a failure, not the wish to end it.
        return RuntimeError("cancelled from within")
    except Exception as error:  # noqa: BLE001  the caller logs it
        return error
    return None
