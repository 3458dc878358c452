"""One request for a known service, from its head to the last byte of its response.

    begin         answer a CORS preflight, check the key, the route, the key's limits and the announced size
    body_arrived  hold the body: all of it if it is small or the model is asleep, else its first MiB
    prepare       for some requests: rename the model, find the replica of a conversation (`Preparation`)
    admit         take a slot and pick a replica
    wait          without a free replica: stand in line, with heartbeats, or go to the fallback (`Wait`)
    forward       hand over to `Upstream`, which sends the request and passes the response on; or to a
                  `Translation`, where the engine may lack a route of Ollama's
    release       give back slot, permit, place in line and connection, once, however the request ends

Every step is a callback of the event loop, and only the wait is a coroutine. No request has a task.
"""

from __future__ import annotations

from collections.abc import Sequence
from time import monotonic
from typing import TYPE_CHECKING

from noctaya_gateway.backends.response_head import MalformedResponseError
from noctaya_gateway.bodies.body import MEBIBYTE
from noctaya_gateway.catalogue.ollama import MANAGEMENT_PATHS
from noctaya_gateway.client.conversation import Client, ModelConversation
from noctaya_gateway.client.operation import engine_target
from noctaya_gateway.client.request import Request
from noctaya_gateway.client.responses import HEARTBEAT
from noctaya_gateway.client.wire import lines_of, without
from noctaya_gateway.errors import (
    Draining,
    GatewayError,
    RequestTooLarge,
    ServiceRemoved,
    TurnTimeout,
    Unreachable,
)
from noctaya_gateway.exchange.context import SILENCE, ProxyContext
from noctaya_gateway.exchange.limited import check_limited_head, passes_limited_body
from noctaya_gateway.exchange.ollama_client import OllamaClient
from noctaya_gateway.exchange.own_answers import answer_open, is_show, own_answer
from noctaya_gateway.exchange.preparation import (
    Preparation,
    correct_held_key,
    correct_held_name,
    may_read_whole,
)
from noctaya_gateway.exchange.sse import expects_events, may_expect_events
from noctaya_gateway.exchange.standby_routes import check_standby_route
from noctaya_gateway.exchange.store_changes import check_store_change
from noctaya_gateway.exchange.stored import stored_path
from noctaya_gateway.exchange.tokens.request import engine_to_ask
from noctaya_gateway.exchange.transaction import Transaction
from noctaya_gateway.exchange.translation import (
    Translation,
    check_translation,
    engine_kind,
    may_translate,
    open_upstream,
)
from noctaya_gateway.exchange.upstream import Upstream
from noctaya_gateway.exchange.variant_choice import choose_after_wait
from noctaya_gateway.exchange.wait import Outcome, Refused, ToReplica, Wait
from noctaya_gateway.fallback.consent import RESPONSES_PATHS, allows_fallback
from noctaya_gateway.keys.admin_routes import refuse_model_change, refuse_slot_action
from noctaya_gateway.keys.usage import Tally
from noctaya_gateway.keys.web_guard import WebGuard
from noctaya_gateway.line.admission import Poll, Slot
from noctaya_gateway.ollama.calls import ROUTES as OLLAMA_ROUTES
from noctaya_gateway.services.cold_answers import answer_unwoken, progress_comment, unwoken_error
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.slots import take_slot, take_slot_without_waking

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.backends.connection import UpstreamConnection
    from noctaya_gateway.client.conversation import Header
    from noctaya_gateway.client.responses import Reply
    from noctaya_gateway.keys.limits import Permit

STREAM_THRESHOLD = MEBIBYTE
"""Body bytes after which a request goes on while the rest is still coming."""

BODY, HELD, UPSTREAM = "body", "held", "upstream"
"""Phases of a request, named as in the metric of clients that left."""


class Exchange:
    """One proxied request: the conversation of a client's connection."""

    __slots__ = (
        "_auth", "_names", "_ollama", "_permit", "_phase", "_preparation", "_slot", "_upstream", "_wait",
        "may_divert", "must_check_body", "request", "service", "transaction", "was_held",
    )  # fmt: skip

    def __init__(
        self, transaction: Transaction, service: Service, preparation: Preparation | None = None
    ) -> None:
        self.transaction = transaction
        self.request = transaction.request
        self.service = service
        self.was_held = False
        """True for a request that has waited, which gets its heartbeats from the service from then on."""
        self.may_divert = False
        """True if its service has a fallback, and its head allows that."""
        self.must_check_body = False
        self._phase = BODY
        self._names = service.names
        self._auth = service.auth
        self._ollama: OllamaClient | None = None
        self._preparation = preparation
        self._permit: Permit | Tally | None = None
        self._slot: Slot | Poll | None = None
        self._upstream: Upstream | Translation | None = None
        self._wait: Wait | None = None

    # The way of a request

    def begin(self) -> None:
        """The head is complete, and this is the first that the gateway does for it."""
        self.transaction.start()
        self.enter()

    def enter(self) -> None:  # noqa: PLR0912, PLR0915  a call of its own would slow every request
        """Let the request in to its service, answer it, or refuse it."""
        transaction, request, service = self.transaction, self.request, self.service
        context = transaction.context
        context.exchanges.add(self)
        if context.rests:
            context.wake()
        transaction.counts, transaction.log_name = service.counts, service.log_name
        if transaction.trace is not None and service.namespace:
            transaction.trace.name_service(service.namespace, service.name)
        if not request.quiet:
            request.wakes = service.inference.ask(request.method, request.target, request.upgrade != b"")
        if not request.wakes or (service.balancer.has_choice and not service.inference.lists(request.target)):
            transaction.stored = stored_path(request)
        try:
            transaction.body.charge(service.budget)
            if request.fault is not None:
                raise request.fault
            if request.safe:
                request.target = engine_target(request)
                if reply := answer_open(service, request, draining=context.draining):
                    self.reply(reply, cors=False)
                    return
            if (key := transaction.key) is None:
                key = transaction.key = service.auth.check(request.credentials)
            if key is not None and key.models is not None:
                self.must_check_body = True
                if reply := check_limited_head(transaction, service):
                    self.reply(reply)
                    return
            changes_store = not (request.wakes or request.safe) and request.target in MANAGEMENT_PATHS
            if changes_store and (pull := check_store_change(service, request, key)):
                self._preparation = pull
                if request.expects_continue:
                    transaction.invite_body()
                return
            if service.standby is not None:
                check_standby_route(request, service.inference)
            if service.prompt_cache is not None:
                refuse_slot_action(request)
            if not (request.wakes or request.safe) and service.settings.fixed_model:
                refuse_model_change(request)
            if key is not None:
                if not ((request.small_post and request.target in service.admin_routes.cleared) or key.admin):
                    service.admin_routes.check(request, service.names.ids)
                if not request.safe or request.upgrade:
                    self._permit = service.limits.enter(key)
                    if self._permit.limits_tokens:
                        transaction.limits_tokens = True
                        # The gateway can't read the usage in every coding.
                        request.passing = without(request.passing, (b"accept-encoding",))
            elif not request.safe or request.upgrade:
                self._permit = service.limits.keyless
            if service.auth.engine is not None:
                request.passing += service.auth.engine_lines()
            if request.content_length > context.max_body:
                raise RequestTooLarge(context.max_body)
            if not (request.wakes or request.safe or service.ready or transaction.stored or is_show(request)):
                raise unwoken_error(service, request)
        except GatewayError as error:
            self.failed(error)
            return
        if service.fallback is not None and request.wakes:
            transaction.chosen, self.may_divert = True, allows_fallback(request)
        if request.expects_continue:
            transaction.invite_body()

    def body_arrived(self, data: bytes, whole: bool) -> None:
        """Body bytes, possibly none; `whole` when they are the last."""
        transaction, upstream = self.transaction, self._upstream
        body = transaction.body
        if transaction.done:
            body.whole = whole
            return
        sending = upstream is not None and upstream.connection is not None
        try:
            body.arrived(data, whole, not sending)
            if not whole or body.received < self.request.content_length:
                transaction.check_body(self.failed)
            uploads = transaction.context.uploads
            if uploads.claims and self._phase is BODY and uploads.defers(transaction, self.service.budget):
                return
        except GatewayError as error:
            self.failed(error)
            return
        if upstream is not None and sending:
            upstream.send_more(data)
        elif self._phase is BODY:
            if self.must_check_body and not passes_limited_body(self):
                return
            is_placed = self.service.balancer.has_choice or transaction.stored
            if self._preparation is None and (is_placed or self.service.names.table is not None):
                self._preparation = Preparation()
            if self._preparation is not None:
                self._preparation.advance(self)
            elif whole or self.has_enough():
                self.admit()
        elif not whole:
            body.pause(transaction.client)

    def has_enough(self) -> bool:
        """Whether the request can go on with what there is of its body. While the model is asleep, all but
        huge bodies are read to the end: it often says there that a stream is wanted, which decides about
        heartbeats, and a client that leaves is noticed for sure only while it is read."""
        body = self.transaction.body
        # Both take only whole bodies, and refuse larger ones.
        if self.service.remote is not None or may_translate(self.service, self.request):
            return max(self.request.content_length, body.held) > body.largest_read
        if self.may_divert and may_read_whole(self.transaction):
            return False  # only a whole body can go to the fallback
        if self.service.ready or self.request.content_length > body.largest_read:
            # An upload should take no room, and the engine is asked for usage at the body's end.
            wants_all = self.service.room.total or engine_to_ask(self.service, self.request.target)
            return body.held >= STREAM_THRESHOLD and not (wants_all and may_read_whole(self.transaction))
        if self.beats:
            body.members()
        return body.held >= body.largest_read

    def admit(self) -> None:
        """Take a slot and go to a replica, or wait."""
        service, request, refused = self.service, self.request, self.service.refused_paths
        try:
            misdirected = refused and request.target.partition(b"?")[0] in refused
            if (
                misdirected
                or not (request.wakes and service.balancer.ready)
                or request.target in OLLAMA_ROUTES
            ):
                body, key, answer = self.transaction.body, self.transaction.key, self.transaction.answer
                if (reply := own_answer(service, request, body, key, answer.client_model)) is not None:
                    self.reply(reply)
                    return
                if not (request.wakes or service.ready):
                    self.reply(answer_unwoken(service, request))
                    return
                check_translation(service, self.transaction)
                if self._ollama is None and request.wakes and request.target in OLLAMA_ROUTES:
                    self._ollama = OllamaClient(self.transaction, service)
            if request.wakes:
                self._admit_for_inference()
            else:
                self._admit_without_waking()
        except GatewayError as error:
            self.failed(error)

    def _admit_for_inference(self) -> None:
        service, transaction, address = self.service, self.transaction, None
        if self._upstream is None:
            work = transaction.claim_room(service, transaction.key)
            # A request for a response may continue one of the fallback.
            if service.is_free and not (self.may_divert and self.request.path in RESPONSES_PATHS):
                addresses = service.balancer.trusted or service.balancer.ready_addresses
                address = service.balancer.pick() if work is None else service.room.choose(work, addresses)
        if address is None:
            self._begin_wait()
        else:
            self._slot = take_slot(service, transaction.work)
            self._forward(address)

    def _admit_without_waking(self) -> None:
        """Go to a replica if one is ready. What wakes nothing never stands in line."""
        service, preference = self.service, self.transaction.preference
        self._slot = self._slot or take_slot_without_waking(
            service, self.request, polls=preference is not None
        )
        holder = None if preference is None else preference.holder
        self._forward(holder if holder in service.balancer.ready_addresses else service.balancer.pick())

    def _forward(self, address: Address | None) -> None:
        if address is None:
            self.reply(answer_unwoken(self.service, self.request))
            return
        self._phase = UPSTREAM
        if (uploads := self.transaction.context.uploads).claims:
            uploads.leave(self.transaction)
        if self._upstream is None:
            self._upstream = open_upstream(self, self.transaction, self.service)
        if self.service.resumed.remaining and self.transaction.work is not None:
            self.service.resumed.begin(self.transaction)
        self._upstream.forward(address)

    def unreachable(self, error: Exception, *, final: bool) -> None:
        """No replica could be connected to: wait again, or give up."""
        gives_up = (final or not self.may_wait) and not self.service.balancer.withheld
        try:
            if self.request.wakes:
                self._begin_wait(Unreachable(error) if gives_up else None)
            elif gives_up:
                self.failed(Unreachable(error))
            else:
                self._forward(None)
        except GatewayError as refusal:
            self.failed(refusal)

    # While it waits

    def _begin_wait(self, refusal: Unreachable | None = None) -> None:
        if self._wait is None:
            assert not isinstance(self._slot, Poll)
            self._wait = Wait(self, self._slot)
            self._slot = None
        if (work := self.transaction.work) is not None:
            self.service.room.end(work, has_moved=False)
        self._wait.start(refusal)

    def hold(self, *, is_sent: bool = False) -> None:
        """Note that the request waits, or `is_sent` to the fallback, and begin its heartbeats."""
        transaction = self.transaction
        self._phase = UPSTREAM if is_sent else HELD
        self.was_held = True
        if is_sent:
            transaction.context.uploads.leave(transaction)
        else:
            transaction.context.uploads.note_wait(transaction, self.service)
        if not transaction.body.whole:
            transaction.body.pause(transaction.client)
        if self.beats:
            self.service.heartbeats.start(self)

    def wait_ended(self, outcome: Outcome) -> None:
        """Go on as `outcome` says. An answer of the fallback needs nothing more."""
        try:
            if isinstance(outcome, ToReplica):
                self._note_wait()
                self._forward(outcome.address)
            elif isinstance(outcome, Refused):
                self.failed(outcome.error)
        except GatewayError as error:
            self.failed(error)

    def _note_wait(self) -> None:
        """Count the wait, and give the request the name and the key that the engine has now."""
        transaction, service, waited = self.transaction, self.service, self._waited()
        if waited >= 0 and self._upstream is None:  # else its first wait was counted
            trace_id = transaction.trace.trace_id if transaction.trace is not None else ""
            service.counts.waited(waited, activation_id=transaction.activation_id, trace_id=trace_id)
        if service.standby is not None and transaction.activation_id:
            transaction.waited_for(service.timeline.find(transaction.activation_id))
        if self.was_held and (service.names is not self._names or not service.names.served):
            correct_held_name(transaction, service.names, at_arrival=self._names)
        is_outdated = service.names.table is not self._names.table and choose_after_wait(transaction, service)
        if is_outdated and self._upstream is not None:
            self._upstream.close()
            self._upstream = None
        if service.auth.engine is not self._auth.engine:
            self._auth = service.auth
            correct_held_key(transaction, service)

    def heartbeat(self) -> None:
        """Send a heartbeat if the answer is a stream (rule G1).

        Called once an interval: while this request is held, and until the first byte of its answer.
        """
        answer = self.transaction.answer
        if not self.transaction.body.whole or self._keeps_status():
            return
        if self._ollama is not None and not engine_kind(self.service):
            return  # an unknown program may answer in another form; an engine is known once it has started
        if not answer.awaits_events or not (line := self._heartbeat_line()):
            self.service.heartbeats.stop(self)
            return
        if self.may_divert and self.connection is None:
            self.transaction.chosen = False  # a head that goes out now can't name what will answer
        answer.heartbeat(self.extra_lines(), line)

    def _heartbeat_line(self) -> bytes:
        """Return the next heartbeat; nothing if the client reads no stream."""
        request, service = self.request, self.service
        if self._ollama is not None:
            return self._ollama.heartbeat()
        if not (self.transaction.answer.status or expects_events(request, self.transaction.body)):
            return b""
        wanted = service.settings.progress if request.progress is None else request.progress
        if wanted and self._phase is HELD:
            return progress_comment(service, self._seconds_in_line())
        return HEARTBEAT

    def _keeps_status(self) -> bool:
        """Tell whether to skip a heartbeat, so that a busy engine can still answer with its own status.

        The first two are skipped, unless the silence would last longer than that of a request in the engine.
        """
        if not self.was_held or self.transaction.answer.status or not self.service.ready:
            return False
        interval, seconds = self.service.heartbeats.interval, monotonic() - self.transaction.started
        return self._waited() < 0 and seconds < 3 * interval and round(seconds + interval) <= 2 * SILENCE

    # Its ends

    def finish(self, trailers: Sequence[Header]) -> None:
        """End after the last byte of the engine's response."""
        self._release()
        self.transaction.finish(trailers)

    def reply(self, reply: Reply, *, cors: bool = True) -> None:
        """End with a response of the gateway's own; `cors` is False where that has its CORS headers."""
        self._release(asked_model=self._slot is not None or self._wait is not None)
        self.transaction.reply(reply, self.extra_lines(cors))

    def failed(self, error: GatewayError) -> None:
        """End with an error; the connection calls it too, for bad input."""
        if not self.transaction.done:
            if error.invites_retry and self.request.wakes:
                self.service.activation.expect_retry(error.retry_seconds)
            self._release()
            self.transaction.fail(error, self.extra_lines())

    def client_gone(self) -> None:
        """End because the client left."""
        self.transaction.answer.release()
        if not self.transaction.done:
            self._release(client_left=True)
            self.transaction.abandon(self._phase)

    def part(self) -> None:
        """The process stops: end now, if an error can still reach the client."""
        if self.transaction.answer.tellable:
            self.failed(Draining())

    def end_for_turn(self, service: Service) -> None:
        """A drain of `service` has expired: end now if this request runs on a replica that it is about."""
        if service is self.service and self._upstream is not None and (why := self._upstream.expiry_reason):
            self.failed(TurnTimeout(why, retry_seconds=service.retry_after()))

    def end_for_removal(self, service: Service) -> None:
        """`service` is gone: end now if this request is for it and has not gone to a replica."""
        if service is self.service and self._phase is not UPSTREAM:
            self.failed(ServiceRemoved(service.name))

    def _release(self, client_left: bool = False, asked_model: bool = True) -> None:
        self.transaction.context.exchanges.discard(self)
        if (upstream := self._upstream) is not None:  # first, or it would estimate the fallback's usage anew
            self._upstream = None  # it points back here
            upstream.close(client_left)
            if self.service.resumed.open:
                self.service.resumed.end(self.transaction)
        tally = None
        if (wait := self._wait) is not None:
            self._wait = None  # it points back here
            self.service.heartbeats.stop(self)
            tally = wait.close(client_left=client_left)
        if self._slot is not None:
            self._slot.release()
        if (work := self.transaction.work) is not None:
            self.service.room.end(work)
        if self._ollama is not None and upstream is not None:
            self._ollama.unload_if_asked()
        if self._permit is not None:
            if not asked_model or (not self.request.wakes and is_show(self.request)):
                tally = Tally()  # which is booked nowhere: to describe, pull or unload a model is no usage
            transaction = self.transaction
            self._permit.release(transaction.usage, transaction.waited, transaction.line_wait, tally)
            if transaction.choice is not None and tally is None:
                transaction.book_variant()

    # What the client does meanwhile

    def client_blocked(self) -> None:
        """The client reads slowly: stop reading from the backend."""
        self.transaction.answer.blocked = True
        self._follow_client()

    def client_drained(self) -> None:
        """The client caught up."""
        try:
            self.transaction.answer.drained()
        except MalformedResponseError as fault:
            self.malformed(fault)
        self._follow_client()

    def _follow_client(self) -> None:
        if (upstream := (self._wait and self._wait.upstream) or self._upstream) is not None:
            upstream.follow_client()

    def tunnelled(self, data: bytes) -> None:
        """Bytes of the client after the backend switched protocols."""
        if self._upstream is not None:
            self._upstream.send_raw(data)

    def malformed(self, fault: MalformedResponseError) -> None:
        """End because the engine's response can't be passed on."""
        self.service.counts.upstream_error("protocol")
        self.failed(fault.for_client())

    def long_silent(self) -> None:
        """Called now and then for a request that was not held."""
        if self.transaction.answer.awaits_events and self.beats:
            self.heartbeat()

    # Facts about it

    @property
    def connection(self) -> UpstreamConnection | None:
        """The connection on which a replica has it."""
        return None if self._upstream is None else self._upstream.connection

    @property
    def may_wait(self) -> bool:
        """Whether it stands in line when no replica is ready."""
        return self.request.wakes and not self.service.reject_cold

    @property
    def beats(self) -> bool:
        """Whether heartbeats are welcome, if the answer will be a stream."""
        request = self.request
        wanted = self.service.settings.heartbeats and request.heartbeats and not request.safe
        return wanted and (may_expect_events(request) if self._ollama is None else self._ollama.may_stream)

    def extra_lines(self, cors: bool = True, answering: Service | None = None) -> list[bytes]:
        """Return the gateway's header lines for the response; `answering` is a fallback that gives it."""
        lines = [b"x-request-id: " + self.request.request_id]
        if (activation_id := self.transaction.activation_id) and self._waited() >= 0:
            lines += (
                b"x-noctaya-cold-start: true",
                b"x-noctaya-wait-seconds: %.3f" % self._waited(),
                b"x-noctaya-activation-id: " + activation_id.encode(),
            )
        if self.transaction.chosen:
            lines.append(b"x-noctaya-service: " + (answering or self.service).key.encode())
        if self._permit is not None:
            lines += self._permit.lines
        if cors and self.service.cors_enabled:
            lines += lines_of(self.service.cors.headers(self.request.headers))
        return lines

    def _waited(self) -> float:
        """Return the seconds that the request has waited for a start; negative without such a wait."""
        return self.transaction.waited if self._wait is None else self._wait.waits()[0]

    def _seconds_in_line(self) -> float:
        return 0.0 if self._wait is None else sum(max(each, 0.0) for each in self._wait.waits())


class ServiceDispatcher:
    """The dispatcher of an address whose requests all go to `service`."""

    def __init__(self, context: ProxyContext, service: Service, guard: WebGuard | None = None) -> None:
        self.loop = context.loop
        self.outbox = context.outbox
        self.hides_metrics = context.hides_metrics
        self._context = context
        self._service = service
        self._guard = guard

    @property
    def notable(self) -> frozenset[bytes]:
        """Lower-case names of request headers that are not simply passed on."""
        return self._service.notable

    def is_draining(self) -> bool:
        """Whether connections end after the response under way."""
        return self._context.draining or self._service.leaving

    def open(self, client: Client, request: Request) -> ModelConversation:
        """The exchange for `request`."""
        if self._guard is not None:
            self._guard.check_service(request, self._service)
        return open_exchange(Transaction(self._context, client, request), self._service)


def open_exchange(transaction: Transaction, service: Service) -> Exchange:
    """The exchange of a request that goes to `service` without routing."""
    return Exchange(transaction, service, Preparation(renames=True) if service.names.differ else None)
