"""The activation lease: demand for a model that outlives the client that asked for it (rule G9).

A cold request begins an activation or renews its lease. The lease keeps demand alive until the backend
is ready, or until it runs out, which is a failure. If a client was asked to retry, a short grace follows
readiness, so that the retry finds the model awake. Time in the queue for accelerators does not count.

Two bounds keep a model that never starts from holding an accelerator for ever. A lease cannot be
renewed beyond twice the activation timeout after the activation began. And after `n` failures in a row
the next lease waits 15 s * 2^(n-1), at most 5 min. A cold request in this pause makes no demand. After a
start that ran out of time it may wait out a short pause, at whose end `resume` is called; else it is
refused with `activation_failed`. The first readiness forgets all failures.

`Retry-After` comes from how long recent activations took, spread by a tenth either way so that refused
clients don't return together. No I/O here: time comes from `Timers`, chance from `jitter`.
"""

from __future__ import annotations

import enum
import heapq
import math
import random
import statistics
from collections import deque
from collections.abc import Callable
from typing import Final

from noctaya_gateway.errors import ActivationFailed
from noctaya_gateway.line.queue_clock import QueueClock
from noctaya_gateway.timers import Timer, Timers

BACKOFF_BASE = 15.0
"""Seconds the next activation waits after the first failure."""
BACKOFF_LIMIT = 300.0
"""Longest wait in seconds after any number of failures."""
LONG_PAUSE = 30.0
"""A request is refused if the next start is more than this many seconds away."""
RETRY_AFTER_UNKNOWN = 10
"""Seconds advised while no activation has been observed."""
RETRY_AFTER_LIMIT = 60
OBSERVATIONS = 8
"""How many recent activations the estimate looks at."""
RENEWALS = 2.0
"""A lease ends at the latest this many activation timeouts after its activation began."""

MAX_EXPECTED: Final = 64
"""Retries that are remembered; of more, those that are due last."""
EARLY: Final = 1.0
"""Seconds before its time at which a request already counts as a retry."""


class Outcome(enum.StrEnum):
    """How an activation ended; the label `result` of the metric."""

    READY = "ready"
    EXPIRED = "expired"
    FAILED = "failed"


class ExpectedRetries:
    """The retries that a service expects from clients that it has refused with a `Retry-After`.

    Clients can't be told apart, so any request that comes when a retry is due is taken for it.
    """

    __slots__ = ("_clock", "due")

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self.due: list[float] = []
        """When each retry is due, as a heap."""

    def expect(self, seconds: float) -> None:
        """A client was asked to come back after so long."""
        push = heapq.heappush if len(self.due) < MAX_EXPECTED else heapq.heappushpop
        push(self.due, self._clock() + seconds)

    def arrived(self, *, grace: float) -> None:
        """A request has come."""
        if self.outstanding(grace=grace) and self.due[0] <= self._clock() + EARLY:
            heapq.heappop(self.due)

    def outstanding(self, *, grace: float) -> bool:
        """Whether a retry has not come yet, and is no more than `grace` seconds late."""
        while self.due and self.due[0] + grace < self._clock():
            heapq.heappop(self.due)
        return bool(self.due)


class Activation:
    """One service's activation state; `timeout` and `grace` in seconds, both from the settings.

    `excused` says that a backend can't come yet and why is known: an activation that runs out then is no
    failure that the next one would have to wait for. `called_off` says that none is wanted now: the same goes
    for an activation that fails then. Until `inherited` seconds have passed, a backend that becomes ready
    without an activation of this gateway is in use by the one before it, and demand is kept for it.
    `withheld` says that a drain keeps requests from replicas that may still be there: none begins then.
    `is_occupied` says that a replica may be back after its running answers: none runs out then.
    `is_wake` says that the pending activation wakes a resident, so that its time says nothing about a start.
    """

    def __init__(
        self,
        *,
        timers: Timers,
        timeout: float,
        grace: float,
        is_ready: Callable[[], bool],
        excused: Callable[[], bool] = lambda: False,
        is_occupied: Callable[[], bool] = lambda: False,
        called_off: Callable[[], bool] = lambda: False,
        jitter: Callable[[], float] = random.random,
        inherited: float = 0.0,
        withheld: Callable[[], bool] = lambda: False,
        queue: QueueClock | None = None,
        is_wake: Callable[[], bool] = lambda: False,
    ) -> None:
        self._is_wake = is_wake
        self._withheld = withheld
        self._queue = queue or QueueClock(timers.time)
        self._queued_at_start = self._queued_at_renewal = 0.0
        self._asked_to_retry = False
        self._retry_until = 0.0
        self.retries = ExpectedRetries(timers.time)
        self.timeout = timeout
        self.failures = 0
        self._timers = timers
        self.grace = grace
        self._is_ready = is_ready
        self._excused = excused
        self._is_occupied = is_occupied
        self._called_off = called_off
        self._jitter = jitter
        self._started: float | None = None
        self._deadline = 0.0
        self._grace_until = 0.0
        self._inherits_until = timers.time() + inherited
        self.backoff_until = 0.0
        """End of the pause after the last failed start; 0 once a backend is ready."""
        self._last_failure = ""
        self._ran_out = False
        self._awaited = False
        self._durations: deque[float] = deque(maxlen=OBSERVATIONS)
        self._timer: Timer | None = None
        self._on_change: list[Callable[[], None]] = []
        self._on_begin: list[Callable[[], None]] = []
        self._on_end: list[Callable[[Outcome, str], None]] = []
        self._on_resume: list[Callable[[], None]] = []

    def subscribe(
        self,
        *,
        change: Callable[[], None] | None = None,
        begin: Callable[[], None] | None = None,
        end: Callable[[Outcome, str], None] | None = None,
        resume: Callable[[], None] | None = None,
    ) -> None:
        """Add listeners: demand may have changed; an activation began; one ended (outcome, and why if it
        failed); a pause is over that a request was to wait for.
        """
        if change is not None:
            self._on_change.append(change)
        if begin is not None:
            self._on_begin.append(begin)
        if end is not None:
            self._on_end.append(end)
        if resume is not None:
            self._on_resume.append(resume)

    @property
    def pending(self) -> bool:
        """True while a lease is held: a backend is wanted and none is ready yet."""
        return self._started is not None

    @property
    def in_grace(self) -> bool:
        """True in the short time after readiness in which demand is kept for retrying clients."""
        return self._timers.time() < self._grace_until

    @property
    def retry_expected(self) -> bool:
        """True while a client that was asked to retry may come back: until its grace after readiness ends."""
        return self._asked_to_retry or (self._retry_until > 0 and self._timers.time() < self._retry_until)

    @property
    def awaits_retry(self) -> bool:
        """True while such a client has not come back, and is less than the grace late."""
        return self.retry_expected and self.retries.outstanding(grace=self.grace)

    @property
    def inherited(self) -> bool:
        """True while demand is kept for the requests of the gateway before this one."""
        return self._timers.time() < self._inherits_until <= self._grace_until

    @property
    def holds_demand(self) -> bool:
        """True when lease or grace make demand of their own."""
        return self._started is not None or self.in_grace

    @property
    def backoff_remaining(self) -> float:
        """Seconds until a new activation may begin; 0 when it may."""
        return max(0.0, self.backoff_until - self._timers.time())

    @property
    def paused(self) -> bool:
        """True after a failure, until the next activation may begin."""
        if not self.backoff_until or self._started is not None:
            return False
        return self._timers.time() < self.backoff_until

    @property
    def elapsed(self) -> float:
        """Seconds since the pending activation began, without the time in the queue; 0 when none is."""
        if self._started is None:
            return 0.0
        return self._timers.time() - self._started - (self._queue.seconds - self._queued_at_start)

    def begin(self, *, max_wait: float = 0.0) -> None:
        """Begin an activation or renew its lease; nothing when ready.

        In the pause after failures it begins nothing. If the last start only ran out of time, a request may
        wait for a pause that ends within `max_wait` seconds and LONG_PAUSE. ActivationFailed for all others.
        """
        if self._is_ready() or (self._started is None and self._withheld()):
            return
        now = self._timers.time()
        if self._started is None:
            if now < self.backoff_until:
                if not self._ran_out or now + min(max_wait, LONG_PAUSE) < self.backoff_until:
                    raise ActivationFailed(self._refusal(), retry_seconds=self.retry_after())
                if not self._awaited:
                    self._awaited = True
                    self._schedule(self._grace_until if self.in_grace else self.backoff_until)
                return
            self._started = now
            self._deadline = now + self.timeout
            self._queued_at_start = self._queued_at_renewal = self._queue.seconds
            self._schedule(self._due)
            for begun in self._on_begin:
                begun()
            self._changed()
        else:
            self._queued_at_renewal = self._queue.seconds
            queued = self._queued_at_renewal - self._queued_at_start
            self._deadline = min(now + self.timeout, self._started + queued + RENEWALS * self.timeout)

    def expect_retry(self, seconds: float = 0.0) -> None:
        """A client will retry after `seconds`; that counts if a backend is on its way, or withheld."""
        if self._started is not None or self._withheld():
            self._asked_to_retry = True
            self.retries.expect(seconds)

    def forget_retry(self) -> None:
        """No backend will come for the clients that were asked to retry."""
        self._asked_to_retry = False

    def reschedule(self) -> None:
        """The queue's clock was started or stopped, which moves the end of the lease."""
        if self._started is not None:
            self._schedule(self._due)

    def forget_failures(self) -> None:
        """End the pause after failed starts now; the next failure counts as the first."""
        self.failures, self.backoff_until = 0, 0.0
        self._resume()

    def became_ready(self) -> None:
        """A backend is ready: the lease ends well, failures are forgotten, and retries get their grace."""
        self.failures = 0
        self.backoff_until = 0.0
        self._last_failure = ""
        self._awaited = False
        now = self._timers.time()
        before = self._grace_until
        if self._asked_to_retry:
            self._asked_to_retry = False
            self._retry_until = now + self.grace
            self._grace_until = max(self._grace_until, self._retry_until)
        if self._started is not None:
            if not self._is_wake():
                self._durations.append(self.elapsed)
            self._end(Outcome.READY, "")
            return
        if now < self._inherits_until:
            self._grace_until = max(self._grace_until, self._inherits_until)
        if self._grace_until != before:
            self._schedule(self._grace_until)
            self._changed()

    def fail_pending(self, why: str) -> None:
        """The pending activation can't succeed: it fails now; without one nothing happens."""
        if self._started is None:
            return
        if self._called_off():
            self._end(Outcome.FAILED, why)
        else:
            self._fail(Outcome.FAILED, why)

    def call_off(self, why: str) -> None:
        """End the lease and the grace, without the pause that follows a failure."""
        # Inherited demand stands for answers that run at another gateway.
        if self.inherited or not self.holds_demand:
            return
        self._grace_until = self._retry_until = 0.0
        if self._started is None:
            self._changed()
        else:
            self._end(Outcome.FAILED, why)

    @property
    def typical_seconds(self) -> float:
        """How long the last starts took; 0 before the first."""
        return statistics.median(self._durations or (0.0,))

    def retry_after(self) -> int:
        """Whole seconds, 1 to 60, after which another try makes sense."""
        backoff = self.backoff_remaining
        if backoff > 0:
            return _whole(backoff * (1.0 + 0.1 * self._jitter()))
        if self._durations:
            typical = self.typical_seconds
            remaining = max(typical - self.elapsed, typical / 4)
        else:
            remaining = RETRY_AFTER_UNKNOWN
        return _whole(remaining * (0.9 + 0.2 * self._jitter()))

    def close(self) -> None:
        """Stop the timer; the object is not used afterwards."""
        self._cancel()

    @property
    def _due(self) -> float:
        return self._queue.due(self._deadline, self._queued_at_renewal)

    def _tick(self) -> None:
        self._timer = None
        now = self._timers.time()
        if self._started is None:
            if now < self._grace_until:
                self._schedule(self._grace_until)
            elif self._awaited and now < self.backoff_until:
                self._schedule(self.backoff_until)
                self._changed()
            else:
                self._resume()
        elif now < self._due:
            self._schedule(self._due)
        elif self._is_occupied():
            self._deadline = now + self.timeout
            self._queued_at_renewal = self._queue.seconds
            self._schedule(self._due)
        else:
            why = f"no backend became ready within {now - self._started:.0f} seconds"
            if self._queue.running or self._withheld() or self._excused():
                self._end(Outcome.EXPIRED, why)
            else:
                self._fail(Outcome.EXPIRED, why)

    def _fail(self, outcome: Outcome, why: str) -> None:
        self.failures += 1
        wait = min(BACKOFF_BASE * 2.0 ** min(self.failures - 1, 16), BACKOFF_LIMIT)
        self.backoff_until = self._timers.time() + wait
        self._last_failure = why
        self._ran_out = outcome is Outcome.EXPIRED
        self._end(outcome, why)

    def _end(self, outcome: Outcome, why: str) -> None:
        self._started = None
        self._asked_to_retry = False
        self._cancel()
        if self.in_grace:
            self._schedule(self._grace_until)
        for ended in self._on_end:
            ended(outcome, why)
        self._changed()

    def _resume(self) -> None:
        awaited, self._awaited = self._awaited, False
        self._changed()
        if awaited:
            for resumed in self._on_resume:
                resumed()

    def _refusal(self) -> str:
        attempts = "attempt" if self.failures == 1 else f"{self.failures} attempts"
        return f"The model could not be started (last {attempts} failed: {self._last_failure})."

    def _changed(self) -> None:
        for changed in self._on_change:
            changed()

    def _schedule(self, when: float) -> None:
        self._cancel()
        self._timer = self._timers.call_at(when, self._tick)

    def _cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


def _whole(seconds: float) -> int:
    return min(max(1, math.ceil(seconds)), RETRY_AFTER_LIMIT)
