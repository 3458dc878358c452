"""The replicas of a service, and which of them may get requests (rule G7).

The balancer knows, per address, whether the prober found it ready, how many requests are in flight
there, and whether the data path just failed to connect to it (`suspect`, until the next probe says
more). For a request that does not run the model it picks the ready address with the fewest requests in
flight; `line/replica_choice.py` chooses for the others. Addresses come from discovery in two ranks: the pods
of the headless Service, and backups (the Service's own address) that serve only while no pod is known to be
ready.

A drained address is never picked (rule G13). It may have been stopped by the time the drain ends, so it is
`unconfirmed` from then until its next probe.

A replica of an unproven revision is ready, and still closed to clients (rule G24). So is one that has
stopped answering (rule G22).

A user of an address calls `opened` when it starts and `closed` when it ends, also after the address
left.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from noctaya_api.gateway_services import FailingReplica

from noctaya_gateway.backends.chunk_forms import ChunkForm
from noctaya_gateway.backends.suspicions import Suspicions, is_error

_UNAVAILABLE: Final = 503


class Address(NamedTuple):
    """Where a backend listens; `host` is a name or an IP literal without brackets."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Access(Enum):
    """Whether clients' requests may go to a ready address."""

    OPEN = auto()
    LAST_RESORT = auto()
    """Only while no open one is ready."""
    CLOSED = auto()


Gate = Callable[[Address, bool], Access]
"""Decides about an address, given whether it is a backup."""


class _Entry:
    __slots__ = (
        "access",
        "address",
        "backup",
        "busy_since",
        "chunk_form",
        "drained",
        "in_flight",
        "listed",
        "ready",
        "suspect",
        "turn",
        "unconfirmed",
    )

    def __init__(self, address: Address, *, backup: bool) -> None:
        self.address = address
        self.backup = backup
        self.access = Access.OPEN
        self.listed = True
        self.ready = False
        self.suspect = False
        self.drained = False
        self.unconfirmed = False
        self.in_flight = 0
        self.busy_since = 0.0
        self.turn = 0
        self.chunk_form = ChunkForm()


class Balancer:
    """Ready state and load of every known address; all calls are synchronous and from one thread."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._busy_seconds = 0.0
        """The sum of the periods in which an address had a request, but for those that still last."""
        self._entries: dict[Address, _Entry] = {}
        self._ready: list[_Entry] = []
        self.ready = False
        """True when at least one address is ready and not drained: the service is warm."""
        self.answered_at = 0.0
        """Unix time at which a replica last began a successful answer, other than to a GET or the like."""
        self.has_choice = False
        """True when several addresses may be picked."""
        self.ready_addresses: tuple[Address, ...] = ()
        """The addresses that may be picked."""
        self.trusted: tuple[Address, ...] = ()
        """Those of them to which no connect has failed since their last probe."""
        self.suspicions: Suspicions[Address] = Suspicions()
        self.streaks = self.suspicions.streaks
        self.on_suspicion: Callable[[], None] = lambda: None
        """It is called when clients' requests have raised a suspicion."""
        self.answered_target = b""
        """The target of the last request that the model has answered, which shows its task."""
        self.client_paths: defaultdict[Address, set[str]] = defaultdict(set)
        """The probe's paths at which each address has answered clients since it became ready."""
        self.all_drained = False
        """True while a drain leaves no replica."""
        self.withheld = False
        """True while no address may be picked only because of a drain, so that no start is called for."""
        self.keep_addresses: Callable[[], bool] = lambda: False
        """Discovery asks this before it changes the addresses, and if so, asks again at its next look."""
        self.on_answer: Callable[[Address], None] | None = None
        """If set, it is called when a replica has given a client a whole answer of its model."""
        self._gate: Gate | None = None
        self._drain: frozenset[str] | None = None
        self._announced_drain = (False, False)
        self._turn = 0
        self._on_ready: list[Callable[[], None]] = []
        self._on_cold: list[Callable[[], None]] = []
        self._on_removed: list[Callable[[Address], None]] = []
        self._on_suspect: list[Callable[[Address], None]] = []
        self._on_doubt: list[Callable[[], None]] = []
        self._on_unconfirmed: list[Callable[[Address], None]] = []
        self._on_stopping: list[Callable[[Address], None]] = []
        self._on_drain: list[Callable[[], None]] = []

    def subscribe(
        self,
        *,
        ready: Callable[[], None] | None = None,
        cold: Callable[[], None] | None = None,
        removed: Callable[[Address], None] | None = None,
        suspect: Callable[[Address], None] | None = None,
        doubt: Callable[[], None] | None = None,
        unconfirmed: Callable[[Address], None] | None = None,
        drain: Callable[[], None] | None = None,
        stopping: Callable[[Address], None] | None = None,
    ) -> None:
        """Events: an address became ready; the last ready one was lost; an address left; a connect failed
        there; a ready one failed a probe; one needs a probe after its drain; `all_drained` or `withheld`
        changed; an engine refused a request because it stops.
        """
        for listeners, listener in (
            (self._on_ready, ready),
            (self._on_cold, cold),
            (self._on_removed, removed),
            (self._on_suspect, suspect),
            (self._on_doubt, doubt),
            (self._on_unconfirmed, unconfirmed),
            (self._on_drain, drain),
            (self._on_stopping, stopping),
        ):
            if listener is not None:
                listeners.append(listener)  # type: ignore[arg-type]

    @property
    def addresses(self) -> tuple[Address, ...]:
        """Every known address, backups last."""
        listed = (entry for entry in self._entries.values() if entry.listed)
        return tuple(entry.address for entry in sorted(listed, key=lambda entry: entry.backup))

    @property
    def replicas(self) -> list[Address]:
        """The known addresses of pods. A backup is no pod."""
        return [entry.address for entry in self._entries.values() if entry.listed and not entry.backup]

    @property
    def unready(self) -> int:
        """How many of them are not ready, or closed."""
        entries = (self._entries[address] for address in self.replicas)
        return sum(not entry.ready or entry.access is Access.CLOSED for entry in entries)

    def is_ready(self, address: Address) -> bool:
        """True when `address` is known and was found ready."""
        entry = self._entries.get(address)
        return entry is not None and entry.ready

    def is_trusted(self, address: Address) -> bool:
        """True when `address` is ready and no connect has failed there since its last probe."""
        entry = self._entries.get(address)
        return entry is not None and entry.ready and not entry.suspect

    def is_drained(self, address: Address) -> bool:
        """True when `address` gets no new requests because of a drain."""
        entry = self._entries.get(address)
        return entry is not None and entry.drained

    def is_unconfirmed(self, address: Address) -> bool:
        """True when `address` has not been probed since its drain ended."""
        entry = self._entries.get(address)
        return entry is not None and entry.unconfirmed

    @property
    def draining_requests(self) -> int:
        """Requests in flight at drained addresses, also at those that have left."""
        return sum(entry.in_flight for entry in self._entries.values() if entry.drained)

    @property
    def busy_seconds(self) -> float:
        """Replica-seconds with at least one request in flight, up to now."""
        now, entries = self._clock(), self._entries.values()
        return self._busy_seconds + sum(now - entry.busy_since for entry in entries if entry.in_flight)

    def in_flight(self, address: Address) -> int:
        """Requests opened and not closed at `address`; 0 for an unknown one."""
        entry = self._entries.get(address)
        return 0 if entry is None else entry.in_flight

    def in_use(self) -> dict[Address, int]:
        """Count the requests in flight at each address that is ready or still has some."""
        entries = self._entries.values()
        return {entry.address: entry.in_flight for entry in entries if entry.ready or entry.in_flight}

    def chunk_form(self, address: Address) -> ChunkForm:
        """Return what is known of the chunks of the engine at `address`."""
        entry = self._entries.get(address)
        return ChunkForm() if entry is None else entry.chunk_form

    def pick(self, exclude: Collection[Address] = (), trusted: bool = False) -> Address | None:
        """The ready address with the fewest requests in flight, or None.

        Suspect addresses come last, and never with `trusted`.
        """
        ready = self._ready
        if len(ready) == 1 and not exclude:
            entry = ready[0]
            return None if trusted and entry.suspect else entry.address
        best: _Entry | None = None
        for entry in ready:
            if entry.address in exclude or (trusted and entry.suspect):
                continue
            if best is None or _rank(entry) < _rank(best):
                best = entry
        if best is None:
            return None
        self._turn += 1
        best.turn = self._turn
        return best.address

    def opened(self, address: Address) -> None:
        """A request starts using `address`."""
        entry = self._entries.get(address)
        if entry is not None:
            if not entry.in_flight:
                entry.busy_since = self._clock()
            entry.in_flight += 1

    def closed(self, address: Address) -> None:
        """A request that was opened at `address` ended."""
        entry = self._entries.get(address)
        if entry is not None and entry.in_flight > 0:
            entry.in_flight -= 1
            if not entry.in_flight:
                self._busy_seconds += self._clock() - entry.busy_since
                if not entry.listed:
                    del self._entries[address]
                    self._forget_evidence(address)

    def report_unreachable(self, address: Address) -> None:
        """The data path could not connect to `address`: it is probed at once, and avoided until that
        probe. A backup that does not answer while no pod is known makes the service cold.
        """
        entry = self._entries.get(address)
        if entry is None or not entry.ready or entry.suspect:
            return
        if entry.backup and not any(other.listed and not other.backup for other in self._entries.values()):
            # The last pod has gone, and what still answered probes at the Service was that one.
            self.mark(address, ready=False)
        else:
            entry.suspect = True
            self._rebuild()
        for listener in self._on_suspect:
            listener(address)

    def report_stopping(self, address: Address) -> None:
        """The engine at `address` refused a request because it stops: it is not ready, and may have left."""
        for listener in self._on_stopping:
            listener(address)
        self.mark(address, ready=False)
        self.doubt()

    def note_status(self, address: Address, status: int, client: Hashable = None, checksum: int = 0) -> None:
        """Note that a request for the model has failed with `status`, if that is a server error."""
        is_full = status == _UNAVAILABLE and self.in_flight(address) > 1
        if is_error(status) and not is_full and self.is_ready(address):
            self.suspicions.note_error(address, status, self._clock(), client, checksum)
            if self.suspicions.cases:
                self.on_suspicion()

    def note_wait(self, address: Address, sent_at: float) -> None:
        """Note that a request for the model was given up while it waited for output."""
        if self.is_ready(address):
            self.suspicions.note_wait(address, sent_at, self._clock())
            if self.suspicions.cases:
                self.on_suspicion()

    def note_output(self, address: Address, client: Hashable, checksum: int) -> None:
        """Note that a client has got tokens or a whole answer of the model."""
        self.suspicions.note_output(address, self._clock(), client, checksum)

    def note_background(self, address: Address) -> None:
        """Note that a replica has accepted work which it does without a connection."""
        self.suspicions.note_background(address, self._clock())

    def failing(self) -> tuple[FailingReplica, ...]:
        """List the replicas whose server errors nothing has excused."""
        return self.suspicions.failing(self._clock())

    def doubt(self) -> None:
        """A ready address failed a probe. That makes nothing cold, but the addresses may have changed."""
        for listener in self._on_doubt:
            listener()

    def drain(self, replicas: frozenset[str] | None) -> None:
        """Pick none of `replicas` (each `host` or `host:port`) from now on.

        An empty set means all, also those that appear later. None ends the drain.
        """
        was_ready, self._drain = self.ready, replicas
        released = []
        for entry in self._entries.values():
            was_drained, entry.drained = entry.drained, self._drains(entry)
            if was_drained and not entry.drained and entry.ready:
                entry.unconfirmed = True
                released.append(entry.address)
        self._rebuild()
        for address in released:
            for listener in self._on_unconfirmed:
                listener(address)
        if was_ready and not self.ready:
            self._announce_cold()
        self._announce_drain()

    def restrict(self, gate: Gate | None) -> None:
        """Ask `gate` about each address now, and about each that appears later. None opens all."""
        self._gate = gate
        before = self.ready_addresses
        for entry in self._entries.values():
            entry.access = self._access(entry)
        self._rebuild()
        if set(self.ready_addresses).difference(before):
            for listener in self._on_ready:
                listener()
        elif before and not self.ready:
            self._announce_cold()
        self._announce_drain()

    def set_addresses(self, primary: Sequence[Address], backup: Sequence[Address] = ()) -> None:
        """Replace the known addresses; those that stay keep their state, those that left are announced."""
        wanted = dict.fromkeys(backup, True) | dict.fromkeys(primary, False)
        was_ready = self.ready
        gone = [address for address in self.addresses if address not in wanted]
        for address in gone:
            self._forget(address)
        for address, is_backup in wanted.items():
            entry = self._entries.setdefault(address, _Entry(address, backup=is_backup))
            entry.backup = is_backup
            entry.listed = True
            entry.drained = self._drains(entry)
            entry.access = self._access(entry)
        self._rebuild()
        for address in gone:
            for listener in self._on_removed:
                listener(address)
        if was_ready and not self.ready:
            self._announce_cold()
        self._announce_drain()

    def mark(self, address: Address, *, ready: bool) -> None:
        """What the prober found out about `address`; unknown addresses are ignored."""
        entry = self._entries.get(address)
        if entry is None or not entry.listed:
            return
        was_ready = self.ready
        came_back = ready and not entry.drained and (not entry.ready or entry.suspect or entry.unconfirmed)
        entry.ready = ready
        if not ready:
            entry.chunk_form = ChunkForm()
            self._forget_evidence(address)
        entry.suspect = entry.unconfirmed = False
        self._rebuild()
        if came_back:
            for listener in self._on_ready:
                listener()
        elif was_ready and not self.ready:
            self._announce_cold()
        self._announce_drain()

    def _access(self, entry: _Entry) -> Access:
        return Access.OPEN if self._gate is None else self._gate(entry.address, entry.backup)

    def _drains(self, entry: _Entry) -> bool:
        names = self._drain
        if names is None:
            return False
        # A backup may lead to any replica.
        return not names or entry.backup or entry.address.host in names or str(entry.address) in names

    def _forget(self, address: Address) -> None:
        entry = self._entries[address]
        self._forget_evidence(address)
        if entry.in_flight:
            # Its requests still end here; the count must not be given to a newcomer at the same address.
            entry.listed = entry.ready = entry.suspect = entry.unconfirmed = False
        else:
            del self._entries[address]

    def _forget_evidence(self, address: Address) -> None:
        self.suspicions.forget(address)
        self.client_paths.pop(address, None)
        self.answered_target = b""  # the next replica may have another model

    def _rebuild(self) -> None:
        entries = self._entries.values()
        ready = [entry for entry in entries if entry.ready and not (entry.drained or entry.unconfirmed)]
        opened = [entry for entry in ready if entry.access is Access.OPEN]
        ready = opened or [entry for entry in ready if entry.access is Access.LAST_RESORT]
        primary = [entry for entry in ready if not entry.backup]
        self._ready = primary or ready
        self.ready_addresses = tuple(entry.address for entry in self._ready)
        self.trusted = tuple(entry.address for entry in self._ready if not entry.suspect)
        self.ready = bool(ready)
        self.has_choice = len(self._ready) > 1
        drained = {entry.drained for entry in entries if entry.listed and not entry.backup}
        self.all_drained = self._drain is not None and (not self._drain or drained == {True})
        self.withheld = self.all_drained or (not ready and any(entry.unconfirmed for entry in entries))

    def _announce_drain(self) -> None:
        if (state := (self.all_drained, self.withheld)) != self._announced_drain:
            self._announced_drain = state
            for listener in self._on_drain:
                listener()

    def _announce_cold(self) -> None:
        for listener in self._on_cold:
            listener()


def _rank(entry: _Entry) -> tuple[bool, int, int]:
    return (entry.suspect, entry.in_flight, entry.turn)
