"""Waiting: for an event within a time, or longer after every failure and never in step with others."""

from __future__ import annotations

import asyncio
import random
from contextlib import suppress
from dataclasses import dataclass


@dataclass(kw_only=True)
class Backoff:
    """Delays that double from `base` to `cap` seconds, each shortened by up to half at random.

    The random part keeps the watches of one process, and the replicas of one Deployment, from returning to a
    server that came back all at once.
    """

    base: float
    cap: float
    rng: random.Random
    failures: int = 0
    """Since the last reset."""

    def after_failure(self, *, at_least: float | None = None) -> float:
        """Count one failure and say how many seconds to wait; `at_least` is what the server asked for."""
        delay = min(self.cap, self.base * 2.0 ** min(self.failures, 60))
        self.failures += 1
        return max(delay * self.rng.uniform(0.5, 1.0), at_least or 0.0)

    def reset(self) -> None:
        """It worked."""
        self.failures = 0


async def wait_at_most(seconds: float | None, event: asyncio.Event) -> None:
    """Wait until the event is set or the time is over. None waits for the event alone."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
