"""What KEDA and the HorizontalPodAutoscaler it drives decide, as a pure state machine.

KEDA owns 0 <-> 1 (activation and cooldown), the autoscaler owns 1 <-> N (ceil(metric / target), with a
window that remembers higher recommendations before it scales down). The scaler has decided already whether
the demand has lasted, and gives a multiple of the target. So the autoscaler's 10 % tolerance and its rate
limits, which are left out here, matter only for large counts.
"""

import math
from collections import deque
from dataclasses import dataclass
from enum import StrEnum

from noctaya_service.demand.need import FOLLOW_DEMAND, ScaleOut


class Keeper(StrEnum):
    """Why a service yields its accelerators to no other."""

    PIN = "a pin"
    SCHEDULE = "a schedule"
    MINIMUM = "scaling.min"
    NO_TURNS = "scaling.turns: false"


@dataclass(frozen=True, slots=True)
class ScalingPolicy:
    """The numbers of `spec.scaling`.

    `minimum` 0.., `maximum` >= max(1, minimum), `target` demand for each replica (>= 1), `stabilization`
    seconds (0..3600): both KEDA's cooldown before the last replica goes and the autoscaler's scale-down
    window. `standby` seconds are the cooldown instead, while a replica is resident. `keep_warm` seconds
    extend either for a replica that has started; 0 for no extra time.
    """

    minimum: int
    maximum: int
    target: int
    stabilization: float
    standby: float | None = None
    keep_warm: float = 0.0
    scale_out: ScaleOut = FOLLOW_DEMAND


class Scaling:
    """Wanted replicas as a function of what the ExternalScaler said so far.

    All times are seconds of one clock.
    """

    def __init__(self, policy: ScalingPolicy) -> None:
        self._policy = policy
        self._last_active: float | None = None
        self._recommendations: deque[tuple[float, int]] = deque()
        self.replicas = policy.minimum
        self.scheduled = 0
        """Replicas that an open window or a pin keeps."""
        self._window_open = self._pinned = self._yielding = False
        self.active = False
        """What the scaler said last."""
        self.resident = False
        """Whether a replica's engine has started. One that can't start is not kept for the standby period."""
        self._asleep = False
        self._yielded = False
        self._preloading = self._unasked = self._extra_time = False

    @property
    def minimum(self) -> int:
        """Replicas that run without demand now."""
        return 0 if self._asleep else max(self._policy.minimum, self.scheduled)

    @property
    def needed(self) -> int:
        """Replicas that the last demand needs, without those that the stabilization only keeps."""
        return max(self.minimum, self._recommendations[-1][1] if self._recommendations else 1)

    @property
    def pinned(self) -> bool:
        """Whether a pin keeps an engine awake now, even while other models have requests."""
        return self._pinned and not (self._asleep or self._yielding)

    @property
    def preloaded(self) -> bool:
        """Whether its replica runs only because of preloading, and has had no request."""
        return self._unasked and self.replicas > 0 and not self.minimum

    @property
    def warm(self) -> bool:
        """Whether its replica would have stopped by now without `keep_warm`."""
        return self._extra_time and self.replicas > 0 and not self.minimum

    @property
    def keeper(self) -> Keeper | None:
        """What keeps replicas without demand now."""
        if not self.minimum:
            return None
        if self._policy.minimum:
            return Keeper.MINIMUM
        return Keeper.PIN if self._pinned else Keeper.SCHEDULE

    def schedule(self, replicas: int, *, asleep: bool, pinned: int = 0, yielding: bool = False) -> int:
        """A window, a pin or a sleep started or ended. Returns the replicas wanted from now on."""
        self.scheduled = 0 if asleep else min(max(replicas, pinned), self._policy.maximum)
        self._window_open, self._pinned, self._asleep = replicas > 0, pinned > 0, asleep
        self._yielding = yielding
        if asleep:
            return self.start_anew()
        self.replicas = min(max(self.replicas, self.minimum), self._policy.maximum)
        return self.replicas

    def update(self, policy: ScalingPolicy) -> None:
        """Take other numbers; they apply from the next call of `schedule` on."""
        self._policy = policy

    def begin_preload(self) -> int:
        """Keep a replica without demand until `end_preload`. Returns the replicas wanted from now on."""
        if not (self.replicas or self._asleep):
            self.replicas, self._preloading, self._unasked = 1, True, True
        return self.replicas

    def end_preload(self, *, now: float) -> None:
        """The idle time of a preloaded replica begins."""
        if self._preloading and self.replicas:
            self._last_active = now
        self._preloading = False

    def pushed(self, active: bool, *, now: float) -> int:
        """StreamIsActive sent `active`. True activates at once; false is ignored, as KEDA does."""
        self.active = active
        if active:
            self._seen_active(now)
        return self.replicas

    def polled(self, active: bool, *, demand: float, now: float) -> int:
        """IsActive and GetMetrics answered. Returns the replicas wanted from now on."""
        self.active = active
        active = active or self._window_open  # like KEDA's cron trigger: the cooldown follows the window
        if active or (self._pinned and (self._policy.standby is not None or self._policy.keep_warm)):
            self._seen_active(now)
        if self.replicas > 0:
            self.replicas = self._stabilized(demand, now=now)
        over = not active and self.minimum == 0 and self.replicas > 0 and self._cooled_down(now)
        idle = math.inf if self._last_active is None else now - self._last_active
        self._extra_time = over and self.resident and idle < self._policy.keep_warm
        if over and not self._extra_time:
            self.replicas = 0
            self._recommendations.clear()
        return self.replicas

    def start_anew(self) -> int:
        """Forget all demand, as at the start. Returns the replicas wanted from now on."""
        self._last_active, self._preloading = None, False
        self._recommendations.clear()
        self.replicas = self.minimum
        return self.replicas

    def yielded(self, *, keeps: int) -> int:
        """A turn stopped all replicas but `keeps`. Returns the replicas wanted from now on.

        Past demand does not bring them back, and nothing activates the service until `resume`: the scaler
        may still be reporting its last request.
        """
        self._yielded = True
        self.replicas = max(keeps, self.minimum)
        self._recommendations = deque((at, min(count, keeps)) for at, count in self._recommendations)
        return self.replicas

    def resume(self) -> None:
        """Let demand activate the service again after `yielded`."""
        self._yielded = False

    def unavailable(self) -> int:
        """The scaler said UNAVAILABLE or can't be reached: unknown demand keeps what is there."""
        return self.replicas

    def _seen_active(self, now: float) -> None:
        self._last_active, self._unasked, self._extra_time = now, False, False
        if self.replicas == 0 and not self._asleep and not self._yielded:
            self.replicas = max(1, self.minimum)

    def _cooled_down(self, now: float) -> bool:
        standby = self._policy.standby
        cooldown = standby if standby is not None and self.resident else self._policy.stabilization
        return not self._preloading and (self._last_active is None or now - self._last_active >= cooldown)

    def _stabilized(self, demand: float, *, now: float) -> int:
        policy = self._policy
        wanted = math.ceil(demand / policy.target)
        wanted = min(policy.maximum, max(wanted, self.minimum, 1))
        self._recommendations.append((now, wanted))
        while self._recommendations[0][0] < now - policy.stabilization:
            self._recommendations.popleft()
        highest = max(count for _, count in self._recommendations)
        return wanted if wanted >= self.replicas else min(self.replicas, highest)
