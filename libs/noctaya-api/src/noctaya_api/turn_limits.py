"""The times that the rules of turns go by, in seconds."""

from __future__ import annotations

from typing import Final

MIN_IDLE: Final = 0.5
IDLE_SHARE_OF_START: Final = 0.1
RUN_SHARE_OF_START: Final = 1.25
"""Above 1, so that models in use serve half of the time although a turn also stops one."""
YIELD_TIMEOUT: Final = 900.0

FOREIGN_MIN_WAIT: Final = 60.0
"""The least `max_wait` before a service in use yields to another tenant."""
FOREIGN_MAX_PROTECTION: Final = 600.0
"""The most that `min_run` and `yield_after_idle` count against another tenant."""
FOREIGN_MAX_START: Final = 1800.0
"""The most that a start counts against another tenant."""
RESERVE_AHEAD: Final = 900.0
"""How long before its last holder must yield a node is kept for a service that needs several of them."""
RETRY_GAP: Final = 15.0
"""Time for which a wait and its drain outlast their client, which may be about to retry."""

DRAIN_MARGIN: Final = 30.0
"""Time after the deadline at which replicas stop although no gateway has confirmed their drain."""
VICTIM_TIMEOUT: Final = 60.0
"""Time after the stop order in which a replica must begin to terminate, or it serves again."""
BACKOFFS: Final = (60.0, 240.0, 960.0, 1800.0)
"""Delays of a service's next turn after its first, second, third and each further failure."""
BACKOFF_MEMORY: Final = 3600.0
"""Time after its delay for which a failure is remembered."""
ANSWER_ESTIMATE: Final = 10.0
"""How long a running answer is expected to go on when a drain begins."""
ESTIMATE_TOLERANCE: Final = (15.0, 0.2)
"""The time, and the share of the time left, by which an estimate may be off before it is corrected."""
RENEW_SECONDS: Final = 60.0
"""How often a decision is made again while a service yields or waits, so that its notice is renewed."""
STUCK_RENEW_SECONDS: Final = 10
"""While a gateway stops, the notice that nothing is under way for a model changes this often."""


def run_seconds(min_run: float, *, start: float) -> float:
    """How long a service in use serves before it yields, given how long its start took."""
    return max(min_run, RUN_SHARE_OF_START * start)


def idle_seconds(yield_after_idle: float | None, *, start: float) -> float:
    """How long a service must be idle before it yields, given how long its start took."""
    return max(MIN_IDLE, IDLE_SHARE_OF_START * start) if yield_after_idle is None else yield_after_idle
