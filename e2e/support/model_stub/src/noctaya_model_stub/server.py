"""The stub's listener, and the routes by which tests control it."""

import asyncio
import time
from dataclasses import replace
from typing import Any, Self

from .connection import Connection, Request, Response
from .device import Allocation
from .families import family_of
from .families.management import management_of
from .families.plain import CHAT, json_object
from .generator import Generator
from .replies import last_on_connection
from .settings import BadInput, Settings

__all__ = ["CHAT", "Stub"]

BACKLOG = 16384  # a gateway releases thousands of held requests at once
ACCEPT_TURNS = 3  # of the event loop, until asyncio has accepted a connection
HANG_POLL = 0.05


class Stub(Generator):
    """Listens as an async context manager. Leaving it cuts running requests, as engines do."""

    def __init__(self, settings: Settings | None = None, allocation: Allocation | None = None) -> None:
        super().__init__(settings or Settings(), allocation)
        self._family = family_of(self)
        self._management = management_of(self._family)
        self._connections: set[Connection] = set()

    async def __aenter__(self) -> Self:
        def connect() -> Connection:
            return Connection(self._respond, self._connections, self._client_left)

        listen = asyncio.get_running_loop().create_server
        self._server = await listen(connect, self.settings.host, self.settings.port, backlog=BACKLOG)
        self.port: int = self._server.sockets[0].getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self._stop_listening()
        await self._management.sleep.close()
        while self._connections:
            for connection in self._connections:
                connection.abort()
            await asyncio.sleep(0)

    async def hang(self) -> None:
        """As vLLM after its time to drain: leave running requests open, silent, until their clients go."""
        self.stalled = True
        await self._stop_listening()
        while self.running:
            for connection in self._connections:
                connection.close_if_idle()
            await asyncio.sleep(HANG_POLL)

    async def _stop_listening(self) -> None:
        # A server that closes while it accepts a connection leaks that connection.
        for listener in self._server.sockets or ():
            asyncio.get_running_loop().remove_reader(listener.fileno())
        for _ in range(ACCEPT_TURNS):
            await asyncio.sleep(0)
        self._server.close()
        await self._family.close()

    def _client_left(self) -> None:
        self.latest["leftAt"] = time.monotonic()

    def _respond(self, request: Request) -> Response:
        try:
            match request.method, request.path:
                case "GET", "/metrics":
                    return self.replies.text(200, self._metrics(), "text/plain; version=0.0.4")
                case "POST", "/control":
                    state = self._control(json_object(request) if request.body else {})
                    # The API server's proxy would stay connected, and the preStop hook waits for all clients.
                    return last_on_connection(self.replies.json(200, state))
        except BadInput as error:
            return self._family.refuse(request, error)
        return self._management.respond(request)

    def _metrics(self) -> str:
        series = [
            *self._family.metrics(),
            ("gauge", "stub_peak_requests", self.peak),
            ("counter", "stub_completed_requests_total", self.completed),
            ("counter", "stub_broken_requests_total", self.broken),
        ]
        lines = []
        for kind, sample, value in series:
            name, *own = sample.split()
            labels = ",".join((f'model_name="{self.settings.model}"', *own))
            lines.append(f"# TYPE {name} {kind}\n{name}{{{labels}}} {value}\n")
        return "".join(lines)

    def _control(self, changes: dict[str, Any]) -> dict[str, object]:
        changed = replace(self.behaviour)  # a copy, so that a bad field changes nothing
        for name, value in changes.items():
            changed.set(name, value)
        self.behaviour = changed
        fields = ("healthy", "asked", "running", "waiting", "peak", "completed", "broken")
        return {"pod": self.settings.pod, **self.latest} | {name: getattr(self, name) for name in fields}
