"""Waiting for something to become true, with an account of what was there instead when it does not."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable
from inspect import isawaitable
from typing import Final, TypeVar

T = TypeVar("T")

WAIT_SECONDS: Final = 120.0
"""Only reached when something is wrong. A test has 300 s, and shall say what it waited for."""
EVERY: Final = 0.1
"""Seconds between looks at another process: a look is a request or two."""
WAITED: Final[defaultdict[str, float]] = defaultdict(float)
"""Seconds that this process spent in `until`, by what was waited for: a report can name the longest."""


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
    """The first true value of `look`, asked at least twice.

    `seen` is asked for an account of the surroundings, which goes into the message of NotYet after `within`
    seconds. An AssertionError of `look` counts as "not yet" and is reported too.
    """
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
    """`until` for code that shares our event loop; `look` may be a coroutine function.

    Without `every`, pauses grow from 5 to 50 ms: a long wait leaves the processor to what it waits for.
    """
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
    look: Callable[[], bool], *, seconds: float, what: str, seen: Callable[[], object] = lambda: ""
) -> None:
    """`look` stays true for so long; AssertionError the moment it is not."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        assert look(), (
            f"no longer so, {end - time.monotonic():.1f} s before the end: {what}\n{seen()}".rstrip()
        )
        time.sleep(EVERY)
