"""What happens to a request that can't go to a replica at once. Start at `Wait._find_answerer`."""

from __future__ import annotations

import math
from contextlib import suppress
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

from noctaya_api.messages.gateway_usage import FallbackReason

from noctaya_gateway.bodies.conversation import LARGEST_BODY, read_conversation
from noctaya_gateway.errors import (
    BackendUnavailable,
    BufferFull,
    GatewayError,
    OtherWeights,
    QueueFull,
    Unauthorized,
    Unreachable,
)
from noctaya_gateway.exchange.detour import Detour, Diverted, can_take
from noctaya_gateway.exchange.place import Place
from noctaya_gateway.exchange.sse import asks_for_stream
from noctaya_gateway.exchange.stepper import Stepper, next_change
from noctaya_gateway.exchange.stored import Location, response_path
from noctaya_gateway.exchange.uploads import SMALL_BODY
from noctaya_gateway.exchange.variant_choice import missing_adapter
from noctaya_gateway.fallback.consent import RESPONSES_PATHS, credentials_of
from noctaya_gateway.fallback.tries import NOT_NOW, Tries
from noctaya_gateway.services.cold_answers import cold_error
from noctaya_gateway.services.settings import REMOTE_STALL_TIMEOUT
from noctaya_gateway.services.target_choice import why_unable

if TYPE_CHECKING:
    from noctaya_gateway.activation.timeline import Moments
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.exchange.translation import Translation
    from noctaya_gateway.exchange.upstream import Upstream
    from noctaya_gateway.keys.usage import Tally
    from noctaya_gateway.line.admission import Slot
    from noctaya_gateway.services.service import Service
    from noctaya_gateway.variants.parameters import Variant

RELEASE_SECONDS: Final = 1.0
"""The least wait for a ready replica that could not be connected to, since a probe is about to decide."""
FALLBACK_LOOK_SECONDS: Final = 1.0
"""How often a request in its model's line looks whether the fallback can take it."""
MODEL_LOOK_SECONDS: Final = 0.25
"""How often a request that has no content from the fallback yet looks whether its model can take it."""
ADAPTER_LOOK_SECONDS: Final = 0.25
"""How often a request tries again while no replica has its adapter."""
MOST_OF_BUDGET: Final = 0.98
"""What large bodies may fill while they wait for a busy model. The rest is for chats."""
FIRST_EVENT_SECONDS: Final = 30.0
"""The seconds after which a fallback's stream without content is late."""


class ToReplica(NamedTuple):
    """The request goes to this replica of its model."""

    address: Address


class AtFallback(NamedTuple):
    """The fallback has begun its answer."""


class Refused(NamedTuple):
    """The request ends with this error."""

    error: GatewayError


Outcome = ToReplica | AtFallback | Refused


class Waiting(Diverted, Protocol):
    """The exchange, as its wait sees it."""

    may_divert: bool

    def hold(self, *, is_sent: bool = False) -> None:
        """Note that the request waits, or `is_sent` to the fallback, and begin its heartbeats."""

    def wait_ended(self, outcome: Outcome) -> None:
        """Go on as `outcome` says."""


class Wait:
    """The places of one request at its model and at the fallback. It lasts until the request ends, since a
    request that no replica has taken comes back to its place in line."""

    __slots__ = (
        "_began",
        "_detour",
        "_doubted_at",
        "_earlier",
        "_exchange",
        "_place",
        "_service",
        "_stepper",
        "_transaction",
        "_tries",
    )

    def __init__(self, exchange: Waiting, slot: Slot | None) -> None:
        self._exchange = exchange
        self._service = exchange.service
        self._transaction = transaction = exchange.transaction
        self._place = Place(exchange.service, self, slot)
        self._detour: Detour | None = None
        self._began = transaction.context.loop.time()
        self._doubted_at = math.inf
        """Since when it has seen only replicas that must be probed before they get requests."""
        self._tries = Tries()
        body = transaction.body
        self._tries.has_ended = not (
            exchange.may_divert and body.resendable and body.received <= LARGEST_BODY
        )
        self._earlier: Moments | None = None
        """The model's last activation when the request began to wait."""
        self._stepper: Stepper[Outcome] | None = None

    def start(self, refusal: Unreachable | None = None) -> None:
        """Find out who answers, and tell the exchange. With a `refusal`, only the fallback is left."""
        is_new = self._stepper is None and self._place.slot is None
        self._place.refusal = refusal
        loop, on_result = self._transaction.context.loop, self._exchange.wait_ended
        self._stepper = Stepper(self._find_answerer(is_new), loop=loop, on_result=on_result)
        self._stepper.resume()

    def resume(self) -> None:
        """Go on, because a line or the fallback has news."""
        if self._stepper is not None:
            self._stepper.resume()

    async def _find_answerer(self, is_new: bool) -> Outcome:
        """Wait for the model, and let the fallback answer meanwhile. Each failure there leads back here."""
        # A slot at the model would be demand already.
        if is_new and await self._fallback_comes_first() and await self._fallback_answers():
            return AtFallback()
        while not self._transaction.done:
            try:
                await self._wait_for_adapter()
                if (address := await self._wait_in_line()) is not None:
                    return ToReplica(address)
            except GatewayError as refusal:
                if not self._fallback_takes_over(refusal):
                    return Refused(refusal)
            if await self._fallback_answers():
                break
        return AtFallback()

    # At the model

    async def _wait_for_adapter(self) -> None:
        """Pause outside the line if all ready replicas lack the request's adapter. Raises a refusal."""
        work, variant = self._transaction.work, self._transaction.variant
        replicas = self._service.balancer.trusted
        if work is None or variant is None or not work.avoided.issuperset(replicas):
            return
        work.avoided = frozenset()
        if not replicas:
            return
        if not self._may_wait_for(variant):
            raise missing_adapter(variant, self._transaction.choice)
        self._exchange.hold()
        await next_change(within=ADAPTER_LOOK_SECONDS)

    def _may_wait_for(self, variant: Variant) -> bool:
        service = self._service
        if service.reject_cold or self._now - self._began >= service.activation.timeout:
            return False
        if 2 * (service.admission.pending - 1) >= service.admission.limit:  # the other names keep their slots
            return False
        is_coming = variant.adapter is not None and variant.adapter.coming
        return is_coming or service.balancer.unready > 0

    async def _wait_in_line(self) -> Address | None:
        """Return a replica of the model, or None if the fallback has one first. Raises a refusal."""
        place, service, transaction = self._place, self._service, self._transaction
        if unread_seconds := transaction.context.uploads.seconds_unread(transaction):
            service.held_requests.check_stop(accepted=self._now - unread_seconds)
        # It may have got a replica while it was at the fallback, or a refusal from `start`.
        if (address := place.take_address()) is None and not place.is_in_line:
            place.claim(transaction.work, transaction.trace)
            address = place.take_address()
        if address is not None:
            return address
        # None is pending while the model is busy, or a ready address could not be connected to a moment ago.
        if (pending := service.timeline.pending) is not None:
            transaction.activation_id = pending.id
        self._earlier = service.timeline.current
        if service.reject_cold and not service.ready:
            raise cold_error(service)
        if service.ready and transaction.body.held > SMALL_BODY and service.budget.fullness > MOST_OF_BUDGET:
            raise BufferFull
        while not self._fallback_has_replica():
            if not place.is_in_line:
                if transaction.trace is not None:
                    transaction.trace.wait(pending)
                self._exchange.hold()
                place.stand_in_line(transaction.work, unread_seconds=unread_seconds)
            await next_change(within=self._seconds_to_next_try())
            if (address := place.take_address()) is not None:
                self._leave_fallback()
                if not transaction.activation_id:
                    transaction.activation_id = service.timeline.id_after(self._earlier)
                return address
        return None

    def _rejoin_line(self) -> None:
        """Stand in the line of a model that is ready, while the fallback still has the request."""
        place, work = self._place, self._transaction.work
        with suppress(GatewayError):  # it is full, and the next look tries again
            place.claim(work)
            if place.address is None:
                place.stand_in_line(work)

    def _step_aside(self, *, keeps_slot: bool) -> None:
        """Leave the model's line. The model stays in demand if the request had asked for it."""
        service = self._service
        is_wanted = service.activation.pending or service.balancer.withheld
        if self._place.slot is not None and is_wanted and service.fallback is not None:
            service.fallback.keep_demand()
        self._place.step_aside(keeps_slot=keeps_slot)
        self._transaction.activation_id = ""

    def _ask_for_model(self) -> None:
        """Start the model for a request that stays at the fallback meanwhile."""
        service = self._service
        if not (service.ready or service.removed or service.fallback is None):
            with suppress(GatewayError):
                service.begin_activation(self._transaction.trace)
                service.fallback.keep_demand()

    # When the request goes to the fallback

    async def _fallback_comes_first(self) -> bool:
        """Enter the fallback with a request that continues its response, or that does not start the model."""
        service, link = self._service, self._service.fallback
        request, body = self._transaction.request, self._transaction.body
        if self._tries.has_ended:
            return False
        fallback = self._fallback
        if request.path in RESPONSES_PATHS:
            conversation = read_conversation(request, body)
            if conversation.previous_response or conversation.is_stored:
                path = response_path(conversation.previous_response)
                is_taken = fallback is not None and await self._follow(path, fallback)
                self._tries.has_ended = True  # only one model has the history
                return is_taken
        if link is None or fallback is None:
            return False
        if service.ready or link.rule.wakes(self._now, starting=service.activation.pending):
            return False
        return self._enter_fallback(why_unable(service) if service.obstacle else FallbackReason.FEW_REQUESTS)

    async def _follow(self, path: str, fallback: Service) -> bool:
        """Enter the fallback if it has the stored response at `path`, or may have it."""
        transaction, stored = self._transaction, self._transaction.context.stored
        if not path or stored.remembered(path, (self._service,)):
            return False
        if not fallback.ready or fallback.remote is not None:
            is_there = stored.creator(path) == fallback.key
            return is_there and self._enter_fallback(FallbackReason.FOLLOW_UP, followed=path)
        search = transaction.context.loop.create_task(self._search(path, fallback))
        transaction.task = search
        search.add_done_callback(lambda _: self.resume())
        while not search.done():
            await next_change()
        transaction.task = None
        if (location := search.result()) is None:
            return False
        return self._enter_fallback(FallbackReason.FOLLOW_UP, followed=path, holder=location.address)

    async def _search(self, path: str, fallback: Service) -> Location | None:
        stored = self._transaction.context.stored
        try:
            fallback.auth.check(credentials_of(self._transaction.request))
            candidates = [(fallback, fallback.auth.engine_lines())]
            return stored.remembered(path, (fallback,)) or await stored.search(path, candidates)
        except GatewayError:
            return None

    def _fallback_has_replica(self) -> bool:
        """Enter the fallback if that is due, and tell whether it can take the request now.

        While the fallback is asleep too, the request stands in both lines.
        """
        service, tries = self._service, self._tries
        if self._detour is not None and (refusal := self._detour.place.refusal) is not None:
            self._give_up(refusal)
        if self._detour is None and not tries.has_ended and not self._seconds_until_due():
            self._enter_fallback(why_unable(service))
        return self._detour is not None and self._detour.place.address is not None

    def _seconds_until_due(self) -> float:
        """Return how long the request must still wait for its model, as the model is now."""
        service, link = self._service, self._service.fallback
        if link is None:
            return math.inf
        if service.balancer.trusted:
            self._doubted_at = math.inf
            due = math.inf if link.overflow_after is None else self._began + link.overflow_after
        elif service.ready:
            self._doubted_at = min(self._doubted_at, self._now)
            due = max(self._began + link.rule.after, self._doubted_at + RELEASE_SECONDS)
        else:
            due = self._began + link.rule.after
        return max(due - self._now, self._tries.seconds_left(self._now))

    def _seconds_to_next_try(self) -> float | None:
        if self._tries.has_ended or self._detour is not None:
            return None
        return min(self._seconds_until_due() or math.inf, FALLBACK_LOOK_SECONDS)

    def _fallback_takes_over(self, refusal: GatewayError) -> bool:
        """Enter the fallback with a request that its model refuses because it can't answer now."""
        if not isinstance(refusal, NOT_NOW):
            return False
        if self._detour is not None:
            return True
        if isinstance(refusal, QueueFull):
            return self._enter_fallback(FallbackReason.FULL)
        is_unreachable = isinstance(refusal, Unreachable)
        return self._enter_fallback(FallbackReason.FAILING if is_unreachable else why_unable(self._service))

    # At the fallback

    def _enter_fallback(
        self, reason: FallbackReason, *, followed: str = "", holder: Address | None = None
    ) -> bool:
        """Take a place at the fallback that the model has now, and tell whether that worked."""
        fallback = self._fallback
        if fallback is None or not self._tries.allows_one(self._now):
            return False
        if not can_take(fallback, self._transaction.request):
            return False
        self._detour = Detour(self._exchange, self, fallback, reason)
        try:
            self._detour.enter(followed=followed, holder=holder)
        except GatewayError as error:
            self._give_up(error)
        return self._detour is not None

    async def _fallback_answers(self) -> bool:
        """Send the request to the fallback, and wait for the first content of its answer.

        Return False if the request goes back to its model, because the fallback has failed or the model has
        room first. It stands in line again once a cold model is ready, or once the fallback is late.
        """
        detour, service, transaction = self._detour, self._service, self._transaction
        assert detour is not None
        # A further try must not cost the request its place in a full queue.
        self._step_aside(keeps_slot=self._tries.has_failed)
        self._exchange.hold()
        late_at = self._now + self._seconds_for_content(detour.service)
        is_late = was_cold = False
        while not (transaction.answer.begun or transaction.done):
            try:
                address = detour.place.take_address()
            except GatewayError as error:
                if detour.transaction.can_return:
                    self._give_up(error)
                else:  # its model lacks the history
                    self._exchange.failed(error)
                return False
            if detour.upstream is None and detour.service is not self._fallback:  # the owner has changed it
                self._leave_fallback()
                return False
            if address is not None:
                transaction.fallback_problem = ""
                self._exchange.hold(is_sent=True)
                detour.send(address)
            elif not detour.transaction.can_return:
                await next_change()
            elif self._place.address is not None:
                self._return_to_model(is_late=is_late)
                return False
            elif not is_late and self._now >= late_at:
                is_late = True
                self._ask_for_model()
            else:
                was_cold |= not service.ready
                self._place.refusal = None  # the fallback may still answer
                if (was_cold or is_late) and service.balancer.trusted and not self._place.is_in_line:
                    self._rejoin_line()
                if self._place.address is None:
                    await next_change(within=MODEL_LOOK_SECONDS)
        self._place.address = None
        transaction.body.release()
        self._step_aside(keeps_slot=False)
        return True

    def _seconds_for_content(self, fallback: Service) -> float:
        """Return how long a fallback may send no content. A whole answer has none until it is complete."""
        seconds = fallback.settings.stall_timeout or REMOTE_STALL_TIMEOUT
        return min(seconds, FIRST_EVENT_SECONDS) if asks_for_stream(self._transaction.body) else seconds

    def _return_to_model(self, *, is_late: bool) -> None:
        """Leave a fallback that has sent no content yet. That is its failure only if it `is_late`."""
        if is_late:
            self._give_up(BackendUnavailable("The model server did not begin its answer in time."))
        else:
            self._tries.has_ended = True  # it may be running the request
            self._leave_fallback()

    def _give_up(self, error: GatewayError) -> None:
        """Leave the fallback after a failure, and keep the cause for the client and the model's status."""
        assert self._detour is not None
        name, link = self._detour.service.name, self._service.fallback
        if isinstance(error, OtherWeights):
            self._transaction.fallback_problem = error.message
        elif not isinstance(error, Unauthorized):  # such a key must not learn of the fallback
            self._transaction.fallback_problem = f"The fallback {name!r} could not answer: {error.message}"
        if link is not None and not isinstance(error, OtherWeights):
            link.note_failure(name, error, is_repeated=self._tries.has_failed)
        self._tries.note_failure(error, self._now)
        self._leave_fallback()

    def _leave_fallback(self) -> None:
        if self._detour is not None:
            detour, self._detour = self._detour, None
            detour.leave()

    # Its end

    def close(self, *, client_left: bool) -> Tally | None:
        """End with the request. Return the fallback's tally if the request is to be booked there."""
        if self._stepper is not None:
            self._stepper.stop()
            self._stepper = None
        transaction = self._transaction
        transaction.waited, transaction.line_wait = self.waits()
        if transaction.line_wait >= 0:
            self._service.counts.waited_for_room(transaction.line_wait)
        if client_left and self._place.is_in_line:
            self._note_wait_in_vain()
        tally = None if self._detour is None else self._detour.book(client_left=client_left)
        self._leave_fallback()
        self._place.leave()
        return tally

    def _note_wait_in_vain(self) -> None:
        """Count the wait for room against the busy replicas. A stuck one may never free a slot (rule G22)."""
        service = self._service
        _, seconds = self._place.waits()
        for address in service.balancer.trusted:
            if seconds > 0 and service.room.running_at(address):
                service.balancer.note_wait(address, self._now - seconds)

    def waits(self) -> tuple[float, float]:
        """Return `Place.waits` of the model's line or the fallback's, whichever is longer."""
        own = self._place.waits()
        other = own if self._detour is None else self._detour.place.waits()
        return max(own[0], other[0]), max(own[1], other[1])

    @property
    def upstream(self) -> Upstream | Translation | None:
        """The request's upstream at the fallback."""
        return None if self._detour is None else self._detour.upstream

    @property
    def _fallback(self) -> Service | None:
        return None if self._service.fallback is None else self._service.fallback.target

    @property
    def _now(self) -> float:
        return self._transaction.context.loop.time()
