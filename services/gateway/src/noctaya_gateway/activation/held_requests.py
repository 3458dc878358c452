"""What happens to held requests when their replicas go, an activation fails, or the model is stopped."""

import logging
import math
from collections.abc import Callable
from dataclasses import dataclass

from noctaya_api.messages.turns import Drain
from noctaya_service.process.logs import about

from noctaya_gateway.activation.failure_file import FailureFile
from noctaya_gateway.activation.lease import Activation, Outcome
from noctaya_gateway.activation.prewarming_file import Notice, PrewarmingFile
from noctaya_gateway.activation.turns import TurnWatch
from noctaya_gateway.backends.balancer import Balancer
from noctaya_gateway.errors import ActivationFailed, GatewayError, TurnTimeout
from noctaya_gateway.line.waiting import WaitingLine

log = logging.getLogger("noctaya_gateway.services.service")

NEAR_DEADLINE = 1.0
"""When an activation expires, a request with fewer seconds left than this times out by itself."""


@dataclass(slots=True, eq=False, kw_only=True)
class HeldRequests:
    """Begins another activation for the requests in `line`, or refuses them."""

    line: WaitingLine
    activation: Activation
    balancer: Balancer
    prewarming: PrewarmingFile
    turn: TurnWatch
    failures: FailureFile
    retry_after: Callable[[], int]
    why_unready: Callable[[], str]
    clock: Callable[[], float]
    log_name: str

    def long_sleep(self, *, fresh: bool = False) -> Notice | None:
        """Return the notice of a sleep that lasts longer than a request may wait."""
        notice = self.prewarming.notice(fresh=fresh)
        return notice if notice and notice.asleep and notice.outlasts(self.activation.timeout) else None

    def backend_cold(self) -> None:
        """Start the model for the held requests, since the last ready replica was lost or drained."""
        if self.balancer.withheld:
            return
        with about(self.log_name):
            log.info("no backend is ready any more", extra={"held": len(self.line)})
        if not self.line:
            return
        if (notice := self.long_sleep(fresh=True)) is not None:
            self.line.fail_all(lambda: self.prewarming.refusal(notice))
        else:
            self._activate()

    def drain_changed(self) -> None:
        """Start the model for the held requests if a drain has left no replica."""
        if self.balancer.ready or self.balancer.withheld or self.activation.pending:
            return
        if not (self.line or self.activation.retry_expected):
            return
        notice = self.prewarming.notice()
        if notice is not None and notice.outlasts(self.activation.timeout):
            self.activation.forget_retry()
            self.line.fail_all(lambda: self.prewarming.refusal(notice))
        else:
            self._activate()

    def backoff_ended(self) -> None:
        """Try again after the pause that follows a failed start."""
        if self.line:
            self.activation.begin()

    def activation_failed(self, outcome: Outcome, why: str) -> None:
        """Log the failure, and refuse the held requests with its cause."""
        now = self.clock()
        self.failures.watch_generation(self.activation.backoff_until)
        details = {"reason": why, "failures": self.activation.failures, "held": len(self.line)}
        with about(self.log_name):
            log.warning("activation failed", extra=details)
        seconds = self.retry_after()
        notice = self.prewarming.notice(fresh=True)
        if notice is not None and outcome is not Outcome.EXPIRED and not notice.asleep:
            notice = None
        if outcome is Outcome.EXPIRED and (cause := self.why_unready()):
            why = f"{why}; {cause}"

        why = why.removesuffix(".")  # an engine's last words may end with their own

        def refusal() -> GatewayError:
            if notice is not None:
                return self.prewarming.refusal(notice)
            return ActivationFailed(f"The model could not be started: {why}.", retry_seconds=seconds)

        self.line.fail_all(refusal, deadline_after=now + NEAR_DEADLINE if outcome is Outcome.EXPIRED else 0.0)

    def drain_in_force(self, drain: Drain | None) -> Drain | None:
        """Return `drain`, or None while it is a stop and requests from before that stop still wait for room.

        They were accepted as the running requests were, so the same replicas answer them, and they end
        together when the stop allows no more time. Later requests stay in line.
        """
        line = self.line
        if drain is None or not drain.stop:
            line.cut_off(math.inf)
            return drain
        if self.balancer.ready:
            line.cut_off(min(line.cutoff, self.clock()))
        if line.cutoff == math.inf:  # its requests wait for a start, and get the next one
            return drain
        if drain.expired:
            why, seconds = self.turn.message, self.retry_after()
            line.fail_all(lambda: TurnTimeout(why, retry_seconds=seconds), arrived_before=line.cutoff)
        return None if self.balancer.ready and line.has_request_before_cutoff else drain

    def check_stop(self, *, accepted: float) -> None:
        """Raise TurnTimeout for a request from before a stop that allows no more time."""
        drain = self.turn.drain
        if drain is not None and drain.expired and accepted < self.line.cutoff < math.inf:
            raise TurnTimeout(self.turn.message, retry_seconds=self.retry_after())

    def _activate(self) -> None:
        """Begin an activation for requests that are held already, or refuse them if none may begin."""
        self.failures.check_generation()
        try:
            self.activation.begin(max_wait=self.activation.timeout if self.line else 0.0)
        except ActivationFailed as error:
            message, seconds = error.message, self.retry_after()
            self.line.fail_all(lambda: ActivationFailed(message, retry_seconds=seconds))
        if not self.activation.pending:
            self.activation.forget_retry()
