"""How many replicas a service needs. The ExternalScaler computes it, and KEDA or `noctaya run` applies it."""

from __future__ import annotations

import math
from collections import defaultdict, deque
from typing import Final

from noctaya_service.demand.need import ScaleOut
from noctaya_service.demand.signal import FULL_REPLICA, DemandState

_KEEPING_PART: Final = 0.25
"""Of the time that gets a replica, the part that keeps it. A new replica ends the waiting that asked for it,
so with one threshold a load that almost fills its replicas would start and stop a further one all day."""
_MOST_CHANGES: Final = 600
"""A history keeps about this many changes, however often the demand changes."""


class Need:
    """The replicas that one service has needed lately. All times are seconds of one clock.

    A replica counts if the demand needs it now, and has needed it for `rule.seconds` within twice that time.
    That is the median, so a spike adds no replica, and a dip between two bursts doesn't restart the wait.
    A replica that has counted goes on counting with less.
    The first demand counts as if it had always been there, so that a new scaler takes no replica away.
    """

    def __init__(self, rule: ScaleOut, target: float) -> None:
        self.rule = rule
        self.target = target
        self._changes: deque[tuple[float, int]] = deque()
        """When the need changed, and to how many replicas."""
        self._granted = 0

    def note(self, state: DemandState, now: float) -> None:
        """Record the demand from `now` on."""
        if self.rule.by_load and state.load:
            needed = math.ceil(state.load / FULL_REPLICA)
        else:
            needed = math.ceil(state.demand / self.target)
        changes, window = self._changes, 2 * self.rule.seconds
        if not changes:
            changes.append((-math.inf, needed))
        elif now - changes[-1][0] < window / _MOST_CHANGES:
            changes[-1] = (changes[-1][0], needed)
        elif changes[-1][1] != needed:
            changes.append((now, needed))
        while len(changes) > 1 and changes[1][0] <= now - window:
            changes.popleft()

    def replicas(self, now: float) -> int:
        """Count the replicas that are due, after a `note`. The first replica never waits."""
        seconds = self.rule.seconds
        kept = min(self._granted, self._needed_for(seconds * _KEEPING_PART, now))
        self._granted = max(self._needed_for(seconds, now), kept)
        return min(self._changes[-1][1], max(self._granted, 1))

    def _needed_for(self, seconds: float, now: float) -> int:
        """Count the replicas that the demand has needed for so many seconds of the window."""
        seconds_at = defaultdict[int, float](float)
        begin, end = now - 2 * self.rule.seconds, now
        for since, needed in reversed(self._changes):
            seconds_at[needed] += end - max(since, begin)
            end = max(since, begin)
        total = 0.0
        for needed in sorted(seconds_at, reverse=True):
            total += seconds_at[needed]
            if total >= seconds:
                return needed
        return 0
