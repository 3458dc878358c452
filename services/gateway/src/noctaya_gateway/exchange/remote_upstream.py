"""The provider's side of an exchange. A failure ends the request at once, since no start would mend it, and
the client learns nothing of the owner's key or account."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from time import monotonic
from typing import TYPE_CHECKING, Final, NamedTuple
from urllib.parse import quote_from_bytes

from noctaya_gateway.backends.remote_pool import why_unreachable
from noctaya_gateway.backends.response_head import FilteredHead
from noctaya_gateway.bodies.refusals import (
    INVALID,
    LeaveOut,
    Remedy,
    for_provider,
    is_lesson,
    is_still_refused,
    with_lessons,
)
from noctaya_gateway.bodies.remote_request import remote_path, remote_request
from noctaya_gateway.client.conversation import Header
from noctaya_gateway.errors import GatewayError, NotTaken, PageNotFound, RequestTooLarge, UseHttp
from noctaya_gateway.exchange.own_answers import stand_in
from noctaya_gateway.exchange.tokens.asked_stream import AskedStream
from noctaya_gateway.exchange.tokens.estimate import SAMPLED_ABOVE, sample_of
from noctaya_gateway.exchange.tokens.request import COMPLETION_PATHS, asking_for_usage
from noctaya_gateway.exchange.upstream import Owner, Upstream
from noctaya_gateway.exchange.variant_choice import with_parameters
from noctaya_gateway.ollama.options import REMOTE
from noctaya_gateway.services.inference import is_responses_socket

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.backends.connection import UpstreamConnection
    from noctaya_gateway.backends.pool import Connecting
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.services.service import Service

LARGEST_ANSWER: Final = 256 * 1024 * 1024
WHOLE_ANSWER_FACTOR: Final = 30
"""Times `stallTimeout` for all of an answer, which may trickle for ever without a stall."""
LONGEST_REFUSAL: Final = 64 * 1024
"""Bytes of a 400 or 422 that are read to find a remedy."""
SHORTEST_SECRET: Final = 16
"""A shorter key, such as `ollama`, may be a word of the answer, and is hidden only in errors."""

_PASSED_HEADERS: Final = frozenset(
    (b"content-type", b"content-length", b"transfer-encoding", b"retry-after", b"retry-after-ms")
)
_NO_USAGE: Final = LeaveOut("stream_options", b'{"include_usage": true}')
"""The lesson of a provider that refuses to be asked for the usage, in the words of `asking_for_usage`."""
_ACCOUNT_REFUSALS: Final = {
    401: "refused the key that is configured for it",
    402: "asks for payment",
    403: "denied access with the key that is configured for it",
    407: "asks for the credentials of a proxy",
}


class KeyMask:
    """Replaces a key with as many asterisks, also where it is split between two reads."""

    def __init__(self, key: bytes) -> None:
        self._spellings = {key, key.replace(b"/", rb"\/"), quote_from_bytes(key, safe="").encode()} - {b""}
        self._longest = max(map(len, self._spellings), default=0)
        self.held = b""
        """The last bytes, with which a key may begin."""

    def hide(self, data: bytes) -> bytes:
        """Mask the keys in a whole text."""
        for spelling in self._spellings:
            data = data.replace(spelling, b"*" * len(spelling))
        return data

    def feed(self, data: bytes) -> bytes:
        """Take the next bytes, and return those that can be sent. No key spans lines, so no event waits."""
        data = self.hide(self.held + data)
        end = max(len(data) - self._longest, data.rfind(b"\n") + 1)
        self.held = data[end:]
        return data[:end]


class _Refusal(NamedTuple):
    """A 400 or 422, which is kept from the client until its text shows whether it has a remedy."""

    status: int
    headers: dict[bytes, bytes]
    text: bytearray


class RemoteUpstream(Upstream):
    """One request to a remote model. It changes neither the client's head nor its body.

    `optional` are the fields that the gateway has written, and leaves out if the provider does not know them.
    """

    def __init__(
        self, owner: Owner, transaction: Transaction, service: Service, optional: Collection[str] = ()
    ) -> None:
        super().__init__(owner, transaction, service)
        assert service.remote is not None
        # A changed document must not send this request, with this key, to another server.
        self._provider, self._pool = service.remote, service.pool
        self._optional = (*optional, _NO_USAGE.name)
        self._path = self._head = self._body = self._key = b""
        self._mask = KeyMask(b"")
        self._connecting: Connecting | None = None
        self._deadline: asyncio.TimerHandle | None = None
        self._is_reused = False
        self._received = 0
        self._refusal: _Refusal | None = None
        self._tried: list[Remedy] = []
        self._lessons: list[Remedy] = []
        """The remedies that have helped so far, and hold for later requests."""

    # The request

    def forward(self, address: Address) -> None:
        """Send the request to the provider, or answer it here if it may not go there."""
        transaction, service = self._transaction, self._service
        request = transaction.request
        try:
            if not (path := remote_path(request)):
                self._answer_here()
                return
            self._write(path)
        except GatewayError as error:
            self._owner.failed(error)
            return
        if transaction.trace is not None:
            transaction.trace.phase("upstream")
        transaction.forwarded_at = monotonic()
        self._address = transaction.address = address
        service.balancer.opened(address)
        seconds = service.settings.stall_timeout * WHOLE_ANSWER_FACTOR
        late = f"did not finish its answer in {seconds:g} seconds"
        self._deadline = transaction.context.loop.call_later(seconds, self._fail, "stall", late)
        self._send(address)

    def _send(self, address: Address) -> None:
        self._transaction.attempts += 1
        connection = self._pool.checkout(address)
        self._is_reused = connection is not None
        if connection is not None:
            self.connected(connection)
        else:
            self._connecting = self._pool.connect(address, self)

    def _answer_here(self) -> None:
        request = self._transaction.request
        if is_responses_socket(request.target, request.upgrade):
            raise UseHttp("A remote model takes no WebSocket.")
        if (reply := stand_in(self._service, request, self._transaction.body, 404)) is None:
            raise PageNotFound(
                f"{self._service.name!r} is a remote model, which takes only requests for inference with "
                "OpenAI's or Ollama's API, such as POST /v1/chat/completions."
            )
        self._owner.reply(reply)

    def _write(self, path: bytes) -> None:
        """Write the request as the provider gets it. Raises its refusal."""
        transaction, service, provider = self._transaction, self._service, self._provider
        held = transaction.body
        if not held.whole or held.received > held.largest_read:
            raise RequestTooLarge(held.largest_read)
        parts = with_parameters(transaction, service, REMOTE)
        lines, body = remote_request(transaction.request, parts, service.names.main)
        asks = service.settings.stream_usage != "never" and _NO_USAGE not in provider.lessons
        if asks and path in COMPLETION_PATHS and (asking := asking_for_usage([body])):
            body, self._asked = asking[0], AskedStream("other", service.balancer.chunk_form(provider.address))
        if provider.lessons and path in COMPLETION_PATHS:
            body = with_lessons(body, provider.lessons, optional=self._optional)
        if held.held > SAMPLED_ABOVE:
            self._sample = sample_of(held.parts, held.held)
        key_lines = service.auth.engine_lines()
        self._key = key_lines[0].rpartition(b" ")[2] if key_lines else b""
        if self._key and path.startswith(b"/messages"):  # Anthropic's API has a header of its own
            lines.append(b"x-api-key: " + self._key)
        top = (b"POST %b%b HTTP/1.1" % (provider.base_path, path), b"Host: " + provider.host)
        self._head = b"\r\n".join((*top, *lines, *key_lines))
        self._path = path
        self._hold_body(body)

    def _hold_body(self, body: bytes) -> None:
        self._drop_body()
        self._service.budget.take(len(body))
        self._body = body

    def connected(self, connection: UpstreamConnection) -> None:
        """Send the request; the pool calls this."""
        self.connection, self._connecting = connection, None
        connection.attach(self, False)
        self.follow_client()
        length = b"\r\nContent-Length: %d\r\n\r\n" % len(self._body)
        connection.send(self._head + length, self._body, last=True)

    def connect_failed(self, error: Exception) -> None:
        """End the request; the pool calls this."""
        self._connecting = None
        self._fail("connect", f"could not be reached: {why_unreachable(error)}", has_run=False)

    def _drop_body(self) -> None:
        self._service.budget.give(len(self._body))
        self._body = b""

    # The response

    def upstream_interim(self, status: int, reason: bytes, headers: list[Header]) -> None:
        """Drop a 1xx."""

    def upstream_switched(self, reason: bytes, headers: list[Header]) -> None:
        """Refuse a 101."""
        del reason, headers
        self._fail("protocol", "switched protocols without being asked to")

    def upstream_head(
        self, status: int, reason: bytes, headers: list[Header], filtered: FilteredHead | None = None
    ) -> None:
        """Pass on a head without what belongs to the owner's account, or end with an error."""
        del reason, filtered
        found = {name.lower(): value for name, value in headers}
        if status in _ACCOUNT_REFUSALS:
            self._fail("protocol", f"{_ACCOUNT_REFUSALS[status]} (status {status})", has_run=False)
        elif 300 <= status < 400:
            self._fail("protocol", f"answered with a redirect (status {status}), so its URL is wrong or old")
        elif found.get(b"content-encoding", b"").strip().lower() not in (b"", b"identity"):
            self._fail("protocol", "compressed its answer although it was asked not to")
        elif status < 300 and found.get(b"content-type", b"").lower().startswith(b"text/html"):
            self._fail("protocol", "answered with a web page, so its URL is wrong or needs a sign-in")
        elif status in INVALID:
            self._refusal = _Refusal(status, found, bytearray())
        else:
            self._pass_head(status, found)

    def _pass_head(self, status: int, found: dict[bytes, bytes]) -> None:
        self._drop_body()
        if status < 300:
            self._provider.failure = ""
            self._provider.learn(self._lessons)
        elif status in (404, 429) or status >= 500:
            self._provider.note_failure(f"The remote model answered with status {status}.")
        if status >= 400 or len(self._key) >= SHORTEST_SECRET:
            self._mask = KeyMask(self._key)
        if status >= 500:  # with a length, the answer could be taken for that of a stopping replica
            found.pop(b"content-length", None)
        passed = [(name, self._mask.hide(found[name])) for name in found if name in _PASSED_HEADERS]
        super().upstream_head(status, b"", passed)

    def _pass_refusal(self, refusal: _Refusal) -> None:
        self._refusal = None
        self._pass_head(refusal.status, refusal.headers)
        if not self._transaction.done:
            self.upstream_data(bytes(refusal.text))

    def _answer_refusal(self, refusal: _Refusal) -> bool:
        """Send the request again with a remedy for the refusal; False if there is none."""
        text = refusal.text.decode(errors="replace")
        found = for_provider(self._path, self._body, text, optional=self._optional, tried=self._tried)
        if found is None:
            return False
        remedy, body = found
        try:
            self._hold_body(body)
        except GatewayError:  # there is no room for it
            return False
        self._tried.append(remedy)
        self._lessons = [lesson for lesson in self._lessons if not is_still_refused(lesson, text)]
        if self._path in COMPLETION_PATHS and is_lesson(remedy):  # the other APIs have other fields
            self._lessons.append(remedy)
        self._refusal = None
        if isinstance(remedy, LeaveOut) and remedy.name == _NO_USAGE.name:
            self._asked = None
        self._send(self._provider.address)
        return True

    def _send_without_foreign_parts(self) -> bool:
        """Do nothing, since a provider's refusal is answered by its text."""
        return False

    def _note(self, status: int) -> None:
        """Count no errors of a replica: the provider's last failure takes their place."""

    def upstream_data(self, data: bytes) -> None:
        """Pass on body bytes without the key."""
        self._received += len(data)
        if self._received > LARGEST_ANSWER:
            self._fail("protocol", f"sent an answer of more than {LARGEST_ANSWER >> 20} MiB")
        elif self._refusal is not None:
            self._refusal.text.extend(data)
            if len(self._refusal.text) > LONGEST_REFUSAL:
                self._pass_refusal(self._refusal)
        elif data := self._mask.feed(data):
            super().upstream_data(data)

    # Its ends

    def upstream_end(self, trailers: Sequence[Header], by_closing: bool = False) -> None:
        """End after the last byte, without the trailers."""
        del trailers
        self.connection = None
        if (refusal := self._refusal) is not None:
            if self._answer_refusal(refusal):
                return
            self._pass_refusal(refusal)
        if self._mask.held and not self._transaction.done:
            super().upstream_data(self._mask.held)
        if not self._transaction.done:
            super().upstream_end((), by_closing)

    def upstream_lost(self, reason: str, *, arrived: bool) -> None:
        """Send the request on a new connection if an idle one had been closed before it came; else end."""
        self.connection = None
        if self._is_reused and not arrived:
            self._is_reused = False
            self._service.counts.replay()
            self._transaction.attempts += 1
            self._connecting = self._pool.connect(self._provider.address, self)
        else:
            super().upstream_lost(reason, arrived=True)

    def _cut(self, reason: str) -> None:
        self._provider.note_failure(reason)
        super()._cut(reason)

    def _fail(self, kind: str, what: str, *, has_run: bool = True) -> None:
        self._service.counts.upstream_error(kind)
        self._provider.note_failure(f"The remote model {what}.")
        error = self._answer.lost if has_run else NotTaken
        self._owner.failed(error(f"The remote model {self._service.name!r} {what}."))

    def close(self, client_left: bool = False) -> None:
        """Give up all that the request holds."""
        self._drop_body()
        if self._connecting is not None:
            self._connecting.cancel()
        if self._deadline is not None:
            self._deadline.cancel()
        super().close(client_left)
