"""An event loop whose clock skips all waiting, and whose connections stay in memory."""

from __future__ import annotations

import asyncio
import selectors
from collections import deque
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

ProtocolFactory = Callable[[], asyncio.Protocol]


class _Clock(selectors.SelectSelector):
    now = 1000.0

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        if timeout is None:
            raise RuntimeError("all tasks wait, and no timer is left")
        self.now += timeout + 1e-7  # no two turns of a real loop have the same time
        return []


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self._clock = _Clock()
        self._listeners: dict[int, ProtocolFactory] = {}
        super().__init__(self._clock)

    def time(self) -> float:
        return self._clock.now

    async def create_server(  # type: ignore[override]
        self, factory: ProtocolFactory, host: str = "", port: int = 0, *, sock: Any = None, **_: object
    ) -> Any:
        self._listeners[sock.getsockname()[1] if sock else port] = factory
        return Mock(asyncio.Server)

    async def create_connection(  # type: ignore[override]
        self, factory: ProtocolFactory, host: str, port: int, **_: object
    ) -> tuple[asyncio.Transport, asyncio.Protocol]:
        if port not in self._listeners:
            raise ConnectionRefusedError(f"nothing listens on port {port}")
        client, server = _End(factory(), host, port), _End(self._listeners[port](), host, port)
        client.peer, server.peer = server, client
        server.protocol.connection_made(server)
        client.protocol.connection_made(client)
        return client, client.protocol


class _End(asyncio.Transport):
    """One end of a connection with endless buffers."""

    peer: _End

    def __init__(self, protocol: asyncio.Protocol, host: str, port: int) -> None:
        super().__init__({"peername": (host, port), "sockname": (host, port)})
        self.protocol = protocol
        self._loop = asyncio.get_running_loop()
        self._unread: deque[bytes] = deque()
        self._is_paused = False
        self._is_closed = False

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if data and not self._is_closed:
            self.peer.receive(bytes(data))

    def receive(self, data: bytes) -> None:
        """Take the peer's data. No data means that the peer has closed."""
        self._unread.append(data)
        self._loop.call_soon(self._deliver)

    def _deliver(self) -> None:
        while self._unread and not self._is_paused and not self._is_closed:
            if data := self._unread.popleft():
                self.protocol.data_received(data)
            elif not self.protocol.eof_received():
                self.close()

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        self._is_paused = False
        self._loop.call_soon(self._deliver)

    def close(self) -> None:
        if not self._is_closed:
            self._is_closed = True
            self.peer.receive(b"")
            self._loop.call_soon(self.protocol.connection_lost, None)

    def abort(self) -> None:
        self.close()

    def is_closing(self) -> bool:
        return self._is_closed

    def can_write_eof(self) -> bool:
        return False

    def get_write_buffer_size(self) -> int:
        return 0

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        pass
