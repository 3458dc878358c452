"""What overrides demand in a run: schedules, pins and sleeps by the wall clock, and `noctaya stop`.

A stop takes the steps of a cluster: the gateway drains the replicas, then they stop.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from noctaya_api.keep import Keep
from noctaya_api.messages.turns import Activity
from noctaya_api.v1alpha1.llmservice_status import StopState
from noctaya_core.scaling.override import override_at
from noctaya_core.scaling.schedules import Window
from noctaya_core.turns import Turn
from noctaya_core.turns.messages import turn_id, yielding_notice

from noctaya_cli.local.directory.request_files import DRAIN, NOW, UNLOAD, RequestFiles
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.scaling.room import HERE, RESOURCE

STEP_INTERVAL: Final = 0.05
"""Seconds between two looks while a stop goes on."""
INTERVAL: Final = 0.2
"""Seconds between two looks while a service is in use."""


class OverrideClock:
    """Calls `changed` whenever a window or a keep starts or ends.

    `keep` returns what is asked for now, expired or not.
    """

    def __init__(
        self,
        windows: Sequence[Window],
        *,
        keep: Callable[[], Keep | None],
        changed: Callable[[], None],
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
    ) -> None:
        self._windows = windows
        self._keep = keep
        self._changed = changed
        self._now = now
        self._computed_at = now()
        self.override = override_at(windows, keep(), self._computed_at)

    async def run(self) -> None:
        """Follow the clock until cancelled."""
        while True:
            self.look()
            await asyncio.sleep(INTERVAL)

    def look(self) -> None:
        """Take up what the clock and `keep` say now."""
        now, keep = self._now(), self._keep()
        in_force = keep if keep is not None and keep.holds(now) else None
        if in_force != self.override.keep or self.seconds_left() == 0:
            self.update(self._windows)

    def seconds_left(self) -> float | None:
        """Say for how long the override holds by the wall clock; None if no time ends it."""
        keep = self.override.keep
        ends = [end for end in (self.override.agenda.expires, keep and keep.until) if end]
        if not ends:
            return None
        now = self._now()
        was_set_back = now < self._computed_at
        return 0 if was_set_back else max((min(ends) - now).total_seconds(), 0)

    def update(self, windows: Sequence[Window]) -> None:
        """Compute the override anew, with these schedules from now on."""
        before, self._windows, self._computed_at = self.override, windows, self._now()
        self.override = override_at(windows, self._keep(), self._computed_at)
        if (self.override.keep, self.override.agenda.message) != (before.keep, before.agenda.message):
            self._changed()


class Stopper:
    """Carries out the stops of one service. New requests are held meanwhile, and wake it afterwards.

    Args:
        name: of the service.
        files: where a stop is asked for.
        replicas: those to stop.
        timeout: returns the seconds that running answers get.
        activity: returns the requests of each service; None if the gateway does not answer.
        changed: awaited whenever `state` or `notice` has changed, so that no step goes unseen.
        minimum: returns the replicas that run without demand.
    """

    def __init__(
        self,
        name: str,
        *,
        files: RequestFiles,
        replicas: ReplicaSet,
        timeout: Callable[[], float],
        activity: Callable[[], Awaitable[Mapping[str, Activity] | None]],
        changed: Callable[[], Awaitable[None]],
        minimum: Callable[[], int],
    ) -> None:
        self.state: StopState | None = None
        """None while no stop goes on. No replica may start while it is `STOPPING`."""
        self.notice = ""
        """For the gateway."""
        self._name = name
        self._files = files
        self._replicas = replicas
        self._timeout = timeout
        self._activity = activity
        self._minimum = minimum
        self._changed = changed

    async def run(self) -> None:
        """Serve requests until cancelled."""
        while True:
            if (asked := self._files.stop()) is not None:
                # An unload frees no memory if the model starts again at once.
                if asked != UNLOAD or not self._minimum():
                    await self._drain()
                    await self._stop()
                self._files.forget_stop()
            await asyncio.sleep(INTERVAL)

    async def cut_drain(self) -> None:
        """In place of `run` while the service closes: end its replicas when a stop allows no more time."""
        clock = asyncio.get_running_loop().time
        since = clock()
        while (asked := self._files.stop()) != NOW:
            if asked != DRAIN:
                since = clock()
            elif clock() - since >= self._timeout():
                break
            await asyncio.sleep(INTERVAL)
        self._replicas.kill()

    async def _drain(self) -> None:
        clock = asyncio.get_running_loop().time
        turn = Turn(giver=self._name, taker="", resource=RESOURCE, node=HERE, amount=0, since=clock())
        while True:
            asked = self._files.stop()
            expired = asked == NOW or (asked != UNLOAD and clock() - turn.since >= self._timeout())
            turn = replace(turn, drain=True, expired=expired)
            await self._become(StopState.DRAINING, yielding_notice(turn, clock(), addresses=()).text())
            report = await self._activity()
            activity = None if report is None else report.get(self._name)
            unknown = report is not None and activity is None  # the gateway has crashed, or lost the service
            if expired or unknown or (activity is not None and activity.drained == turn_id(turn)):
                return
            await asyncio.sleep(STEP_INTERVAL)

    async def _stop(self) -> None:
        self._replicas.stop_all(drain=0)
        await self._become(StopState.STOPPING, self.notice)
        while replicas := self._replicas.replicas:
            if self._files.stop() == NOW:
                for replica in replicas:
                    replica.kill()
            await asyncio.sleep(STEP_INTERVAL)
        await self._become(None, "")

    async def _become(self, state: StopState | None, notice: str) -> None:
        if (state, notice) != (self.state, self.notice):
            self.state, self.notice = state, notice
            await self._changed()
