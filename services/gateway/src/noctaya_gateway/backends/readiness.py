"""Backend readiness, watched in the background and owned by the gateway (rule G6).

Every known address has one watcher. It probes slowly while nothing hangs on the answer, and fast while
an activation is pending or the data path just failed to connect there. A ready address becomes unready
only after `fall` bad probes in a row, so that neither one slow probe nor a client that left makes a
warm service cold; an unready one becomes ready after `rise` good ones. A service at zero that another
program brings up is noticed by the slow probes. After a drain, one new probe decides.

A frozen engine soon leaves the addresses. It is probed for as long as it stays silent, so that the error of a
held request can name it. The same holds for an engine that was ready and now answers that it isn't. If that
lasts, the engine is *unwell*.

An engine that refuses requests because it stops still passes its probes, so good ones are ignored for a time.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import ClassVar

from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.probe import Failing, Outcome

log = logging.getLogger(__name__)

Probe = Callable[[Address], Awaitable[Outcome]]

FAST_SHARE = 0.0025
"""Seconds between two fast probes of one process, whichever services they are for: hundreds of models that
start at the same time would take all of its time otherwise."""
STOPPING_SECONDS = 5.0
"""How long a stopping engine stays unready, unless a probe fails and so shows its end. Not for ever: its
address may be that of a Service, which soon leads to another replica."""
UNWELL_AFTER = 30.0
"""Seconds of failed probes after which an engine that has not restarted is unwell."""


class _Watch:
    __slots__ = (
        "answered",
        "bad",
        "failing_since",
        "good",
        "has_loaded",
        "listed",
        "outcome",
        "stopping_until",
        "suspect",
        "task",
    )

    def __init__(self) -> None:
        self.good = 0
        self.bad = 0
        self.answered = False
        self.has_loaded = False
        """Whether it was ready, and has taken each connection since."""
        self.listed = True
        self.failing_since = 0.0
        self.outcome = Outcome.READY
        self.suspect = False
        self.stopping_until = 0.0
        self.task: asyncio.Task[None] | None = None

    @property
    def has_turned_unready(self) -> bool:
        return self.has_loaded and self.outcome is Outcome.NOT_READY


class Prober:
    """Watches the addresses of a balancer; intervals in seconds."""

    _fast: ClassVar[set[_Watch]] = set()
    """The addresses that are probed fast, of all services."""

    def __init__(
        self,
        *,
        balancer: Balancer,
        probe: Probe,
        interval: float,
        fast_interval: float,
        rise: int,
        fall: int,
        is_urgent: Callable[[], bool],
        on_reconnect: Callable[[], None] = lambda: None,
        on_unwell: Callable[[Address], None] = lambda _: None,
        supervisor: Supervisor | None = None,
    ) -> None:
        self._balancer = balancer
        self._probe = probe
        self._interval = interval
        self._fast_interval = min(fast_interval, interval)
        self._rise = rise
        self._fall = fall
        self._is_urgent = is_urgent
        self._on_reconnect = on_reconnect
        self._on_unwell = on_unwell
        self._supervisor = supervisor or Supervisor()
        self._watches: dict[Address, _Watch] = {}
        balancer.subscribe(suspect=self._suspect, unconfirmed=self._suspect, stopping=self._stopping)

    @property
    def ready(self) -> bool:
        """True when a backend is ready."""
        return self._balancer.ready

    def failing(self) -> list[Failing]:
        """The addresses that have failed `fall` probes in a row, or more."""
        now = asyncio.get_running_loop().time()
        return [
            Failing(address, now - watch.failing_since, watch.outcome, watch.answered)
            for address, watch in self._watches.items()
            if watch.bad >= self._fall
        ]

    def follow(self) -> None:
        """Watch the addresses the balancer knows now, and frozen or unwell ones that have left it."""
        addresses = self._balancer.addresses
        for address, watch in tuple(self._watches.items()):
            watch.listed = address in addresses
            is_frozen = watch.answered and watch.outcome is Outcome.SILENT
            if not (watch.listed or is_frozen or watch.has_turned_unready):
                self._stop(self._watches.pop(address))
        for address in addresses:
            if address not in self._watches:
                watch = self._watches[address] = _Watch()
                self._restart(address, watch)

    def wake(self) -> None:
        """An activation began: probe every address that is not ready at once, and fast from now on."""
        for address, watch in self._watches.items():
            if not self._balancer.is_ready(address):
                self._restart(address, watch)

    async def close(self) -> None:
        """Stop all watchers."""
        tasks = [watch.task for watch in self._watches.values() if watch.task is not None]
        for watch in self._watches.values():
            self._stop(watch)
        self._watches.clear()
        if tasks:
            await asyncio.wait(tasks)

    def _suspect(self, address: Address) -> None:
        watch = self._watches.get(address)
        if watch is not None:
            watch.suspect = True
            self._restart(address, watch)

    def _stopping(self, address: Address) -> None:
        if (watch := self._watches.get(address)) is not None:
            watch.good, watch.suspect = 0, False
            watch.stopping_until = asyncio.get_running_loop().time() + STOPPING_SECONDS
            log.info("backend is stopping", extra={"address": str(address)})

    def _restart(self, address: Address, watch: _Watch) -> None:
        self._stop(watch)
        run = partial(self._run, address, watch)
        watch.task = self._supervisor.start("probe", run, name=f"probe {address}")

    def _stop(self, watch: _Watch) -> None:
        if watch.task is not None:
            watch.task.cancel()
            watch.task = None

    async def _run(self, address: Address, watch: _Watch) -> None:
        loop = asyncio.get_running_loop()
        try:
            while True:
                begun = loop.time()
                self._judge(address, watch, await self._probe(address))
                if not (watch.listed or watch.outcome is Outcome.SILENT or watch.has_turned_unready):
                    self._watches.pop(address, None)
                    return
                interval = self._interval
                is_awaited = watch.listed and self._is_urgent() and not self._balancer.is_ready(address)
                if watch.suspect or is_awaited:
                    self._fast.add(watch)
                    interval = min(max(self._fast_interval, FAST_SHARE * len(self._fast)), interval)
                else:
                    self._fast.discard(watch)
                # The next probe starts one interval after this one did, so a probe's own time adds no delay.
                await asyncio.sleep(max(begun + interval - loop.time(), 0.0))
        finally:
            self._fast.discard(watch)

    def _judge(self, address: Address, watch: _Watch, outcome: Outcome) -> None:
        ready = self._balancer.is_ready(address)
        watch.answered |= ready
        watch.has_loaded = outcome is not Outcome.REFUSED and (watch.has_loaded or ready)
        watch.outcome = outcome
        if not watch.listed and outcome is Outcome.READY:
            return
        if outcome is Outcome.READY:
            if asyncio.get_running_loop().time() < watch.stopping_until:
                return
            watch.bad = 0
            watch.good += 1
            if ready or watch.good >= self._rise:
                watch.suspect = False
                self._balancer.mark(address, ready=True)
                if not ready:
                    log.info("backend is ready", extra={"address": str(address)})
            return
        watch.good, watch.stopping_until = 0, 0.0
        watch.bad += 1
        now = asyncio.get_running_loop().time()
        if watch.bad == 1:
            watch.failing_since = now
        if outcome is not Outcome.REFUSED:
            self._on_reconnect()
        if ready and watch.bad == 1:
            self._balancer.doubt()
        if ready and (watch.bad >= self._fall or self._balancer.is_unconfirmed(address)):
            watch.suspect = False
            log.warning("backend is no longer ready", extra={"address": str(address), "probe": outcome.value})
            self._balancer.mark(address, ready=False)
        if watch.has_turned_unready and now - watch.failing_since >= UNWELL_AFTER:
            self._on_unwell(address)
