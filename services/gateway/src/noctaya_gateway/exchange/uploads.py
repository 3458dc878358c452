"""Leaves large bodies unread while those that wait for a busy model hold much of the memory.

This comes before a model's line, since a body may name its model only at its end.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable
from time import monotonic
from typing import TYPE_CHECKING, Final, NamedTuple

from noctaya_gateway.bodies.budget import BufferBudget, Share
from noctaya_gateway.keys.authenticator import CREDENTIAL_HEADERS

if TYPE_CHECKING:
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.services.service import Service

SMALL_BODY: Final = 16 * 1024
ONE_READ: Final = 256 * 1024
"""The most bytes that come at once. Stopping a body that has brought more would save little."""


class Claim(NamedTuple):
    """The bytes that a body holds in the line of `service`, or else will hold once it is read."""

    size: int
    service: Service | None


class Uploads:
    """Decides when large bodies are read. The batch that holds the least goes first, each in its order."""

    def __init__(self, budget: BufferBudget) -> None:
        self.claims: dict[Transaction, Claim] = {}
        """While this is empty, no body is unread."""
        self._budget = budget
        self._first_reads = Share(budget)
        self._unread: dict[Hashable, dict[Transaction, None]] = {}
        self._claimed: Counter[Hashable] = Counter()
        self._batches: dict[Transaction, Hashable] = {}

    def defers(self, transaction: Transaction, budget: BufferBudget) -> bool:
        """Stop reading a body if it must wait, and else count it in `budget`. Raises BufferFull."""
        body = transaction.body
        if transaction not in self._batches and self._needs_claim(transaction):
            batch = self._batch_of(transaction)
            if body.held > ONE_READ or (batch not in self._unread and self._has_room(transaction)):
                self._read(transaction)
            else:
                body.charge(self._first_reads)
                body.pause(transaction.client)
                self._unread.setdefault(batch, {})[transaction] = None
        if transaction in self._batches and transaction not in self.claims:
            if not body.whole:
                return True
            self._read(transaction)  # TLS had the rest already
        body.charge(budget)
        return False

    def seconds_unread(self, transaction: Transaction) -> float:
        """Return the age of a request whose body had to ask for its turn; 0 for any other."""
        claim = self.claims.get(transaction)
        return monotonic() - transaction.started if claim and claim.service is None else 0.0

    def note_wait(self, transaction: Transaction, service: Service) -> None:
        """Count a body that stands in the line of `service`."""
        if transaction.body.held > SMALL_BODY:
            self._forget(transaction)
            self._claim(transaction, transaction.body.held, service)
            self._read_next()

    def leave(self, transaction: Transaction) -> None:
        """Forget a request that has gone to an engine or has ended, and read others in its place."""
        if transaction in self._batches:
            self._forget(transaction)
            del self._batches[transaction]
            self._read_next()

    def _needs_claim(self, transaction: Transaction) -> bool:
        body, budget = transaction.body, self._budget
        is_large = max(transaction.request.content_length, body.held) > SMALL_BODY
        if body.whole or not is_large or transaction.task is not None or budget.used < budget.limit // 8:
            return False
        # The line of a sleeping model does not move, and must not hold up bodies for other models.
        return bool(self._unread) or any(each.service and each.service.ready for each in self.claims.values())

    def _batch_of(self, transaction: Transaction) -> Hashable:
        """Group a client's bodies by their order of size, so that its photos don't hold up its chats."""
        request = transaction.request
        size = request.content_length.bit_length() // 2
        keys = tuple(value for name, value in request.headers if name.lower() in CREDENTIAL_HEADERS)
        batch = (request.peer, request.user_agent, keys, request.host, request.target, size)
        return self._batches.setdefault(transaction, batch)

    def _has_room(self, transaction: Transaction) -> bool:
        """Allow a quarter of the budget, of which a batch leaves others a quarter of what it holds.

        A batch always gets an even share, since bodies that were never stopped may fill that quarter.
        """
        held, quarter = self._claimed[self._batch_of(transaction)], self._budget.limit // 4
        is_within_share = held + _whole_size(transaction) <= quarter // (len(self._claimed) + 1)
        return is_within_share or self._claimed.total() + held // 4 < quarter

    def _read_next(self) -> None:
        while self._unread:
            batch = min(self._unread, key=self._claimed.__getitem__)
            if not self._has_room(first := next(iter(self._unread[batch]))):
                return
            self._unread[batch] = self._unread.pop(batch)  # batches that hold the same take turns
            self._read(first)

    def _read(self, transaction: Transaction) -> None:
        self._forget(transaction)
        self._claim(transaction, _whole_size(transaction), None)
        transaction.body.resume(transaction.client)

    def _claim(self, transaction: Transaction, size: int, service: Service | None) -> None:
        self.claims[transaction] = Claim(size, service)
        self._claimed[self._batch_of(transaction)] += size

    def _forget(self, transaction: Transaction) -> None:
        batch = self._batch_of(transaction)
        if (claim := self.claims.pop(transaction, None)) is not None:
            self._claimed[batch] -= claim.size
            if not self._claimed[batch]:
                del self._claimed[batch]
        elif transaction in self._unread.get(batch, ()):
            del self._unread[batch][transaction]
            if not self._unread[batch]:
                del self._unread[batch]


def _whole_size(transaction: Transaction) -> int:
    length, largest = transaction.request.content_length, transaction.body.largest_read
    return length if 0 < length < largest else largest
