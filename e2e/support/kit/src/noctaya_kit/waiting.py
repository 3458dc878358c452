"""Polling for a condition."""

import asyncio
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable
from inspect import isawaitable
from typing import Final, TypeVar

T = TypeVar("T")

WAIT_SECONDS: Final = 120.0
"""Less than a test's 300 s, so that the failure names what the test waited for."""
EVERY: Final = 0.1
WAITED: Final[defaultdict[str, float]] = defaultdict(float)
"""Seconds that this process spent in `until`, by `what`."""


class NotYet(AssertionError):
    """It did not become true in time."""


def until(
    look: Callable[[], T | None],
    *,
    within: float = WAIT_SECONDS,
    what: str = "",
    seen: Callable[[], object] = lambda: "",
    every: float = EVERY,
) -> T:
    """Poll `look`, at least twice, until it passes and returns a true value. A timeout reports `seen()`."""
    begun = time.monotonic()
    attempts, last = 0, ""
    try:
        while True:
            attempts += 1
            try:
                if found := look():
                    return found
            except AssertionError as error:
                last = f" ({error})"
            if time.monotonic() >= begun + within and attempts > 1:
                raise NotYet(f"not within {within:g} s: {what or look}{last}\n{seen()}".rstrip())
            time.sleep(every)
    finally:
        WAITED[what] += time.monotonic() - begun


async def eventually(
    look: Callable[[], T | Awaitable[T]],
    *,
    within: float = WAIT_SECONDS,
    what: str = "",
    every: float | None = None,
) -> T:
    """`until` on an event loop. Without `every`, pauses grow from 5 to 50 ms to save CPU in long waits."""
    end, pause = time.monotonic() + within, 0.005
    while True:
        found = look()
        value: T = await found if isawaitable(found) else found
        if value:
            return value
        if time.monotonic() >= end:
            raise NotYet(f"not within {within:g} s: {what or look}")
        await asyncio.sleep(pause if every is None else every)
        pause = min(pause * 1.1, 0.05)


def during(
    look: Callable[[], bool],
    *,
    seconds: float,
    what: str,
    seen: Callable[[], object] = lambda: "",
    every: float = EVERY,
) -> None:
    """Assert that `look` stays true for `seconds`."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert look(), f"false {end - time.monotonic():.1f} s too early: {what}\n{seen()}".rstrip()
        time.sleep(every)
