"""Devices and engines as they are, whatever the run believes of them."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.facts.ending import Exit

from .fakes import FakeChild

HOST: Final = -1
"""Stands for the host's memory among the indexes of accelerators."""
NO_DEVICE_MEMORY: Final = "torch.OutOfMemoryError: CUDA out of memory."
NO_HOST_MEMORY: Final = "RuntimeError: DefaultCPUAllocator: can't allocate memory"


def pools_of(capacity: Capacity) -> dict[int, Memory]:
    """The memories whose size is known."""
    pools = {HOST: capacity.host, **dict(enumerate(capacity.devices))}
    return {pool: memory for pool, memory in pools.items() if memory.total}


def footprint(size: Size, devices: Iterable[int], capacity: Capacity) -> Counter[int]:
    """The bytes that an awake engine takes from each memory."""
    taken = Counter(dict.fromkeys(devices, size.device))
    taken[HOST] = size.host + (taken.total() if capacity.shares_host_memory else 0)
    return +taken


class Engine(FakeChild):
    """A process that takes its memory halfway through its start."""

    def __init__(self, pid: int, port: int, *, service: str, devices: frozenset[int], stop: float) -> None:
        super().__init__(pid, port, term_takes=stop)
        self.service, self.devices = service, devices
        self.loading = True
        self.log = Path()
        self.memory = Counter[int]()
        self.has_cache = False
        """Whether it has answered since it last started or woke."""
        self.is_out_of_memory = False
        self.stopped: Callable[[], None] = lambda: None

    def terminate(self) -> None:
        if self.running:
            self.stopped()
        super().terminate()


class Hardware:
    """The memory of a machine. `capacity` may be replaced, as other programs come and go."""

    def __init__(self, capacity: Capacity) -> None:
        self.capacity = capacity
        self._engines: list[Engine] = []

    @property
    def engines(self) -> list[Engine]:
        """Those that run."""
        self._engines = [each for each in self._engines if each.running]
        return self._engines

    def free(self, pool: int) -> int:
        return pools_of(self.capacity)[pool].usable - sum(each.memory[pool] for each in self.engines)

    def allocate(self, engine: Engine, wanted: Counter[int]) -> None:
        """Change an engine's memory, or end it if that is not free."""
        short = [
            pool
            for pool in pools_of(self.capacity)
            if (more := wanted[pool] - engine.memory[pool]) > 0 and more > self.free(pool)
        ]
        if not short:
            engine.memory = wanted
        elif engine.running:
            engine.is_out_of_memory = True
            with engine.log.open("a") as log:
                print(
                    NO_HOST_MEMORY
                    if short == [HOST] and not self.capacity.shares_host_memory
                    else NO_DEVICE_MEMORY,
                    file=log,
                )
            engine.exit(Exit(code=1))

    async def load(self, engine: Engine, size: Size | None, seconds: float) -> None:
        """An engine's start. Without a size it takes no memory that is counted."""
        await asyncio.sleep(seconds / 2)
        if size is not None:
            self.allocate(engine, footprint(size, engine.devices, self.capacity))
        await asyncio.sleep(seconds / 2)
        engine.loading, engine.healthy = False, engine.running
