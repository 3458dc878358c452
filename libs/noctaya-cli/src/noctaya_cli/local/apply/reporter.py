"""Writes what has happened to one service into the run's events, its timeline and its usage."""

import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from noctaya_api.conditions import Phase

from noctaya_cli.local.facts.facts import Facts
from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.judge.judgment import Judgment
from noctaya_cli.local.observe.gateway_watch import GatewayWatch
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.report.announcements import Announcement
from noctaya_cli.local.report.usage import UsageRecorder


@dataclass(slots=True, kw_only=True)
class Reporter:
    """The reporter of the service `name`. It changes no replica, so that any callback may use it."""

    name: str
    directory: Path
    events: EventLog
    timelines: TimelineRecorder
    usage: UsageRecorder
    gateway: Gateway
    watch: GatewayWatch
    _phase: Phase = Phase.PENDING
    """The last that was published."""

    def emit(self, kind: EventKind, details: Mapping[str, object] | None = None, replica: str = "") -> None:
        """Publish an event."""
        self.events.emit(kind, details, service=self.name, replica=replica)

    def note(self, text: str) -> None:
        """Publish a note."""
        self.emit(EventKind.NOTE, {"text": text})

    def warn(self, text: str) -> None:
        """Publish a warning."""
        self.emit(EventKind.WARNING, {"text": text})

    def write_failed(self, error: OSError) -> None:
        """Publish that a control file can't be written."""
        cause = f"{error.strerror or error} ({self.directory})"
        self.note(f"can't write to the run's directory, trying again: {cause}")

    def keda_event(self, kind: EventKind, **details: object) -> None:
        """Publish an event of the embedded KEDA. Demand that wakes the service begins a new activation."""
        if kind is EventKind.ACTIVATED:
            self.end_activation()
            self.watch.activated()
        if kind is not EventKind.SCALER_LOST or not self.gateway.stopping:
            self.emit(kind, details)

    def end_activation(self) -> None:
        """End the last activation, unless it has ended already."""
        self.timelines.end(self.name, time.monotonic())

    def begin_look(self, facts: Facts, announcements: Iterable[Announcement]) -> None:
        """Publish what a look has found, before its effects cause events of their own."""
        if facts.news.has_reading and (stats := facts.gateway.stats) is not None:
            self.usage.read_busy(self.name, stats.busy_seconds)
        for announcement in announcements:
            self.emit(*announcement)

    def publish(self, facts: Facts, judgment: Judgment, replicas: ReplicaSet, *, waits: bool) -> None:
        """Record the state that a look leaves. `waits` is whether a replica waits for room."""
        orders = facts.orders
        if not (orders.has_opened or facts.replicas):  # a waiting request may start one before it opens
            return
        if orders.is_open and not facts.live and not facts.demand.replicas:
            self.end_activation()
        self.usage.observe(facts.plan, replicas, standby=facts.gateway.standby, waits=waits)
        # A service that closes is not asleep: its engine may still run, and no request would wake it.
        if judgment.phase is not self._phase and not (orders.is_retired or facts.gateway.is_stopping):
            self._phase = judgment.phase
            self.emit(EventKind.PHASE, {"phase": judgment.phase, "reason": judgment.reason})
