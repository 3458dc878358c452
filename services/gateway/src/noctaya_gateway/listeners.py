"""The HTTP servers of a gateway: one for all of its services, one for each with an address of its own."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Coroutine
from typing import Any

from noctaya_service.process.http_server import HttpServer
from starlette.types import ASGIApp

from noctaya_gateway.client.conversation import Dispatcher
from noctaya_gateway.client.protocol import ModelProtocol
from noctaya_gateway.client.tunnel import tunnel_protocol
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.exchange.exchange import ServiceDispatcher
from noctaya_gateway.keys.web_guard import WebGuard
from noctaya_gateway.services.service import Service
from noctaya_gateway.settings import addresses_overlap

log = logging.getLogger(__name__)

DRAIN = 20.0
"""Seconds that requests have at an address that is taken from its service."""
AGAIN = 0.5
"""Seconds until an address is tried again that was taken: perhaps by a service that is giving it up."""


class Listeners:
    """The gateway's HTTP servers.

    Args:
        context: what all requests share.
        operations: answers the gateway's own paths, at each address.
        main: where the requests of the shared address go.
        listen: the shared address.
        idle_timeout: seconds for which a client's connection may lie idle.
        lame_duck: seconds until clients of a service that leaves connect with another gateway.
        guard: refuses web pages at the services' own addresses; None lets them in.
    """

    def __init__(
        self,
        context: ProxyContext,
        operations: ASGIApp,
        main: Dispatcher,
        *,
        listen: str,
        idle_timeout: float,
        lame_duck: float = 5.0,
        guard: WebGuard | None = None,
    ) -> None:
        self._context = context
        self._operations = operations
        self._idle_timeout = idle_timeout
        self._lame_duck = lame_duck
        self._guard = guard
        self._own: dict[Service, tuple[str, HttpServer]] = {}
        self._tasks: set[asyncio.Task[Any]] = set()
        self._shared = listen
        self.main = self._server(main, listen)

    async def start(self) -> None:
        """Listen at the shared address, once the others do. Raises OSError."""
        await asyncio.gather(*self._tasks)
        await self.main.start()

    def give(self, service: Service, address: str) -> None:
        """Let `service` have `address` for itself; an empty one takes away what it had."""
        if address and addresses_overlap(address, self._shared):
            details = {"llmservice": service.key, "address": address}
            log.error("a service can't have the address of all for itself", extra=details)
            address = ""
        former, server = self._own.get(service, ("", None))
        if address == former:
            return
        if server is not None:
            del self._own[service]
            self._run(server.drain(DRAIN))
        if address:
            server = self._server(ServiceDispatcher(self._context, service, self._guard), address)
            self._own[service] = address, server
            self._run(self._open(service, server))

    def let_go(self, service: Service) -> None:
        """The service moves to another gateway: connections that lie idle after a request for it end soon."""
        self._context.loop.call_later(self._lame_duck, self._end_connections, service)

    def _end_connections(self, service: Service) -> None:
        if service.leaving:
            self.main.end_connections(lambda connection: getattr(connection, "service", "") == service.key)
            if (own := self._own.get(service)) is not None:
                own[1].end_connections(lambda connection: True)

    @property
    def servers(self) -> list[HttpServer]:
        """All that may have connections."""
        return [self.main, *(server for _, server in self._own.values())]

    def close_listeners(self) -> None:
        """Accept no new connection."""
        for server in self.servers:
            server.close_listeners()

    async def settle(self, seconds: float) -> bool:
        """Let requests in flight end; whether all have."""
        return all(await asyncio.gather(*(server.settle(seconds) for server in self.servers)))

    async def drain(self, seconds: float) -> int:
        """Let requests end within `seconds`, then cut the remaining connections and return their number."""
        return sum(await asyncio.gather(*(server.drain(seconds) for server in self.servers)))

    async def _open(self, service: Service, server: HttpServer, attempts: int = 1) -> None:
        try:
            await server.start()
        except OSError as error:
            if attempts == 2:
                details = {"llmservice": service.key, "error": str(error)}
                log.error("a service can't have its own address for now", extra=details)  # noqa: TRY400
            self._context.loop.call_later(AGAIN, self._open_again, service, server, attempts + 1)
            return
        log.info("listening", extra={"listener": service.key, "port": server.port})
        if not self._has(service, server):
            await server.drain(0)

    def _open_again(self, service: Service, server: HttpServer, attempts: int) -> None:
        if self._has(service, server) and not self._context.draining:
            self._run(self._open(service, server, attempts))

    def _has(self, service: Service, server: HttpServer) -> bool:
        """Whether `server` is still the one for the service's own address."""
        return self._own.get(service, ("", None))[1] is server

    def _server(self, dispatcher: Dispatcher, address: str) -> HttpServer:
        return HttpServer(
            self._operations,
            listen=address,
            http=model_protocol(dispatcher, idle_timeout=self._idle_timeout),
            ws=tunnel_protocol(dispatcher),
            # The backend's Date passes through; an answer of our own brings one.
            date_header=False,
        )

    def _run(self, work: Coroutine[Any, Any, Any]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


def model_protocol(dispatcher: Dispatcher, *, idle_timeout: float) -> type[ModelProtocol]:
    """The protocol class for a server whose requests go to `dispatcher`; an idle connection is closed after
    `idle_timeout` seconds."""
    bound = {"dispatcher": dispatcher, "idle_age": min(-1, 10 - math.ceil(idle_timeout))}
    return type("BoundModelProtocol", (ModelProtocol,), bound)
