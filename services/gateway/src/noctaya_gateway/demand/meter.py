"""The number KEDA sees (rule S4).

Effective demand = admitted requests for inference if there are any, else 1 while a poll, an activation lease
or the retry grace lasts, else 0. Requests held over the pause after a failed start count from its end on.
While all replicas drain for a turn only running answers count, so that KEDA sees the drain end.
`DemandMeter` computes it from its two sources and publishes it to a `DemandSignal`; every reader -
ExternalScaler, reporter, `/noctaya/queue`, metrics - sees that one value, so `active` and the metric never
disagree.

The rise from 0 is published at once: a request is waiting for a model. Every other change is published
within `SETTLE` seconds by one timer, so that thousands of short warm requests don't turn into as many
wake-ups and reports; a reader that asks (`snapshot`) always gets the exact value.
"""

from __future__ import annotations

from collections.abc import Callable

from noctaya_service.demand.signal import FULL_REPLICA, DemandSignal, DemandState

from noctaya_gateway.activation.lease import Activation
from noctaya_gateway.line.admission import Admission
from noctaya_gateway.timers import Timer, Timers

SETTLE = 0.1
"""Seconds within which any change but the rise from 0 is published."""


class DemandMeter:
    """Effective demand of this gateway."""

    def __init__(
        self,
        *,
        admission: Admission,
        activation: Activation,
        signal: DemandSignal,
        timers: Timers,
        in_flight: Callable[[], int] | None = None,
        held: Callable[[], int] = lambda: 0,
        load: Callable[[], int] = lambda: 0,
    ) -> None:
        self._admission = admission
        self._in_flight = in_flight or (lambda: admission.demand)
        self._held = held
        self.load = load
        """Measures the load, which is published with the demand."""
        self._on_hold = False
        self._activation = activation
        self._signal = signal
        self._timers = timers
        self._timer: Timer | None = None
        self._was_active = False
        self.activations = 0
        """How often effective demand rose from 0 (`noctaya_gateway_activation_events_total`)."""
        self.on_rise: Callable[[], None] = lambda: None
        """Called each time."""

    @property
    def pending(self) -> int:
        """Admitted requests: held ones and those in flight."""
        return self._admission.pending

    @property
    def effective(self) -> int:
        """Demand as of now."""
        if self._on_hold:
            return self._admission.demand - self._held() or int(self._activation.inherited)
        requests = self._in_flight() if self._activation.paused else self._admission.demand
        return requests or int(self._admission.polls > 0 or self._activation.holds_demand)

    @property
    def replicas_filled(self) -> float:
        """The load in replicas, as of now."""
        return 0.0 if self.idle else self.load() / FULL_REPLICA

    @property
    def idle(self) -> bool:
        """Whether the last published demand was 0; asks no clock, since a rise is published at once."""
        return self._signal.state.demand == 0

    def update(self) -> None:
        """Something changed; called after every change of admission and activation."""
        # Only a failed start keeps admitted requests from counting.
        active = (self._admission.demand > 0 and not self._activation.backoff_until) or self.effective > 0
        if active and not self._was_active and not self._on_hold:
            self._was_active = True
            self.activations += 1
            if self.idle:  # otherwise no reader has seen the fall, and its timer is still due
                self._publish()
            self.on_rise()
        else:
            self._was_active = active
            if self._timer is None:
                self._timer = self._timers.call_at(self._timers.time() + SETTLE, self._settle)

    def hold(self, on_hold: bool) -> None:
        """Leave held requests and leases out of the demand, or count them again.

        On hold nothing is published at once: a request that is admitted is about to be held or refused.
        """
        if on_hold != self._on_hold:
            self._on_hold = on_hold
            self._was_active = not self.idle
            self.update()

    def flush(self) -> DemandState:
        """Publish the exact demand now and return it."""
        self._publish()
        return self._signal.state

    async def changed(self, after: int) -> DemandState:
        """The first published state newer than version `after`."""
        return await self._signal.changed(after)

    def close(self) -> None:
        """Stop the timer."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _settle(self) -> None:
        self._timer = None
        self._publish()

    def _publish(self) -> None:
        demand = self.effective
        self._signal.publish(demand, self.load() if demand else 0)


class NoDemand(DemandMeter):
    """The meter of a remote model, for which nothing is ever started."""

    @property
    def effective(self) -> int:
        """Always 0."""
        return 0

    def update(self) -> None:
        """Publish nothing."""


class MeterSource:
    """The meter as the co-located ExternalScaler reads it."""

    def __init__(self, meter: DemandMeter) -> None:
        self._meter = meter

    def snapshot(self) -> DemandState:
        """The exact demand; never unknown, because this process is the only one that has any."""
        return self._meter.flush()

    async def changed(self, after: int) -> DemandState:
        """The exact demand once there was a state newer than version `after`."""
        await self._meter.changed(after)
        return self._meter.flush()
