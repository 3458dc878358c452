"""A request that runs the model, and the requests that this gateway has at one replica."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.line.clients import Client, ClientId
from noctaya_gateway.line.fairness import AHEAD_SECONDS
from noctaya_gateway.line.replica_choice import Preference
from noctaya_gateway.line.shared_context import UNKNOWN_NEED, Need

_MOST_AHEAD: Final = 16
"""A replica with a smaller limit gets at most so many requests beyond it, since the next ones may be long."""
OVERTAKING_SECONDS: Final = 5.0
"""How long light requests may keep an engine from all heavy ones. An engine's priorities don't age."""

_LINK: Final = re.compile(rb'url"\s*:\s*"https?:')


@dataclass(slots=True, eq=False)
class Work:
    """A request that runs the model. It takes room from `Room.begin` until `Room.end`."""

    client_id: ClientId
    preference: Preference | None = None
    need: Need = UNKNOWN_NEED
    client: Client[Any] | None = None
    replica: ReplicaLoad | None = None
    """Both are set while it runs."""
    began_at: float = 0.0
    cached: int = 0
    starting: int = 0
    """The bytes of its prompt that count as pending, until its first token."""
    is_answered: bool = False
    last_piece: bytes = b""
    """The last bytes of its answer, until the stall watch has looked at them."""
    checksum: int = 0
    """Of its target and body. It is computed only while a replica gives errors."""
    is_heavy: bool = False
    """Whether an engine with priorities should take other requests first. `Room.begin` sets it."""
    avoided: frozenset[Address] = frozenset()
    """The replicas that lack its adapter."""

    def end_prompt(self) -> None:
        """Stop counting the prompt as pending."""
        if self.starting and self.replica is not None and self.client is not None:
            self.replica.pending -= self.starting
            self.client.starting.pop(self, None)
            self.starting = 0


@dataclass(slots=True, eq=False)
class ReplicaLoad:
    """This gateway's requests at one replica."""

    address: Address
    running: int = 0
    sharing: set[Work] = field(default_factory=set)
    """The running requests, if others may join them in a shared context."""
    fetching: set[Work] = field(default_factory=set)
    """The requests with a link and no first token. An engine fetches an image before it gives a slot."""
    heavy: int = 0
    """How many of the running requests have the low priority."""
    overtaking: set[Work] = field(default_factory=set)
    """The light requests that came after a heavy one, and have no first token yet."""
    overtaking_since: float = 0.0
    """Since when there have been such requests, and no heavy one has got a first token."""
    pending: int = 0
    turn: int = 0
    finished: int = 0
    finished_before: int = 0
    """The answers in the second since `counted_since`, and in the second before."""
    counted_since: float = -math.inf

    def add(self, work: Work, body: Sequence[bytes], *, shares_context: bool) -> None:
        """Count a request that is sent to the replica."""
        self.running += 1
        if shares_context:
            self.sharing.add(work)
        for piece in body:
            if _LINK.search(piece):
                self.fetching.add(work)
                break

    def set_priority(self, work: Work, now: float, *, is_client_heavy: bool) -> None:
        """Decide whether a request gets the low priority, or overtakes the requests that have it."""
        work.is_heavy = is_client_heavy or not self.may_overtake(now)
        if work.is_heavy:
            self.heavy += 1
        elif self.heavy:
            if not self.overtaking:
                self.overtaking_since = now
            self.overtaking.add(work)

    def note_first_token(self, work: Work, now: float) -> None:
        """Note that the engine has read a request's prompt."""
        self.overtaking.discard(work)
        self.fetching.discard(work)
        if work.is_heavy:
            self.overtaking_since = now
        if work.starting:
            work.end_prompt()

    def remove(self, work: Work) -> None:
        """Stop counting a request."""
        self.running -= 1
        self.sharing.discard(work)
        self.fetching.discard(work)
        self.overtaking.discard(work)
        if work.is_heavy:
            work.is_heavy = False
            self.heavy -= 1
        if work.starting:
            work.end_prompt()

    def count_answer(self, began_at: float, now: float) -> None:
        """Count an answer towards the rate that `ahead` follows."""
        if now - began_at >= 2:  # long answers that end together are no steady rate
            return
        if (age := now - self.counted_since) >= 1:
            self.finished_before = self.finished if age < 2 else 0
            self.finished = 0
            self.counted_since = now
        self.finished += 1

    def may_overtake(self, now: float) -> bool:
        """Tell whether one more light request may pass the heavy requests."""
        return not (self.heavy and self.overtaking) or now - self.overtaking_since < OVERTAKING_SECONDS

    def ahead(self, limit: int, now: float) -> int:
        """Return how many requests beyond `limit` keep the engine's slots from standing empty."""
        rate = max(self.finished, self.finished_before) if now - self.counted_since < 2 else 0
        return min(int(rate * AHEAD_SECONDS) + min(len(self.fetching), limit), max(limit, _MOST_AHEAD))
