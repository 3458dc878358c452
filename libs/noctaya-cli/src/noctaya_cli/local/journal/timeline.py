"""The timeline of an activation: from the request that found no replica to the first byte of the answer.
Pure.

A recorder listens to the events of all services and keeps, for each, the latest activations and events.
"""

from collections import defaultdict, deque
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum

from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.v1alpha1.llmservice_status import RECENT_ACTIVATIONS

from noctaya_cli.local.journal.events import Event, EventKind


class Mark(StrEnum):
    """Moments of an activation, in order."""

    REQUESTED = "requested"
    ACTIVATED = "activated"
    PROCESS_STARTED = "process started"
    READY = "ready"
    FIRST_BYTE = "first byte"


MARK_OF = {
    EventKind.REQUESTED: Mark.REQUESTED,
    EventKind.ACTIVATED: Mark.ACTIVATED,
    EventKind.PROCESS_STARTED: Mark.PROCESS_STARTED,
    EventKind.REPLICA_READY: Mark.READY,
    EventKind.FIRST_BYTE: Mark.FIRST_BYTE,
}
NOTABLE = frozenset(
    {
        EventKind.NOTE,
        EventKind.WARNING,
        EventKind.SCALED,
        EventKind.REPLICA_READY,
        EventKind.REPLICA_UNREADY,
        EventKind.REPLICA_EXITED,
        EventKind.ENGINE_REPLACED,
        EventKind.AWAITS_ACCELERATORS,
        EventKind.GIVES_ACCELERATORS,
        EventKind.AWAITS_DEVICE,
        EventKind.SCHEDULE,
    }
)
"""Events that `noctaya explain` lists."""
RECENT_EVENTS = 6


@dataclass(slots=True)
class Activation:
    """Moments seen so far, in seconds of time.monotonic()."""

    marks: dict[Mark, float] = field(default_factory=dict)
    epoch: float = 0.0
    """The Unix time at which that clock showed 0."""
    placed: float | None = None
    """When the first replica had its accelerators."""
    ended: float | None = None
    """When the service was at zero again, or the next activation began."""
    obstacle: str = ""
    """Why no replica became ready."""
    listed: ListedActivation | None = None
    """With standby: what the gateway knows of it."""
    counted: bool = False
    """Whether `take_successes` has returned it."""

    @property
    def resident(self) -> bool:
        """Whether it began with a replica on standby."""
        return self.listed is not None and self.listed.resident

    def follow(self, listed: ListedActivation) -> None:
        """Take the gateway's moments."""
        self.listed = listed
        moments = {
            Mark.REQUESTED: listed.requested,
            Mark.READY: listed.ready,
            Mark.FIRST_BYTE: listed.first_byte,
        }
        self.marks |= {mark: at.timestamp() - self.epoch for mark, at in moments.items() if at is not None}
        if listed.ended is not None and listed.ready is None:
            self.ended = listed.ended.timestamp() - self.epoch

    def add(self, mark: Mark, at: float) -> None:
        """Keep the first moment of each kind; a restarted process doesn't move the start."""
        self.marks.setdefault(mark, at)

    @property
    def ready(self) -> bool:
        """True once a replica has been ready."""
        return Mark.READY in self.marks


@dataclass(slots=True)
class Reported:
    """What has been made events of one service's numbers at the gateway, which keeps them through an edit."""

    moments: dict[str, float] = field(default_factory=dict)
    wakes: set[str] = field(default_factory=set)
    """The ids of their activations."""
    notes: set[str] = field(default_factory=set)
    """The reasons of the notes on its requests."""


class TimelineRecorder:
    """Subscriber of the event log."""

    def __init__(self) -> None:
        self._activations = defaultdict[str, deque[Activation]](deque)
        self.reported = defaultdict[str, Reported](Reported)
        self._last_wake: dict[str, datetime] = {}
        self._events = defaultdict[str, deque[Event]](lambda: deque(maxlen=RECENT_EVENTS))

    def __call__(self, event: Event) -> None:
        """Take one event into account."""
        if event.kind in NOTABLE:
            self._events[event.service].appendleft(event)
        activation = self.last(event.service)
        starting = event.kind is EventKind.REPLICA_STARTING
        # A minimum, a pin or a schedule starts a replica without demand.
        if event.kind is EventKind.ACTIVATED or (starting and (not activation or activation.ended)):
            activation = Activation({Mark.ACTIVATED: event.at}, epoch=event.wall - event.at)
            self._begin(event.service, activation)
        if activation is None or activation.resident:
            return
        if starting and activation.placed is None:
            activation.placed = event.at
        if (mark := MARK_OF.get(event.kind)) is not None:
            activation.add(mark, event.at)

    def follow(self, service: str, activations: Iterable[ListedActivation], *, epoch: float) -> None:
        """Take the gateway's list for a service with standby. `epoch` is that of an `Activation`."""
        known = self._activations[service]
        for listed in sorted(activations, key=lambda each: each.requested):
            same = next((each for each in known if each.listed and each.listed.id == listed.id), None)
            last = self.last(service)
            if same is not None:
                same.follow(listed)
            elif not listed.resident:
                ready = listed.ready and listed.ready.timestamp() - epoch
                if last and not last.listed and ready and min(last.marks.values()) <= ready:
                    last.follow(listed)
            elif service not in self._last_wake or listed.requested > self._last_wake[service]:
                self._last_wake[service] = listed.requested
                (wake := Activation(epoch=epoch)).follow(listed)
                self.end(service, wake.marks[Mark.REQUESTED])
                self._begin(service, wake)

    def end(self, service: str, at: float) -> None:
        """End the service's last activation, unless it has ended already."""
        if (activation := self.last(service)) is not None and activation.ended is None:
            activation.ended = at

    def _begin(self, service: str, activation: Activation) -> None:
        """Wakes never push out the last cold start."""
        known = self._activations[service]
        known.appendleft(activation)
        if len(known) > RECENT_ACTIVATIONS + 1:
            only_cold = all(each.resident for each in list(known)[:-1]) and not known[-1].resident
            del known[-2 if only_cold else -1]

    def take_successes(self, service: str) -> tuple[int, int]:
        """How many cold starts and how many wakes have succeeded since the last call."""
        new = [each for each in self._activations.get(service, ()) if not each.counted and each.ready]
        for activation in new:
            activation.counted = True
        wakes = sum(activation.resident for activation in new)
        return len(new) - wakes, wakes

    def last(self, service: str) -> Activation | None:
        """The current or last activation of a service; None before the first."""
        return next(iter(self._activations.get(service, ())), None)

    def former(self, service: str) -> tuple[Activation, ...]:
        """The activations before the last, the newest first."""
        return tuple(self._activations.get(service, ()))[1:]

    def events(self, service: str) -> tuple[Event, ...]:
        """The latest events that matter to people, the newest first."""
        return tuple(self._events.get(service, ()))
