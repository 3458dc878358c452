"""The response to one request, as the client gets it.

Three kinds of source write it: the gateway itself (errors, local answers), the backend, and the waiting
line (heartbeats). The answer knows how far the response has come and therefore what can still be said:
before the head anything, after the head of an event stream an error event, after any other head nothing -
then only a cut tells the client the truth.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Sequence
from email.utils import formatdate

from noctaya_gateway.backends.response_head import FilteredHead, MalformedResponseError, filter_response_head
from noctaya_gateway.client.conversation import BODILESS, UNKNOWN, Client, Header
from noctaya_gateway.client.dialects import EVENTS, OPENAI, Dialect, dialect_of
from noctaya_gateway.client.frames import TRY_AGAIN_LATER
from noctaya_gateway.client.responses import HEARTBEAT, STREAM_HEADERS, Reply, render_error
from noctaya_gateway.client.wire import lines_of, without
from noctaya_gateway.errors import BackendInterrupted, BackendUnavailable, GatewayError, TurnTimeout
from noctaya_gateway.exchange.coding import Inflater
from noctaya_gateway.exchange.renamed_answer import RenamedAnswer, renamed_answer
from noctaya_gateway.exchange.response_events import ResponseEvents
from noctaya_gateway.exchange.sse import Reframing, closing_error

TAIL = 64
"""Bytes of a stream that are kept at least, to see how it ended; its last event fits in."""

OPENING = 4096
"""Bytes at the start of an answer in which its id is looked for."""

PIECES_PER_TURN = 16
"""Yield to the event loop after inflating this many pieces for a client that keeps up."""


class Answer:
    """The response to one request, from the gateway or a backend.

    `extra` are header lines the gateway adds. `target` is the request's, by which errors get their form.

    Attributes:
        status: the status sent, 0 before a head was.
        sent: body bytes handed to the client.
        tail: the backend's last bytes, if the answer is a stream.
        promised: the gateway itself began a stream before the backend answered.
        begun: a backend's head was taken, so no other backend may answer.
        opening: if set, collects the first bytes of a renamed answer.
        blocked: the client takes no more bytes for now.
    """

    __slots__ = (
        "_client",
        "_events",
        "_head_only",
        "_inflater",
        "_model",
        "_reframing",
        "_renamed",
        "_stream",
        "_target",
        "_trailers",
        "begun",
        "blocked",
        "opening",
        "promised",
        "sent",
        "status",
        "tail",
    )

    def __init__(self, client: Client, head_only: bool, target: bytes = b"") -> None:
        self._client = client
        self._target = target
        self._head_only = head_only
        self.begun = False
        self._stream = b""
        """Content type of the stream on which errors can be said, empty without one."""
        self.tail = b""
        self._events: ResponseEvents | None = None
        self._reframing: Reframing | None = None
        self._inflater: Inflater | None = None
        self._trailers: Sequence[Header] | None = None
        """Set while the backend's response is complete and the rest of it waits for the client."""
        self._model = ""
        self._renamed: RenamedAnswer | None = None
        self.opening: bytes | None = None
        self.status = 0
        self.sent = 0
        self.promised = False
        self.blocked = False

    def outcome(self) -> int:
        """The status to count: the backend's own, also where a promised stream hides it."""
        return self.status if self._reframing is None else self._reframing.status

    @property
    def client_model(self) -> str:
        """The name that was given to `rename`; empty for an answer that keeps the engine's."""
        return self._model

    def rename(self, model: str) -> None:
        """The client calls the model `model`, and shall read that name, whichever the engine answers with."""
        self._model = model

    # By the gateway itself

    def reply(self, reply: Reply, extra: list[bytes]) -> None:
        """Send a complete response, or its body as the last of the JSON lines that were promised."""
        if self.promised and self._stream != EVENTS:
            self._send(reply.body + b"\n")
            self._client.finish()
            return
        self.status = reply.status
        close = any(name == b"connection" for name, _ in reply.headers)
        headers = [header for header in reply.headers if header[0] != b"connection"]
        headers.append((b"date", formatdate(time.time(), usegmt=True).encode()))
        body = b"" if self._head_only else reply.body
        self.sent += len(body)
        self._client.send_own(reply.status, [*lines_of(headers), *extra], body, close=close)

    def fail(self, error: GatewayError, extra: list[bytes]) -> None:
        """Say `error` in the best way that is left."""
        self.release()
        if self.status == 0:
            self.reply(render_error(error, dialect=self._dialect), extra)
        elif self.tellable:
            self._send(closing_error(error, tail=self.tail, dialect=self._dialect, events=self._events))
            # The head announced no close, so the client may send its retry on this connection at once.
            self._client.finish(close=error.closes_connection)
        elif self.status == 101 and isinstance(error, TurnTimeout):
            self._client.close_websocket(TRY_AGAIN_LATER, f"{error.code}: {error.message}")
        else:
            self._client.abort()

    @property
    def _dialect(self) -> Dialect:
        dialect = dialect_of(self._target)
        return dialect if self._stream in (b"", dialect.media) else OPENAI

    @property
    def tellable(self) -> bool:
        """True while an error can still be said: before the head, on an event stream, between JSON lines."""
        if self.status == 0 or not self._stream or self._head_only:
            return self.status == 0
        return self._stream == EVENTS or self.tail[-1:] in (b"", b"\n")

    @property
    def torn(self) -> bool:
        """True when an event stream stops within a line, which no end of one does, or without the last event
        that it must have; some leave out the blank line or even the last line's end after `[DONE]`."""
        tail = self.tail
        if self._stream != EVENTS or tail.endswith(b"[DONE]"):
            return False
        if tail and self._events is not None and not self._events.finished():
            return True
        return tail[-1:] not in (b"", b"\n", b"\r") or self._dialect.last not in tail

    @property
    def awaits_events(self) -> bool:
        """True while no byte of a promised stream or an event stream has come, and none of another answer."""
        return not self.tail and (self.status == 0 or self.promised or self._stream == EVENTS)

    def heartbeat(self, extra: list[bytes], comment: bytes = HEARTBEAT) -> None:
        """Send a heartbeat, promising the stream where no head was sent yet; a client that does not read gets
        none. `comment` is one line that clients skip, and nothing after its end."""
        if self.status == 0:
            self.promised = True
            self._stream = self._dialect.media
            self.status = 200
            self._follow_events()
            headers = dict(STREAM_HEADERS) | {b"content-type": self._stream}
            self._client.send_head(200, b"", [*lines_of(list(headers.items())), *extra], UNKNOWN)
        if not self.blocked:
            self._send(comment)

    # By the backend

    def interim(self, status: int, reason: bytes, headers: Sequence[Header]) -> None:
        """Pass a 1xx response on while no head is out."""
        if self.status == 0:
            self._client.send_interim(status, reason, lines_of(headers))

    def begin(  # noqa: PLR0917  keywords are slower
        self,
        status: int,
        reason: bytes,
        headers: Sequence[Header],
        extra: list[bytes],
        owned: Collection[bytes],
        filtered: FilteredHead | None = None,
    ) -> None:
        """Take the backend's head, less the headers `owned` by the gateway; MalformedResponseError when it
        can't be passed on.
        """
        lines, length, stream, coded = filtered or filter_response_head(
            status, headers, head_only=self._head_only
        )
        if owned:
            lines = without(lines, owned)
        self.begun = True
        if self.promised:
            if coded:
                self._inflater = Inflater(headers)
            if not (200 <= status < 300 and (stream or self._stream != EVENTS)):
                self._reframing = Reframing(status, self._dialect)
            if self._model:
                self._renamed = renamed_answer(self._model, EVENTS)
            return
        self.status = status
        if length == UNKNOWN and not coded:
            self._stream = EVENTS if stream else self._lines(headers)
            self._follow_events()
        if self._model and not coded and length != BODILESS:
            content_type = next((value for name, value in headers if name.lower() == b"content-type"), b"")
            self._renamed = renamed_answer(self._model, content_type)
            if self._renamed is not None:
                lines, length = without(lines, (b"content-length",)), UNKNOWN
        lines += extra
        self._client.send_head(status, reason, lines, length)

    def _follow_events(self) -> None:
        if self._stream == EVENTS and b"/responses" in self._target and self._dialect.response_failed:
            self._events = ResponseEvents(self._model)

    def _lines(self, headers: Sequence[Header]) -> bytes:
        """The content type of JSON lines, if the answer has it and the client knows errors there."""
        media = dialect_of(self._target).media
        lines = any(name.lower() == b"content-type" and value.startswith(media) for name, value in headers)
        return media if lines and media != EVENTS else b""

    def lost(self, reason: str) -> GatewayError:
        """What it is when the backend breaks off now: before its answer or in the middle of it."""
        return BackendInterrupted(reason) if self.begun else BackendUnavailable(reason)

    def switch(self, reason: bytes, headers: Sequence[Header], extra: list[bytes]) -> None:
        """The backend switched protocols; what follows are raw bytes."""
        self.status = 101
        self._client.send_head(101, reason, [*lines_of(headers), *extra], UNKNOWN)
        self._client.flush()

    def data(self, data: bytes, inflated: bool = False) -> None:
        """Body bytes of the backend; MalformedResponseError when they can't be decoded."""
        if self._inflater is not None and not inflated:
            self._inflater.feed(data)
            self._inflate()
            return
        if self._reframing is not None:
            self._reframing.add(data)
            return
        if self._stream:
            self.tail = data if len(data) >= TAIL else (self.tail + data)[-TAIL:]
            if self._events is not None:
                self._events.feed(data)
        if self._renamed is not None:
            if self.opening is not None and len(self.opening) < OPENING:
                self.opening += data[:OPENING]
            if not (data := self._renamed.feed(data)):
                return
        self.sent += len(data)
        self._client.send_body(data)

    def _inflate(self) -> None:
        """Pass on what was fed, as far as the client takes it."""
        pieces = 0
        while (inflater := self._inflater) is not None and not (self.blocked and self._reframing is None):
            if not (piece := inflater.read()):
                return
            self.data(piece, inflated=True)
            pieces += 1
            if self._reframing is not None:
                if self._reframing.overflowed:
                    self._inflater = None  # the rest is dropped, so it need not be inflated
            elif pieces == PIECES_PER_TURN:
                self._client.yield_turn()

    def flush(self) -> None:
        """The backend has nothing more just now."""
        self._client.flush()

    def end(self, trailers: Sequence[Header]) -> None:
        """The backend's response is complete."""
        if self.blocked and self.promised:
            self._trailers = trailers
            return
        reframing = self._reframing
        rest = b"" if reframing is None else reframing.events(self._events)
        if self._renamed is not None:
            rest = self._renamed.feed(rest) + self._renamed.end()
        if self._events is not None:
            rest += self._events.missing_failure()
        if rest:
            self._send(rest)
        if reframing is not None:
            if self.blocked:  # the document counts until the client has read it
                self._trailers = trailers
                return
            reframing.release()
        self._client.finish(trailers)

    def drained(self) -> None:
        """The client caught up: go on with what waited for that. Raises MalformedResponseError as `data`,
        unless the backend's response is complete already."""
        self.blocked = False
        trailers, self._trailers = self._trailers, None
        try:
            self._inflate()
        except MalformedResponseError as fault:
            if trailers is None:
                raise
            self.fail(fault.for_client(), [])
            return
        if trailers is not None:
            self.end(trailers)

    def release(self) -> None:
        """Nothing more of the backend's response will be sent: free what is kept of it."""
        self._inflater = self._trailers = None
        if self._reframing is not None:
            self._reframing.release()

    def _send(self, data: bytes) -> None:
        self.sent += len(data)
        self._client.send_body(data)
