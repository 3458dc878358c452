"""Whether the demand of this gateway reaches the scaler (rule G12).

A cold request is admitted in good faith that a model will be started. When the aggregate scaler
can't be reached, or KEDA does not ask the co-located scaler, that request waits in vain; this must be
visible within seconds in a metric, in `/readyz` and in the log. `Delivery` records what was handed over
and when; `watch` has it write the log.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Collection

from noctaya_service.process.logs import about

log = logging.getLogger("noctaya_gateway.services.delivery")

SCALER_SILENCE_LIMIT = 6.0
"""Co-located scaler: seconds KEDA may stay silent while it has no stream open."""
WATCH_INTERVAL = 1.0
RECENT_REPORT = 6.0
"""Seconds for which a hand-over counts as recent: three beats of the reporter."""
REMIND_INTERVAL = 10.0
"""Seconds between log lines while demand stays undelivered."""


class Delivery:
    """Tracks the hand-over of demand.

    Args:
        clock: monotonic seconds.
        demand: the effective demand now.
        channel: the receiver, for messages.
        silence_limit: seconds the receiver may stay silent before demand counts as undelivered; 0 when
            attempts that fail are reported by `failed`.
        service: `namespace/name` of the service whose demand it is, for the log; empty where there is one.
    """

    def __init__(
        self,
        *,
        clock: Callable[[], float],
        demand: Callable[[], int],
        channel: str,
        silence_limit: float = 0.0,
        service: str = "",
    ) -> None:
        self.channel = channel
        self._service = service
        self.last_error = ""
        self._clock = clock
        self._demand = demand
        self._silence_limit = silence_limit
        self._streams = 0
        self._handed_over = False
        self._reported_at = -math.inf
        self._failed_at: float | None = None
        self._demand_since: float | None = None
        self._warned_at = -math.inf

    def note_reported(self) -> None:
        """The current demand was handed over."""
        self._reported_at = self._clock()
        self._failed_at = None
        self.last_error = ""

    def failed(self, error: str) -> None:
        """An attempt to hand it over failed."""
        self.last_error = error
        if self._failed_at is None:
            self._failed_at = self._clock()

    def streams(self, count: int) -> None:
        """How many open streams push to the receiver; one of them is enough."""
        self._streams = count
        self._reported_at = self._clock()

    def hand_over(self) -> None:
        """Another gateway answers the receiver from now on; this one has nothing to deliver any more."""
        self._handed_over = True

    def report(self) -> None:
        """Write to the log what has changed, and what lasts from time to time."""
        with about(self._service):
            self._report()

    def _report(self) -> None:
        seconds = self.failing_seconds
        if seconds > 0:
            if self._clock() - self._warned_at >= REMIND_INTERVAL:
                self._warned_at = self._clock()
                self._warn(seconds)
        elif self._warned_at > -math.inf:
            self._warned_at = -math.inf
            log.info("demand is delivered again", extra={"channel": self.channel})

    def _warn(self, seconds: float) -> None:
        details = {"channel": self.channel, "seconds": round(seconds, 1), "error": self.last_error}
        if self.undelivered_seconds > 0:
            log.error("demand is not delivered; cold requests will wait in vain", extra=details)
        else:
            log.warning("demand could not be delivered if there were any", extra=details)

    @property
    def undelivered_seconds(self) -> float:
        """How long there has been undelivered demand; 0 when all is well."""
        now = self._clock()
        if self._demand() == 0 or self._handed_over:
            self._demand_since = None
            return 0.0
        if self._demand_since is None:
            self._demand_since = now
        if self._silence_limit:
            if self._streams:
                return 0.0
            silent = now - max(self._demand_since, self._reported_at)
            return silent if silent >= self._silence_limit else 0.0
        return 0.0 if self._failed_at is None else now - max(self._demand_since, self._failed_at)

    @property
    def has_lost_keda(self) -> bool:
        """Whether KEDA was let go, or has asked this gateway before and now misses its demand."""
        has_asked = self._silence_limit > 0 and self._reported_at > -math.inf
        return self._handed_over or (has_asked and self.undelivered_seconds > 0)

    @property
    def failing_seconds(self) -> float:
        """How long the way to the receiver has been broken, with or without demand; 0 when it is not known
        to be.
        """
        return self.undelivered_seconds if self._failed_at is None else self._clock() - self._failed_at

    @property
    def is_calm(self) -> bool:
        """Whether `report` has nothing to say until a request comes or an attempt fails."""
        return self._demand() == 0 and self._failed_at is None and self._warned_at == -math.inf

    @property
    def delivered(self) -> bool | None:
        """Whether the receiver knows the demand of now; None while it has had and needs no report."""
        if self.failing_seconds > 0:
            return False
        if self._streams or self._clock() - self._reported_at < max(self._silence_limit, RECENT_REPORT):
            return True
        return None


async def watch(deliveries: Callable[[], Collection[Delivery]], alarm: asyncio.Event) -> None:
    """Log when a way to the receiver breaks, again every ten seconds while it is, and once when it heals.

    While all are calm, it waits for `alarm`, which is set whenever one of them may be broken.
    """
    while True:
        await asyncio.sleep(WATCH_INTERVAL)
        for delivery in deliveries():
            delivery.report()
        if all(delivery.is_calm for delivery in deliveries()):
            await alarm.wait()
