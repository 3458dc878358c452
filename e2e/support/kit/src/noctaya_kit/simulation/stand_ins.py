"""Gives real programs a simulation's time, chance and whatever else they import."""

import random
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime, tzinfo
from functools import cache
from types import SimpleNamespace
from typing import Any

from .clock import now

StandIns = Mapping[Any, object]
"""By the real module, class or function."""


def time_and_chance(wall: Callable[[], float]) -> StandIns:
    chance = random.Random(0)
    return {
        time: _module_with(
            time, time=wall, time_ns=lambda: int(wall() * 1e9), monotonic=now, perf_counter=now
        ),
        time.time: wall,
        time.monotonic: now,
        random: _module_with(random, Random=lambda: chance, random=chance.random, uniform=chance.uniform),
        random.random: chance.random,
        uuid: _module_with(uuid, uuid4=lambda: uuid.UUID(int=chance.getrandbits(128))),
    }


def dates(wall: Callable[[], float]) -> StandIns:
    """Only for packages whose pydantic models have no dates."""

    class Datetime(datetime):
        @classmethod
        def now(cls, tz: tzinfo | None = None) -> Any:
            return datetime.fromtimestamp(wall(), tz)

    return {datetime: Datetime}


@contextmanager
def standing_in(packages: tuple[str, ...], stand_ins: StandIns) -> Iterator[None]:
    """Replace things in all modules of these packages that are imported by now."""
    by_id = {id(real): stand_in for real, stand_in in stand_ins.items()}
    ids = frozenset(by_id)
    uses = [use for name in list(sys.modules) if name.startswith(packages) for use in _uses_in(name, ids)]
    for names, name, real in uses:
        names[name] = by_id[id(real)]
    try:
        yield
    finally:
        for names, name, real in uses:
            names[name] = real


@cache
def _uses_in(module: str, ids: frozenset[int]) -> list[tuple[dict[str, Any], str, object]]:
    """Search what a module imports, and what its constructors have as defaults."""
    members = vars(sys.modules[module])
    classes: list[Any] = [
        each for each in members.values() if isinstance(each, type) and each.__module__ == module
    ]
    defaults = [getattr(each.__init__, "__kwdefaults__", None) or {} for each in classes]
    return [
        (names, name, real)
        for names in (members, *defaults)
        for name, real in names.items()
        if id(real) in ids
    ]


def _module_with(module: object, **members: object) -> SimpleNamespace:
    return SimpleNamespace(**vars(module) | members)
