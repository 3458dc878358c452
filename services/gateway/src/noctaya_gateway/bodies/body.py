"""The request body on its way through: how much may be held, and how long it may take (rule G5).

Bytes are kept as they were read, never copied together before they are needed. What all requests hold at
one time is bounded by one budget per gateway; what one request may bring, and how slowly, by limits of its
own.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence

from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.bodies.members import MemberReader, reader_for
from noctaya_gateway.client.conversation import Client
from noctaya_gateway.errors import RequestTooLarge

MEBIBYTE = 1024 * 1024

READ_LIMIT = 32 * MEBIBYTE
"""Largest body that is taken in whole while the model is asleep."""

SMALLEST_PART = 64
"""What a part counts at least: a body that comes byte by byte takes much more memory than it has bytes."""


class RequestBody:
    """The body of one request: what was received, and what of it is still held.

    Attributes:
        received: bytes that came so far.
        held: bytes that the gateway keeps at the moment, all counted in the budget.
        whole: nothing more is to come.
        kept: every byte received is still here, so the body can be sent again.
        parts: the bytes held, as they came.
    """

    __slots__ = (
        "_budget",
        "_deadline",
        "_headers",
        "_limit",
        "_members",
        "_parts_read",
        "held",
        "kept",
        "parts",
        "received",
        "whole",
    )

    def __init__(self, limit: int, budget: BufferBudget, headers: Sequence[tuple[bytes, bytes]] = ()) -> None:
        self._limit = limit
        self._budget = budget
        self._headers = headers
        self._deadline: BodyDeadline | None = None
        self._members: MemberReader | None = None
        self._parts_read = 0
        self.parts: list[bytes] = []
        self.received = 0
        self.held = 0
        self.whole = False
        self.kept = True

    def arrived(self, data: bytes, whole: bool, keep: bool) -> None:
        """Take note of bytes that came, and hold them if `keep`.

        Raises:
            RequestTooLarge: the body is larger than it may be.
            BufferFull: the gateway holds as much as it may.
        """
        self.whole = whole
        size = len(data)
        self.received += size
        if self.received > self._limit:
            raise RequestTooLarge(self._limit)
        if keep and size:
            size = size if size > SMALLEST_PART else SMALLEST_PART
            self._budget.take(size)
            self.held += size
            self.parts.append(data)
        elif self._members is not None:
            self._members.feed(data)
        if self._deadline is not None:
            self._deadline.progressed(self.received, whole=whole)

    @property
    def largest_read(self) -> int:
        """Bytes up to which this body may be taken in whole: not so much that others find no room."""
        return max(MEBIBYTE, min(READ_LIMIT, self._budget.limit // 4))

    @property
    def resendable(self) -> bool:
        """True when all of it is here and can be sent again."""
        return self.whole and (self.kept or not self.received)

    def expire_after(
        self, seconds: float, *, loop: asyncio.AbstractEventLoop, call: Callable[[], None]
    ) -> None:
        """Call `call` when the body is not in after `seconds`, see BodyDeadline; for a body still to come."""
        if self._deadline is None:
            self._deadline = BodyDeadline(loop, seconds=seconds, on_expired=call)

    def pause(self, client: Client) -> None:
        """Read no more of it for now; the time stands still."""
        client.pause_reading()
        if self._deadline is not None:
            self._deadline.pause()

    def resume(self, client: Client) -> None:
        """Undo `pause`."""
        client.resume_reading()
        if self._deadline is not None:
            self._deadline.resume()

    def close(self) -> None:
        """The body is no longer needed."""
        if self.held:
            self.release()
        if self._deadline is not None:
            self._deadline.cancel()

    def members(self) -> MemberReader:
        """What the body says about the request, if it is JSON or a form, as far as it is here.

        Ask whenever bytes came for a request that will have to wait: reading a large body at once would keep
        others waiting.
        """
        reader = self._members
        if reader is None:
            reader = self._members = reader_for(self._headers)
        for part in self.parts[self._parts_read :]:
            reader.feed(part)
        self._parts_read = len(self.parts)
        return reader

    def names_model(self, *, within: int) -> bool:
        """Whether a body that has not all come has named its model, or has had `within` bytes to do so.

        Below a MiB its end is awaited, since a second `model` would count instead.
        """
        if not self.held:
            return False
        reader = self.members()
        return reader.done or self.held >= (MEBIBYTE if reader.model is not None else within)

    def replace(self, parts: Iterable[bytes]) -> None:
        """Hold `parts` instead of all that came so far. Raises what `arrived` does."""
        if self._members is not None:
            self.members()  # it goes on behind the new parts
        whole = self.whole
        self.release()
        self.kept = True
        self.received = 0
        for part in parts:
            self.arrived(part, whole=whole, keep=True)
        if self._members is not None:
            self._parts_read = len(self.parts)

    def charge(self, budget: BufferBudget) -> None:
        """Count what is held, and what is still to come, in another budget. Raises BufferFull."""
        if self.held and budget is not self._budget:
            budget.take(self.held)
            self._budget.give(self.held)
        self._budget = budget

    def let_go(self) -> list[bytes]:
        """The parts, which are not kept for a second time. They count until `release`, since the connection
        to the backend holds what that does not take."""
        parts, self.parts = self.parts, []
        self._parts_read = 0
        self.kept = False
        return parts

    def release(self) -> None:
        """Nothing of the body is held any more: give its share of the budget back. Idempotent."""
        if self.held:
            self._budget.give(self.held)
            self.held = self._parts_read = 0
            self.parts = []
            self.kept = False


class BodyDeadline:
    """Time allowed for a body: `seconds` for the first MiB, and again for each further one.

    While the gateway itself keeps the client from sending (`paused`), the time does not count.
    """

    __slots__ = ("_loop", "_mark", "_on_expired", "_paused", "_seconds", "_timer")

    def __init__(
        self, loop: asyncio.AbstractEventLoop, *, seconds: float, on_expired: Callable[[], None]
    ) -> None:
        self._loop = loop
        self._seconds = seconds
        self._on_expired = on_expired
        self._mark = 1
        self._paused = False
        self._timer: asyncio.TimerHandle | None = None
        self._arm()

    def progressed(self, received: int, *, whole: bool) -> None:
        """Tell how many bytes came so far, and whether that is all."""
        if whole:
            self.cancel()
        elif received >= self._mark * MEBIBYTE:
            self._mark = received // MEBIBYTE + 1
            if not self._paused:
                self._arm()

    def pause(self) -> None:
        """The client is not being read."""
        self._paused = True
        self.cancel()

    def resume(self) -> None:
        """The client is being read again; it gets the full time anew."""
        if self._paused:
            self._paused = False
            self._arm()

    def cancel(self) -> None:
        """The body is whole, or no longer needed."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _arm(self) -> None:
        self.cancel()
        self._timer = self._loop.call_later(self._seconds, self._on_expired)
