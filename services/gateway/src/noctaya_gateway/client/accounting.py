"""Back-pressure on a client's connection, and its share of the limits for all connections together."""

from __future__ import annotations

from abc import abstractmethod
from collections import deque
from typing import Any

from noctaya_api._shared.process.client_limits import (
    HEADER_OVERHEAD,
    MIB,
    REQUEST_OVERHEAD,
    Awaited,
    ClientLimits,
    head_size,
)

from noctaya_gateway.client.conversation import Conversation
from noctaya_gateway.client.head_pattern import NEXT_PATTERN
from noctaya_gateway.client.intake import Intake
from noctaya_gateway.client.operation import Operation


class Accounting(Intake):
    """Mixin for a connection's protocol class. A request that arrives in one piece is never counted."""

    __slots__ = ("_active", "_blocked", "_counted", "_in_parser", "_incoming", "_queue", "_unread")

    limits = ClientLimits(waiting=10_000, input_bytes=16 * MIB, unread_bytes=32 * MIB)

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._queue: deque[tuple[Conversation, list[bytes], bool]] = deque()
        self._active: Conversation | None = None
        self._incoming: Conversation | None = None
        self._blocked = False
        self._counted = 0
        """Bytes of input last reported to the limits."""
        self._in_parser = 0
        """Bytes of an unfinished head or of unfinished trailers, at most."""
        self._unread = False
        """The client has not read an answer of the gateway's own; its next request waits for that."""

    @abstractmethod
    def _advance(self) -> None:
        """Begin the next request, if it is its turn."""

    @property
    def awaited(self) -> Awaited | None:
        """What the gateway waits for from the client; None while it works for it or sends an answer."""
        active = self._active
        if active is None:
            return None if self.transport.get_write_buffer_size() else "head"
        return "body" if active is self._incoming else None

    def evict(self) -> None:
        """Cut the connection and free its buffers now."""
        self._let_go()
        self.transport.abort()

    def _let_go(self) -> None:
        """End what goes on for a client that is gone."""
        self.limits.closed(self)
        self._dropping = True
        self._queue.clear()
        active, self._active = self._active, None
        if active is not None:
            active.client_gone()
        self._incoming, self._parts, self.headers = None, [], []
        self._backlog = self.url = b""
        # The parser points back here; without this every closed connection would wait for the collector.
        self.parser = None  # type: ignore[assignment, misc]

    def pause_writing(self) -> None:
        """The transport holds as much as it may."""
        self._blocked = True
        if self._active is not None:
            self._active.client_blocked()

    def resume_writing(self) -> None:
        """The transport has room again."""
        self._blocked = False
        if self._active is not None:
            self._active.client_drained()
        elif self._unread:
            self._own_answer_read()

    def yield_turn(self) -> None:
        """Hold the active conversation back until the event loop's next turn."""
        if self._active is not None:
            self._active.client_blocked()
            self.loop.call_soon(self._take_turn, self._active)

    def _take_turn(self, conversation: Conversation) -> None:
        if self._active is conversation and not self._blocked and not self.transport.is_closing():
            conversation.client_drained()

    def own_answer_begins(self) -> None:
        """The gateway itself answers the active request, which therefore may have no key."""
        self._set_high_water(0)

    def own_answer_written(self) -> None:
        """Count what the client has not read of it."""
        if self._active is not None and not self._active.request.safe:
            # A pattern costs time and memory, and pays only for requests that reach a backend.
            self._pattern, self._until_pattern = None, NEXT_PATTERN
        self._unread = self.limits.hold_unread(self)
        if not self._unread:
            self._set_high_water(None)

    def _own_answer_read(self) -> None:
        self._unread = False
        self.limits.all_read(self)
        self._set_high_water(None)
        self._advance()

    def _set_high_water(self, high: int | None) -> None:
        if not self.transport.is_closing():
            self.transport.set_write_buffer_limits(high)

    def _count_unfinished(self, parsed: int) -> None:
        """Note a read of `parsed` bytes that ended within a request."""
        if self._parts:
            self._in_parser = max(0, parsed - sum(map(len, self._parts)))
        else:
            self._in_parser += parsed

    def _count_input(self) -> None:
        size = len(self._backlog)
        if not self._between:
            size += self._in_parser + HEADER_OVERHEAD * len(self.headers)
        for conversation, parts, _ in self._queue:
            size += REQUEST_OVERHEAD + _size(conversation, parts)
        if self._incoming is not None:
            size += _size(self._incoming, self._parts)
        if isinstance(self._active, Operation):
            size += _size(self._active, [])
        self._counted = size
        self.limits.hold_input(self, size)


def _size(conversation: Conversation, body: list[bytes]) -> int:
    return head_size(conversation.request.target, conversation.request.headers) + sum(map(len, body))
