"""One `noctaya run` from its options to its ordered end.

Everything that can be wrong is found before anything listens.
"""

import asyncio
import contextlib
import gc
import os
import signal
import sys
import time
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from noctaya_core.manifests.loading import ManifestError
from noctaya_service.process.file_events import listening_in_thread
from rich.console import Console

from noctaya_cli.devices import host
from noctaya_cli.errors import OptionError
from noctaya_cli.fit.size import Capacity, Memory
from noctaya_cli.local.apply.cache_exchange import sweep_regularly
from noctaya_cli.local.directory.machine import Machine, make_run_directory
from noctaya_cli.local.directory.reserve import reserving
from noctaya_cli.local.gateway.launcher import find_gateway
from noctaya_cli.local.gateway.process import Gateway, make_gateway
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.inputs.snapshot import Snapshot, can_be_read_again, take_snapshot
from noctaya_cli.local.journal.changes import Changes
from noctaya_cli.local.journal.events import RUN, EventFile, EventKind, EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.memory.watch import MemoryWatch, make_reader, make_watch
from noctaya_cli.local.plan.engine_environment import write_engine_key
from noctaya_cli.local.plan.gateway_plan import drain_seconds, operations_address
from noctaya_cli.local.plan.loading import check_standby_applies, make_plans, start_warnings
from noctaya_cli.local.plan.ports import PortPool, PortUnavailable, shared_port
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.plan.sharing import describe_sharing, sleep_warning
from noctaya_cli.local.reload.fleet import Fleet
from noctaya_cli.local.reload.lookout import Lookout
from noctaya_cli.local.reload.new_files import NewFiles
from noctaya_cli.local.reload.own_ports import ports_to_spare
from noctaya_cli.local.reload.reloader import Reloader
from noctaya_cli.local.replicas.accelerators import Accelerators, TooFewVisible
from noctaya_cli.local.replicas.child import Spawn, base_environment, spawn_guarded
from noctaya_cli.local.replicas.probing import ProbeClient
from noctaya_cli.local.report.display import LiveView, PlainLines
from noctaya_cli.local.report.ending import describe_ending
from noctaya_cli.local.report.process_logs import follow_logs
from noctaya_cli.local.report.run_file import RunFile
from noctaya_cli.local.report.usage import saving_recorder
from noctaya_cli.local.scaling.preload import Preloader
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.service import LocalService
from noctaya_cli.local.start.device_watch import DeviceWatch
from noctaya_cli.local.weights.read_ahead import ReadAhead
from noctaya_cli.planner.standby import HOST_SHARE
from noctaya_cli.state import how_to_move, state_directory
from noctaya_cli.text.sizes import size_text
from noctaya_cli.views.memory import DeviceMemory

NEW_PRELOADS = 1.0
"""Seconds between looks for models that an edit wants preloaded, while things change."""
Job = Callable[[], Coroutine[Any, Any, None]]
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


class Embedded:
    """Runs a gateway and its services until a signal: the first stops in order, the second kills.

    `beside` are what else has to run while the services do.
    """

    def __init__(
        self,
        services: Fleet,
        *,
        gateway: Gateway,
        stopping: Callable[[], None],
        beside: Sequence[Job] = (),
    ) -> None:
        self._services = services
        self._gateway = gateway
        self._stopping = stopping
        self._beside = beside
        self._signals = 0
        self._stop = asyncio.Event()

    async def run(self) -> None:
        """Start, serve, stop. Raises OptionError, and whatever breaks a service.

        Nothing is left running either way.
        """
        loop = asyncio.get_running_loop()
        handled = [number for number in SIGNALS if not was_silenced(number)]
        for number in handled:
            loop.add_signal_handler(number, self._signalled, number)
        try:
            await self._serve()
        finally:
            for number in handled:
                loop.remove_signal_handler(number)

    def stop(self) -> None:
        """Begin the ordered end, as the first signal does."""
        self._stop.set()

    def _signalled(self, number: signal.Signals) -> None:
        self._signals += 1
        self._stop.set()
        # A terminal that closes may send SIGHUP twice, and systemd may send it right after SIGTERM.
        if self._signals > 1 and number is not signal.SIGHUP:
            self._gateway.kill()
            self._services.kill()

    async def _serve(self) -> None:
        running: list[asyncio.Task[None]] = []
        stop = asyncio.create_task(self._stop.wait())
        try:
            starting = asyncio.create_task(self._start_all())
            await asyncio.wait({stop, starting}, return_when=asyncio.FIRST_COMPLETED)
            if starting.done():
                starting.result()
                running = [asyncio.create_task(job()) for job in (self._services.run, *self._beside)]
                await asyncio.wait({stop, *running}, return_when=asyncio.FIRST_COMPLETED)
                for task in running:
                    if task.done() and (error := task.exception()) is not None:
                        raise first_error(error)
            else:
                starting.cancel()
                with suppress(asyncio.CancelledError):
                    await starting
        finally:
            stop.cancel()
            self._services.stop()
            self._stopping()
            await self._stop_all(running)

    async def _start_all(self) -> None:
        self._services.prepare()
        resume_collector()
        await self._gateway.start()
        self._services.open()

    async def _stop_all(self, running: list[asyncio.Task[None]]) -> None:
        """The gateway first, so that what is in flight ends well.

        Then nothing scales any more; then the replicas.
        """
        await self._gateway.stop()
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)
        await self._services.close()
        await self._gateway.close()


def resume_collector() -> None:
    """End the garbage collector's pause, and spare it the objects of the start for good."""
    if not gc.isenabled():
        gc.freeze()
        gc.enable()


def was_silenced(number: signal.Signals) -> bool:
    """Was this process started to survive its terminal (nohup)? Then a hang-up goes on being ignored."""
    return number is signal.SIGHUP and signal.getsignal(number) is signal.SIG_IGN


def first_error(error: BaseException) -> BaseException:
    """The error itself, or the first one of a group that isn't a group again."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error


def run_session(options: RunOptions, spawn_gateway: Spawn) -> None:
    """Run until a signal; raises OptionError for everything the user can put right."""
    try:
        environment = base_environment(Path(sys.executable).parent)
        snapshot = take_snapshot(options.files)
        if read := options.file_snapshot:
            snapshot = Snapshot(snapshot.paths + read.paths, snapshot.files | read.files)
        plans = make_plans(options, path=environment["PATH"])
        check_standby_applies(plans, options)
        for plan in plans:  # engines without standby must number the accelerators as supervisors do
            environment |= plan.standby.settings.device.selector_env if plan.standby else {}
        session = run_plans(
            plans,
            options,
            snapshot=snapshot,
            environment=environment,
            program=find_gateway(),
            spawn_gateway=spawn_gateway,
        )
        with listening_in_thread():
            asyncio.run(session)
    except (ManifestError, PortUnavailable, TooFewVisible) as error:
        raise OptionError(str(error)) from error
    except OSError as error:
        raise OptionError(f"{error.filename or 'noctaya run'}: {error.strerror or error}") from error


def _new_directory() -> Path:
    """Make the folder for this run's logs and state. Raises OptionError."""
    root = state_directory()
    try:
        return make_run_directory(root, stamp=f"{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}")
    except OSError as error:
        raise OptionError(f"{root}: {error.strerror or error}; {how_to_move('XDG_STATE_HOME')}") from error


async def run_plans(
    plans: list[ServicePlan],
    options: RunOptions,
    *,
    snapshot: Snapshot,
    environment: dict[str, str],
    program: Path,
    spawn_gateway: Spawn,
) -> None:
    """Run the plans and show them until a signal. `snapshot` is of the files before the plans were made."""
    pool = PortPool(spared=ports_to_spare(options.port, models=len(plans)))
    operations = operations_address(options, plans, pool)
    listen = options.host, shared_port(options.host, options.port, pool)
    directory = _new_directory()
    write_engine_key(directory, options.engine_key)
    async with contextlib.AsyncExitStack() as stack:
        stack.enter_context(reserving(directory))
        attempt = ProbeClient()
        stack.push_async_callback(attempt.close)
        events = EventLog()
        if options.events is not None:
            stack.callback((sink := EventFile(options.events)).close)
            events.subscribe(sink)
        events.subscribe(timelines := TimelineRecorder())
        machine = Machine(
            spawn=spawn_guarded,
            attempt=attempt,
            environment=environment,
            ports=pool,
            directory=directory,
            gateway_program=program,
            gateway_overrides=options.gateway_settings,
        )
        gateway = make_gateway(
            plans,
            listen=listen,
            machine=replace(machine, spawn=spawn_gateway),
            events=events,
            operations=operations,
        )
        rotation = make_rotation(options, environment=environment, gateway=gateway, events=events)
        watch = make_watch(options, rotation, environment=environment, events=events)
        usage = await stack.enter_async_context(
            saving_recorder(rotation.accelerators if rotation else None, timelines, directory, events)
        )

        def make_service(plan: ServicePlan, url: str) -> LocalService:
            return LocalService(
                plan,
                url=url,
                gateway=gateway,
                machine=machine,
                events=events,
                timelines=timelines,
                usage=usage,
                rotation=rotation if plan.turns.is_counted else None,
                memory=watch,
            )

        fleet = Fleet(plans, options, make_service=make_service, gateway=gateway, pool=pool, events=events)
        memory = tuple if rotation is None else rotation.memory
        events.subscribe(view := make_view(fleet, timelines, directory, memory))
        announce(plans, options, rotation, events)
        lookout = Lookout(fleet, gateway=gateway, directory=directory, events=events)
        beside: list[Job] = [job.run for job in (rotation, watch, lookout) if job is not None]
        beside.append(partial(preload, fleet, rotation, events, follows=options.models_file is not None))
        reloader = Reloader(
            options,
            fleet,
            snapshot=snapshot,
            plan=partial(make_plans, path=environment["PATH"]),
            take_up=gateway.take_up,
            events=events,
        )
        if not can_be_read_again(options.files):
            text = "manifests come from a pipe, so edits take effect only when you start the run again"
            events.emit(EventKind.NOTE, {"text": text}, service=RUN)
        elif options.watched:
            beside.append(reloader.run)
        beside += [
            NewFiles(fleet, reloader, events).run,
            partial(sweep_regularly, lambda: fleet.plans, Changes(events)),
            ReadAhead(fleet.working, events, environment).run,
            gateway.watch_ports,
            *watch_devices(rotation, watch, reloader, environment, events),
        ]

        def stopping() -> None:
            events.changed()
            if rotation is not None:
                rotation.close()
            seconds = drain_seconds(plans, options.gateway_settings)
            view.show_ending(describe_ending(fleet.statuses(), seconds=seconds))

        def fields() -> dict[str, Any]:
            return {
                "url": fleet.url,
                "remotes": fleet.remotes(),
                "stopping": gateway.stopping,
                "operations": gateway.operations_url,
                "memory": memory(),
                **reloader.state(),
            }

        run_file = RunFile(directory, statuses=fleet.statuses, fields=fields)
        background = report_jobs(fleet, run_file, view, events)
        if options.logs:
            background.append(partial(follow_logs, directory, lambda: gateway.logs | fleet.logs, view.line))
        for job in background:
            stack.push_async_callback(cancel, asyncio.create_task(job()))
        await Embedded(fleet, gateway=gateway, stopping=stopping, beside=beside).run()


def report_jobs(fleet: Fleet, run_file: RunFile, view: LiveView | PlainLines, events: EventLog) -> list[Job]:
    """Make the jobs that keep the run's file and its picture up to date."""
    runs = [run_file.run, view.run] if isinstance(view, LiveView) else [run_file.run]
    return [partial(run, Changes(events, is_busy=lambda: bool(fleet.working()))) for run in runs]


def watch_devices(
    rotation: Rotation | None,
    memory: MemoryWatch | None,
    reloader: Reloader,
    environment: dict[str, str],
    events: EventLog,
) -> list[Job]:
    """Make the job that reads the accelerators again, if the run has given models and can plan them anew."""
    if rotation is None or reloader.options.lineup is None or not can_be_read_again(reloader.options.files):
        return []

    def recounted(options: RunOptions) -> None:
        if memory is not None:
            memory.read = make_reader(options, rotation, environment)

    watch = DeviceWatch(rotation, reloader, recounted=recounted)
    events.subscribe(watch.notice)
    return [watch.run]


def announce(
    plans: list[ServicePlan], options: RunOptions, rotation: Rotation | None, events: EventLog
) -> None:
    """Publish the warnings and notes with which a run begins."""
    for text in filter(None, [*start_warnings(plans, options), sleep_warning(plans, options)]):
        events.emit(EventKind.WARNING, {"text": text}, service=RUN)
    for text in describe_sharing(plans, options):
        events.emit(EventKind.NOTE, {"text": text}, service=RUN)
    if any(plan.standby for plan in plans) and rotation is not None:
        events.emit(EventKind.NOTE, {"text": standby_note(rotation)}, service=RUN)


async def preload(fleet: Fleet, rotation: Rotation | None, events: EventLog, *, follows: bool) -> None:
    """Preload the services that ask for it; if it `follows`, also those that come later.

    Runs until cancelled, since a job that ends would end the run.
    """
    wanted: list[str] = []
    changes = Changes(events)
    while True:
        before, failed = set(wanted), fleet.failed_downloads() if follows else {}
        wanted = [plan.name for plan in fleet.plans if plan.preload and plan.name not in failed]
        if names := [name for name in wanted if name not in before]:
            await Preloader(
                names, serving=fleet.serving, is_coming=fleet.is_coming, rotation=rotation, events=events
            ).run()
        if not follows:
            break
        await changes.wait(at_least=NEW_PRELOADS)
    await asyncio.Event().wait()


def make_rotation(
    options: RunOptions,
    *,
    environment: dict[str, str],
    gateway: Gateway,
    events: EventLog,
) -> Rotation | None:
    """None if accelerators are not counted. Raises TooFewVisible."""
    if options.accelerators is None:
        return None
    accelerators = Accelerators(options.accelerators, environment=environment, devices=options.devices)
    capacity = machine_capacity(options)
    return Rotation(
        accelerators, activity=gateway.activity, events=events, capacity=capacity, residents=options.residents
    )


def machine_capacity(options: RunOptions) -> Capacity:
    """The run's capacity. Where models take whole accelerators, it still limits the residents."""
    return options.capacity or Capacity(
        devices=(Memory(total=options.accelerator_memory),) * (options.accelerators or 0),
        host=Memory(total=int(host.host_memory(os.environ).total * HOST_SHARE)),
    )


def standby_note(rotation: Rotation) -> str:
    """For the start of a run with residents."""
    return (
        f"standby is experimental. Models on standby share {size_text(rotation.limits.capacity.host.usable)} "
        "of RAM. When that or an accelerator is full, the model that has been idle longest is stopped"
    )


def make_view(
    fleet: Fleet, timelines: TimelineRecorder, directory: Path, memory: Callable[[], tuple[DeviceMemory, ...]]
) -> LiveView | PlainLines:
    """A live view on a terminal, plain lines otherwise."""
    console = Console()
    if console.is_terminal and not console.is_dumb_terminal:
        return LiveView(
            console, statuses=fleet.statuses, directory=directory, downloads=fleet.downloads, memory=memory
        )
    view = PlainLines(sys.stdout, timelines=timelines)
    view.line(RUN, f"logs in {directory}")
    return view


async def cancel(task: asyncio.Task[None]) -> None:
    """Cancel a task and wait for its end, whatever that is."""
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)
