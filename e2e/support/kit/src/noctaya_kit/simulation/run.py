"""A run in virtual time: the real rotation, KEDA and replicas, with fake engines and a fake gateway."""

import asyncio
import contextlib
import itertools
from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Coroutine, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from noctaya_api.gateway_services import ListedReplica, ListedService, ServiceState
from noctaya_api.messages.turns import Activity, TurnNotice
from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.plan.probes import HttpGet, Probe, Probes
from noctaya_cli.local.plan.scaling_policy import Scaling, ScalingPolicy
from noctaya_cli.local.plan.service_plan import ContainerPlan, TurnPolicy
from noctaya_cli.local.replicas.accelerators import Accelerators
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.keda import Keda
from noctaya_cli.local.scaling.rotation import Rotation

from .clock import now
from .fakes import FakeMachine, Ports
from .hardware import Engine, Hardware

PROBES = Probes(startup=Probe(HttpGet(), period=1, failure_threshold=1800))
LEASE = 15.0
"""Seconds for which the scaler stays active after a request, as it does for a lease."""


class AnswerCut(Exception):
    """An answer did not arrive whole. The argument is the code of the client's error."""


class EngineKilled(Exception):
    """An engine ended during an answer, and the run had not stopped it."""


class Refused(Exception):
    """The run has given up on a waiting request. The argument is its reason."""


class Engines(FakeMachine):
    """Starts the engines of one model."""

    def __init__(self, model: "Model") -> None:
        super().__init__()
        self._model = model

    async def spawn(self, command: Sequence[str], *, env: Mapping[str, str], log: Path) -> Engine:
        model, run = self._model, self._model.run
        devices = model.replicas.devices[log.stem]
        engine = Engine(
            next(run.pids), int(env["PORT"]), service=model.name, devices=devices, stop=model.stop
        )
        self.children.append(engine)
        run.hardware.engines.append(engine)
        run.check_capacity(devices)
        run.started(engine)
        engine.log = log
        engine.stopped = lambda: run.stopped(engine)
        run.start(model.live(engine))
        return engine


class Model:
    """One service, and its part of the gateway: it routes, holds and drains, and is KEDA's scaler.

    `load` and `stop` are its engine's seconds, and `actual` is what it takes whatever the policy says.
    """

    def __init__(
        self,
        name: str,
        run: "Simulation",
        policy: TurnPolicy,
        scaling: ScalingPolicy,
        *,
        load: float,
        stop: float,
        actual: Size | None,
    ) -> None:
        self.name, self.run, self.scaling = name, run, Scaling(scaling)
        self.policy, self.scaling_policy = policy, scaling
        self.on_change: Callable[[], None] = lambda: None
        self.on_event: Callable[[EventKind, str, Mapping[str, object]], None] = lambda *_: None
        self.load, self.stop, self.actual = load, stop, actual
        self.machine = Engines(self)
        self._refusals: list[str] = []
        self.notice: TurnNotice | None = None
        self._running = Counter[str]()
        self._waiting = 0
        self._ended: float | None = None
        self._changed = asyncio.Event()
        self.replicas = ReplicaSet(
            ContainerPlan(command=("model",), probes=PROBES, drain=120, grace=130),
            service=name,
            host=replace(
                self.machine.host(),
                drained=self._drained,
                doomed=self._doomed,
                emit=self._emit,
                log_directory=run.logs,
            ),
            ports=Ports(),
            changed=self._replicas_changed,
            share=run.rotation.share(policy),
        )
        self.claim = Claim(
            name,
            policy,
            scaling=self.scaling,
            replicas=self.replicas,
            changed=run.rotation.changed,
            activated=lambda: None,
            announce=self._read_notice,
            refuse=self._refuse,
        )

    @property
    def runs(self) -> int:
        """Its processes now."""
        return len(self.machine.running)

    @property
    def starts(self) -> int:
        """Its processes so far."""
        return len(self.machine.children)

    @property
    def engines(self) -> list[Engine]:
        """Those that run."""
        return [each for each in self.run.hardware.engines if each.service == self.name]

    @property
    def is_queued(self) -> bool:
        """Whether a replica has its room, and no process."""
        return any(each.pid is None for each in self.replicas.live)

    def ask(self, seconds: float = 0.0, *, uncached: float = 0.0) -> asyncio.Task[float]:
        """Send a request whose answer takes so long, and `uncached` longer from an engine without a cache.

        The task returns how long the client waited for all.
        """
        return self.run.start(self._request(seconds, uncached))

    def pin(self, replicas: int = 1) -> None:
        """As `noctaya pin` does; 0 ends the pin."""
        self.claim.scale(self.scaling.schedule(0, asleep=False, pinned=replicas))
        self.run.rotation.changed()

    async def live(self, engine: Engine) -> None:
        """The life of one of its processes."""
        loading = self.run.start(self.run.hardware.load(engine, self.actual, self.load))
        loading.add_done_callback(lambda _: self.wake())
        await engine.wait()
        loading.cancel()
        self.wake()

    @property
    def devices(self) -> set[int]:
        """The accelerators of its replicas."""
        return set().union(*self.replicas.devices.values())

    def _replicas_changed(self) -> None:
        self.scaling.resident = self.replicas.ready > 0
        self.on_change()
        self.run.rotation.changed()

    def _emit(self, kind: EventKind, replica: str, details: Mapping[str, object]) -> None:
        self.machine.events.append((kind, replica, details))
        self.on_event(kind, replica, details)

    async def _drained(self, address: str) -> None:
        while self._running[address]:
            await self._changed.wait()

    def _doomed(self, replica: str, reason: str, restart_in: float) -> None:
        self._refuse(f"{replica}: {reason}")

    def _refuse(self, reason: str) -> None:
        self._refusals.append(reason)
        self.wake()

    def wake(self) -> None:
        """Let requests and the scaler's stream see a change."""
        self._changed.set()
        self._changed = asyncio.Event()

    def _list_replicas(self) -> None:
        """Tell the run what each replica answers, as its looks at the gateway do."""
        if len(self.replicas.live) > 1:
            listed = tuple(ListedReplica(address=at, requests=count) for at, count in self._running.items())
            stats = ListedService(namespace="", name=self.name, state=ServiceState.READY, replicas=listed)
            self.replicas.note_answers(stats)

    def activity(self) -> Activity:
        drain = self.notice and self.notice.drain
        drained = not any(self._running[address] for address in self._running if self._drains(address))
        idle = not self._demand and self._ended is not None
        return Activity(
            running=self._running.total(),
            waiting=self._waiting,
            idle_seconds=now() - self._ended if idle and self._ended is not None else None,
            drained=drain.id if drain and drained else None,
        )

    async def stream_is_active(self) -> AsyncGenerator[bool, None]:
        pushed = None
        while True:
            changed = self._changed
            if (active := await self.is_active()) != pushed:
                pushed = active
                yield active
            await changed.wait()

    async def is_active(self) -> bool:
        return await self.metric() > 0

    async def metric(self) -> float:
        return self._demand or int(self._ended is not None and now() < self._ended + LEASE)

    @property
    def _demand(self) -> int:
        return self._waiting + self._running.total()

    def _read_notice(self, text: str) -> None:
        self.notice = TurnNotice.model_validate_json(text) if text else None
        self.wake()

    def _drains(self, address: str) -> bool:
        drain = self.notice and self.notice.drain
        return bool(drain and (not drain.replicas or address in drain.replicas))

    def _open_engines(self) -> dict[str, Engine]:
        engines = {f"127.0.0.1:{child.port}": child for child in self.engines if child.healthy}
        return {
            each: engines[each]
            for each in self.replicas.endpoints
            if each in engines and not self._drains(each)
        }

    async def _request(self, seconds: float, uncached: float) -> float:
        began, refusals = now(), len(self._refusals)
        self._waiting += 1
        self.wake()
        try:
            while not (engines := self._open_engines()):
                if len(self._refusals) > refusals:
                    raise Refused(self._refusals[-1])
                await self._changed.wait()
        finally:
            self._waiting -= 1
            self._ended = now()
        address = min(engines, key=self._running.__getitem__)
        engine = engines[address]
        seconds += 0 if engine.has_cache else uncached
        engine.has_cache = True
        self._running[address] += 1
        self._list_replicas()
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(seconds):
                    while engine.running:
                        if self._drains(address) and self._expired:
                            raise AnswerCut("turn_timeout")
                        await self._changed.wait()
            if engine.signals:
                raise AnswerCut("upstream_error")
            if not engine.running:
                raise EngineKilled
        finally:
            self._running[address] -= 1
            self._list_replicas()
            self._ended = now()
            self.wake()
            asyncio.get_running_loop().call_later(LEASE + 0.01, self.wake)
        return now() - began

    @property
    def _expired(self) -> bool:
        return bool(self.notice and self.notice.drain and self.notice.drain.expired)


class Simulation:
    """A run with some accelerators."""

    def __init__(self, accelerators: int, capacity: Capacity, residents: int | None = None) -> None:
        log = EventLog()
        self.events: list[Event] = []
        log.subscribe(self.events.append)
        self.models: dict[str, Model] = {}
        self.readings = 0
        """How often the gateway was asked for its activity."""
        self.gateway_answers = True
        self.overbooked = False
        self.hardware = Hardware(capacity)
        self.logs = Path()
        """Where engines that run out of memory say so; set it before models are added."""
        self.pids = itertools.count(1000)
        self.started: Callable[[Engine], None] = lambda engine: None
        self.stopped: Callable[[Engine], None] = lambda engine: None
        """Called with each new process, and with each that gets SIGTERM."""
        self.rotation = Rotation(
            Accelerators(accelerators, environment={}),
            activity=self._read,
            events=log,
            capacity=capacity,
            residents=residents,
        )
        self.tasks: list[asyncio.Task[Any]] = []

    def add(
        self,
        name: str,
        *,
        load: float = 1.0,
        stop: float = 0.0,
        actual: Size | None = None,
        sleep_after: float = 300,
        minimum: int = 0,
        maximum: int = 1,
        standby: float | None = None,
        keep_warm: float = 0,
        **policy: Any,
    ) -> Model:
        """A service with default settings but for those given."""
        scaling = ScalingPolicy(
            minimum=minimum,
            maximum=maximum,
            target=1,
            stabilization=sleep_after,
            standby=standby,
            keep_warm=keep_warm,
        )
        model = self.models[name] = Model(
            name,
            self,
            TurnPolicy(**{"accelerators": 1, "vendor": "nvidia", "resident": bool(standby), **policy}),
            scaling,
            load=load,
            stop=stop,
            actual=actual,
        )
        self.rotation.join(model.claim)
        keda = Keda(model, scaling=model.scaling, scale=model.claim.scale, emit=lambda *_, **__: None)
        self.start(keda.listen())
        self.start(keda.poll())
        return model

    def start(self, job: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        self.tasks.append(asyncio.create_task(job))
        return self.tasks[-1]

    def check_capacity(self, devices: frozenset[int]) -> None:
        for index, memory in enumerate(self.rotation.limits.capacity.devices):
            needs = [each.claim.need for each in self.models.values() if each.runs and index in each.devices]
            sizes = [
                memory.total if not each.size else each.size.remains if each.resident else each.size.device
                for each in needs
            ]
            self.overbooked |= index in devices and len(sizes) > 1 and sum(sizes) > memory.usable
        if any(model.claim.need.size for model in self.models.values()):
            return
        residents = [model for model in self.models.values() if model.claim.need.resident and model.runs]
        shared = Counter(device for model in residents for device in model.devices)
        others = [model for model in self.models.values() if not model.claim.need.resident]
        taken = len(shared) + sum(model.runs * model.claim.amount for model in others)
        self.overbooked |= (
            taken > self.rotation.accelerators.count
            or any(model.devices & shared.keys() for model in others)
            or max(shared.values(), default=0) > (self.rotation.limits.residents or len(residents))
            or (
                len(residents) > 1
                and sum(each.claim.need.host for each in residents) > self.rotation.limits.capacity.host.total
            )
        )

    async def _read(self) -> dict[str, Activity] | None:
        self.readings += 1
        return {name: each.activity() for name, each in self.models.items()} if self.gateway_answers else None


@contextlib.asynccontextmanager
async def simulation(
    accelerators: int = 1,
    *,
    per_accelerator: int | None = None,
    memory: int = 0,
    capacity: Capacity | None = None,
    within: float = 3600,
) -> AsyncIterator[Simulation]:
    """A run that fails if it takes more than `within` seconds, or ever uses more accelerators than it has."""
    run = Simulation(accelerators, capacity or Capacity(host=Memory(total=memory)), per_accelerator)
    deciding = run.start(run.rotation.run())
    try:
        async with asyncio.timeout(within):
            yield run
    finally:
        run.stopped = lambda engine: None
        if deciding.done():
            deciding.result()
        for task in run.tasks:
            task.cancel()
        await asyncio.gather(*run.tasks, return_exceptions=True)
        await asyncio.gather(*(model.replicas.close() for model in run.models.values()))
    assert not run.overbooked
