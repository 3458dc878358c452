"""Where everything that happens to a service waits for its next look.

A callback leaves its news here and returns. The look follows in the next turn of the event loop, so it
never runs inside the code that has caused it, and it needs no task or timer while nothing happens.
"""

import asyncio
import contextlib
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from noctaya_cli.local.facts.facts import Doom, News, Orders
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.replicas.replica import Replica

MOST_LOOKS: Final = 8
"""Looks in a row after which other tasks get their turn, although the last one has asked for another."""
_NO_NEWS: Final = News()


class Report(NamedTuple):
    """A replica is ready, its process has exited, or it is gone."""

    kind: EventKind
    replica: Replica
    details: Mapping[str, object]


class Inbox:
    """Calls `look` after each `wake`, once for all wakes of the same moment."""

    def __init__(self, orders: Orders, look: Callable[[], None]) -> None:
        self.orders = orders
        self.turn_notice = ""
        self.wakes = 0
        """Counts up, so that a snapshot can tell whether it is still true."""
        self.is_due = False
        """Whether something has happened since the last look began."""
        self._look = look
        self._news = _NO_NEWS
        self._reports: list[Report] = []
        self._is_scheduled = self._is_closed = False
        self._awake = asyncio.Event()
        self._settled = asyncio.Event()
        self._failure: Exception | None = None

    # For callbacks

    def wake(self) -> None:
        """Ask for a look, because something may have changed."""
        self.wakes += 1
        self.is_due = not self._is_closed
        self._awake.set()
        if self.is_due and not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._answer_wake)

    def order(self, orders: Orders) -> None:
        """Take the slot's new orders."""
        self.orders = orders
        self.wake()

    def replicas_changed(self) -> None:
        """Note that a replica has come or gone, or is in another phase."""
        self._add(replace(self._news, replicas_changed=True))

    def numbers_read(self) -> None:
        """Note that the gateway has been asked for its numbers."""
        self._add(replace(self._news, has_reading=True))

    def doomed(self, replica: str, reason: str, restart_in: float) -> None:
        """Note that a replica can't come up."""
        self._add(replace(self._news, dooms=(*self._news.dooms, Doom(replica, reason, restart_in))))

    def report(self, report: Report) -> None:
        """Note a replica's report."""
        self._reports.append(report)
        self.wake()

    def announce_turn(self, notice: str) -> None:
        """Keep the notice about a turn or a wait, which the next look writes for the gateway."""
        self.turn_notice = notice
        self.wake()

    async def heard(self) -> None:
        """Wake the service, and wait until it has acted on all that has happened so far."""
        self.wake()
        await self.settled()

    async def settled(self) -> None:
        """Wait until no look is due."""
        while self.is_due:
            self._settled.clear()
            await self._settled.wait()

    def _add(self, news: News) -> None:
        self._news = news
        self.wake()

    # For the look

    def take_reports(self) -> list[Report]:
        """Return the reports since the last call, the oldest first."""
        reports, self._reports = self._reports, []
        return reports

    def take_news(self) -> News:
        """Return the news since the last call."""
        news, self._news = self._news, _NO_NEWS
        return news

    # For the service

    @property
    def rests(self) -> bool:
        """Whether nothing has woken the service since `rest` began."""
        return not self._awake.is_set()

    async def rest(self, seconds: float) -> None:
        """Wait for the next wake, but no longer than `seconds`."""
        self._awake.clear()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._awake.wait()
        self.wake()

    def look_now(self) -> None:
        """Make the looks that are due without waiting for the event loop. No callback may call this."""
        try:
            for _ in range(MOST_LOOKS):
                if not self.is_due:
                    return
                self.is_due = False
                self._look()
        finally:
            self._settled.set()

    def raise_failure(self) -> None:
        """Raise the error of the first look that has failed since the last call, if one has."""
        failure, self._failure = self._failure, None
        if failure is not None:
            raise failure

    def close(self) -> None:
        """Make the last looks. After them, the service's files belong to its successor.

        An error that is left is only logged, since this service and the others still have to close.
        """
        self._look_and_keep_failure()
        self._is_closed, self.is_due = True, False
        if self._failure is not None:
            _log(self._failure)

    def _answer_wake(self) -> None:
        self._is_scheduled = False
        self._look_and_keep_failure()

    def _look_and_keep_failure(self) -> None:
        try:
            self.look_now()
        except Exception as error:  # noqa: BLE001 - it is raised or logged later
            if self._failure is None:
                self._failure = error
            else:
                _log(error)


def _log(error: Exception) -> None:
    context = {"message": "a look at a service has failed", "exception": error}
    asyncio.get_running_loop().call_exception_handler(context)
