"""One try of a request at its model's fallback. The original stays fit for its own model meanwhile."""

from __future__ import annotations

import copy
import re
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, Protocol

from noctaya_api.messages.gateway_usage import NO_KEY, FallbackReason

from noctaya_gateway.bodies.model_name import locate_model
from noctaya_gateway.bodies.remote_request import remote_path
from noctaya_gateway.bodies.renamed_request import rename_request, replace_body
from noctaya_gateway.client.wire import without
from noctaya_gateway.errors import (
    ColdStart,
    EngineError,
    GatewayError,
    NotTaken,
    OtherWeights,
    TurnTimeout,
    Unauthorized,
)
from noctaya_gateway.exchange.place import Holder, Place
from noctaya_gateway.exchange.stored import response_path
from noctaya_gateway.exchange.transaction import Transaction
from noctaya_gateway.exchange.translation import Translation, engine_kind, may_translate, open_upstream
from noctaya_gateway.exchange.variant_choice import choose_variant, with_parameters
from noctaya_gateway.fallback.consent import HEADER, RESPONSES_PATHS, credentials_of
from noctaya_gateway.fallback.tries import refusal_of
from noctaya_gateway.keys.authenticator import CREDENTIAL_HEADERS
from noctaya_gateway.keys.usage import Tally
from noctaya_gateway.line.replica_choice import Preference
from noctaya_gateway.ollama.options import REMOTE
from noctaya_gateway.services.key_scope import may_use_main
from noctaya_gateway.services.target_choice import can_stand_in

if TYPE_CHECKING:
    from noctaya_service.keys.key_file import ClientKey

    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.backends.connection import UpstreamConnection
    from noctaya_gateway.backends.response_head import MalformedResponseError
    from noctaya_gateway.client.conversation import Header
    from noctaya_gateway.client.request import Request
    from noctaya_gateway.client.responses import Reply
    from noctaya_gateway.exchange.upstream import Upstream
    from noctaya_gateway.keys.limits import Permit
    from noctaya_gateway.services.service import Service

_ID: Final = re.compile(rb'"id"\s*:\s*"([^"]+)"')


class Diverted(Protocol):
    """The exchange, as its detour sees it."""

    service: Service
    transaction: Transaction

    def extra_lines(self, *, answering: Service) -> list[bytes]:
        """Return the gateway's header lines for the response."""

    def finish(self, trailers: Sequence[Header]) -> None:
        """End after the last byte of the response."""

    def reply(self, reply: Reply) -> None:
        """End with a response of the gateway's own."""

    def failed(self, error: GatewayError) -> None:
        """End with an error."""


def can_take(fallback: Service, request: Request) -> bool:
    """Tell whether a fallback serves the request's path, and is awake or can be started."""
    if fallback.remote is not None and not (remote_path(request) or may_translate(fallback, request)):
        return False
    return can_stand_in(fallback, request.target)


def _head_for_fallback(original: Request) -> Request:
    """Copy a request's head without its query and the client's key."""
    request = copy.copy(original)
    request.target = original.path
    request.passing = without(original.passing, (*CREDENTIAL_HEADERS, b"accept-encoding", HEADER))
    request.passing.append(HEADER + b": never")  # which ends a cycle that leads through another gateway
    if without(request.passing, (b"content-encoding",)) == request.passing:  # a renamed body is plain
        request.headers = [header for header in request.headers if header[0].lower() != b"content-encoding"]
    return request


class Detour:
    """The request's copy and place at the fallback `service`, and the owner of its upstream there.

    It decides nothing. A failure becomes the refusal of its place, and `holder` is resumed.
    """

    was_held = True
    """The exchange sends the heartbeats."""
    may_wait = beats = False

    def __init__(self, exchange: Diverted, holder: Holder, service: Service, reason: FallbackReason) -> None:
        self._exchange = exchange
        self._holder = holder
        self.service = service
        self.reason = reason
        self.place = Place(service, holder)
        original = exchange.transaction
        self.transaction = Transaction(
            original.context, original.client, _head_for_fallback(original.request)
        )
        self.upstream: Upstream | Translation | None = None
        self._client_model = original.answer.client_model
        self._key: ClientKey | None = None
        self._permit: Permit | None = None
        self._is_load = False

    def enter(self, *, followed: str = "", holder: Address | None = None) -> None:
        """Pass the fallback's key and limits, and take a replica or a place in its line. Raises its refusal.

        A follow-up continues the stored response at the path `followed`, which the replica `holder` has.
        """
        asked, fallback, attempt = self._exchange.service, self.service, self.transaction
        self._key = fallback.auth.check(credentials_of(attempt.request))
        if not may_use_main(self._key, fallback.names):
            raise Unauthorized
        self._copy_request()
        attempt.stored, attempt.preference = followed, holder and Preference(holder=holder)
        # Services with one key file share its quotas, against which the model has counted the request.
        if self._key is not None and fallback.auth.file is not asked.auth.file:
            self._permit = fallback.limits.enter(self._key)
            attempt.limits_tokens |= self._permit.limits_tokens
        attempt.claim_room(fallback, self._key)
        self.place.claim(attempt.work)
        if self.place.address is None:
            if (fallback.reject_cold or asked.reject_cold) and not fallback.ready:
                raise ColdStart(retry_seconds=fallback.retry_after())
            self.place.stand_in_line(attempt.work)
        attempt.context.exchanges.add(self)
        if attempt.context.rests:
            attempt.context.wake()

    def _copy_request(self) -> None:
        """Make the request for the fallback, with the same answer. Raises why that can't be done."""
        original, asked = self._exchange.transaction, self._exchange.service
        fallback, attempt = self.service, self.transaction
        request, body, names = attempt.request, attempt.body, asked.names
        request.passing += fallback.auth.engine_lines()
        attempt.answer, attempt.trace, attempt.started = original.answer, original.trace, original.started
        attempt.asked, attempt.limits_tokens = asked, original.limits_tokens
        body.charge(fallback.budget)
        body.whole = True
        body.replace(original.body.parts)
        if original.choice is not None:
            replace_body(request, body, with_parameters(original, asked, engine_kind(fallback) or REMOTE))
        elif names.variant(self._client_model):  # a pattern had this name when the request came
            raise OtherWeights(asked.name)
        model = locate_model(body)
        if model is None or not names.knows(model.name) or names.for_engine(model.name) != names.main:
            raise OtherWeights(asked.name)
        rename_request(request, body, model, fallback.names.main)
        if fallback.names.has_adapters:
            choose_variant(attempt, fallback)
            attempt.answer.rename(self._client_model)

    def send(self, address: Address) -> None:
        """Send the request to a replica of the fallback."""
        attempt = self.transaction
        # No replica of the model could take a follow-up, since only the fallback has its history.
        self._count_as_load(self.reason is not FallbackReason.FOLLOW_UP)
        attempt.answer.rename(self.service.name)
        if attempt.request.path in RESPONSES_PATHS:
            attempt.answer.opening = b""
        self.upstream = open_upstream(self, attempt, self.service)
        self.upstream.forward(address)

    def _count_as_load(self, is_load: bool) -> None:
        if is_load != self._is_load:
            self._is_load = is_load
            asked = self._exchange.service
            asked.load.at_fallback += 1 if is_load else -1
            asked.demand.update()

    def book(self, *, client_left: bool) -> Tally | None:
        """Count a request that has ended here as the fallback's. Return the tally for the model's permit."""
        original, attempt, fallback = self._exchange.transaction, self.transaction, self.service
        if self.upstream is None:
            return None
        upstream, self.upstream = self.upstream, None
        upstream.close(client_left)
        original.adopt(attempt, fallback, self.reason)
        marks = fallback.counts.fallback_for
        marks.setdefault((self._exchange.service.name, self.reason), Tally()).release(attempt.usage)
        if found := _ID.search(attempt.answer.opening or b""):
            original.context.stored.note_creator(response_path(found[1].decode("latin-1")), fallback)
        if self._permit is None:
            return fallback.limits.tally(NO_KEY if self._key is None else self._key.name)
        self._permit.release(attempt.usage, original.waited, original.line_wait)
        return Tally()  # which is booked nowhere, as the fallback's permit has done that

    def leave(self) -> None:
        """Give back all that the request has at the fallback, and make its answer fit for the model again."""
        attempt = self.transaction
        attempt.done = True
        attempt.context.exchanges.discard(self)
        self._count_as_load(False)
        if self.upstream is not None:
            upstream, self.upstream = self.upstream, None
            upstream.close()
            attempt.answer.rename(self._client_model)
            attempt.answer.opening = None
        if self._permit is not None:
            self._permit.release(tally=Tally())
        attempt.body.close()
        self.place.leave()
        if attempt.work is not None:
            self.service.room.end(attempt.work)

    # What the upstream and the process call

    @property
    def connection(self) -> UpstreamConnection | None:
        """The connection on which the fallback has the request."""
        return None if self.upstream is None else self.upstream.connection

    def extra_lines(self) -> list[bytes]:
        """Return the gateway's header lines for the fallback's answer, which is about to begin."""
        self.transaction.context.loop.call_soon(self._holder.resume)
        if (link := self._exchange.service.fallback) is not None:
            link.failure = ""
        lines = self._exchange.extra_lines(answering=self.service)
        limits = self._permit.lines if self._permit and self._exchange.transaction.key is None else ()
        return [*lines, *limits, b"%b: %b" % (HEADER, self.reason.encode())]

    def failed(self, error: GatewayError) -> None:
        """Hand the request back, unless the fallback has begun to answer or has its history."""
        attempt = self.transaction
        if attempt.done:
            return
        if attempt.answer.begun or not attempt.can_return:
            self._exchange.failed(error)
        else:
            # The failure is logged, and an engine's message may quote the prompt.
            self.place.failed(
                refusal_of(error.status, error.headers) if isinstance(error, EngineError) else error
            )

    def finish(self, trailers: Sequence[Header]) -> None:
        """See Owner."""
        self._exchange.finish(trailers)

    def malformed(self, fault: MalformedResponseError) -> None:
        """See Owner."""
        self.service.counts.upstream_error("protocol")
        self.failed(fault.for_client())

    def admit(self) -> None:
        """See Owner; the request looks for another replica only with its next try."""
        self.failed(NotTaken("The model server can't take the request now."))

    def unreachable(self, error: Exception, *, final: bool) -> None:
        """See Owner."""
        del error, final
        self.admit()

    def reply(self, reply: Reply) -> None:
        """See Owner; a translation answers a request without input itself."""
        self._exchange.reply(reply)

    def end_for_turn(self, service: Service) -> None:
        """See OpenExchange."""
        if service is self.service and self.upstream is not None and (why := self.upstream.expiry_reason):
            self.failed(TurnTimeout(why, retry_seconds=service.retry_after()))

    def end_for_removal(self, service: Service) -> None:
        """See OpenExchange; the line of a removed service has failed its waiters."""

    def part(self) -> None:
        """See OpenRequest; the exchange ends the request."""

    def long_silent(self) -> None:
        """See OpenExchange; the exchange sends the heartbeats."""
