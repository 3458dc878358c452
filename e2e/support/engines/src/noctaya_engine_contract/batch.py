"""A batch job with a connection for each running request, and a chat beside it."""

import asyncio
import json
from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any

import httpx


class Batch:
    """Sends completions to the gateway at `url`, and counts their statuses."""

    def __init__(self, url: httpx.URL, key: str) -> None:
        self._url = url
        self._key = key
        self.statuses = Counter[int]()

    async def send(self, bodies: Iterable[Mapping[str, Any]], *, connections: int) -> None:
        """Send all of `bodies`, so many at a time."""
        left = iter(bodies)

        async def work() -> None:
            for body in left:
                status = await self._post("/v1/completions", self._key, body)
                self.statuses[status] += 1

        await asyncio.gather(*(work() for _ in range(connections)))

    async def answers_before_chat(self, key: str, model: str) -> int:
        """Ask for one token with another key, and count the batch's answers that come meanwhile."""
        before = self.statuses.total()
        body = {"model": model, "messages": [{"role": "user", "content": "Hello"}], "max_tokens": 1}
        assert await self._post("/v1/chat/completions", key, body) == 200
        return self.statuses.total() - before

    async def _post(self, path: str, key: str, body: Mapping[str, Any]) -> int:
        # The pool of httpx is slow with hundreds of connections.
        content = json.dumps(body)
        reader, writer = await asyncio.open_connection(self._url.host, self._url.port)
        try:
            writer.write(
                f"POST {path} HTTP/1.1\r\nHost: {self._url.netloc.decode()}\r\nConnection: close\r\n"
                f"Authorization: Bearer {key}\r\nContent-Type: application/json\r\n"
                f"Content-Length: {len(content)}\r\n\r\n{content}".encode()
            )
            return int((await reader.read()).split()[1])
        finally:
            writer.close()
