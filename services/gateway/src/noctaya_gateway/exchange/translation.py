"""The engine's side of an exchange on one of Ollama's routes, where the engine may lack that route.

Each call that `ollama/calls.py` makes of the request is a transaction of its own with a plain `Upstream`, so
keys, usage and replay work as on /v1. The client's request stays as it came, for a fallback on Ollama.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Collection, Sequence
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Final

from noctaya_gateway.bodies.body import MEBIBYTE
from noctaya_gateway.bodies.members import is_coded
from noctaya_gateway.bodies.renamed_request import PLAIN_LIMIT, inflate
from noctaya_gateway.client.wire import lines_of, without
from noctaya_gateway.errors import BackendInterrupted, GatewayError, InputTooLong, RequestTooLarge
from noctaya_gateway.exchange.answer import Answer
from noctaya_gateway.exchange.remote_upstream import RemoteUpstream
from noctaya_gateway.exchange.transaction import Transaction
from noctaya_gateway.exchange.upstream import Owner, Upstream
from noctaya_gateway.exchange.variant_choice import with_parameters
from noctaya_gateway.exchange.variant_upstream import VariantUpstream
from noctaya_gateway.fallback.consent import credentials_of
from noctaya_gateway.keys.cors import RESPONSE_HEADERS as CORS_OWNED
from noctaya_gateway.keys.usage import NO_USAGE
from noctaya_gateway.ollama.answers import Figures, Reader, encode, engine_error
from noctaya_gateway.ollama.calls import ROUTES, Call, Calls
from noctaya_gateway.ollama.options import OPTIONAL_FIELDS, REMOTE, EngineTraits
from noctaya_gateway.ollama.requests import read_request

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.backends.connection import UpstreamConnection
    from noctaya_gateway.backends.response_head import FilteredHead
    from noctaya_gateway.client.conversation import Header
    from noctaya_gateway.client.request import Request
    from noctaya_gateway.services.request_notes import Note
    from noctaya_gateway.services.service import Service

LARGEST_HELD: Final = 32 * MEBIBYTE
"""The bytes of one answer that are held: tool calls, or all of an answer that is not streamed."""

_WITHOUT_THE_ROUTES: Final = ("llamacpp", "vllm", "sglang", "tgi", "tei")
"""SGLang and older builds of llama-server answer some of the paths, but without tools or in another form."""
_OF_THE_BODY: Final = (b"content-length", b"content-type", b"content-encoding", b"accept", b"accept-encoding")


def engine_kind(service: Service) -> str:
    """Name the service's engine by its own list of models, else by its runtime; empty if it is unknown."""
    if service.remote is not None:
        return REMOTE
    catalogue = service.models.catalogue
    kinds = (catalogue and catalogue.engine, service.models.description.engine, service.names.engine)
    return next((kind for kind in kinds if kind in ("ollama", *_WITHOUT_THE_ROUTES)), "")


def may_translate(service: Service, request: Request) -> bool:
    """Tell whether the request is for one of Ollama's routes, and the engine is not known to be Ollama."""
    if not request.target.startswith(b"/api/"):
        return False
    return request.method == b"POST" and request.path in ROUTES and engine_kind(service) != "ollama"


def open_upstream(owner: Owner, transaction: Transaction, service: Service) -> Upstream | Translation:
    """Make the upstream that takes a request to `service`."""
    if may_translate(service, transaction.request):
        return Translation(owner, transaction, service)
    return _plain_upstream(owner, transaction, service)


def _plain_upstream(
    owner: Owner, transaction: Transaction, service: Service, optional: Collection[str] = ()
) -> Upstream:
    if service.remote is None:
        return (Upstream if transaction.choice is None else VariantUpstream)(owner, transaction, service)
    return RemoteUpstream(owner, transaction, service, optional)


def check_translation(service: Service, transaction: Transaction) -> None:
    """Raise the refusal that a request would get after the start of an engine that lacks its route."""
    if not service.ready and may_translate(service, transaction.request) and engine_kind(service):
        next(_plan(service, transaction), None)


def _plan(service: Service, transaction: Transaction) -> Calls:
    body, names = transaction.body, service.names
    if not body.resendable or body.received > body.largest_read:
        raise RequestTooLarge(body.largest_read)
    form, calls = ROUTES[transaction.request.path]
    request = read_request(_plain_parts(transaction, service), form)
    if transaction.can_return:  # its own model may have room for the whole conversation
        request.truncate = False
    name = request.model or names.main
    about = service.models.about(name)
    engine = EngineTraits(
        kind=engine_kind(service),
        model=names.for_engine(name) if names.knows_loosely(name) else name,
        client_model=transaction.answer.client_model or name,
        context=about.context,
        capabilities=about.capabilities,
        # RemoteUpstream asks, and learns whether the provider refuses that.
        asks_for_usage=service.remote is None and service.settings.stream_usage != "never",
        thoughts=None if service.remote is None else service.remote.thoughts,
        credentials=credentials_of(transaction.request),
    )
    return calls(request, engine)


def _plain_parts(transaction: Transaction, service: Service) -> Sequence[bytes]:
    # `passing` describes the body as it is now: a rename may have inflated it.
    pairs = (line.partition(b":") for line in transaction.request.passing)
    parts = with_parameters(transaction, service, engine_kind(service))
    return inflate(parts, PLAIN_LIMIT) if is_coded((name, value) for name, _, value in pairs) else parts


class _Unchanged(Upstream):
    """Sends the client's own request to an unknown program, which may have the route."""

    on_missing: Callable[[], None] | None = None

    def _replace_refusal(self, status: int, headers: Sequence[Header]) -> bool:
        if status not in (404, 405) or self.on_missing is None:
            return super()._replace_refusal(status, headers)
        self.on_missing()
        return True


class _CallAnswer(Answer):
    """Hands the answer of a call to its reader in place of the client."""

    def __init__(self, translation: Translation, transaction: Transaction, reader: Reader | None) -> None:
        super().__init__(transaction.client, False)
        self.translation: Translation | None = translation
        """None once the call has ended."""
        self.reader = reader or Reader()
        self.is_last = reader is not None
        self.headers: list[Header] = []
        self.blocked = transaction.answer.blocked

    def interim(self, status: int, reason: bytes, headers: Sequence[Header]) -> None:
        """Drop a 1xx."""

    def begin(  # noqa: PLR0917  as in Answer
        self,
        status: int,
        reason: bytes,
        headers: Sequence[Header],
        extra: list[bytes],
        owned: Collection[bytes],
        filtered: FilteredHead | None = None,
    ) -> None:
        """Keep the head: the client's goes out with its first line, so that an early error has its status."""
        del reason, extra, filtered
        self.status, self.begun = status, True
        passed = {b"retry-after", *CORS_OWNED}.difference(owned)
        self.headers = [header for header in headers if header[0].lower() in passed]
        if status >= 300:
            self.reader, self.is_last = Reader(), False
        elif self.is_last and self.translation is not None:
            self.translation.note_accepted()

    def data(self, data: bytes, inflated: bool = False) -> None:
        """Translate the next bytes."""
        del inflated
        if self.translation is not None:
            self.translation.take(self.reader.feed(data), self.reader)

    def flush(self) -> None:
        """Do nothing, since each line is written at once."""


class Translation:
    """The upstream of an exchange or a detour, and the owner of the upstream of each call."""

    beats = False

    def __init__(self, owner: Owner, transaction: Transaction, service: Service) -> None:
        self._owner, self._transaction, self._service = owner, transaction, service
        self.was_held, self.may_wait = owner.was_held, owner.may_wait
        self.admit, self.unreachable = owner.admit, owner.unreachable
        self.reply, self.malformed = owner.reply, owner.malformed
        self._upstream: Upstream | None = None
        self._calls: Calls | None = None
        self._call: Transaction | None = None
        self._answer: _CallAnswer | None = None
        self._budget, self._charged = service.budget, 0
        self._sent_at = 0.0
        self._note: Note | None = None

    # As an upstream

    @property
    def connection(self) -> UpstreamConnection | None:
        """See Upstream."""
        return None if self._upstream is None else self._upstream.connection

    @property
    def expiry_reason(self) -> str:
        """See Upstream."""
        return "" if self._upstream is None else self._upstream.expiry_reason

    def forward(self, address: Address) -> None:
        """Send the request to `address`, or the call that another replica has not taken."""
        if self._upstream is not None:
            self._upstream.forward(address)
        elif engine_kind(self._service) or self._transaction.choice is not None:
            self._transaction.address, self._transaction.forwarded_at = address, monotonic()
            self._translate()
        else:
            self._upstream = unchanged = _Unchanged(self._owner, self._transaction, self._service)
            unchanged.on_missing = self._translate
            unchanged.forward(address)

    def send_more(self, data: bytes) -> None:
        """See Upstream; only an unknown program gets a body that has not all come."""
        assert self._upstream is not None
        self._upstream.send_more(data)

    send_raw = send_more

    def follow_client(self) -> None:
        """See Upstream."""
        if self._answer is not None:
            self._answer.blocked = self._transaction.answer.blocked
        if self._upstream is not None:
            self._upstream.follow_client()

    def close(self, client_left: bool = False) -> None:
        """See Upstream."""
        self._end_call(client_left)
        self._calls = None

    # The calls

    def _translate(self) -> None:
        self._end_call()

        def first() -> Call:
            self._calls = _plan(self._service, self._transaction)
            return next(self._calls)

        self._advance(first)

    def _advance(self, step: Callable[[], Call]) -> None:
        """Send the call that `step` gives, or end the request as it says."""
        try:
            self._send(step())
        except StopIteration as end:
            self._owner.reply(end.value)
        except GatewayError as error:
            self._owner.failed(error)

    def _send(self, call: Call) -> None:
        original, service, body = self._transaction, self._service, encode(call.fields)
        request = copy.copy(original.request)
        request.target, request.upgrade = call.path, b""
        request.chunked, request.content_length = False, len(body)
        described = ((b"Content-Type", b"application/json"), (b"Content-Length", b"%d" % len(body)))
        request.passing = [*without(request.passing, _OF_THE_BODY), *lines_of(described)]
        self._call = attempt = Transaction(original.context, original.client, request)
        self._answer = attempt.answer = _CallAnswer(self, original, call.reader)
        attempt.trace, attempt.work = original.trace, original.work
        attempt.limits_tokens, attempt.activation_id = original.limits_tokens, original.activation_id
        attempt.choice = original.choice
        attempt.body.charge(self._budget)
        attempt.body.arrived(body, True, True)
        self._sent_at, self._note = monotonic(), call.note
        self._upstream = _plain_upstream(self, attempt, service, OPTIONAL_FIELDS)
        assert original.address is not None
        self._upstream.forward(original.address)

    def _end_call(self, client_left: bool = False) -> None:
        """Give up what the call holds, and book it as the request's."""
        original, call, upstream = self._transaction, self._call, self._upstream
        if upstream is not None:
            upstream.close(client_left)
        if call is not None and self._answer is not None:
            call.done, self._answer.translation = True, None
            call.body.close()
            original.usage, original.answered_at = call.usage, call.answered_at
            original.first_token_seconds = call.first_token_seconds
            original.address = call.address or original.address
            original.attempts += call.attempts
        self._budget.give(self._charged)
        self._upstream = self._call = self._answer = None
        self._charged = 0

    def note_accepted(self) -> None:
        """Free the request, which the engine has accepted, and note what it has lost."""
        if self._note is not None:
            self._service.notes.add(self._note)
        self._calls = None
        self._transaction.body.release()

    def take(self, data: bytes, reader: Reader) -> None:
        """Send the client what `reader` has made of the engine's last bytes."""
        if data:
            if not self._transaction.answer.begun and self._answer is not None:
                self._begin(self._answer)
            self._transaction.answer.data(data)
        if reader.error is not None:
            self._owner.failed(reader.error)
        elif reader.has_stopped:
            self.finish(())
        elif reader.held > LARGEST_HELD:
            size = f"{LARGEST_HELD // MEBIBYTE} MiB"
            self._owner.failed(BackendInterrupted(f"The answer has more than {size}, which can't be held."))
        elif reader.held > self._charged:
            try:
                self._budget.take(reader.held - self._charged)
                self._charged = reader.held
            except GatewayError as error:
                self._owner.failed(error)

    def _begin(self, answer: _CallAnswer, *length: Header) -> None:
        transaction = self._transaction
        headers = [*answer.headers, (b"content-type", answer.reader.media), *length]
        transaction.answer.rename("")  # the lines have the client's name already
        owned = CORS_OWNED if (transaction.asked or self._service).cors_enabled else ()
        transaction.answer.begin(200, b"", headers, self._owner.extra_lines(), owned)

    # As an owner

    def extra_lines(self) -> list[bytes]:
        """See Owner; a call's head reaches no client."""
        return []

    def finish(self, trailers: Sequence[Header]) -> None:
        """Go on after the last byte of a call's answer."""
        del trailers
        if (answer := self._answer) is None:
            return
        self._end_call()  # which settles the usage
        usage, started = self._transaction.usage or NO_USAGE, self._transaction.started
        tokens = (usage.input + usage.estimated_input, usage.output + usage.estimated_output)
        try:
            rest = answer.reader.end(Figures(*tokens, started, self._sent_at))
        except GatewayError as error:
            self._owner.failed(error)
            return
        if answer.is_last:
            if not self._transaction.answer.begun:
                self._begin(answer, (b"content-length", b"%d" % len(rest)))
            self._transaction.answer.data(rest)
            self._owner.finish(())
        elif self._calls is not None and answer.status < 300:
            self._advance(partial(self._calls.send, rest))
        elif self._calls is not None:
            refusal = engine_error(answer.status, rest, answer.headers)
            self._advance(partial(self._calls.throw, refusal))

    def failed(self, error: GatewayError) -> None:
        """End with the error of a call, unless a shorter input may succeed."""
        if isinstance(error, InputTooLong) and self._calls is not None:
            self._end_call()
            self._advance(partial(self._calls.throw, error))
        else:
            self._owner.failed(error)
