"""Reads the memory when room is decided, and when an engine has started, slept or ended; never otherwise."""

import asyncio
import contextlib
import math
import os
import sys
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from noctaya_api.messages.turns import Activity
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.devices.host import HOST_MEMORY_VARIABLE
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.memory.experience import Store, foreign_use
from noctaya_cli.local.memory.gauge import EngineProcess, Gauge, RunParts
from noctaya_cli.local.memory.reading import Reader, Reading, Usage
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.planner.standby import HOST_SHARE
from noctaya_cli.state import state_directory

READING_TIMEOUT: Final = 3.0
"""Seconds that a decision waits for a reading. After that it is made with the last one."""
WAITING_INTERVAL: Final = 5.0
"""Seconds between readings while a service waits for room, which another program may give back."""
STEP: Final = 64 << 20
"""A smaller change of other programs' use is not worth a new decision."""
DRIVER_USE: Final = 1 << 30
"""Up to so much foreign use is the driver's or a desktop's, and is not expected to go away."""


class MemoryWatch:
    """Keeps a rotation's capacity and its services' sizes true.

    `read` is given the engines' pids. `host_reserve` is the least that is left to other programs on the host.
    `path` is searched for engines.
    """

    def __init__(
        self,
        rotation: Rotation,
        *,
        events: EventLog,
        read: Callable[[Collection[int]], Awaitable[Reading]],
        store: Store,
        host_reserve: int = 0,
        path: str = "",
    ) -> None:
        self._rotation = rotation
        self.read = read
        self._host_reserve = host_reserve
        self._gauges: list[Gauge] = []
        self._names: set[str] = set()
        self._wanted, self._fresh = asyncio.Event(), asyncio.Event()
        self._fresh.set()
        self._asked_at = -math.inf
        self._stale_since = -math.inf
        self._askers: set[str] = set()
        rotation.before_decision = self.before_decision
        self._parts = RunParts(
            rotation=rotation,
            events=events,
            store=store,
            claims=lambda: [gauge.claim for gauge in self._gauges],
            ask_for_reading=self._ask,
            path=path,
        )

    def follow(self, claim: Claim, plan: Callable[[], ServicePlan]) -> Gauge:
        """Add a service, in place of one of the same name whose replicas are gone."""
        if claim.name in self._names:
            self._gauges = [
                g for g in self._gauges if g.claim.name != claim.name or g.claim.replicas.replicas
            ]
        self._names.add(claim.name)
        self._gauges.append(gauge := Gauge(claim, plan, self._parts))
        return gauge

    async def before_decision(self, activity: Mapping[str, Activity] | None) -> bool:
        """Have the memory read if a service has begun to need room; returns whether it waited for that."""
        now, claims = asyncio.get_running_loop().time(), [gauge.claim for gauge in self._gauges]
        wanted = {name for name, each in (activity or {}).items() if each.wanted}
        askers = [c for c in claims if c.wanted > c.live or (c.name in wanted and not c.live)]
        names = {claim.name for claim in askers}
        if names - self._askers or (names and now >= self._asked_at + WAITING_INTERVAL):
            self._ask()
        self._askers = names
        seconds_left = self._stale_since + READING_TIMEOUT - now
        if self._fresh.is_set() or seconds_left <= 0 or not any(map(self._depends_on_reading, askers)):
            return False
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds_left):
                await self._fresh.wait()
        return True

    async def run(self) -> None:
        """Read whenever that is asked for, until cancelled."""
        while True:
            await self._wanted.wait()
            self._wanted.clear()
            before = {gauge: (gauge.engines, gauge.awaits_reading) for gauge in self._gauges}
            reading = await self.read([each.pid for engines, _ in before.values() for each in engines])
            steady = {gauge: {*engines} & {*gauge.engines} for gauge, (engines, _) in before.items()}
            for gauge, engines in steady.items():
                gauge.take(reading, engines, after_failure=before[gauge][1])
            uses = [
                (engine, gauge.size_of(engine), engine in steady.get(gauge, ()) and bool(engine.state))
                for gauge in self._gauges
                for engine in {e.pid: e for e in (*before.get(gauge, ([],))[0], *gauge.engines)}.values()
            ]
            self._rotation.set_capacity(self._capacity(reading, uses))
            if not self._wanted.is_set():
                self._fresh.set()

    def _ask(self) -> None:
        self._asked_at = asyncio.get_running_loop().time()
        if self._fresh.is_set():
            self._stale_since = self._asked_at
        self._fresh.clear()
        self._wanted.set()

    def _depends_on_reading(self, claim: Claim) -> bool:
        """Whether a reading may change what is done for a service. If not, the two go on at once."""
        capacity = self._rotation.limits.capacity
        if any(gauge.awaits_reading for gauge in self._gauges):
            return True
        if claim.need.size is None:
            return False
        if len(capacity.devices) <= 1 and not any(gauge.claim.replicas.replicas for gauge in self._gauges):
            return False
        is_crowded = not claim.amount or any(each.foreign > DRIVER_USE for each in capacity.devices)
        return is_crowded or self._rotation.free_node(claim) is not None

    def _capacity(
        self, reading: Reading, uses: Collection[tuple[EngineProcess, Size | None, bool]]
    ) -> Capacity:
        """`uses` has each engine with its size, and whether its memory was at rest during the reading."""
        capacity = self._rotation.limits.capacity
        devices = list(capacity.devices)
        for index, free in reading.free.items():
            memory, bounds = devices[index], []
            for engine, size, rests in uses:
                if index in engine.devices:
                    seen = reading.engines.get(engine.pid, Usage()).cards
                    counted = memory.total if size is None or size.runs_alone else size.device
                    counted = size.remains if size and rests and engine.state == "standby" else counted
                    bounds.append((min(seen), max(seen)) if seen and rests else (0, max([counted, *seen])))
            devices[index] = _with_foreign(memory, free, bounds, least=0)
        host = capacity.host
        if reading.host is not None and not reading.host.is_stated:
            bounds = []
            for engine, size, rests in uses:
                usage = reading.engines.get(engine.pid, Usage())
                # What an integrated GPU takes from the host shows in no process.
                hidden = capacity.shares_host_memory and bool(engine.devices)
                counted = host.total if size is None else size.host + (size.device if hidden else 0)
                is_exact = usage.private is not None and rests and not hidden
                private = usage.private or 0
                bounds.append((private, private) if is_exact else (0, max(counted, usage.host)))
            host = _with_foreign(host, reading.host.free, bounds, least=self._host_reserve)
        return replace(capacity, devices=tuple(devices), host=host)


def _with_foreign(memory: Memory, free: int, ours: Collection[tuple[int, int]], *, least: int) -> Memory:
    """`ours` are the least and the most that each engine may have of it."""
    at_least, at_most = sum(low for low, _ in ours), sum(high for _, high in ours)
    used = memory.total - free
    foreign = max(least, foreign_use(memory.foreign, used=used, ours_at_least=at_least, ours_at_most=at_most))
    return memory if abs(foreign - memory.foreign) < STEP else replace(memory, foreign=foreign)


def make_watch(
    options: RunOptions, rotation: Rotation | None, *, environment: Mapping[str, str], events: EventLog
) -> MemoryWatch | None:
    """None where models take whole accelerators."""
    if rotation is None or (capacity := options.capacity) is None:
        return None
    # On Apple silicon the first value includes what its GPU may not use.
    host = capacity.host
    reserve = host.foreign if sys.platform == "darwin" else int((1 - HOST_SHARE) * host.total)
    return MemoryWatch(
        rotation,
        events=events,
        read=make_reader(options, rotation, environment),
        store=Store(state_directory()),
        host_reserve=reserve,
        path=environment.get("PATH", ""),
    )


def make_reader(
    options: RunOptions, rotation: Rotation, environment: Mapping[str, str]
) -> Callable[[Collection[int]], Awaitable[Reading]]:
    """Make the function that reads the memory of the accelerators that `rotation` has now."""
    vendor = next((vendor for vendor, cards in options.devices.items() if cards), Vendor.CPU)
    name = partial(rotation.accelerators.name, vendor=vendor)
    # The engines' environment lacks Noctaya's own variables.
    budget = {HOST_MEMORY_VARIABLE: os.environ.get(HOST_MEMORY_VARIABLE, "")}
    reader = Reader({**environment, **budget}, vendor, count=len(rotation.limits.capacity.devices), name=name)

    async def read(pids: Collection[int]) -> Reading:
        try:
            return await asyncio.to_thread(reader.read, pids)
        except asyncio.CancelledError:
            reader.close()
            raise

    return read
