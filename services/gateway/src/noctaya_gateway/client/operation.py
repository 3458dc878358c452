"""A request to one of the gateway's own paths.

It is handed to the ASGI application with uvicorn's own request cycle, so that operational endpoints behave
as on any uvicorn server. The connection treats it like an exchange: it waits for its turn when requests are
pipelined, learns when the client leaves, and says when it is done.
"""

from __future__ import annotations

import asyncio
import logging
import urllib.parse
from typing import Any, Final, Protocol

from noctaya_service.process._bounded_protocol import abandon
from uvicorn.protocols.http.flow_control import FlowControl
from uvicorn.protocols.http.httptools_impl import RequestResponseCycle
from uvicorn.server import ServerState

from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import GatewayError

PATHS = frozenset(
    (
        b"/healthz",
        b"/readyz",
        b"/metrics",
        b"/noctaya/queue",
        b"/noctaya/activations",
        b"/noctaya/activity",
        b"/noctaya/services",
        b"/noctaya/usage",
        b"/noctaya/openapi.json",
    )
)
"""Exact paths that are the gateway's own; anything else belongs to the backend."""
_ENGINE: Final = b"/noctaya/engine"
_ENGINE_METRICS: Final = _ENGINE + b"/metrics"
"""Stands for an engine's `/metrics`, since that path is the gateway's own."""


def is_operation(request: Request, hides_metrics: bool) -> bool:
    """True for one of the gateway's own paths, and for that of an engine's metrics if it is hidden."""
    path = request.path
    return path in PATHS or (hides_metrics and path == _ENGINE_METRICS)


def engine_target(request: Request) -> bytes:
    """Return the target that a request has for its engine."""
    return request.target.removeprefix(_ENGINE) if request.path == _ENGINE_METRICS else request.target


class Connection(Protocol):
    """What an operation needs of the connection it came on, which is one of uvicorn's."""

    transport: asyncio.Transport
    logger: logging.Logger
    access_logger: logging.Logger
    server_state: ServerState
    app_state: dict[str, Any]
    root_path: str
    server: tuple[str, int | None] | None
    client: tuple[str, int] | None

    @property
    def asgi_version(self) -> str:
        """Of the interface that the application has."""

    @property
    def scheme(self) -> str | None:
        """http or https."""

    def run_cycle(self, cycle: RequestResponseCycle) -> None:
        """Start the application's task."""

    def operation_done(self, operation: Operation) -> None:
        """The response is sent."""

    def abort(self) -> None:
        """Cut the connection."""


class Operation:
    """One request to the gateway's own ASGI application."""

    def __init__(self, connection: Connection, request: Request) -> None:
        self.request = request
        self._connection = connection
        path, _, query = request.target.partition(b"?")
        self._cycle = RequestResponseCycle(
            scope=self._scope(path, query),  # type: ignore[arg-type]
            transport=connection.transport,
            flow=FlowControl(connection.transport),
            logger=connection.logger,
            access_logger=connection.access_logger,
            access_log=False,
            default_headers=[*connection.server_state.default_headers, (b"x-request-id", request.request_id)],
            message_event=asyncio.Event(),
            expect_100_continue=request.expects_continue,
            keep_alive=request.http11 and request.keep_alive,
            on_response=self._responded,
        )

    @property
    def keep_alive(self) -> bool:
        """False when the cycle closes the connection itself."""
        return self._cycle.keep_alive

    def begin(self) -> None:
        """Start the application's task."""
        self._connection.run_cycle(self._cycle)

    def body_arrived(self, data: bytes, whole: bool) -> None:
        """Drop body bytes: no operational endpoint takes any."""
        self._cycle.more_body = not whole
        self._cycle.message_event.set()

    def failed(self, error: GatewayError) -> None:
        """The request can't be read on."""
        self._connection.logger.info("request to an own path refused: %s", error.message)
        self.client_gone()
        self._connection.abort()

    def client_gone(self) -> None:
        """The client left."""
        abandon(self._cycle)
        self.request = Request(b"GET", b"/", [], notable=())  # the task would keep a large head alive

    def client_blocked(self) -> None:
        """The client reads slowly. The answer is written all the same; the connection bounds it."""

    def client_drained(self) -> None:
        """The client caught up."""

    def _responded(self) -> None:
        self._connection.operation_done(self)

    def _scope(self, path: bytes, query: bytes) -> dict[str, Any]:
        request, connection = self.request, self._connection
        return {
            "type": "http",
            "asgi": {"version": connection.asgi_version, "spec_version": "2.3"},
            "http_version": "1.1" if request.http11 else "1.0",
            "server": connection.server,
            "client": connection.client,
            "scheme": connection.scheme,
            "root_path": connection.root_path,
            "method": request.method.decode("ascii"),
            "path": urllib.parse.unquote(path.decode("ascii")),
            "raw_path": path,
            "query_string": query,
            "headers": [(name.lower(), value) for name, value in request.headers],
            "state": connection.app_state.copy(),
        }
