"""How a client's connection and the way of its request speak with each other.

A connection gets a `Conversation` for each request from a `Dispatcher` and reports to it what the client
does. The response goes back through `Client`. All calls are synchronous and never fail: the conversation
hears of a client that left by `client_gone`, and until then writing to it has no effect that matters. The
conversation says what to send; how a body of unknown length is delimited (chunks, or the end of the
connection for HTTP/1.0) is the connection's business.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from typing import Protocol

from noctaya_gateway.client.outbox import Outbox
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import GatewayError

Header = tuple[bytes, bytes]

UNKNOWN = -1
"""Body length that only its end will tell."""

BODILESS = -2
"""No body follows the head, whatever its headers say: HEAD, 204, 304."""


class Client(Protocol):
    """The client's side of one request."""

    def belongs_to(self, service: str, ends: bool) -> None:
        """The request is for this one of several services; if it `ends`, so does the connection after the
        answer."""

    def send_continue(self) -> None:
        """Ask for the body that the client holds back (100 Continue)."""

    def send_interim(self, status: int, reason: bytes, lines: list[bytes]) -> None:
        """Pass an interim response on; nothing happens for a client that can't take one."""

    def send_head(
        self, status: int, reason: bytes, lines: list[bytes], length: int, close: bool = False
    ) -> None:
        """Start the response; it may leave together with the first body bytes, at the latest with `flush`.

        `lines` are the headers, without line ends. `length` is the number
        of body bytes, which the headers announce too, or UNKNOWN, or BODILESS. With `close` the connection
        ends after this response, and the head says so.
        """

    def send_body(self, data: bytes) -> None:
        """Send body bytes, not empty."""

    def flush(self) -> None:
        """Let everything go that was handed over so far."""

    def finish(self, trailers: Sequence[Header] = (), close: bool = False) -> None:
        """The response is complete; with `close` the connection ends after it."""

    def send_own(self, status: int, lines: list[bytes], body: bytes, *, close: bool) -> None:
        """Send a whole response that the gateway made itself; the arguments are those of `send_head`."""

    def yield_turn(self) -> None:
        """Let other connections work: the conversation hears `client_blocked` now, `client_drained` soon."""

    def abort(self) -> None:
        """Cut the connection so that the client sees a truncated response."""

    def close_websocket(self, code: int, reason: str) -> None:
        """End a WebSocket with a close frame; cut the connection if none fits in."""

    def pause_reading(self) -> None:
        """Take no more body bytes from the client for now."""

    def resume_reading(self) -> None:
        """Undo `pause_reading`."""


class Conversation(Protocol):
    """What goes on for one request."""

    request: Request

    def begin(self) -> None:
        """The head is complete and it is this request's turn."""

    def body_arrived(self, data: bytes, whole: bool) -> None:
        """Body bytes, possibly none."""

    def failed(self, error: GatewayError) -> None:
        """The rest of the request can't be read."""

    def client_gone(self) -> None:
        """The connection is gone."""

    def client_blocked(self) -> None:
        """The client reads slowly."""

    def client_drained(self) -> None:
        """The client caught up."""


class ModelConversation(Conversation, Protocol):
    """One with a model server, which may agree to speak another protocol."""

    def tunnelled(self, data: bytes) -> None:
        """Bytes of the client after that."""


class Dispatcher(Protocol):
    """Where the requests of a listening address go."""

    loop: asyncio.AbstractEventLoop
    outbox: Outbox
    hides_metrics: bool
    """Whether clients may read no metrics, not even those of an engine."""

    @property
    def notable(self) -> Collection[bytes]:
        """Lower-case names of request headers that are not simply passed on."""

    def is_draining(self) -> bool:
        """Connections end after the response under way."""

    def open(self, client: Client, request: Request) -> ModelConversation:
        """Something for `request`; nothing happens before its `begin`."""
