"""Gives the real programs the world's time and chance in place of this machine's."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime

from cluster import EPOCH
from noctaya_kit.simulation.stand_ins import dates, standing_in, time_and_chance

_PACKAGES = ("noctaya_gateway.", "noctaya_service.", "noctaya_operator.", "fake_apiserver.")
_ASK_FOR_THE_DATE = ("noctaya_gateway.", "fake_apiserver.")
_START = EPOCH.timestamp()


def monotonic() -> float:
    return asyncio.get_running_loop().time()


def wall() -> float:
    return _START + monotonic()


def timestamp(after: float = 0) -> str:
    """The time as Kubernetes writes it."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(wall() + after))


def moment_of(text: str) -> float:
    """Turn a timestamp into the time of the monotonic clock."""
    return datetime.fromisoformat(text).timestamp() - _START


@contextmanager
def virtual_machine() -> Iterator[None]:
    with standing_in(_PACKAGES, time_and_chance(wall)), standing_in(_ASK_FOR_THE_DATE, dates(wall)):
        yield
