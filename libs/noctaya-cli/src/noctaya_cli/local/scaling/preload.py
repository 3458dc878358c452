"""Starts models one after the other when a run begins, in room that no request needs."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from noctaya_cli.local.journal.events import RUN, EventKind, EventLog
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.rotation import Rotation

INTERVAL: Final = 0.1
"""Seconds between two looks at the services."""


class Outcome(StrEnum):
    """What became of a model, as the words before its name in the report."""

    LOADED = "preloaded"
    NO_ROOM = "no room to preload"
    FAILED = "could not preload"
    STOPPED = "not preloaded, because stopped or kept asleep"


@dataclass(frozen=True, slots=True)
class Preloadable:
    """The parts of a service that preloading reads and drives."""

    scaling: Scaling
    replicas: ReplicaSet
    claim: Claim | None
    """None for a service whose room is not counted."""
    start_limit: float
    """Seconds that its engine may take to start."""
    awaits_device: bool = False
    """Whether its supervisor waits for the accelerator."""

    @property
    def is_starting(self) -> bool:
        """Whether an engine's first attempt to start goes on."""
        live = self.replicas.live
        return not self.replicas.ready and any(not (each.was_ready or each.restarts) for each in live)

    @property
    def has_waiting_request(self) -> bool:
        """Whether a request waits for room, or for the accelerator."""
        waits = self.awaits_device or (self.claim is not None and self.claim.wait is not None)
        return waits and self.scaling.active

    @property
    def devices(self) -> frozenset[int]:
        """The accelerators of its replicas."""
        return frozenset[int]().union(*self.replicas.devices.values())

    def scale(self, wanted: int) -> None:
        """Ask for so many replicas."""
        (self.claim or self.replicas).scale(wanted)


class Preloader:
    """Preloads the services `names` in this order, and reports the outcome.

    `serving` returns the services that can start now, by name. `is_coming` returns whether a service will be
    among them later, such as after its download.
    """

    def __init__(
        self,
        names: Sequence[str],
        *,
        serving: Callable[[], Mapping[str, Preloadable]],
        is_coming: Callable[[str], bool],
        rotation: Rotation | None,
        events: EventLog,
    ) -> None:
        self._names = names
        self._serving = serving
        self._is_coming = is_coming
        self._rotation = rotation
        self._events = events

    async def run(self) -> None:
        """Returns when each service has an outcome."""
        outcomes = {name: await self._preload(name) for name in self._names}
        groups = {kind: [name for name in outcomes if outcomes[name] is kind] for kind in Outcome}
        text = "; ".join(f"{kind}: {', '.join(names)}" for kind, names in groups.items() if names)
        details = {kind.name.lower(): names for kind, names in groups.items()}
        self._events.emit(EventKind.PRELOADED, {"text": text, **details}, service=RUN)

    async def _preload(self, name: str) -> Outcome:
        while True:
            await asyncio.sleep(INTERVAL)  # also lets a minimum, a pin or a request claim its room first
            services = self._serving()
            if (service := services.get(name)) is None:
                if not self._is_coming(name):
                    return Outcome.FAILED
            elif service.replicas.ready:
                return Outcome.LOADED
            elif not any(each.is_starting or each.has_waiting_request for each in services.values()):
                if service.replicas.live:
                    return Outcome.FAILED
                if not service.replicas.replicas and (outcome := await self._attempt(name, service)):
                    return outcome

    async def _attempt(self, name: str, service: Preloadable) -> Outcome | None:
        """Start a service, and wait for the result. None if it gave way, and is to be tried again."""
        scaling, clock = service.scaling, asyncio.get_running_loop().time
        if not self._has_room(service):
            return Outcome.NO_ROOM
        service.scale(scaling.begin_preload())
        outcome = await self._follow(name, scaling)
        if outcome is not Outcome.LOADED and scaling.preloaded:
            service.replicas.stop_all(drain=0)
            service.scale(scaling.start_anew())
        scaling.end_preload(now=clock())
        return outcome

    async def _follow(self, name: str, scaling: Scaling) -> Outcome | None:
        seconds = 0.0
        while True:
            await asyncio.sleep(INTERVAL)
            others = dict(self._serving())
            service = others.pop(name, None)
            if service is None or service.scaling is not scaling:  # an edit has replaced or removed it
                return None
            live, claim = service.replicas.live, service.claim
            if service.replicas.ready:
                return Outcome.LOADED
            if not scaling.replicas:
                return None if claim is not None and claim.turn is not None else Outcome.STOPPED
            if not live:
                if not self._has_room(service):
                    return None
            elif not service.is_starting or seconds > service.start_limit:
                return Outcome.FAILED
            elif scaling.preloaded and any(_delays(name, service, other) for other in others.values()):
                return None
            elif not service.awaits_device and not any(each.queued or each.hold_reason for each in live):
                seconds += INTERVAL

    def _has_room(self, service: Preloadable) -> bool:
        if self._rotation is None or service.claim is None:
            return True
        return self._rotation.free_node(service.claim) is not None


def _delays(name: str, starting: Preloadable, other: Preloadable) -> bool:
    """Whether a start keeps another service waiting in a way that neither a turn nor a supervisor ends."""
    claim = other.claim
    if claim is None:
        return False
    if claim.cause.start and claim.wait is not None and name in claim.wait.blockers:
        return True
    is_in_ledger = any(each.has_hold and not each.hold_reason for each in starting.replicas.live)
    return is_in_ledger and other.has_waiting_request and not starting.devices.isdisjoint(other.devices)
