"""The real watch on memory and its retry after out-of-memory, with readings of the simulated hardware."""

import asyncio
from collections.abc import Collection, Mapping
from functools import partial
from pathlib import Path

from noctaya_cli.devices.host import HostMemory
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.memory.experience import Store
from noctaya_cli.local.memory.gauge import Gauge
from noctaya_cli.local.memory.reading import Reading, Usage
from noctaya_cli.local.memory.watch import MemoryWatch
from noctaya_cli.local.plan.service_plan import ContainerPlan, EndpointPlan, ServicePlan

from .hardware import HOST, Hardware
from .run import Model, Simulation

READING_SECONDS = 0.05


def measure(run: Simulation, directory: Path) -> None:
    """Watch the models that a run has now. `directory` is where runs remember sizes."""
    read = partial(read_memory, run.hardware)
    watch = MemoryWatch(run.rotation, events=EventLog(), read=read, store=Store(directory))
    for model in run.models.values():
        _follow(model, watch)
    run.start(watch.run())


def _follow(model: Model, watch: MemoryWatch) -> None:
    plan = ServicePlan(
        name=model.name,
        namespace="default",
        runtime="engine",
        model=model.name,
        container=ContainerPlan(command=("model",)),
        endpoint=EndpointPlan(),
        scaling=model.scaling_policy,
        turns=model.policy,
    )
    gauge = watch.follow(model.claim, lambda: plan)
    model.on_change = partial(gauge.look, None)
    model.on_event = partial(_event, gauge)


def _event(gauge: Gauge, kind: EventKind, name: str, details: Mapping[str, object]) -> None:
    for replica in gauge.claim.replicas.replicas:
        if replica.name == name:
            gauge.excuses(kind, replica)


async def read_memory(hardware: Hardware, pids: Collection[int]) -> Reading:
    await asyncio.sleep(READING_SECONDS)
    capacity = hardware.capacity
    cards = () if capacity.shares_host_memory else range(len(capacity.devices))
    engines = {}
    for engine in hardware.engines:
        if engine.pid in pids:
            # What an integrated GPU takes from the host shows in no process.
            host = 0 if capacity.shares_host_memory and engine.devices else engine.memory[HOST]
            used = tuple(engine.memory[card] for card in cards if engine.memory[card])
            engines[engine.pid] = Usage(cards=used, host=host, private=host)
    host_memory = HostMemory(total=capacity.host.total, free=hardware.free(HOST))
    return Reading(free={card: hardware.free(card) for card in cards}, host=host_memory, engines=engines)
