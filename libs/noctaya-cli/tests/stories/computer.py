"""A computer with one GPU, on which the whole of `noctaya run` works. Only its files are real."""

import asyncio
import json
import os
import shutil
import signal
import threading
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from contextlib import ExitStack, asynccontextmanager, nullcontext
from functools import partial
from ipaddress import ip_address
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest.mock import AsyncMock, patch

from noctaya_cli.devices import host, tools
from noctaya_cli.fit.size import Capacity, Memory
from noctaya_cli.local import session
from noctaya_cli.local.directory import machine
from noctaya_cli.local.directory.runs import FILE, RunState, read_runs
from noctaya_cli.local.gateway import process
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan import ports
from noctaya_cli.local.replicas import freeze, listeners, probing
from noctaya_cli.local.replicas.child import CommandFailed
from noctaya_cli.local.report import usage
from noctaya_cli.local.start.preparation import START_WAIT, with_arguments
from noctaya_cli.models.settings.declared import GivenSettings
from noctaya_core.read_ahead import reader
from noctaya_kit.simulation.clock import now
from noctaya_kit.simulation.connections import Connection, connect
from noctaya_kit.simulation.fakes import FakeChild, Ports
from noctaya_kit.simulation.hardware import Hardware
from noctaya_kit.simulation.measuring import read_memory
from noctaya_kit.simulation.processes import Clock, Process
from noctaya_kit.simulation.stand_ins import StandIns, dates, standing_in, time_and_chance

from .agent import Agent
from .gateway import Gateway, ScalerClient
from .programs import GIB, GPU_MEMORY, Build, LlamaServer, output_of
from .vllm import Vllm

UNUSED_MEMORY = 8 * GIB
FREE_MEMORY = 48 * GIB
_EPOCH = 4_102_444_800
"""Midnight, and later than the real time of any file."""
_GATEWAY = Path("noctaya-gateway")
_PACKAGES = ("noctaya_cli.", "noctaya_gateway.", "noctaya_service.")


def wall() -> float:
    return _EPOCH + now()


class Reading(NamedTuple):
    """A call of the reader that reads ahead."""

    files: Sequence[Path]
    budget: int
    is_stopped: Callable[[], bool]


class Computer:
    gateway: Gateway

    def __init__(self, home: Path, clock: Clock) -> None:
        self.home = home
        self.clock = clock
        self.models_file = home / "models.yaml"
        self._events_file = home / "events"
        self.hardware = Hardware(Capacity(devices=(Memory(total=GPU_MEMORY),), host=Memory(total=64 * GIB)))
        self.children: dict[int, Gateway | LlamaServer | Agent] = {}
        """All that there have been, by their pids."""
        self.written: list[str] = []
        """The names of the files that runs have written."""
        self.readings: list[Reading] = []
        self.errors: list[BaseException] = []
        self._numbers = count(1)
        self._handlers: dict[int, Callable[[], None]] = {}
        self._world = Process(prompt=float("inf"))
        self._install("bin/nvidia-smi", Build.GOOD)
        self._install("bin/llama-server", Build.GOOD)
        self._install("python/vllm", Build.GOOD)
        for build in Build:
            self._install(f"{build}/llama-server", build)

    def _install(self, name: str, build: Build) -> None:
        path = self.home / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(build)
        path.chmod(0o755)

    def touch(self, path: Path) -> None:
        """Give a file that was just written the virtual time."""
        moment = int(wall() * 1e9) + next(self._numbers)
        os.utime(path, ns=(moment, moment))
        os.utime(path.parent, ns=(moment, moment))
        self.clock.stir()

    def start(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        task = self._world.start(work)
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[Any]) -> None:
        self.clock.stir()
        if not task.cancelled() and (error := task.exception()):
            self.errors.append(error)

    async def start_run(self) -> None:
        environment = dict(os.environ)
        options = with_arguments(
            RunOptions(files=[], events=self._events_file),
            [str(self.models_file)],
            settings=GivenSettings(),
            engine_arguments=(),
            environment=environment,
            wait=START_WAIT,
        )
        plans = session.make_plans(options, path=environment["PATH"])
        self._process = Process(prompt=0.02)
        self._run = self._process.start(
            session.run_plans(
                plans,
                options,
                snapshot=options.file_snapshot,
                environment=environment,
                program=_GATEWAY,
                spawn_gateway=self._spawn,
            )
        )
        self._run.add_done_callback(self._ended)
        await asyncio.sleep(2)

    async def stop_run(self) -> bool:
        """Send SIGTERM, and tell whether the run has ended with all its children."""
        self._process.context.copy().run(self._handlers[signal.SIGTERM])
        self.clock.stir()
        await asyncio.wait({self._run}, timeout=7200)
        return self._run.done() and not any(each.running for each in self.children.values())

    async def cut_power(self) -> None:
        while self._process.tasks:
            self._process.kill()
            await asyncio.sleep(0)
        for child in self.children.values():
            child.kill()

    async def state(self) -> RunState:
        """Read what `noctaya list` reads."""
        self.clock.stir()
        await asyncio.sleep(1.1)
        return read_runs()[-1].state

    def replaced_engines(self) -> list[LlamaServer]:
        """List those that any run has replaced for not answering."""
        pids = {}
        replaced = []
        for event in map(json.loads, self._events_file.read_text().splitlines()):
            if event["event"] == "process_started":
                pids[event["replica"]] = event["pid"]
            elif event["event"] == "engine_replaced":
                replaced.append(self.children[pids[event["replica"]]])
        return replaced

    # What the run and the gateway get in place of the operating system

    def stand_ins(self) -> StandIns:
        return {
            session.spawn_guarded: self._spawn,
            session.make_reader: lambda *_: partial(read_memory, self.hardware),
            session.reserving: nullcontext,
            machine.make_run_directory: partial(self._make_directory, machine.make_run_directory),
            machine.write_atomically: self._write,
            usage.saving_recorder: lambda accelerators, timelines, *_: nullcontext(
                usage.UsageRecorder(accelerators, timelines=timelines)
            ),
            tools.run_until: lambda _, words, *__, **___: output_of(words, self.hardware),
            process.ExternalScalerClient: lambda *_, **__: ScalerClient(lambda: self.gateway),
            probing.connect: AsyncMock(),
            ports.PortPool: Ports,
            ports.check_free: lambda *_: None,
            freeze._read: lambda _: freeze.Load(),
            listeners.listening_addresses: lambda _: [ip_address(ports.LOOPBACK)],
            host.oom_kills: lambda: 0,
            reader.free_memory: lambda may_evict: FREE_MEMORY if may_evict else UNUSED_MEMORY,
            reader.read_ahead: lambda *arguments: self.readings.append(Reading(*arguments)),
        }

    def patches(self) -> list[Any]:
        variables = {
            "HOME": str(self.home),
            "PATH": str(self.home / "bin"),
            host.HOST_MEMORY_VARIABLE: "64Gi",
        }
        return [
            patch.dict(os.environ, variables, clear=True),
            patch("noctaya_cli.local.plan.threads.thread_limit", lambda: 0),
            patch.object(threading.Thread, "start", threading.Thread.run),
            patch("noctaya_cli.models.on_disk.mounts.IDLE_SECONDS", 0),
            patch.object(probing.ProbeClient, "_http_get", self._get_health),
            patch.object(process.Gateway, "_get", lambda _, page, only: self.gateway.read(page, only)),
            patch.multiple(
                asyncio.get_running_loop(),
                create_connection=self._connect,
                run_in_executor=_at_once,
                add_signal_handler=lambda number, *call: self._handlers.update({number: partial(*call)}),
            ),
        ]

    def _make_directory(self, make: Callable[..., Path], root: Path, *, stamp: str) -> Path:
        return make(root, stamp=f"{next(self._numbers):09}")

    def _write(self, path: Path, text: str) -> None:
        path.unlink(missing_ok=True)
        path.write_text(text)
        self.written.append(path.name)
        if path.name != FILE:
            self.touch(path)

    async def _spawn(self, command: Sequence[str], *, env: Mapping[str, str], log: Path) -> FakeChild:
        log.touch()  # noqa: ASYNC240
        pid = 10**7 + len(self.children)  # no real process has it
        if command[0] == str(_GATEWAY):
            child = self.gateway = Gateway(pid, env)
        elif "noctaya_prewarm" in command:
            child = Agent(pid, command)
            self.start(child.work())
        elif program := shutil.which(command[0], path=env["PATH"]):
            engine = Vllm if Path(program).name == "vllm" else LlamaServer
            child = engine(pid, [program, *command[1:]], env, log)
            self.hardware.engines.append(child)
            self.start(child.load(self.hardware))
        else:
            raise CommandFailed(f"{command[0]}: No such file or directory")
        self.children[pid] = child
        self.start(child.wait())
        self.clock.stir()
        return child

    def _listener(self, port: int) -> Any:
        return next((each for each in self.children.values() if each.running and each.port == port), None)

    async def _get_health(self, action: object, *, port: int) -> None:
        child = self._listener(port)
        if child and child.hangs:
            await child.wait()
        if not (child and child.healthy):
            raise probing.ProbeFailed("status 503" if child else "connection refused")

    async def _connect(
        self, factory: Callable[[], asyncio.Protocol], host: str, port: int, **_: object
    ) -> Any:
        if engine := self._listener(port):
            return connect(factory(), Connection(engine))
        raise ConnectionRefusedError(f"nothing listens at {host}:{port}")


async def _at_once(executor: None, work: Callable[..., Any], *arguments: object) -> Any:
    await asyncio.sleep(0)
    return work(*arguments)


@asynccontextmanager
async def switched_on(*, exact: bool) -> AsyncIterator[Computer]:
    clock = Clock(exact=exact)
    with TemporaryDirectory(prefix="noctaya-") as home, clock.installed(), ExitStack() as stack:
        computer = Computer(Path(home), clock)
        stack.enter_context(standing_in(_PACKAGES, {**time_and_chance(wall), **computer.stand_ins()}))
        stack.enter_context(standing_in(("noctaya_cli.local.", "noctaya_gateway."), dates(wall)))
        for each in computer.patches():
            stack.enter_context(each)
        try:
            yield computer
        finally:
            await clock.end_processes()
            for child in computer.children.values():
                child.kill()
