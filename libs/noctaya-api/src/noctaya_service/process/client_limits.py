"""Bounds on what all HTTP clients together may hold in a process before any key is checked.

A server that refuses newcomers when it is full lets a flood lock out probes and good clients. These limits
close the connections that hold the most, or have waited longest, instead.
"""

from __future__ import annotations

import logging
import resource
import socket
import time
from asyncio import Transport
from collections.abc import Iterable
from typing import Final, Literal, Protocol

MIB: Final = 1024 * 1024
MAX_HEADERS: Final = 256
"""Header lines of one message, and likewise its trailers."""
HEADER_OVERHEAD: Final = 160
"""Bytes that Python needs for a parsed header besides its text."""
REQUEST_OVERHEAD: Final = 4096
"""Bytes of the objects of a parsed request that waits behind another."""
SPARED_READERS: Final = 4
"""The newest unread answers are kept whatever their size: one page of metrics may exceed the limit."""
_LOG_INTERVAL: Final = 60.0

Awaited = Literal["head", "body"]

logger = logging.getLogger("noctaya_api._shared.process.client_limits")  # log filters know this name


class Connection(Protocol):
    """A client's connection, as the limits see it."""

    transport: Transport

    @property
    def awaited(self) -> Awaited | None:
        """What the server waits for from the client; None while it works for it."""

    def evict(self) -> None:
        """Cut the connection and free its buffers now, not in the event loop's next turn."""


class _Usage:
    """Bytes by connection, oldest first, and their sum."""

    def __init__(self) -> None:
        self.sizes: dict[Connection, int] = {}
        self.total = 0

    def set(self, connection: Connection, size: int) -> None:
        self.total += size - self.sizes.get(connection, 0)
        if size:
            self.sizes[connection] = size
        else:
            self.sizes.pop(connection, None)


class ClientLimits:
    """The limits that the servers of one process share.

    Args:
        waiting: connections that may wait for a head, and as many for a body.
        input_bytes: unfinished and pipelined requests together.
        unread_bytes: the server's own answers that clients have not read, together.
    """

    def __init__(self, *, waiting: int, input_bytes: int, unread_bytes: int) -> None:
        self.waiting = waiting
        self.input_bytes = input_bytes
        self.unread_bytes = unread_bytes
        self._open: dict[Connection, None] = {}
        self._input = _Usage()
        self._unread = _Usage()
        self._arrivals = 0
        self._next_log = 0.0

    def opened(self, connection: Connection) -> None:
        """Count a new connection; if too many wait for their client, close the oldest."""
        self._open[connection] = None
        self._arrivals += 1
        limit = self._waiting_limit()
        # Closing an eighth at a time spreads the cost of looking at all connections.
        batch = limit // 8
        if len(self._open) <= limit or self._arrivals < batch:
            return
        self._arrivals = 0
        for awaited in ("head", "body"):
            waiting = [each for each in self._open if each.awaited == awaited]
            self._evict(waiting[: max(0, len(waiting) - limit + batch)], "waiting connections")

    def closed(self, connection: Connection) -> None:
        """Forget a connection; may be called twice."""
        self._open.pop(connection, None)
        self._input.set(connection, 0)
        self._unread.set(connection, 0)

    def hold_input(self, connection: Connection, size: int) -> None:
        """Record the bytes of input that a connection holds now; past the limit, close the largest."""
        if connection not in self._open:
            return
        usage = self._input
        usage.set(connection, size)
        if usage.total > self.input_bytes:
            largest = sorted(usage.sizes, key=usage.sizes.__getitem__, reverse=True)
            target = self.input_bytes * 3 // 4
            self._evict((each for each in largest if usage.total > target), "unfinished requests")

    def hold_unread(self, connection: Connection) -> bool:
        """Record what is left to send of an answer just written; past the limit, close the oldest.

        The transport's high-water mark must have been 0 for the write. Otherwise uvloop keeps small writes
        until the end of the loop's turn, and `resume_writing` does not mean that all is sent.

        Returns:
            Whether anything is left.
        """
        transport = connection.transport
        if connection not in self._open or not (size := transport.get_write_buffer_size()):
            return False
        usage = self._unread
        usage.set(connection, size + _kernel_buffer(transport))
        if usage.total > self.unread_bytes:
            oldest = list(usage.sizes)[:-SPARED_READERS]
            self._evict((each for each in oldest if usage.total > self.unread_bytes), "unread answers")
        return True

    def all_read(self, connection: Connection) -> None:
        """Undo `hold_unread`."""
        self._unread.set(connection, 0)

    def _waiting_limit(self) -> int:
        """Leaves file descriptors for newcomers; some container runtimes give a process only 1,024."""
        files = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
        return self.waiting if files == resource.RLIM_INFINITY else min(self.waiting, files * 3 // 4)

    def _evict(self, connections: Iterable[Connection], what: str) -> None:
        for connection in connections:
            self.closed(connection)
            connection.evict()
            if (now := time.monotonic()) >= self._next_log:
                self._next_log = now + _LOG_INTERVAL
                logger.warning("connections are closed to stay within a limit", extra={"limit": what})


def head_size(target: bytes, headers: Iterable[tuple[bytes, bytes]]) -> int:
    """Bytes of memory for a parsed head, whose text is kept both raw and prepared."""
    return 2 * len(target) + sum(2 * (len(name) + len(value)) + HEADER_OVERHEAD for name, value in headers)


def _kernel_buffer(transport: Transport) -> int:
    """The socket's send buffer, which is full by now and counts against the container's memory."""
    sock = transport.get_extra_info("socket")
    return 0 if sock is None else int(sock.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF))
