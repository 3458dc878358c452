"""Reads the weights of the model that starts next, while no other engine needs the disk.

Nothing waits for the reader, so it can't fail or delay a start.
"""

import asyncio
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, Protocol

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.read_ahead.reader import free_memory, read_ahead
from noctaya_core.turns import Obstacle

from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.plan.loaded_files import loaded_files
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.replica import ReplicaPhase
from noctaya_cli.local.scaling.preload import Preloadable

LOOK_INTERVAL: Final = 0.25
"""Seconds between two looks during a start, since not every end of a start has an event."""
_BEGINNINGS: Final = {EventKind.AWAITS_ACCELERATORS, EventKind.REPLICA_STARTING, EventKind.PROCESS_STARTED}
_MAPPING_FAMILIES: Final = {Family.LLAMACPP, Family.OLLAMA}
"""These engines map their weights as soon as they run, so only a head start helps them."""
_COPYING_FAMILIES: Final = {Family.VLLM, Family.SGLANG}
"""Once loaded, these engines need nothing of the page cache."""


class Service(Protocol):
    """What reading ahead needs to know of a service."""

    @property
    def plan(self) -> ServicePlan:
        """The plan of its next engine."""

    @property
    def preloadable(self) -> Preloadable:
        """Its replicas and its claim on room."""


@dataclass(frozen=True, slots=True)
class Start:
    """A model whose engine is loading, or will be when its turn comes."""

    plan: ServicePlan
    is_loading: bool = False
    has_room: bool = True
    """Whether room is reserved for it, although another model may still drain there."""
    waiting_since: float = -math.inf


def start_of(service: Service) -> Start | None:
    """Describe a service's start; None if it has none. A wake from standby is no start."""
    plan = service.plan
    parts = service.preloadable
    live = parts.replicas.live
    new = [each for each in live if not each.was_ready and each.phase is not ReplicaPhase.BACKOFF]
    if new and parts.awaits_device:
        return Start(plan)
    running = [each for each in new if not (each.queued or each.hold_reason)]
    # An engine that hangs must not keep the disk from the others.
    if any(each.load_seconds < parts.start_limit for each in running):
        return Start(plan, is_loading=True)
    wait = parts.claim.wait if parts.claim else None
    if wait is None or wait.obstacle not in {None, Obstacle.PROTECTED} or (live and not new):
        return None
    return Start(plan, has_room=bool(wait.node or new), waiting_since=wait.since)


def choose(starts: Sequence[Start]) -> Start | None:
    """Choose the start to read for: the first in line, unless an engine may be reading by itself."""
    if not starts:
        return None
    first, *others = sorted(starts, key=_place_in_line)
    reads_itself = first.is_loading and first.plan.family in _MAPPING_FAMILIES
    is_disk_taken = reads_itself or any(each.is_loading for each in others)
    return first if first.plan.reads_ahead and not is_disk_taken else None


def _place_in_line(start: Start) -> tuple[bool, bool, float]:
    return not start.is_loading, not start.has_room, start.waiting_since


def _reserve(plan: ServicePlan, services: Sequence[Service]) -> int:
    """Count the host memory that a start will take: the engine's, and that of models that go on standby."""
    reserve = 0 if plan.family in _MAPPING_FAMILIES else plan.turns.memory
    for service in services:
        claim = service.preloadable.claim
        if claim and claim.need.resident and claim.replicas.ready and not claim.on_standby:
            reserve += claim.need.host
    return reserve


def _needs_page_cache(service: Service) -> bool:
    """Tell whether a model stays awake on an engine that may compute from mapped weights."""
    parts = service.preloadable
    is_leaving = parts.claim is not None and not parts.claim.staying
    return parts.replicas.ready > 0 and not is_leaving and service.plan.family not in _COPYING_FAMILIES


class ReadAhead:
    """Keeps a thread reading for the start that `choose` names. `services` returns those that don't rest."""

    def __init__(
        self, services: Callable[[], Sequence[Service]], events: EventLog, environment: Mapping[str, str]
    ) -> None:
        self._services = services
        self._environment = environment
        self._changed = asyncio.Event()
        self._start: Start | None = None
        self._stop = threading.Event()
        self._threads: list[threading.Thread] = []
        events.subscribe(self._notice)

    async def run(self) -> None:
        """Follow the starts until cancelled."""
        try:
            while True:
                self._changed.clear()
                starts = [start for start in map(start_of, self._services()) if start]
                self._follow(choose(starts))
                with suppress(TimeoutError):
                    async with asyncio.timeout(LOOK_INTERVAL if starts else None):
                        await self._changed.wait()
        finally:
            self._stop.set()

    def _notice(self, event: Event) -> None:
        if event.kind in _BEGINNINGS:
            self._changed.set()

    def _follow(self, start: Start | None) -> None:
        """Begin anew at each step of a start, since more memory may be free by then."""
        if start == self._start:
            return
        self._stop.set()
        self._start = None
        self._threads = [thread for thread in self._threads if thread.is_alive()]
        # A model has one thread at most, or they would pile up on a mount that hangs.
        if start is None or any(thread.name == start.plan.name for thread in self._threads):
            return
        self._start = start
        self._stop = threading.Event()
        services = self._services()
        may_evict = not any(map(_needs_page_cache, services))
        arguments = start.plan, _reserve(start.plan, services), may_evict, self._stop
        thread = threading.Thread(target=self._read, args=arguments, name=start.plan.name, daemon=True)
        self._threads.append(thread)
        with suppress(RuntimeError):  # the system allows no further thread
            thread.start()

    def _read(self, plan: ServicePlan, reserve: int, may_evict: bool, stop: threading.Event) -> None:
        if files := loaded_files(plan, self._environment):
            read_ahead(files, free_memory(may_evict=may_evict) - reserve, stop.is_set)
