"""The real gateway in virtual time, from its router to its connections, without a socket.

Only the two ends are stand-ins: the clients, and model servers that stream an answer for a fixed time. No
replica is probed, so the caller says when a replica is ready.
"""

from __future__ import annotations

import asyncio
import json
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any, Final, cast
from unittest.mock import Mock

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.pool import UpstreamPool
from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.client.conversation import Client
from noctaya_gateway.client.request import Request
from noctaya_gateway.client.wire import chunk
from noctaya_gateway.documents.contents import Added
from noctaya_gateway.documents.document import ServiceDocument
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.routing.router import RoutingDispatcher
from noctaya_gateway.routing.table import ServiceTable, model_names
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings

from .request import CHAT

ANSWER_SECONDS: Final = 8.0
_HEAD: Final = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"
_BEGINNING: Final = _HEAD + chunk(b'data: {"choices":[{"delta":{"content":"Hi"}}]}\n\n', last=False)
_END: Final = chunk(b"data: [DONE]\n\n", last=True)
_BUDGET: Final = 2**28
_FOREVER: Final = 1e9


class VirtualGateway:
    """A shared gateway with a service for each name in `settings`. It takes over the loop's connections."""

    def __init__(self, settings: Mapping[str, Mapping[str, Any]]) -> None:
        self.answers = Counter[str]()
        """The requests that each service's model server has got."""
        self.services: dict[str, Service] = {}
        self._context = _Context(budget=BufferBudget(_BUDGET), max_body=_BUDGET, body_timeout=30)
        self._loop = self._context.loop
        self._loop.create_connection = self._connect  # type: ignore[method-assign,assignment]
        table = ServiceTable(
            ServiceSettings(backend_url="http://unused"),
            timers=self._loop,
            open_service=self._open_service,
            change_service=Mock(),
            folder=Mock(),
            supervisor=Mock(),
        )
        table.apply(
            Added(ServiceDocument(name=name, settings=ServiceSettings(backend_url=f"http://{name}", **given)))
            for name, given in settings.items()
        )
        self._dispatcher = RoutingDispatcher(self._context, table)

    def add_replica(self, name: str) -> None:
        balancer = self.services[name].balancer
        address = Address(name, 80 + len(balancer.addresses))
        balancer.set_addresses([*balancer.addresses, address])
        balancer.mark(address, ready=True)

    def remove_replica(self, name: str) -> None:
        """Remove the newest replica, which still finishes its answers."""
        balancer = self.services[name].balancer
        balancer.set_addresses(sorted(balancer.addresses)[:-1])

    async def ask(self, model: str) -> None:
        """Send a chat request and wait for its whole answer. Raises RuntimeError if the request fails."""
        body = json.dumps({"model": model, "messages": [{"role": "user", "content": "Hello"}]}).encode()
        headers = [(b"Host", b"gateway"), (b"Content-Length", b"%d" % len(body))]
        client = _Client(self._loop.create_future())
        request = Request(b"POST", CHAT.encode(), headers, self._dispatcher.notable)
        conversation = self._dispatcher.open(cast(Client, client), request)
        conversation.begin()
        conversation.body_arrived(body, True)
        await client.ended

    def _open_service(self, document: ServiceDocument) -> Service:
        service = self.services[document.name] = Service(
            document.settings,
            timers=self._loop,
            name=document.name,
            namespace=document.namespace,
            models=model_names(document),
        )
        service.connect(pool=_Pool(idle_seconds=_FOREVER), budget=self._context.budget)
        return service

    async def _connect(
        self, factory: Callable[[], asyncio.Protocol], host: str, *_: object, **__: object
    ) -> tuple[asyncio.Transport, asyncio.Protocol]:
        connection = factory()
        server = _Server(connection, on_request=lambda: self.answers.update([host]))
        connection.connection_made(server)
        return server, connection


class _Context(ProxyContext):
    """Leaves out the periodic checks for silent engines, which would take most of a simulation's time."""

    def _look_for_stalls(self) -> None:
        pass

    def _look_again(self) -> None:
        pass


class _Pool(UpstreamPool):
    """Leaves out the periodic check for silent connections, for the same reason."""

    def _watch_silence(self) -> None:
        pass


class _Server(asyncio.Transport):
    """A connection to a model server. The gateway writes a small request in one piece."""

    def __init__(self, connection: asyncio.Protocol, *, on_request: Callable[[], None]) -> None:
        super().__init__()
        self._connection, self._on_request = connection, on_request
        self._closed = False

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self._on_request()
        loop = asyncio.get_running_loop()
        loop.call_soon(self._connection.data_received, _BEGINNING)
        loop.call_later(ANSWER_SECONDS, self._connection.data_received, _END)

    def is_closing(self) -> bool:
        return self._closed

    def abort(self) -> None:
        if not self._closed:
            self._closed = True
            asyncio.get_running_loop().call_soon(self._connection.connection_lost, None)


class _Client:
    """A client that only notes how its request ends."""

    def __init__(self, ended: asyncio.Future[None]) -> None:
        self.ended = ended

    def finish(self, *_: object, **__: object) -> None:
        self.ended.set_result(None)

    def send_own(self, status: int, lines: list[bytes], body: bytes, *, close: bool) -> None:
        self.ended.set_exception(RuntimeError(f"the gateway answered {status}: {body.decode()}"))

    def abort(self) -> None:
        self.ended.set_exception(RuntimeError("the gateway cut an answer"))

    def _ignore(self, *_: object, **__: object) -> None:
        pass

    belongs_to = send_head = send_body = flush = pause_reading = resume_reading = _ignore
