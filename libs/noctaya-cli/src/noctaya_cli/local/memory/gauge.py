"""Follows the memory of one service: counts it with what was measured, and retries it when it runs out."""

import time
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api.gateway_services import ListedStandby
from noctaya_api.messages.standby import SupervisorState
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.fit.size import Size
from noctaya_cli.local.facts.ending import Ending
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.memory.experience import Experience, Store, corrected, key_of
from noctaya_cli.local.memory.lack import Lack, find_lack
from noctaya_cli.local.memory.reading import Reading, Usage
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.log_tail import read_end
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.models.on_disk.mounts import MountHangs

LOG_BYTES: Final = 1 << 16
RETRY_NOTE: Final = "ran out of memory beside {others}; it starts again alone, and its requests wait"
MOVE_NOTE: Final = "ran out of memory; it starts again on a larger accelerator, and its requests wait"
LARGER: Final = 1.1
"""How many times the memory an accelerator must have to be worth another start."""
_AT_REST: Final = frozenset({SupervisorState.AWAKE, SupervisorState.STANDBY})


@dataclass(frozen=True, slots=True, kw_only=True)
class EngineProcess:
    """A process of a replica at one moment."""

    pid: int
    devices: frozenset[int]
    state: str
    """`awake`, `standby`, or empty while its memory says nothing about its size."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunParts:
    """What the gauges of a run share."""

    rotation: Rotation
    events: EventLog
    store: Store
    claims: Callable[[], Collection[Claim]]
    ask_for_reading: Callable[[], None]
    path: str = ""
    """Where engines are found."""


def _is_typical(replica: Replica) -> bool:
    """Tell whether a replica's memory predicts that of the next, which may have its accelerators again."""
    return replica.phase is ReplicaPhase.READY and not (replica.cpu_line or replica.is_outdated)


class Gauge:
    """`plan` returns the service's present plan."""

    def __init__(self, claim: Claim, plan: Callable[[], ServicePlan], run: RunParts) -> None:
        self.claim = claim
        self._plan = plan
        self._run = run
        self._key = ""
        self._least = 0
        self._outgrown = 0
        """Bytes of an accelerator that it did not fit alone, until it is measured."""
        self._known = self._saved = Experience()
        self._standby: ListedStandby | None = None
        self._looked_at: tuple[object, ...] = ()
        self._failure: tuple[frozenset[int], int] | None = None
        """The accelerators and the size of a failed start, until the next reading."""
        self._beside: frozenset[int] | None = None
        """The pids that it had at that failure, until a new engine is awake."""
        self.look(None)

    @property
    def measured(self) -> Size | None:
        """The measurements without a margin; None without any."""
        known = self._known
        size = Size(device=known.device, host=known.host, remains=known.remains, is_measured=True)
        return size if known.device or known.host else None

    @property
    def engines(self) -> list[EngineProcess]:
        """Its processes now."""
        standby, devices = self._standby, self.claim.replicas.devices
        state = SupervisorState.AWAKE if standby is None else standby.state
        return [
            EngineProcess(
                pid=replica.pid,
                devices=devices[replica.name],
                state=state if _is_typical(replica) and state in _AT_REST else "",
            )
            for replica in self.claim.replicas.replicas
            if replica.pid is not None
        ]

    def size_of(self, engine: EngineProcess) -> Size | None:
        """Return what a process is counted with. An outdated replica keeps its size."""
        claim = self.claim
        needs = (claim.holdings[each.name].need for each in claim.replicas.replicas if each.pid == engine.pid)
        return next(needs, claim.need).size

    def look(self, standby: ListedStandby | None) -> None:
        """Follow the plan, the processes and their supervisor. A change asks for a reading."""
        before, self._standby = self._standby, standby
        if standby is not None and standby.failed_wakes > (before.failed_wakes if before else 0):
            # The supervisor has begun a full start, which would find no more memory than the wake.
            for replica in self.claim.replicas.live if standby.state not in _AT_REST else ():
                self.retry_with_more_room(replica)
        if (now := (self._plan(), self.engines)) != self._looked_at:
            was_running, self._looked_at = any(self._looked_at[1:]), now
            self._load()
            if all(each.state for each in self.engines) and (self.engines or was_running):
                self._run.ask_for_reading()
        self._apply()

    def excuses(self, kind: EventKind, replica: Replica) -> bool:
        """Follow a replica's event; True for an exit that is retried, and so is no failure."""
        if kind is EventKind.REPLICA_READY:
            self.look(self._standby)
        return kind is EventKind.REPLICA_EXITED and self.retry_with_more_room(replica, replica.ending)

    def retry_with_more_room(self, replica: Replica, ending: Ending | None = None) -> bool:
        """Whether a failed replica ran out of memory beside others. If so, it is replaced by one alone."""
        size = self.claim.need.size
        if size is None or replica.stopping or replica.is_outdated:
            return False
        output = read_end(replica.log, start=replica.log_start, limit=LOG_BYTES)
        lack = find_lack(
            output, ending=None if replica.was_ready else ending, kernel_killed=replica.saw_oom_kill
        )
        if lack is None:
            return False
        devices = self.claim.replicas.devices[replica.name]
        on_host = lack is Lack.HOST or not devices
        anywhere = on_host or self._run.rotation.limits.capacity.shares_host_memory
        others = {
            claim.name
            for claim in self._run.claims()
            for name, taken in claim.replicas.devices.items()
            if name != replica.name and (anywhere or taken & devices)
        }
        self._run.ask_for_reading()
        # Alone on its accelerators, it still shares the host's memory.
        if not others or (size.runs_alone and (self._known.failed_on_host or not on_host)):
            return not on_host and self._moves(replica, devices)
        self._known = self._known.failed(time.time(), on_host=on_host)
        self._failure = devices, size.host if on_host else size.device
        self._replace(replica, RETRY_NOTE.format(others=", ".join(sorted(others))))
        return True

    def _moves(self, replica: Replica, devices: frozenset[int]) -> bool:
        """Whether a replica that ran out of memory alone is replaced by one on larger accelerators."""
        limits = self._run.rotation.limits
        outgrown = max(self._outgrown, min(map(limits.usable, devices)))
        larger = [
            each
            for each in self.claim.among or range(limits.count)
            if limits.usable(each) > outgrown * LARGER
        ]
        if len(larger) < len(devices) or outgrown == self._outgrown:
            return False
        self._outgrown = outgrown
        self._replace(replica, MOVE_NOTE)
        return True

    def _replace(self, replica: Replica, note: str) -> None:
        self._beside = frozenset(engine.pid for engine in self.engines)
        self._apply()
        replica.stop(drain=0)
        self._run.events.emit(EventKind.NOTE, {"text": note}, service=self.claim.name)

    @property
    def awaits_reading(self) -> bool:
        """Whether the memory that was free at a failure is still to be read."""
        return self._failure is not None

    def take(self, reading: Reading, engines: Collection[EngineProcess], *, after_failure: bool) -> None:
        """Learn from a reading, during which these engines stayed as they were."""
        if after_failure and self._failure is not None:
            self._judge_failure(reading, *self._failure)
        for engine in engines:
            if engine.pid in (self._beside or ()) or not engine.state:
                continue
            self._beside = None
            usage = reading.engines.get(engine.pid, Usage())
            device = max(usage.cards, default=0)
            # Weights that were copied to an accelerator may stay mapped, and are not needed again.
            host = (usage.private or 0) if engine.devices else usage.host
            if engine.state == SupervisorState.AWAKE:
                # A resident may have gone to sleep since its state was read.
                size = self._plan().turns.size or Size()
                is_asleep = device <= size.remains < size.device
                self._known = self._known.measured(device=0 if is_asleep else device, host=host)
                self._outgrown = 0 if device else self._outgrown
            else:
                self._known = self._known.measured(remains=device, host=host)
        self._apply()

    def _judge_failure(self, reading: Reading, devices: frozenset[int], expected: int) -> None:
        self._failure = None
        if not self._known.failed_on_host:
            free = min(reading.free.get(device, 0) for device in devices)
        else:
            free = reading.host.free if reading.host is not None and not reading.host.is_stated else 0
        if free:
            self._known = self._known.had_free(free, expected=expected)

    def _load(self) -> None:
        """The key changes with an edit, and when the weights have been downloaded."""
        plan, capacity = self._plan(), self._run.rotation.limits.capacity
        with suppress(MountHangs):  # the next change of its processes tries again
            key = key_of(plan, capacity, path=self._run.path)
            if (size := plan.turns.size) is not None and size.is_stated:
                key += f"-{size.device}-{size.host}"  # an edited size counts, until it is measured anew
            if key != self._key:
                self._key, self._outgrown = key, 0
                self._known = self._saved = self._run.store.load(key)
        # vLLM refuses to start unless its whole share is free, and SGLang would shrink its cache.
        line = CommandLine((*plan.container.command, *plan.container.arguments))
        share = max(traits.sizing.read(line).memory_fraction for traits in FAMILIES.values())
        self._least = int(share * max((each.total for each in capacity.devices), default=0))

    def _apply(self) -> None:
        plan, run = self._plan(), self._run
        if (estimate := plan.turns.size) is None:
            return
        size = corrected(
            estimate,
            self._known,
            least=estimate.device if estimate.is_stated else self._least,
            host_total=run.rotation.limits.capacity.host.total,
            now=time.time(),
        )
        device = max(size.device, int(self._outgrown * LARGER))
        size = replace(size, device=device)
        if self._beside is not None:  # the retry is alone, even if the failure was a neighbour's fault
            host = run.rotation.limits.capacity.host.total if self._known.failed_on_host else size.host
            size = replace(size, host=host, runs_alone=True)
        if size != self.claim.need.size:
            self.claim.resize(size)
            run.rotation.changed()
        if self._key and self._known != self._saved and run.store.save(self._key, self._known):
            self._saved = self._known
