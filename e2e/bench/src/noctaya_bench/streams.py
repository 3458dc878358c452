"""Many event streams in one loop: every token counted, every end checked.

asyncio's protocols and httptools' parser, because a client that allocates for each chunk would need more CPU
than the proxies that it loads.
"""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Callable
from typing import Final, Self, cast

import httptools
from noctaya_kit import eventually

AT_ONCE: Final = 64


class Stream(asyncio.Protocol):
    def __init__(self, load: Streams, request: bytes) -> None:
        self._load = load
        self._request = request
        self._parser = httptools.HttpResponseParser(self)
        self._line = b""
        self._failed = False
        self._transport: asyncio.Transport
        self.first_token_at = 0.0
        self.ended = False
        self.whole = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._transport.write(self._request)

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def connection_lost(self, exc: Exception | None) -> None:
        self.ended = True

    def on_body(self, body: bytes) -> None:
        """A line may be cut anywhere."""
        lines, newline, self._line = (self._line + body).rpartition(b"\n")
        if not newline:
            return
        tokens = lines.count(b"data: {")
        if tokens and not self.first_token_at:
            self.first_token_at = time.monotonic()
        self._load.tokens += tokens
        self._failed |= b'data: {"error"' in lines
        self.whole |= b"data: [DONE]" in lines and self._parser.get_status_code() == 200 and not self._failed

    def on_message_complete(self) -> None:
        self.leave()

    def leave(self) -> None:
        """Close the connection, whatever the server still has to say."""
        self.ended = True
        self._transport.abort()


class Streams:
    """Streams of the same request to one port; a context manager that leaves those which have not ended."""

    def __init__(self, port: int, request: bytes) -> None:
        self._port = port
        self._request = request
        self.all: list[Stream] = []
        self.tokens = 0

    @property
    def cut(self) -> int:
        """Streams without `[DONE]`, with an error, or with another status than 200."""
        return sum(not stream.whole for stream in self.all)

    async def open(self, count: int, *, over: float = 0.0) -> None:
        """Open so many, a few at a time; each waits up to `over` seconds, so that their tokens don't come
        together and a proxy gains nothing by taking many at once."""
        limit = asyncio.Semaphore(AT_ONCE)

        async def connect() -> None:
            await asyncio.sleep(random.random() * over)
            async with limit:
                loop = asyncio.get_running_loop()
                _, stream = await loop.create_connection(
                    lambda: Stream(self, self._request), "127.0.0.1", self._port
                )
                self.all.append(stream)

        await asyncio.gather(*(connect() for _ in range(count)))

    async def until(self, holds: Callable[[Stream], object]) -> None:
        await eventually(lambda: all(map(holds, self.all)), what="every stream", every=0.01)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for stream in self.all:
            stream.leave()
        await asyncio.sleep(0)
