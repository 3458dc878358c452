"""What the gateways of a service say of its requests. Pure."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final

from noctaya_api.gateway_services import ListedClient, ListedService, RequestNote
from noctaya_api.messages.turns import Activity
from noctaya_api.v1alpha1.llmservice_status import ActivationRecord

from noctaya_cli.text.words import counted

MAX_COUNT: Final = 2**53
"""No real counter gets this far, and JSON readers keep smaller numbers exact."""
LOAD_ROUNDING: Final = 0.005
"""The most by which a gateway rounds up its load."""


@dataclass(frozen=True, slots=True)
class Line:
    """The requests of a ready model. A gateway of an earlier release tells nothing of them."""

    running: int = 0
    room: int | None = None
    """None without a limit."""
    waiting: int = 0
    clients: tuple[ListedClient, ...] = ()
    """Those with the most requests; a client is there once for each gateway."""
    load: float = 0.0
    """The replicas that the requests would fill, with those that the fallback answers; 0 if unknown."""

    @classmethod
    def of(cls, listed: ListedService) -> Line:
        """Take the line of one gateway from its list of services."""
        return cls(listed.running, listed.room, listed.waiting, listed.clients, listed.load)

    @property
    def heaviest(self) -> ListedClient | None:
        """The client that has the most requests at all gateways together."""
        running, waiting = Counter[str](), Counter[str]()
        for client in self.clients:
            running[client.name] += client.running
            waiting[client.name] += client.waiting
        for name, _ in (running + waiting).most_common(1):
            return ListedClient(name=name, running=running[name], waiting=waiting[name])
        return None

    def __add__(self, other: Line) -> Line:
        """Add the line of another gateway. The room is not added, since both see the same replicas."""
        room = max(self.room or 0, other.room or 0) or None
        return Line(
            self.running + other.running,
            room,
            self.waiting + other.waiting,
            self.clients + other.clients,
            self.load + other.load,
        )


@dataclass(frozen=True, slots=True)
class GatewayNumbers:
    """What the gateways of one service say together."""

    demand: int
    held: int
    pending: int
    gateways: int
    """How many answered."""
    fullest: int = 0
    """Admitted requests of the gateway that has most: each has slots of its own."""
    refused: int = 0
    """Requests refused for a full queue since the gateways started."""
    streams: int = 0
    """Streams that KEDA has open to them; none when there is an aggregate scaler."""
    unaware: int = 0
    """Pods of the service's shared gateway that answered and do not know it."""
    unreadable_keys: str = ""
    """Why a gateway refuses all its requests; empty if none does."""
    malformed_keys: bool = False
    """Whether a line of its key file is invalid."""
    remote_failure: str = ""
    """Why a gateway's last request to a remote model has failed; empty after a success."""
    fallback_problem: str = ""
    """Why a gateway can't use the service's fallback; empty if it can."""
    fallback_failure: str = ""
    """Why that fallback gives a gateway no answer; empty after a success."""
    has_open_replica: bool | None = None
    """Whether a gateway sends new requests to a replica; None if it has not said."""
    line: Line = Line()
    notes: tuple[RequestNote, ...] = ()
    """What was ignored or cut in its requests; one for each reason."""

    @classmethod
    def of(cls, listed: ListedService) -> GatewayNumbers:
        """Take the numbers of one gateway from its list of services."""
        return cls(
            listed.demand,
            listed.held,
            listed.pending,
            1,
            fullest=listed.pending,
            unreadable_keys=listed.problem,
            malformed_keys=listed.key_file_malformed,
            remote_failure=listed.remote.failure if listed.remote else "",
            fallback_problem=listed.fallback_problem,
            fallback_failure=listed.fallback_failure,
            has_open_replica=listed.ready_endpoints > 0,
            line=Line.of(listed),
            notes=listed.notes,
        )

    @property
    def running(self) -> int:
        """The requests that an engine is answering."""
        return self.line.running if self.line.room else max(0, self.pending - self.queued)

    @property
    def queued(self) -> int:
        """The requests that wait, for a start or for room."""
        return self.held + self.line.waiting

    @property
    def replicas_needed(self) -> int:
        """The load in whole replicas; 0 if it is unknown."""
        return math.ceil(min(self.line.load, MAX_COUNT) - LOAD_ROUNDING * self.gateways)

    @property
    def running_cell(self) -> str:
        """The running requests for a table, such as `3/4` where there is room for 4."""
        return f"{self.running}/{self.line.room}" if self.running and self.line.room else str(self.running)

    @property
    def text(self) -> str:
        """The open requests in words, such as `1 request running, 2 requests queued`."""
        counts = [(self.running, "running"), (self.queued, "queued")]
        parts = [f"{counted(count, 'request')} {what}" for count, what in counts if count]
        return ", ".join(parts) or "no requests"

    def __add__(self, other: GatewayNumbers) -> GatewayNumbers:
        """Add the numbers of another gateway."""
        return GatewayNumbers(
            self.demand + other.demand,
            self.held + other.held,
            self.pending + other.pending,
            self.gateways + other.gateways,
            fullest=max(self.fullest, other.fullest),
            refused=self.refused + other.refused,
            streams=self.streams + other.streams,
            unaware=self.unaware + other.unaware,
            unreadable_keys=self.unreadable_keys or other.unreadable_keys,
            malformed_keys=self.malformed_keys or other.malformed_keys,
            remote_failure=self.remote_failure or other.remote_failure,
            fallback_problem=self.fallback_problem or other.fallback_problem,
            fallback_failure=self.fallback_failure or other.fallback_failure,
            has_open_replica=self.has_open_replica or other.has_open_replica,
            line=self.line + other.line,
            notes=_joined_notes((*self.notes, *other.notes)),
        )


def _joined_notes(notes: Sequence[RequestNote]) -> tuple[RequestNote, ...]:
    """Keep the last note of each reason, with the requests of all gateways."""
    requests, last = Counter[str](), dict[str, RequestNote]()
    for note in sorted(notes, key=lambda note: note.last_at):
        requests[note.reason] += note.requests
        last[note.reason] = note
    return tuple(note.model_copy(update={"requests": requests[reason]}) for reason, note in last.items())


@dataclass(frozen=True, kw_only=True)
class LastRequest:
    """The Unix times between which a service's last request ended; by default nothing is known."""

    earliest: float = -math.inf
    latest: float = math.inf
    busy: bool = False

    def __or__(self, other: LastRequest) -> LastRequest:
        """Combine what two gateways know."""
        return LastRequest(
            earliest=max(self.earliest, other.earliest),
            latest=max(self.latest, other.latest),
            busy=self.busy or other.busy,
        )


def last_request(
    activity: Activity | None, now: datetime, *, began: datetime | None, start: ActivationRecord | None
) -> LastRequest:
    """Read what one gateway knows.

    If the gateway `began` after the service's last `start`, requests may have gone to a gateway that is gone.
    """
    if activity is not None and activity.busy:
        return LastRequest(busy=True)
    if activity is not None and activity.idle_seconds is not None:
        ended = now.timestamp() - activity.idle_seconds
        return LastRequest(earliest=ended, latest=ended)
    if began is None or (start is not None and began <= datetime.fromisoformat(start.requested)):
        return LastRequest(latest=-math.inf)
    return LastRequest(latest=began.timestamp())
