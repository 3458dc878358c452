"""Tells a frozen engine from a busy one, by what its probes can't see.

An engine's server can pass its probes while the process that computes is suspended, as vLLM's core or
Ollama's runner. It can also be too busy to answer them while it makes progress.
"""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

import psutil

from noctaya_cli.local.plan.probes import Health, Probe
from noctaya_cli.local.replicas.probing import Attempt, ProbeFailed, ProbeTimedOut

TICK: Final = 1.0
READ_INTERVAL: Final = 5.0
"""Seconds between two readings of the load while no stop waits; one reads the machine's list of processes."""
SUSPENDED_LIMIT: Final = 60.0
"""Seconds for which a process may be suspended, if the runtime has a liveness probe."""
SUSPENDED_AT_STOP: Final = 3.0
"""The same while a stop waits, with any runtime. Tools that limit CPU use suspend for less than a second."""
UNANSWERED_AT_STOP: Final = 10.0
"""Seconds without health or progress after which a stop waits no longer, for a given model."""
BUSY_SHARE: Final = 0.05
"""Of one core. Timers and polling threads of an engine that does nothing take less."""
BUSY_LIMIT: Final = 600.0
"""Seconds for which CPU use alone counts as health, since a deadlock can spin."""


@dataclass(frozen=True, slots=True)
class Load:
    """One reading of a process and its descendants."""

    cpu_seconds: float = 0.0
    suspended: frozenset[tuple[int, float]] = frozenset()
    """Id and CPU seconds of each process that a signal has suspended."""


async def read_load(pid: int) -> Load:
    """The load of this moment, without the processes that have ended or may not be read."""
    return await asyncio.to_thread(_read, pid)


def _read(pid: int) -> Load:
    processes: list[psutil.Process] = []
    with suppress(psutil.Error, OSError):
        root = psutil.Process(pid)
        processes = [root, *root.children(recursive=True)]
    total, suspended = 0.0, set()
    for process in processes:
        with suppress(psutil.Error, OSError):
            times = process.cpu_times()
            seconds = times.user + times.system
            total += seconds
            if process.status() == psutil.STATUS_STOPPED:
                suspended.add((process.pid, seconds))
    return Load(total, frozenset(suspended))


@dataclass(frozen=True, slots=True, kw_only=True)
class Signs:
    """The sources of what is known about an engine besides its probes."""

    load: Callable[[int], Awaitable[Load]]
    has_requests: Callable[[], bool]
    last_output: Callable[[], float]
    """When the gateway last saw output for a running request, on the event loop's clock."""
    stop_waits: Callable[[], bool]
    """Whether a stop, a turn or the end of the run waits for the engine's answers."""


class FreezeWatch:
    """Watches one process and its descendants. `ending` returns whether the replica is being ended."""

    def __init__(
        self,
        pid: int,
        health: Health,
        *,
        signs: Signs,
        attempt: Attempt,
        ending: Callable[[], bool],
    ) -> None:
        self._pid = pid
        self._health = health
        self._signs = signs
        self._attempt = attempt
        self._ending = ending
        self._clock = asyncio.get_running_loop().time
        self._suspended: dict[tuple[int, float], float] = {}
        self._healthy_at = self._clock()
        """When it last passed a probe or sent output."""

    def suspension(self, seconds: float) -> str:
        """A phrase about a process that has been suspended for so long; empty if there is none."""
        now = self._clock()
        found = [pid for (pid, _), since in self._suspended.items() if now - since >= seconds]
        return f"process {min(found)} is suspended" if found else ""

    async def attempt(self, probe: Probe, *, port: int, env: Mapping[str, str]) -> None:
        """An `Attempt`. With `Probes.spares_busy`, progress stands for an answer that comes too late."""
        if self._health.probes.spares_busy and self._health.started:
            await self._attempt_or_progress(probe, port=port, env=env)
        else:
            await self._attempt(probe, port=port, env=env)
            self._healthy_at = self._clock()

    async def frozen(self, *, port: int, env: Mapping[str, str]) -> str:
        """Return when the engine has to be killed, with the reason."""
        async with asyncio.TaskGroup() as group:
            checks = [group.create_task(self._long_suspended())]
            if (liveness := self._health.probes.liveness) is not None:
                checks.append(group.create_task(self._unanswered_at_stop(liveness, port=port, env=env)))
            done, others = await asyncio.wait(checks, return_when=asyncio.FIRST_COMPLETED)
            for check in others:
                check.cancel()
        return done.pop().result()

    @property
    def _stop_waits(self) -> bool:
        return self._ending() or self._signs.stop_waits()

    async def _long_suspended(self) -> str:
        usual = math.inf if self._health.probes.liveness is None else SUSPENDED_LIMIT
        read_at = self._clock()
        while True:
            await asyncio.sleep(TICK)
            if self._stop_waits or self._suspended or self._clock() >= read_at + READ_INTERVAL:
                load = await self._signs.load(self._pid)
                read_at = self._clock()
                self._suspended = {each: self._suspended.get(each, read_at) for each in load.suspended}
                if reason := self.suspension(SUSPENDED_AT_STOP if self._stop_waits else usual):
                    return reason

    async def _unanswered_at_stop(self, liveness: Probe, *, port: int, env: Mapping[str, str]) -> str:
        # A manifest's probe says how long its engine may be too busy to answer.
        failures = 1 if self._health.probes.spares_busy else liveness.failure_threshold
        allowed = failures * max(liveness.period, liveness.timeout)
        probe = replace(liveness, timeout=max(allowed, UNANSWERED_AT_STOP))
        while True:
            await asyncio.sleep(TICK)
            try:
                if self._stop_waits and self._health.started:
                    await self._attempt_or_progress(probe, port=port, env=env)
            except ProbeTimedOut:
                if self._stop_waits:
                    return f"it has passed no health check and sent no output for {probe.timeout:g} s"
            except ProbeFailed:
                continue  # an engine that is ending refuses connections, or answers with an error

    async def _attempt_or_progress(self, probe: Probe, *, port: int, env: Mapping[str, str]) -> None:
        began, before = self._clock(), await self._signs.load(self._pid)
        try:
            await self._attempt(probe, port=port, env=env)
        except ProbeTimedOut:
            if self._signs.last_output() < began:
                used = (await self._signs.load(self._pid)).cpu_seconds - before.cpu_seconds
                computes = self._signs.has_requests() and used >= BUSY_SHARE * probe.timeout
                if not computes or self._clock() - self._healthy_at > BUSY_LIMIT:
                    raise
                return
        self._healthy_at = self._clock()
