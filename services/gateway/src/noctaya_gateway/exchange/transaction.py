"""One request and its response, whichever service it is for, and the record that is kept of them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from time import monotonic
from typing import TYPE_CHECKING

from noctaya_gateway.bodies.body import RequestBody
from noctaya_gateway.client.conversation import Client, Header
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import BadRequest, BodyTimeout, GatewayError
from noctaya_gateway.exchange.answer import Answer
from noctaya_gateway.line.shared_context import UNKNOWN_NEED, read_need
from noctaya_gateway.line.work import Work
from noctaya_gateway.reports.access_log import AccessRecord
from noctaya_gateway.services.inference import runs_model

if TYPE_CHECKING:
    import asyncio

    from noctaya_service.keys.key_file import ClientKey

    from noctaya_gateway.activation.timeline import Moments
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.client.responses import Reply
    from noctaya_gateway.exchange.context import ProxyContext
    from noctaya_gateway.keys.usage import Usage
    from noctaya_gateway.line.replica_choice import Preference
    from noctaya_gateway.reports.tracing import RequestTrace
    from noctaya_gateway.services.service import Service
    from noctaya_gateway.variants.choice import Choice
    from noctaya_gateway.variants.parameters import Variant


class Transaction:
    """The head, body and answer of a request, with its trace and what the access log says of it.

    It ends once, by `reply`, `fail`, `finish` or `abandon`: the body is freed, the response counted and
    logged. `extra` are the header lines that the gateway adds to a response.
    """

    __slots__ = (
        "activation_id",
        "address",
        "answer",
        "answered_at",
        "asked",
        "attempts",
        "body",
        "choice",
        "chosen",
        "client",
        "context",
        "counts",
        "done",
        "fallback",
        "fallback_problem",
        "first_token_seconds",
        "forwarded_at",
        "key",
        "limits_tokens",
        "line_wait",
        "log_name",
        "preference",
        "request",
        "started",
        "stored",
        "swapped",
        "task",
        "trace",
        "usage",
        "waited",
        "work",
    )  # fmt: skip

    def __init__(self, context: ProxyContext, client: Client, request: Request) -> None:
        self.context = context
        self.client = client
        self.request = request
        self.body = RequestBody(context.max_body, context.budget, request.headers)
        self.answer = Answer(client, request.method == b"HEAD", request.target)
        self.counts = context.unrouted
        """Those of its service, once that is known."""
        self.done = False
        self.trace: RequestTrace | None = None
        self.key: ClientKey | None = None
        self.limits_tokens = False
        """Whether its key has a limit of tokens, so that the client must not be able to hide them."""
        self.address: Address | None = None
        """The replica that was tried last."""
        self.attempts = 0
        self.preference: Preference | None = None
        self.work: Work | None = None
        """Its claim to room at its service, if it runs the model."""
        self.stored = ""
        """The path of the stored response or job that the request refers to."""
        self.choice: Choice | None = None
        """Set if it is for a variant, or for a service with adapters."""
        self.chosen = False
        """Whether its service was chosen among several, by an alias or because it has a fallback."""
        self.asked: Service | None = None
        """In the copy for a fallback, the service that the client asked for."""
        self.task: asyncio.Task[object] | None = None
        """A search or a list that the request waits for."""
        self.swapped: Moments | None = None
        """The activation of a service with standby that released it."""
        self.usage: Usage | None = None
        """The tokens of its answer, once that has ended; None where none are expected."""
        self.fallback_problem = ""
        """Why the fallback has not answered, for the log and for an error of the request's own model."""
        self.log_name = self.activation_id = self.fallback = ""
        self.waited = -1.0
        self.line_wait = -1.0
        """The seconds that it has waited for a start, and for room; negative without such a wait."""
        self.started = self.forwarded_at = self.answered_at = -1.0
        self.first_token_seconds = 0.0
        """From sending the request to the first token of its stream; 0.0 for a whole answer."""

    @property
    def prompt_seconds(self) -> float:
        """How long the engine took to read the prompt, once the usage is settled; 0.0 if unknown."""
        reported = 0.0 if self.usage is None else self.usage.prompt_seconds
        return reported or self.first_token_seconds

    @property
    def variant(self) -> Variant | None:
        """The variant that it is for."""
        return None if self.choice is None else self.choice.variant

    def start(self) -> None:
        """Start the clock and the trace."""
        self.started = monotonic()
        if (tracing := self.context.tracing) is not None:
            request = self.request
            self.trace = tracing.begin(request.method, request.target, request.headers)
            self.trace.phase("admission")

    def claim_room(self, service: Service, key: ClientKey | None) -> Work | None:
        """Give a request for inference its `work` at `service`, unless it takes no room there."""
        request = self.request
        if service.remote is None and runs_model(request.target, request.upgrade):
            self.work = Work((request.peer, request.user_agent) if key is None else key.name, self.preference)
            # Spare slots have this room. The engine of a sleeping model may still be unknown.
            if service.settings.engine_room == 1 and self.body.resendable:
                is_unknown = self.variant is not None and self.variant.changes_size
                self.work.need = UNKNOWN_NEED if is_unknown else read_need(request.path, self.body.parts)
        return self.work

    def waited_for(self, activation: Moments | None) -> None:
        """Note the activation of a service with standby that has released the request."""
        if activation is not None and self.swapped is None:
            self.swapped = activation
            if self.trace is not None:
                self.trace.add_swap(activation)

    @property
    def can_return(self) -> bool:
        """Whether this is the copy for a fallback of a request that its own model could answer too."""
        return self.asked is not None and not self.stored

    def adopt(self, attempt: Transaction, fallback: Service, reason: str) -> None:
        """Count and log the request at the fallback, which got the copy `attempt`."""
        self.counts, self.log_name, self.fallback = fallback.counts, fallback.log_name, reason
        self.usage, self.address, self.attempts = attempt.usage, attempt.address, attempt.attempts
        self.forwarded_at, self.answered_at = attempt.forwarded_at, attempt.answered_at

    def book_variant(self) -> None:
        """Add a request that has ended to the usage of its variant, if it has one."""
        if (variant := self.variant) is not None:
            self.counts.of_variant(variant.name).release(self.usage, self.waited, self.line_wait)

    def invite_body(self) -> None:
        """Send 100 Continue, once, if the client waits for it."""
        request = self.request
        if request.expects_continue and request.has_body:
            request.expects_continue = False
            self.client.send_continue()

    def check_body(self, on_timeout: Callable[[GatewayError], None]) -> None:
        """Limit the time of a body that has not all come. Raises BadRequest if it ended too soon."""
        body, context = self.body, self.context
        if not body.whole:
            body.expire_after(context.body_timeout, loop=context.loop, call=lambda: on_timeout(BodyTimeout()))
        elif body.received < self.request.content_length:
            raise BadRequest("The request body is shorter than its Content-Length.")

    def reply(self, reply: Reply, extra: list[bytes]) -> None:
        """End with a response of the gateway's own."""
        self.counts.response(reply.status)
        self._close(reply.status)
        self.answer.reply(reply, extra)
        self._log("local", reply.status)

    def fail(self, error: GatewayError, extra: list[bytes]) -> None:
        """End with an error."""
        counts, answer = self.counts, self.answer
        if self.fallback_problem:
            error.message += " " + self.fallback_problem
        if error.reason is not None:
            counts.rejection(error.reason)
        # A refusal on a promised stream is a 200 on the wire and is counted as one.
        promised = answer.promised and error.reason is not None
        counts.response(answer.status if promised else error.status)
        self._close(error.status)
        answer.fail(error, extra)
        self._log("failed" if error.status == 502 else "refused", error.status, code=error.code)

    def finish(self, trailers: Sequence[Header]) -> None:
        """End after the last byte of the engine's response."""
        answer = self.answer
        status = answer.outcome()
        self.counts.response(status)
        self._close(status)
        answer.end(trailers if self.request.trailers else ())
        self._log("answered", status)

    def abandon(self, phase: str) -> None:
        """End because the client left in `phase`: body, held or upstream, unless the response had begun."""
        status = self.answer.status
        phase = "response" if status else phase
        self.counts.disconnect(phase)
        if status:
            self.counts.response(status)
        self._close(None)
        self._log("client_left", status, code=phase)

    def _close(self, status: int | None) -> None:
        self.done = True
        self.body.close()
        if self.context.uploads.claims:
            self.context.uploads.leave(self)
        if self.task is not None:
            self.task.cancel()
            self.task = None
        if self.trace is not None:
            self.trace.end(status, self.usage)

    def _log(self, outcome: str, status: int, code: str = "") -> None:
        access = self.context.access
        if access is None or not access.wants(outcome, status, self.waited, self.line_wait):
            return
        record = AccessRecord(
            outcome=outcome,
            status=status,
            sent_status=self.answer.status,
            code=code,
            llmservice=self.log_name,
            key="" if self.key is None else self.key.name,
            received=self.body.received,
            sent=self.answer.sent,
            started=self.started,
            waited=self.waited,
            forwarded_at=self.forwarded_at,
            answered_at=self.answered_at,
            address=self.address,
            attempts=self.attempts,
            activation_id=self.activation_id,
            trace_id="" if self.trace is None else self.trace.trace_id,
            swapped=self.swapped,
            line_wait=self.line_wait,
            usage=self.usage,
            variant="" if self.variant is None else self.variant.name,
            fallback=self.fallback,
            fallback_problem=self.fallback_problem,
        )
        access.write(record, self.request)
