"""Many event streams in one loop: every token counted, every end checked.

asyncio's protocols and httptools' parser, because a client that allocates for each chunk would need more CPU
than the proxies that it loads.
"""

from __future__ import annotations

import asyncio
import json
import random
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

import httptools
from noctaya_kit import eventually

from .request import CHAT, OLLAMA_CHAT, stream_request


class Stream(asyncio.Protocol):
    """A chat of OpenAI's API, whose answer is server-sent events."""

    path = CHAT

    def __init__(self, tokens: int) -> None:
        self._wanted = tokens
        self._parser = httptools.HttpResponseParser(self)
        self._line = b""
        self._failed = False
        self.first_token_at = 0.0
        self.tokens = 0
        self.ended = False
        self.whole = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self.transport.write(stream_request(self._wanted, self.path))

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def connection_lost(self, exc: Exception | None) -> None:
        self.ended = True

    def on_body(self, body: bytes) -> None:
        """A line may be cut anywhere."""
        lines, _, self._line = (self._line + body).rpartition(b"\n")
        self._read(lines)

    def _read(self, lines: bytes) -> None:
        tokens = lines.count(b"data: {")
        if tokens and not self.first_token_at:
            self.first_token_at = time.monotonic()
        self.tokens += tokens
        self._failed |= b'data: {"error"' in lines
        self.whole |= b"data: [DONE]" in lines and self._parser.get_status_code() == 200 and not self._failed

    def on_message_complete(self) -> None:
        self.transport.abort()


class OllamaStream(Stream):
    """A chat of Ollama's API. It is whole if the stub's tokens came in order, each in its own line."""

    path = OLLAMA_CHAT

    def _read(self, lines: bytes) -> None:
        for line in map(json.loads, filter(bytes.strip, lines.splitlines())):
            if text := line.get("message", {}).get("content"):
                self._failed |= not text.endswith(f"token{self.tokens} ")
                self.tokens += 1
            complete = self.tokens == self._wanted == line.get("eval_count")
            self.whole = line.get("done") is True and complete and not self._failed


@asynccontextmanager
async def open_streams(
    port: int, count: int, tokens: int, over: float = 0.0, kind: type[Stream] = Stream
) -> AsyncIterator[list[Stream]]:
    """The streams start spread `over` so many seconds, so that a proxy can't batch their tokens."""
    loop, connecting = asyncio.get_running_loop(), asyncio.Semaphore(64)
    streams: list[Stream] = []

    async def connect() -> None:
        await asyncio.sleep(random.random() * over)
        async with connecting:
            _, stream = await loop.create_connection(lambda: kind(tokens), "127.0.0.1", port)
            streams.append(stream)

    try:
        await asyncio.gather(*(connect() for _ in range(count)))
        yield streams
    finally:
        for stream in streams:
            stream.transport.abort()


async def count_cut(streams: list[Stream]) -> int:
    """Wait until all have ended; how many lack their end, or have an error or another status than 200."""
    await eventually(lambda: all(stream.ended for stream in streams), what="all streams end", every=0.01)
    return sum(not stream.whole for stream in streams)
