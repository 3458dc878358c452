"""One replica: a process that is started, probed, restarted when it ends, drained and stopped.

What the kubelet does for the container of a Pod, for a local process. One task, `run`, owns the whole life;
`stop` only asks it to end. The phases in order:

    starting -> loading -> ready <-> loading          (a probe decides)
                  |  ended, failed a probe or frozen
                  v
               backoff -> starting                    (first restart at once, then 10 s doubling to 5 min)
    any of them -> draining -> stopping -> gone       (stop)
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from pathlib import Path
from typing import Protocol

from noctaya_api.gateway_services import UNRESPONSIVE_AFTER
from noctaya_api.messages.prompt_cache import SAVE_SECONDS
from noctaya_core.examination import Case

from noctaya_cli.devices.host import oom_kills
from noctaya_cli.local.facts.ending import (
    Detached,
    Ending,
    NotStarted,
    Unhealthy,
    describe_crash_loop,
    describe_ending,
)
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.plan.ports import LOOPBACK
from noctaya_cli.local.plan.probes import Health
from noctaya_cli.local.plan.service_plan import ContainerPlan
from noctaya_cli.local.replicas.backoff import RESTART_FIRST, RestartBackoff
from noctaya_cli.local.replicas.child import Child, CommandFailed, Spawn
from noctaya_cli.local.replicas.freeze import FreezeWatch, Signs
from noctaya_cli.local.replicas.probing import Attempt, ProbeLoop, load_model

LEAST_GRACE = 2.0
"""Seconds a process gets after SIGTERM even when the drain used up the whole grace, as in the kubelet."""
BROKEN_GRACE = 10.0
"""The most seconds after SIGTERM for an engine that has stopped answering. A stuck one ignores the signal."""
KILL_ALLOWANCE = 30.0
"""Seconds after SIGKILL by which a process is expected to be gone; freeing a model's memory takes a while."""
HOLD_INTERVAL = 0.05


class ReplicaPhase(StrEnum):
    """Where a replica is in its life."""

    STARTING = "starting"
    LOADING = "loading"
    READY = "ready"
    BACKOFF = "backoff"
    DRAINING = "draining"
    STOPPING = "stopping"
    GONE = "gone"


class SlotSaver(Protocol):
    """Keeps the conversations of engines on disk. A port names an engine's process."""

    async def prepare(self, port: int, plan: ContainerPlan, base: Mapping[str, str]) -> Sequence[str]:
        """Return the further arguments of a process that is about to start; none if it can't save."""

    async def confirm(self, port: int) -> None:
        """Stop saving for a process that may have loaded other files than `prepare` saw."""

    async def save(self, port: int) -> None:
        """Wait until the conversations of a drained process are saved, or never will be."""

    def forget(self, port: int) -> None:
        """Stop saving for a process."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReplicaHost:
    """What a replica needs from the machine and from its service; the seams of the tests.

    `drained(address)` returns when the gateway has nothing in flight there any more (it is given up when the
    drain time is over). `emit(kind, replica, details)` publishes an event. `doomed(replica, why, delay)` is
    called when the replica can't come up; it is tried again in `delay` seconds. Without `signs`, only its
    probes judge it.
    """

    spawn: Spawn
    attempt: Attempt
    environment: Mapping[str, str]
    log_directory: Path
    drained: Callable[[str], Awaitable[None]]
    emit: Callable[[EventKind, str, Mapping[str, object]], None]
    doomed: Callable[[str, str, float], None]
    heard: Callable[[], Awaitable[None]] | None = None
    """Returns when the service has acted on `emit` and `doomed`. It may have stopped the replica for them."""
    signs: Signs | None = None
    has_demand: Callable[[], bool] = lambda: False
    has_answered: Callable[[float], Awaitable[bool]] | None = None
    """Tells whether the service has answered a request within the last so many seconds."""
    await_files: Callable[[list[str], Callable[[], bool]], Awaitable[None]] | None = None
    """Raises OSError if a path hangs. An engine that reads such a path may outlive even SIGKILL."""
    saver: SlotSaver | None = None


class Replica:
    """A replica with a name and a loopback port of its own. If `gated`, each start waits for `admit`.

    `engine` is the plan without a supervisor or a hold in front.
    """

    def __init__(
        self,
        plan: ContainerPlan,
        *,
        name: str,
        number: int = 0,
        port: int,
        host: ReplicaHost,
        changed: Callable[[], None],
        gated: bool = False,
        engine: ContainerPlan | None = None,
    ) -> None:
        self.name = name
        self.number = number
        self.port = port
        self.address = f"{LOOPBACK}:{port}"
        self.phase = ReplicaPhase.STARTING
        self.ending: Ending | None = None
        """Why its last process has ended, until the next one is ready."""
        self.pid: int | None = None
        self.gone_by: float | None = None
        """After `stop`: when it should be gone, on the event loop's clock."""
        self.log = host.log_directory / f"{name}.log"
        self.log_start = 0
        """Where the output of its current or last process begins in the log."""
        self.hold_reason = ""
        """Why its process has not started the engine yet; empty if it has, or if there is none."""
        self.was_ready = False
        """Whether its current or last process has ever been ready."""
        self.ready_at = 0.0
        """The Unix time at which it last turned ready."""
        self.cpu_line = ""
        """The line in which its process says that it serves from the CPU in place of its accelerators."""
        self.is_outdated = False
        """Whether an edit has changed the engine since this replica was made."""
        self.case: Case | None = None
        """Set while its running process fails the gateway's test request."""
        self.is_broken = False
        """Whether it was closed for that and has no requests, so that a stop has nothing to wait for."""
        self.has_hold = plan.hold is not None
        self._engine_since: float | None = None
        self._gated = gated
        self._admitted = asyncio.Event()
        self._plan = plan
        self._engine = engine or plan
        self._saver = host.saver if plan.saves_slots else None
        self._is_unconfirmed = False
        self._loaded = asyncio.Event()
        self._host = host
        self._changed = changed
        self._backoff = RestartBackoff()
        self._stop = asyncio.Event()
        self._kill = asyncio.Event()
        self._hopeless = False
        self._drain = plan.drain
        self._drain_asked = False
        self._freeze: FreezeWatch | None = None
        self._earlier_oom_kills = 0

    @property
    def saw_oom_kill(self) -> bool:
        """Whether the kernel has killed any process for lack of memory since the last process started."""
        return oom_kills() > self._earlier_oom_kills

    @property
    def queued(self) -> bool:
        """Whether its next process waits for `admit`."""
        waits = self._gated and not self._admitted.is_set()
        return waits and self.phase is ReplicaPhase.STARTING and not self.stopping

    @property
    def loading(self) -> bool:
        """Whether it was admitted, and its process is neither ready nor gone yet."""
        return self._admitted.is_set() and (self.pid is None or not self.was_ready)

    @property
    def load_seconds(self) -> float:
        """For how long its engine has been loading; 0 before and after that."""
        if self.pid is None or self.was_ready or self._engine_since is None:
            return 0.0
        return asyncio.get_running_loop().time() - self._engine_since

    @property
    def unresponsive(self) -> str:
        """Why its running process is taken for frozen; empty if it is not."""
        if self.pid is None:
            return ""
        suspension = self._freeze.suspension(UNRESPONSIVE_AFTER) if self._freeze else ""
        unready = self.was_ready and self.phase is not ReplicaPhase.READY and not self.stopping
        return suspension or ("it fails its health checks" if unready else "")

    @property
    def busy_limit(self) -> float:
        """Seconds for which a request may keep it from answering health checks."""
        probes = self._plan.probes
        return probes.readiness.timeout if probes.spares_busy and probes.readiness else 0.0

    @property
    def restarts(self) -> int:
        """How often the process has ended on its own or failed a probe."""
        return self._backoff.restarts

    @property
    def crash_looping(self) -> bool:
        """Whether more than one of its processes in a row has ended soon."""
        return self._backoff.crash_looping

    @property
    def routable(self) -> bool:
        """May the gateway look at it: its process runs and, after it was ready once, still is.

        A replica that loads is included, so that the gateway's own prober finds it the moment it answers.
        But no conversation may be restored before it is certain which files the process has loaded.
        """
        if self.stopping or self.pid is None or self._is_unconfirmed:
            return False
        return self.phase is ReplicaPhase.READY or (self.phase is ReplicaPhase.LOADING and not self.was_ready)

    @property
    def stopping(self) -> bool:
        """True from the moment `stop` was called; a stopping replica gets no new requests."""
        return self._stop.is_set()

    def update(self, plan: ContainerPlan) -> None:
        """Take the drain and the grace of a plan for the same process, unless it is already stopping."""
        if not self.stopping:
            self._plan, self._drain = replace(self._plan, drain=plan.drain, grace=plan.grace), plan.drain

    def runs(self, plan: ContainerPlan) -> bool:
        """Tell whether its engine is the process of this plan."""
        return replace(self._engine, drain=plan.drain, grace=plan.grace) == plan

    def was_delayed(self, seconds: float) -> bool:
        """Whether waiting for its start has left its engine less than so many seconds."""
        since = self._engine_since
        return self._gated and (since is None or asyncio.get_running_loop().time() < since + seconds)

    def admit(self) -> None:
        """Let its next process start."""
        self._admitted.set()

    def stop(self, *, drain: float | None = None) -> None:
        """Drain for at most `drain` seconds, SIGTERM, and after the grace SIGKILL.

        The default is the plan's drain, and none for a replica that never was ready. A given one holds for
        that too: the gateway has its own probe, and may have sent requests before ours succeeds.
        """
        if not self._stop.is_set():
            self._drain_asked = drain is not None
            self._drain = self._plan.drain if drain is None else drain
            self._begin_stop()
            self._changed()

    def kill(self) -> None:
        """SIGKILL now."""
        self._begin_stop()
        self._kill.set()

    def _begin_stop(self) -> None:
        if self.phase is ReplicaPhase.STARTING:
            self._admitted.set()
        if self.is_broken and self._saver is not None:
            self._saver.forget(self.port)  # a save could hang, or store a damaged conversation
        self._stop.set()
        saving = SAVE_SECONDS if self._saver else 0.0
        self.gone_by = asyncio.get_running_loop().time() + self._grace + saving + KILL_ALLOWANCE

    @property
    def _grace(self) -> float:
        """Seconds from a stop to SIGKILL; a drain beyond the plan's comes on top."""
        return self._plan.grace + max(0.0, self._drain - self._plan.drain)

    async def run(self, *, after: Collection[asyncio.Task[None]] = ()) -> None:
        """The whole life, with no process until the tasks `after` have ended; returns when it is gone."""
        self._emit(EventKind.REPLICA_STARTING, port=self.port)
        if after:
            await asyncio.wait(after)
        while await self._may_start():
            try:
                ending, ran = await self._run_once()
            finally:
                if self._saver is not None:
                    self._saver.forget(self.port)
            self._admitted.clear()
            if self._stop.is_set():
                break
            await self._wait_before_restart(ending, ran=ran)
        self._become(ReplicaPhase.GONE)
        self._emit(EventKind.REPLICA_GONE)

    async def _may_start(self) -> bool:
        """Wait for `admit`; False if it is stopped before."""
        if self._gated and not self.stopping and not self._admitted.is_set():
            self.phase = ReplicaPhase.STARTING
            self._changed()
            await self._admitted.wait()
        return not self.stopping

    async def _run_once(self) -> tuple[Ending, float]:
        """One process from start to end; returns why it ended and how many seconds it ran."""
        clock = asyncio.get_running_loop().time
        environment = self._plan.process_environment(port=self.port, base=self._host.environment)
        self._become(ReplicaPhase.STARTING)
        self._engine_since, self._earlier_oom_kills = None, oom_kills()
        if self._plan.hold is not None:
            self._plan.hold.clear()
            self.hold_reason = self._plan.hold.reason()
        with contextlib.suppress(OSError):
            self.log_start = self.log.stat().st_size
        words = self._plan.command_line(port=self.port)
        try:
            if self._host.await_files is not None:
                values = [value for _, value in self._plan.environment]
                await self._host.await_files([*words, *values], lambda: self.stopping)
            if self._saver is not None:
                words += await self._saver.prepare(self.port, self._engine, self._host.environment)
                self._is_unconfirmed = True
                self._loaded.clear()
            child = await self._host.spawn(words, env=environment, log=self.log)
        except (CommandFailed, OSError) as error:  # also what this machine has no room for
            self._hopeless, self.was_ready, self.hold_reason = True, False, ""
            return NotStarted(describe(error)), 0.0
        self.pid = child.pid
        self.was_ready = self._hopeless = False
        self._emit(EventKind.PROCESS_STARTED, pid=child.pid, port=self.port)
        self._become(ReplicaPhase.LOADING)
        try:
            ending = await self._supervise(child, environment)
        except BaseException:
            child.kill()
            raise
        finally:
            self.pid, self._freeze, self.hold_reason = None, None, ""
            self.cpu_line = ""
            self.case = None
            self.is_broken = False
            self._changed()
        return ending, 0.0 if self._engine_since is None else clock() - self._engine_since

    async def _probe(self, probes: ProbeLoop, health: Health) -> str:
        """The time at a hold is no part of the start, so the probes begin after it."""
        while self._plan.hold is not None and self.hold_reason:
            await asyncio.sleep(HOLD_INTERVAL)
            if (reason := self._plan.hold.reason()) != self.hold_reason:
                self.hold_reason = reason
                self._changed()
        self._engine_since = asyncio.get_running_loop().time()
        self._health_changed(health)
        return await probes.run()

    async def _supervise(self, child: Child, environment: Mapping[str, str]) -> Ending:
        health, host = Health(self._plan.probes), self._host
        if host.signs is not None:
            self._freeze = FreezeWatch(
                child.pid,
                health,
                signs=host.signs,
                attempt=host.attempt,
                ending=lambda: self.stopping or health.failure is not None,
            )
        freeze = self._freeze
        probes = ProbeLoop(
            health,
            port=self.port,
            env=environment,
            attempt=freeze.attempt if freeze else host.attempt,
            changed=lambda: self._health_changed(health),
            load=lambda model: load_model(model, port=self.port, log=self.log, has_demand=host.has_demand()),
        )
        async with asyncio.TaskGroup() as group:
            ended = group.create_task(child.wait())
            probing = group.create_task(self._probe(probes, health))
            stopped = group.create_task(self._stop.wait())
            killing = group.create_task(self._kill_when_frozen(child, health, environment))
            confirming = group.create_task(self._confirm_files())
            await asyncio.wait({ended, probing, stopped}, return_when=asyncio.FIRST_COMPLETED)
            if not ended.done():
                if self._stop.is_set():
                    await self._drain_and_end(child, probing, ended)
                elif freeze and killing.done():
                    await asyncio.wait({ended})
                else:
                    self._emit(EventKind.REPLICA_UNREADY, reason=probing.result())
                    await self._end(child, ended, grace=health.grace or self._plan.grace)
            for task in (probing, stopped, killing, confirming):
                task.cancel()
        self.ending = Unhealthy(health.failure) if health.failure else ended.result()
        if health.probes.start_advice and not health.started:
            if not (health.failure or self.stopping) and ended.result().clean:
                self.ending = Detached()
            # Requests get the advice now, and not after a second start.
            self._hopeless = isinstance(self.ending, Unhealthy | Detached)
        return self.ending

    async def _confirm_files(self) -> None:
        if self._saver is not None:
            await self._loaded.wait()
            await self._saver.confirm(self.port)
            self._is_unconfirmed = False
            self._changed()

    async def _kill_when_frozen(self, child: Child, health: Health, environment: Mapping[str, str]) -> None:
        """A frozen engine would neither finish its answers nor heed SIGTERM."""
        if self._freeze is None:
            return
        reason = await self._freeze.frozen(port=self.port, env=environment)
        if health.failure is None:
            health.failure = f"frozen: {reason}"
            self._emit(EventKind.REPLICA_UNREADY, reason=health.failure)
        self._become(ReplicaPhase.STOPPING)
        child.kill()

    async def _drain_and_end(
        self, child: Child, probing: asyncio.Task[str], ended: asyncio.Task[object]
    ) -> None:
        """preStop: serve on while requests are in flight, at most the drain time; the grace includes it."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + self._grace
        probing.cancel()
        if self.is_broken:
            await self._end(child, ended, grace=min(BROKEN_GRACE, self._plan.grace))
            return
        if (self.was_ready or self._drain_asked) and self._drain > 0:
            self._become(ReplicaPhase.DRAINING)
            self._emit(EventKind.REPLICA_DRAINING, seconds=self._drain)
            await self._wait_for(self._host.drained(self.address), ended, seconds=self._drain)
        grace = max(LEAST_GRACE, deadline - clock())
        if self._saver is not None and not (self._kill.is_set() or ended.done()):
            self._become(ReplicaPhase.DRAINING)
            is_saved = await self._wait_for(self._saver.save(self.port), ended, seconds=SAVE_SECONDS)
            # An engine that still writes to a slow disk does not heed SIGTERM.
            grace = LEAST_GRACE if is_saved else 0.0
        await self._end(child, ended, grace=grace)

    async def _wait_for(self, work: Awaitable[None], ended: asyncio.Task[object], *, seconds: float) -> bool:
        """Tell whether `work` is done before a kill, the end of the process and the deadline."""
        working, killed = asyncio.ensure_future(work), asyncio.ensure_future(self._kill.wait())
        done, _ = await asyncio.wait(
            {working, killed, ended}, timeout=seconds, return_when=asyncio.FIRST_COMPLETED
        )
        working.cancel()
        killed.cancel()
        return working in done

    async def _end(self, child: Child, ended: asyncio.Task[object], *, grace: float) -> None:
        """SIGTERM, wait, SIGKILL, wait."""
        self._become(ReplicaPhase.STOPPING)
        self._emit(EventKind.REPLICA_STOPPING)
        if not self._kill.is_set():
            child.terminate()
            grace = min(grace, self._plan.exit_limit)
            killed = asyncio.ensure_future(self._kill.wait())
            await asyncio.wait({ended, killed}, timeout=grace, return_when=asyncio.FIRST_COMPLETED)
            killed.cancel()
        child.kill()
        await asyncio.wait({ended})

    async def _wait_before_restart(self, ending: Ending, *, ran: float) -> None:
        if self.was_ready:
            self._become(ReplicaPhase.LOADING)  # it must not count as ready during the waits below
        answered = False
        if self.was_ready and self.restarts and self._host.has_answered is not None:
            answered = await self._host.has_answered(ran)
        delay = self._backoff.ended(ran=ran, answered=answered)
        if self._hopeless:  # an immediate second try would find the same
            delay = max(delay, RESTART_FIRST)
        self.ending = ending
        reason = describe_ending(ending)
        self._emit(EventKind.REPLICA_EXITED, reason=reason, restarts=self.restarts, ran_seconds=round(ran, 3))
        await self._until_heard()
        if self.stopping:  # by the service, which has a better remedy than a restart
            return
        if self._hopeless or self.crash_looping:
            why = reason if self._hopeless else describe_crash_loop(ending, count=self.restarts)
            self._host.doomed(self.name, why, delay)
            await self._until_heard()
        if delay <= 0:
            return
        self._become(ReplicaPhase.BACKOFF)
        self._emit(EventKind.REPLICA_BACKOFF, seconds=delay, reason=reason)
        stopped = asyncio.ensure_future(self._stop.wait())
        await asyncio.wait({stopped}, timeout=delay)
        stopped.cancel()

    async def _until_heard(self) -> None:
        if self._host.heard is not None:
            await self._host.heard()

    def _health_changed(self, health: Health) -> None:
        if self.stopping or health.failure is not None:
            return
        if health.ready and self.phase is not ReplicaPhase.READY:
            self.ending = None
            self.was_ready = True
            self.ready_at = time.time()
            self._loaded.set()
            if self._plan.hold is not None:
                self._plan.hold.clear()
            self._become(ReplicaPhase.READY)
            self._emit(EventKind.REPLICA_READY)
        elif not health.ready and self.phase is ReplicaPhase.READY:
            self._become(ReplicaPhase.LOADING)
            self._emit(EventKind.REPLICA_UNREADY, reason="readiness probe failed")

    def _become(self, phase: ReplicaPhase) -> None:
        if self.phase is not phase:
            self.phase = phase
            self._changed()

    def _emit(self, kind: EventKind, **details: object) -> None:
        self._host.emit(kind, self.name, details)


def describe(error: CommandFailed | OSError) -> str:
    """Why a process couldn't be started, in a line."""
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return str(error)
