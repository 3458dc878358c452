"""Follows the numbers of one service at the gateway, and publishes what is new as events."""

import asyncio
import contextlib
import math
import time
from collections.abc import Callable

from noctaya_api.gateway_activations import ListedSwap
from noctaya_api.gateway_services import ListedService, ListedStandby
from noctaya_api.messages.standby import SupervisorState

from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.replicas.freeze import Signs, read_load
from noctaya_cli.views.gateway_problems import failed_fallback

STATS_INTERVAL = 0.5
DRAIN_SETTLE = 1.0
"""Seconds that a drain lasts at least: the gateway needs a moment to see that the replica left the list."""
ANSWER_CHECK = 2.0
"""Seconds for which the restart of an engine waits for the gateway's numbers."""
UNKNOWN = ListedStandby(state="unknown")
"""Stands for a supervisor that the gateway does not report."""
MOMENTS = {EventKind.REQUESTED: "requested", EventKind.FIRST_BYTE: "first_byte"}
"""Moments only the gateway knows; it calls them by these names in its metrics."""


class GatewayWatch:
    """`stats` are the numbers of the last look; None while the gateway doesn't answer.

    `standby_key` is `NAMESPACE/NAME` of a service with standby, whose wakes only the gateway knows.
    """

    def __init__(
        self,
        gateway: Gateway,
        service: str,
        *,
        events: EventLog,
        timelines: TimelineRecorder,
        standby_key: str = "",
    ) -> None:
        self.stats: ListedService | None = None
        self.asked_at = 0.0
        """When the gateway was asked for `stats`, in seconds of time.monotonic()."""
        self._gateway = gateway
        self._service = service
        self._events = events
        self._timelines = timelines
        self._standby_key = standby_key
        self._reported = timelines.reported[service]
        self._standby = UNKNOWN
        self._activated = False
        self._activations_missed = False
        self._unreachable: set[str] = set()
        self._fallback_fails = False
        self._look_wanted = asyncio.Event()

    @property
    def standby(self) -> ListedStandby | None:
        """What the supervisor says now; None for a service without standby."""
        return (self.stats and self.stats.standby) or UNKNOWN if self._standby_key else None

    @property
    def had_device(self) -> bool:
        """False if the last supervisor was waiting for its device, so that its engine is not to blame."""
        return self._standby.state != SupervisorState.WAITING

    def signs(self, *, drains: Callable[[], bool]) -> Signs:
        """What shows whether its engines are frozen. `drains` returns whether a stop or a turn goes on."""
        return Signs(
            load=read_load,
            has_requests=lambda: self.stats is not None and self.stats.pending > self.stats.held,
            last_output=self._last_output,
            stop_waits=lambda: self._gateway.stopping or drains(),
        )

    def activated(self) -> None:
        """Demand has woken the service, so the gateway has new moments."""
        self._activated = True
        self._look_wanted.set()

    async def look(self) -> None:
        """Read the numbers once."""
        self._look_wanted.clear()
        stats, asked_at = await self._read()
        if stats is not None:
            before = self.stats
            changed = before is None or (before.moments, before.held) != (stats.moments, stats.held)
            if self._standby_key and (changed or self._activations_missed):
                await self._follow_activations()
            if stats.standby is not None:
                self._report_standby(stats.standby)
            self._report(stats)
        self.stats, self.asked_at = stats, asked_at

    async def pause(self) -> None:
        """Wait until the next look is due."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(STATS_INTERVAL):
                await self._look_wanted.wait()

    async def drained(self, address: str) -> None:
        """Wait until the replica at `address` has no request and gets none, or the gateway is gone itself."""
        if self._gateway.stopping:
            return
        await asyncio.sleep(DRAIN_SETTLE)
        while True:
            stats, _ = await self._read()
            if stats is None and (self._gateway.stopping or not self._gateway.slow):
                return
            if stats is not None and (
                stats.pending <= stats.held or all(each.address != address for each in stats.replicas)
            ):
                return
            await asyncio.sleep(STATS_INTERVAL)

    async def has_answered(self, seconds: float) -> bool:
        """Tell whether a replica has answered within the last `seconds`. The last look may be too old."""
        since, stats = time.time() - seconds, None
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(ANSWER_CHECK):
                stats, _ = await self._read()
        return any(each.answered_at > since for each in (stats, self.stats) if each is not None)

    async def _read(self) -> tuple[ListedService | None, float]:
        listing = await self._gateway.stats(self._service)
        return (None, 0.0) if listing is None else (listing.services.get(self._service), listing.asked_at)

    def _last_output(self) -> float:
        if (stats := self.stats) is None or stats.progress_seconds is None:
            return -math.inf
        # The event loop's clock need not be that of `asked_at`.
        age = time.monotonic() - self.asked_at + stats.progress_seconds
        return asyncio.get_running_loop().time() - age

    async def _follow_activations(self) -> None:
        activations = await self._gateway.activations(self._standby_key)
        self._activations_missed = activations is None
        if activations is None:
            return
        self._timelines.follow(self._service, activations, epoch=time.time() - time.monotonic())
        woken = [each for each in reversed(activations) if each.resident and each.swap]
        for listed in woken:
            if listed.swap and listed.ready and listed.id not in self._reported.wakes:
                seconds = (listed.ready - listed.requested).total_seconds()
                details = {"text": describe_wake(listed.swap, seconds=seconds), **listed.swap.model_dump()}
                self._events.emit(
                    EventKind.WOKE, details, service=self._service, wall=listed.ready.timestamp()
                )
        self._reported.wakes = {each.id for each in woken}

    def _report_standby(self, standby: ListedStandby) -> None:
        before, self._standby = self._standby, standby
        if standby.state == SupervisorState.WAITING and standby.message not in {"", before.message}:
            self._events.emit(EventKind.AWAITS_DEVICE, {"reason": standby.message}, service=self._service)
        cause = standby.message if standby.state == SupervisorState.DOWN else ""
        ended = f"the engine was ended, because {cause or 'a sleep failed'}"
        failures = {
            "a wake failed, so the engine is started anew": standby.failed_wakes > before.failed_wakes,
            ended: standby.failed_sleeps > before.failed_sleeps,
        }
        for what in (what for what, happened in failures.items() if happened):
            text = f"{what}; `noctaya logs {self._service} --local` says why"
            self._events.emit(EventKind.WARNING, {"text": text}, service=self._service)

    def _report(self, stats: ListedService) -> None:
        before = self.stats
        if before is None or (stats.demand, stats.pending) != (before.demand, before.pending):
            details = {"demand": stats.demand, "pending": stats.pending}
            self._events.emit(EventKind.DEMAND, details, service=self._service)
        failed = failed_fallback(stats.fallback, stats.fallback_failure)
        if failed and not self._fallback_fails:
            text = f"{failed.message.removesuffix('.')}; requests wait for {self._service} itself"
            self._events.emit(EventKind.WARNING, {"text": text}, service=self._service)
        self._fallback_fails = failed is not None
        for note in stats.notes:
            if note.reason not in self._reported.notes:
                self._events.emit(EventKind.WARNING, {"text": note.message}, service=self._service)
        self._reported.notes = {note.reason for note in stats.notes}
        for name, reason in stats.unreachable_names.items():
            if name not in self._unreachable:
                self._events.emit(EventKind.NOTE, {"text": reason}, service=self._service)
        self._unreachable = set(stats.unreachable_names)
        last = self._timelines.last(self._service)
        if not self._activated or (last is not None and last.resident):
            return
        # These numbers can overtake the scaler's push, which begins the activation for the new request.
        awaits_push = bool(stats.demand) and last is not None and last.ended is not None
        for kind, name in MOMENTS.items():
            if kind is EventKind.REQUESTED and awaits_push:
                continue
            wall = stats.moments.get(name)
            if wall is not None and wall != self._reported.moments.get(name):
                self._reported.moments[name] = wall
                self._events.emit(kind, service=self._service, wall=wall)


def describe_wake(swap: ListedSwap, *, seconds: float) -> str:
    """A way back from standby that took `seconds`, with its phases."""
    phases = [f"device wait {swap.device_wait_seconds:.2f}"]
    if swap.other_sleep_seconds:
        phases.append(f"sleep of {swap.other_model or 'another model'} {swap.other_sleep_seconds:.2f}")
    phases.append(f"{'full start' if swap.full_start else 'wake'} {swap.wake_seconds:.2f}")
    reason = f" ({swap.reason})" if swap.full_start and swap.reason else ""
    return f"back from standby in {seconds:.2f} s: {', '.join(phases)}{reason}"
