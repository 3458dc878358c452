"""Leaves large bodies unread while those that wait for a busy model hold much of the memory.

This comes before a model's line, since a body may name its model only at its end.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Hashable
from time import monotonic
from typing import Final, NamedTuple, Protocol

from noctaya_gateway.bodies.body import RequestBody
from noctaya_gateway.bodies.budget import BufferBudget, Share
from noctaya_gateway.client.conversation import Client
from noctaya_gateway.client.request import Request
from noctaya_gateway.keys.authenticator import CREDENTIAL_HEADERS
from noctaya_gateway.services.service import Service

SMALL_BODY: Final = 16 * 1024
ONE_READ: Final = 256 * 1024
"""The most bytes that come at once. Stopping a body that has brought more would save little."""


class Upload(Protocol):
    """The parts of a `Transaction` that decide when its body is read."""

    client: Client
    request: Request
    body: RequestBody
    started: float
    task: asyncio.Task[object] | None


class Claim(NamedTuple):
    """The bytes that a body holds in the line of `service`, or else will hold once it is read."""

    size: int
    service: Service | None


class Uploads:
    """Decides when large bodies are read. The batch that holds the least goes first, each in its order."""

    def __init__(self, budget: BufferBudget) -> None:
        self.claims: dict[Upload, Claim] = {}
        """While this is empty, no body is unread."""
        self._budget = budget
        self._first_reads = Share(budget)
        self._unread: dict[Hashable, dict[Upload, None]] = {}
        self._claimed: Counter[Hashable] = Counter()
        self._batches: dict[Upload, Hashable] = {}

    def defers(self, upload: Upload, budget: BufferBudget) -> bool:
        """Stop reading a body if it must wait, and else count it in `budget`. Raises BufferFull."""
        body = upload.body
        if upload not in self._batches and self._needs_claim(upload):
            batch = self._batch_of(upload)
            if body.held > ONE_READ or (batch not in self._unread and self._has_room(upload)):
                self._read(upload)
            else:
                body.charge(self._first_reads)
                body.pause(upload.client)
                self._unread.setdefault(batch, {})[upload] = None
        if upload in self._batches and upload not in self.claims:
            if not body.whole:
                return True
            self._read(upload)  # TLS had the rest already
        body.charge(budget)
        return False

    def seconds_unread(self, upload: Upload) -> float:
        """Return the age of a request whose body had to ask for its turn; 0 for any other."""
        claim = self.claims.get(upload)
        return monotonic() - upload.started if claim and claim.service is None else 0.0

    def note_wait(self, upload: Upload, service: Service) -> None:
        """Count a body that stands in the line of `service`."""
        if upload.body.held > SMALL_BODY:
            self._forget(upload)
            self._claim(upload, upload.body.held, service)
            self._read_next()

    def leave(self, upload: Upload) -> None:
        """Forget a request that has gone to an engine or has ended, and read others in its place."""
        if upload in self._batches:
            self._forget(upload)
            del self._batches[upload]
            self._read_next()

    def _needs_claim(self, upload: Upload) -> bool:
        body, budget = upload.body, self._budget
        is_large = max(upload.request.content_length, body.held) > SMALL_BODY
        if body.whole or not is_large or upload.task is not None or budget.used < budget.limit // 8:
            return False
        # The line of a sleeping model does not move, and must not hold up bodies for other models.
        return bool(self._unread) or any(each.service and each.service.ready for each in self.claims.values())

    def _batch_of(self, upload: Upload) -> Hashable:
        """Group a client's bodies by their order of size, so that its photos don't hold up its chats."""
        request = upload.request
        size = request.content_length.bit_length() // 2
        keys = tuple(value for name, value in request.headers if name.lower() in CREDENTIAL_HEADERS)
        batch = (request.peer, request.user_agent, keys, request.host, request.target, size)
        return self._batches.setdefault(upload, batch)

    def _has_room(self, upload: Upload) -> bool:
        """Allow a quarter of the budget, of which a batch leaves others a quarter of what it holds.

        A batch always gets an even share, since bodies that were never stopped may fill that quarter.
        """
        held, quarter = self._claimed[self._batch_of(upload)], self._budget.limit // 4
        is_within_share = held + _whole_size(upload) <= quarter // (len(self._claimed) + 1)
        return is_within_share or self._claimed.total() + held // 4 < quarter

    def _read_next(self) -> None:
        while self._unread:
            batch = min(self._unread, key=self._claimed.__getitem__)
            if not self._has_room(first := next(iter(self._unread[batch]))):
                return
            self._unread[batch] = self._unread.pop(batch)  # batches that hold the same take turns
            self._read(first)

    def _read(self, upload: Upload) -> None:
        self._forget(upload)
        self._claim(upload, _whole_size(upload), None)
        upload.body.resume(upload.client)

    def _claim(self, upload: Upload, size: int, service: Service | None) -> None:
        self.claims[upload] = Claim(size, service)
        self._claimed[self._batch_of(upload)] += size

    def _forget(self, upload: Upload) -> None:
        batch = self._batch_of(upload)
        if (claim := self.claims.pop(upload, None)) is not None:
            self._claimed[batch] -= claim.size
            if not self._claimed[batch]:
                del self._claimed[batch]
        elif upload in self._unread.get(batch, ()):
            del self._unread[batch][upload]
            if not self._unread[batch]:
                del self._unread[batch]


def _whole_size(upload: Upload) -> int:
    length, largest = upload.request.content_length, upload.body.largest_read
    return length if 0 < length < largest else largest
