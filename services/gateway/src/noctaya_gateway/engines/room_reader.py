"""Learns from its engine how many requests each replica can work on at once.

The reads are no demand. A replica has a task only while it is ready, and is polled only while it is busy.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache, partial
from typing import Final, NamedTuple, Protocol

from noctaya_service.process.supervisor import Supervisor
from pydantic_core import from_json

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.json_client import Unreadable
from noctaya_gateway.catalogue.entries import Catalogue
from noctaya_gateway.catalogue.model_list import ModelList
from noctaya_gateway.engines.catalogue_reader import SHORTEST_INTERVAL
from noctaya_gateway.engines.vllm_room import Estimate, after_reading, after_rest, parse_reading
from noctaya_gateway.line.shared_context import SharedContext, read_context

log = logging.getLogger("noctaya_gateway.services.room_reader")

INTERVAL: Final = 0.5
"""Seconds between two readings of a busy vLLM."""
LONGEST_PAUSE: Final = 30.0
"""Seconds between two failed reads at most."""
IDLE_ATTEMPTS: Final = 3
"""Failed reads after which only a busy replica is asked again."""
FEW_SLOTS: Final = 4
MOST_SLOTS: Final = 1 << 16
_SERIAL_IN_OLLAMA: Final = (
    "lfm2",
    "lfm2moe",
    "mllama",
    "nemotron_h",
    "nemotron_h_moe",
    "nemotron_h_omni",
    "qwen35",
    "qwen35moe",
    "qwen3next",
    "qwen3vl",
    "qwen3vlmoe",
)
"""The architectures that Ollama's `server/sched.go` limits to one request. No route shows that limit."""

Read = Callable[[Address, str], Awaitable[bytes]]
"""Returns the body at a path; raises Unreadable."""


class Limits(Protocol):
    """The part of a service's room that the reader uses."""

    contexts: dict[Address, SharedContext]

    def set_limit(self, address: Address, limit: int | None) -> None:
        """Use what was learned of a replica; None is no limit."""

    def running_at(self, address: Address) -> int:
        """Count this gateway's requests at a replica."""


class Source(NamedTuple):
    """Where the room of a service's replicas comes from."""

    engine: str
    stated: int


SPARE_SLOTS: Final = Source("llamacpp", stated=1)
"""A llama-server that has one context, however many slots it reports."""


def source_of(models: ModelList, stated: int) -> Source:
    """Name the source for what is known of the engine, and the room that its command line states."""
    catalogue = models.catalogue
    described = Source(models.description.engine, stated)
    if catalogue is None or described == SPARE_SLOTS:
        return described
    if catalogue.ollama_version:
        return Source("ollama", _ollama_room(catalogue, stated))
    # vLLM's Rust front end has the same scheduler and metrics.
    return Source("vllm" if catalogue.engine == "vllm-frontend-rs" else catalogue.engine, stated)


def _ollama_room(catalogue: Catalogue, stated: int) -> int:
    # OLLAMA_NUM_PARALLEL is for each model. Only Ollama's own list tells copies from other models.
    if catalogue.has_several_models:
        return 0
    is_serial = any(_is_serial(entry.shown) for entry in catalogue.entries.values() if entry.shown)
    return min(stated, 1) if is_serial else stated


@lru_cache
def _is_serial(shown: str) -> bool:
    """Tell from `/api/show` whether Ollama gives a model one slot, whatever OLLAMA_NUM_PARALLEL says."""
    document = from_json(shown)
    capabilities = _member(document, "capabilities")
    if isinstance(capabilities, list) and "completion" not in capabilities:
        return True
    return _member(_member(document, "details"), "family") in _SERIAL_IN_OLLAMA


def llamacpp_slots(props: bytes) -> int:
    """Read the slots from llama-server's `/props`. Raises ValueError, as for a router, which has none."""
    return _count(from_json(props), "total_slots")


def sglang_slots(server_info: bytes) -> int:
    """Read the slots from SGLang's `/server_info`. Raises ValueError, without any text of the document, which
    holds the engine's keys."""
    ranks = _member(from_json(server_info), "internal_states")
    if not isinstance(ranks, list) or not ranks:
        raise ValueError("`internal_states` lists no scheduler")
    # `max_running_requests` is null unless it was given, and SGLang lowers it to what its memory allows.
    return sum(_count(rank, "effective_max_running_requests_per_dp") for rank in ranks)


def _member(document: object, name: str) -> object:
    return document.get(name) if isinstance(document, dict) else None


def _count(document: object, name: str) -> int:
    value = _member(document, name)
    if type(value) is not int or not 0 < value <= MOST_SLOTS:
        raise ValueError(f"`{name}` is no number of requests")
    return value


_FIXED_SLOTS: Final = {"llamacpp": ("/props", llamacpp_slots), "sglang": ("/server_info", sglang_slots)}


@dataclass
class _Replica:
    """What is known of one start of an engine."""

    source: Source | None = None
    estimate: Estimate = field(default_factory=Estimate)
    has_slots: bool = False
    failures: int = 0
    next_attempt: float = 0.0
    asked: asyncio.Event = field(default_factory=asyncio.Event)
    task: asyncio.Task[None] | None = None


class RoomReader:
    """Keeps the limits of `room` up to date for the ready replicas of `balancer`."""

    def __init__(
        self,
        room: Limits,
        *,
        balancer: Balancer,
        source: Callable[[], Source],
        read: Read,
        supervisor: Supervisor,
    ) -> None:
        self._room = room
        self._balancer = balancer
        self._source = source
        self._read = read
        self._supervisor = supervisor
        self._replicas: dict[Address, _Replica] = {}
        self._limits: dict[Address, int] = {}
        balancer.subscribe(ready=self._resume, removed=self._forget)

    async def before_ready(self, address: Address) -> None:
        """Wait a moment for the limit of a replica that has passed its probe, before it gets a backlog."""
        self._stop(address)
        if address not in self._balancer.addresses:
            return
        replica = self._replicas[address] = _Replica()
        self._start(address, replica)
        with suppress(TimeoutError):
            async with asyncio.timeout(SHORTEST_INTERVAL):
                await replica.asked.wait()

    async def close(self) -> None:
        """Stop reading."""
        tasks = [replica.task for replica in self._replicas.values() if replica.task is not None]
        for address in tuple(self._replicas):
            self._stop(address)
        if tasks:
            await asyncio.wait(tasks)

    def _resume(self) -> None:
        """Follow engines that are back from standby, which keep their room."""
        for address, replica in self._replicas.items():
            if replica.task is not None and replica.task.done() and self._balancer.is_ready(address):
                self._start(address, replica)

    def _start(self, address: Address, replica: _Replica) -> None:
        follow = partial(self._follow, address, replica)
        replica.task = self._supervisor.start("room", follow, name=f"room {address}")

    def _stop(self, address: Address) -> None:
        replica = self._replicas.pop(address, None)
        if replica is not None and replica.task is not None:
            replica.task.cancel()

    def _forget(self, address: Address) -> None:
        self._stop(address)
        self._set_limit(address, None)

    def _set_limit(self, address: Address, limit: int | None) -> None:
        former = self._limits.pop(address, None)
        if limit is not None:
            self._limits[address] = limit
        if limit != former:
            self._room.set_limit(address, limit)

    async def _follow(self, address: Address, replica: _Replica) -> None:
        while True:
            await self._look(address, replica)
            replica.asked.set()
            await asyncio.sleep(INTERVAL)
            if not self._balancer.is_ready(address):
                return

    async def _look(self, address: Address, replica: _Replica) -> None:
        now = asyncio.get_running_loop().time()
        source = self._source()
        if source != replica.source:
            self._begin(address, replica, source)
        if now < replica.next_attempt:
            return
        try:
            if source.engine == "vllm":
                await self._read_load(address, replica)
            elif source.engine in _FIXED_SLOTS and not replica.has_slots:
                await self._read_slots(address, replica, source.engine)
        except (Unreadable, ValueError) as error:
            if not replica.failures:
                details = {"address": str(address), "reason": str(error)}
                log.info("the engine's room can't be read", extra=details)
            replica.next_attempt = now + min(INTERVAL * 2 ** min(replica.failures, 8), LONGEST_PAUSE)
            replica.failures += 1
            replica.estimate = Estimate(stated=source.stated)
            stated = source.stated if source.engine == "vllm" or source == SPARE_SLOTS else 0
            self._set_limit(address, stated or None)

    def _begin(self, address: Address, replica: _Replica, source: Source) -> None:
        """Set the limit that needs no read."""
        replica.source = source
        replica.estimate = Estimate(stated=source.stated)
        replica.has_slots = False
        self._room.contexts.pop(address, None)
        if source == SPARE_SLOTS:
            self._room.contexts[address] = SharedContext()
            self._set_limit(address, source.stated)
        elif source.engine == "vllm":
            self._set_limit(address, replica.estimate.limit)
        elif source.engine == "ollama":
            # No route shows the variable, so only the program that starts Ollama can tell it.
            self._set_limit(address, source.stated or None)
        elif source.engine not in _FIXED_SLOTS:
            self._set_limit(address, None)

    async def _read_slots(self, address: Address, replica: _Replica, engine: str) -> None:
        if replica.failures < IDLE_ATTEMPTS or self._room.running_at(address) > 1:
            path, parse = _FIXED_SLOTS[engine]
            document = await self._read(address, path)
            if replica.source == SPARE_SLOTS:
                self._room.contexts[address] = read_context(document)
            else:
                self._set_limit(address, parse(document))
            replica.has_slots = True

    async def _read_load(self, address: Address, replica: _Replica) -> None:
        running = self._room.running_at(address)
        # Under a low limit, one request may be this gateway's whole share.
        if running > 1 or (running and replica.estimate.limit <= FEW_SLOTS):
            load = parse_reading(await self._read(address, "/metrics"))
            sent = min(running, self._room.running_at(address))
            replica.estimate = after_reading(replica.estimate, load, sent=sent)
            replica.failures = 0
        elif replica.failures:
            return
        else:
            replica.estimate = after_rest(replica.estimate)
        self._set_limit(address, replica.estimate.limit)
