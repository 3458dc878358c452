"""uvicorn's httptools protocol with limits, for the servers of probes, metrics and reports.

uvicorn keeps any number of headers, and builds an object for every pipelined request that a client sends.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol, RequestResponseCycle

from noctaya_service.process.client_limits import (
    HEADER_OVERHEAD,
    MAX_HEADERS,
    MIB,
    REQUEST_OVERHEAD,
    Awaited,
    ClientLimits,
    head_size,
)
from noctaya_service.process.head_timeout import HeadTimeout

MAX_PIPELINED: Final = 16
"""Requests that may wait behind the one being answered. The connection ends after the last of them."""


class _StopParsing(Exception):
    """Raised in a parser callback, so that the rest of a read costs nothing."""


class BoundedProtocol(HeadTimeout, HttpToolsProtocol):
    """One client's connection, within the limits that all connections of this class share."""

    limits = ClientLimits(waiting=2048, input_bytes=8 * MIB, unread_bytes=8 * MIB)

    _running: RequestResponseCycle | None = None
    """The request being answered; uvicorn's `cycle` is the one parsed last."""
    _stopped = False

    @property
    def awaited(self) -> Awaited | None:
        """What the server waits for from the client; None while it works for it."""
        if self._running is None:
            return "head"
        return "body" if self._running.more_body else None

    def evict(self) -> None:
        """Cut the connection and free its buffers now."""
        self._abandon_requests()
        self.transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Count the connection."""
        super().connection_made(transport)
        self.transport.set_write_buffer_limits(high=0)
        self.limits.opened(self)

    def connection_lost(self, exc: Exception | None) -> None:
        """Give back what it held."""
        self.limits.closed(self)
        self._abandon_requests()
        self._unset_keepalive_if_required()
        super().connection_lost(exc)

    def handle_websocket_upgrade(self) -> None:
        """The connection belongs to another protocol from now on."""
        self.limits.closed(self)
        super().handle_websocket_upgrade()

    def data_received(self, data: bytes) -> None:
        """Parse the bytes, and count what stays in memory."""
        if self._stopped:
            return
        if self._running is None and self.head_age is None:
            # Blank lines, or the body of a refused request: they end uvicorn's keep-alive timer.
            self.head_age = 0
        super().data_received(data)
        self._count_input()

    def pause_writing(self) -> None:
        """The client is slow to read an answer."""
        super().pause_writing()
        self.limits.hold_unread(self)

    def resume_writing(self) -> None:
        """The client has read what was waiting."""
        super().resume_writing()
        self.limits.all_read(self)

    def on_header(self, name: bytes, value: bytes) -> None:
        """Parser callback, for trailers too."""
        if len(self.headers) >= MAX_HEADERS:
            self._stopped = True
            self._refuse_head()
            raise _StopParsing
        super().on_header(name, value)

    def on_message_begin(self) -> None:
        """Parser callback."""
        if len(self.pipeline) >= MAX_PIPELINED:
            self._stopped = True
            self.cycle.keep_alive = False
            raise _StopParsing
        super().on_message_begin()

    def send_400_response(self, msg: str) -> None:
        """uvicorn's reaction to any error of the parser, which includes `_StopParsing`."""
        if not self._stopped:
            super().send_400_response(msg)

    def _start_asgi_task(self, cycle: RequestResponseCycle, app: Any) -> None:
        self._running = cycle
        super()._start_asgi_task(cycle, app)

    def on_response_complete(self) -> None:
        """Drop the body that the application left."""
        if self._running is not None:
            self._running.body = bytearray()
            self._running = None
        super().on_response_complete()
        self._count_input()

    def _count_input(self) -> None:
        size = self.head_bytes + HEADER_OVERHEAD * len(self.headers or ())
        size += REQUEST_OVERHEAD * len(self.pipeline)
        for cycle in self._cycles():
            scope = cycle.scope
            size += head_size(scope["raw_path"] + scope["query_string"], scope["headers"]) + len(cycle.body)
        self.limits.hold_input(self, size)

    def _cycles(self) -> set[RequestResponseCycle]:
        """The requests that this connection keeps in memory."""
        cycles = (self._running, self.cycle, *(cycle for cycle, _ in self.pipeline))
        return {cycle for cycle in cycles if cycle is not None}

    def _abandon_requests(self) -> None:
        self._stopped = True
        for cycle in self._cycles():
            if not cycle.response_complete:
                abandon(cycle)
        self.pipeline.clear()
        self.url, self.headers = b"", []
        self.parser = self.scope = self.cycle = self._running = None  # type: ignore[assignment]


def abandon(cycle: RequestResponseCycle) -> None:
    """Tell a request that its client is gone, and free its head and body: its task may run much later."""
    cycle.disconnected = True
    cycle.message_event.set()
    cycle.body = bytearray()
    scope = cycle.scope
    scope["headers"], scope["query_string"] = [], b""
    scope["path"], scope["raw_path"] = scope["path"][:256], scope["raw_path"][:256]
