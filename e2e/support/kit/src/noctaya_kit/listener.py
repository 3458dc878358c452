"""A listening socket for servers that a test writes itself; nothing of it stays behind."""

import asyncio
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, closing, suppress
from typing import Any

BACKLOG = 1024


class Listener:
    """Runs `serve` for every connection, as a task from the moment it is accepted.

    asyncio's own servers tell nobody of a connection that is being accepted while they close. Its socket is
    collected later, and with warnings as errors that fails whichever test runs then.
    """

    def __init__(self, serve: Callable[[socket.socket], Coroutine[Any, Any, None]]) -> None:
        self._serve = serve
        self._socket: socket.socket | None = None
        self._tasks: set[asyncio.Task[None]] = set()

    def open(self, port: int = 0) -> int:
        """Listen on loopback; returns the port."""
        self._socket = socket.create_server(("127.0.0.1", port), backlog=BACKLOG)
        self._socket.setblocking(False)
        asyncio.get_running_loop().add_reader(self._socket, self._accept, self._socket)
        return int(self._socket.getsockname()[1])

    def close(self) -> None:
        """Connections are refused from now on, open ones live on."""
        if self._socket is not None:
            asyncio.get_running_loop().remove_reader(self._socket)
            self._socket.close()
            self._socket = None

    async def stop(self) -> None:
        """Close, and cancel whatever is served; `serve` closes its connection."""
        self.close()
        await asyncio.sleep(0)  # a task that is cancelled before it began would not close its connection
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    def _accept(self, listening: socket.socket) -> None:
        try:
            accepted, _ = listening.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return
        accepted.setblocking(False)
        task = asyncio.get_running_loop().create_task(self._serve(accepted))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


@asynccontextmanager
async def stream_server(
    serve: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]],
) -> AsyncIterator[int]:
    """`asyncio.start_server` on loopback that closes every connection; gives the port."""

    async def connected(accepted: socket.socket) -> None:
        reader, writer = await asyncio.open_connection(sock=accepted)
        with closing(writer), suppress(ConnectionError, asyncio.IncompleteReadError):
            await serve(reader, writer)

    listener = Listener(connected)
    try:
        yield listener.open()
    finally:
        await listener.stop()
