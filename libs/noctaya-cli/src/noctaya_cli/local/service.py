"""One LLMService on this machine: its embedded KEDA and its replicas, wired by public contracts only.

The gateway reads addresses and failed activations from files, and KEDA's part asks its ExternalScaler.
Commands ask for a pin, a sleep or a stop in files of the run's directory.
A service without replicas, demand or overrides rests: it only listens to the scaler until it is woken.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from noctaya_api.gateway_services import ListedService
from noctaya_api.keep import Keep
from noctaya_api.messages.probe import Mode, ProbeNotice
from noctaya_api.v1alpha1.llmservice_status import PrewarmStatus, StopState
from noctaya_api.v1alpha1.llmservice_update import UpdateStatus
from noctaya_core.scaling.override import Override

from noctaya_cli.local.apply.cache_exchange import Exchange
from noctaya_cli.local.apply.examiner import Examiner
from noctaya_cli.local.directory.gateway_files import GatewayFiles, asleep_notice, prewarm_notice, refusal
from noctaya_cli.local.directory.machine import Machine, replica_logs
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.judge.trouble import Trouble
from noctaya_cli.local.memory.watch import MemoryWatch
from noctaya_cli.local.observe.failures import FailureWatch
from noctaya_cli.local.observe.file_watch import FileWatch
from noctaya_cli.local.observe.gateway_watch import GatewayWatch
from noctaya_cli.local.observe.processor import check_processor
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.plan.service_plan import DiskCache, ServicePlan
from noctaya_cli.local.replicas.listeners import ListenerCheck
from noctaya_cli.local.replicas.log_tail import bound_size
from noctaya_cli.local.replicas.replica import ReplicaHost, ReplicaPhase
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.report.sentences import describe_keep, remarks_on
from noctaya_cli.local.report.status import Phase, ServiceStatus, classify_phase, prewarm_phase
from noctaya_cli.local.report.usage import UsageRecorder
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.keda import Keda, scaler_client
from noctaya_cli.local.scaling.overrides import OverrideClock, Stopper
from noctaya_cli.local.scaling.preload import Preloadable
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.scaling.supervision import Holds, Supervision

LONGEST_REST: Final = 600.0
"""Seconds after which a service that rests looks again, since what is known of its memory may expire."""
_TELLING_EVENTS: Final = {EventKind.PROCESS_STARTED, EventKind.REPLICA_READY, EventKind.REPLICA_EXITED}
_CONNECTION_EVENTS: Final = {EventKind.KEDA_CONNECTED, EventKind.KEDA_DISCONNECTED, EventKind.SCALER_LOST}


class LocalService:
    """One service; `prepare`, `open` once the gateway serves, `run` until cancelled, then `close`."""

    def __init__(
        self,
        plan: ServicePlan,
        *,
        url: str,
        gateway: Gateway,
        machine: Machine,
        events: EventLog,
        timelines: TimelineRecorder,
        usage: UsageRecorder,
        rotation: Rotation | None = None,
        memory: MemoryWatch | None = None,
    ) -> None:
        self.plan = plan
        self.url = url
        self.observer: Callable[[], None] = lambda: None
        """Called after each look, and when a replica's process starts, is ready or ends."""
        self._update: UpdateStatus | None = None
        self._awaits_proof = False
        self._longest_rest = LONGEST_REST
        self._gateway = gateway
        self._events = events
        self._directory = machine.directory
        self._timelines, self._usage = timelines, usage
        self._rotation = rotation
        self._opened = self._closing = False
        self._routed = False
        self._woken = asyncio.Event()
        self._status: ServiceStatus | None = None
        """The last snapshot of this rest."""
        self._phase = Phase.PENDING
        self._turn_notice = ""
        self._prewarm: PrewarmStatus | None = None
        self.failures = FailureWatch(plan.name, directory=machine.directory, timelines=timelines)
        self._keda: Keda | None = None
        key = f"{plan.namespace}/{plan.name}" if plan.standby else ""
        self._watch = GatewayWatch(gateway, plan.name, events=events, timelines=timelines, standby_key=key)
        supervision = Supervision(plan.standby, machine, failed=self._write_failed) if plan.standby else None
        self._scaling = Scaling(plan.scaling)
        self._holds = Holds(
            lambda: self.plan, machine, rotation, failed=self._write_failed, scaling=self._scaling
        )
        self._supervision = supervision
        self.supervisor_port = None if supervision is None else supervision.port
        self._files = GatewayFiles(machine.directory, plan.name, failed=self._write_failed)
        self._requests = RequestFiles(machine.directory, plan.name)
        self._clock = OverrideClock(
            plan.schedules, keep=lambda: self._requests.keep(self.plan.keep), changed=self._override_changed
        )
        self._exchange = Exchange(
            plan.name,
            machine.directory,
            plan.prompt_cache,
            gateway_pid=lambda: gateway.pid,
            note=lambda text: self._emit(EventKind.NOTE, text=text),
        )
        self.file_watch: FileWatch = FileWatch(
            lambda: self.plan,
            lambda: self.replicas.replicas,
            changed=self._apply_overrides,
            completed=lambda: self._emit(EventKind.FILES_REPLACED),
        )
        self.replicas = ReplicaSet(
            plan.container,
            service=plan.name,
            host=ReplicaHost(
                spawn=machine.spawn,
                attempt=machine.attempt,
                environment={**machine.environment, **(supervision.environment if supervision else {})},
                log_directory=machine.directory,
                drained=self._watch.drained,
                emit=self._replica_event,
                doomed=self._doomed,
                signs=self._watch.signs(drains=self._drains),
                has_demand=lambda: self._scaling.active,
                has_answered=self._watch.has_answered,
                saver=self._exchange,
                await_files=self.file_watch.before_start,
            ),
            ports=machine.ports,
            changed=self._changed,
            share=None if rotation is None else rotation.share(plan.turns),
            supervise=supervision,
            hold=self._holds,
            drain_timeout=lambda: self.plan.endpoint.drain_timeout,
            born=lambda: max(replica_logs(machine.directory, plan.name), default=0),
        )
        self._stopper = Stopper(
            plan.name,
            files=self._requests,
            replicas=self.replicas,
            timeout=lambda: self.plan.turns.yield_timeout,
            activity=gateway.activity,
            changed=self._apply_overrides,
            minimum=lambda: self._scaling.minimum,
        )
        self._listeners = ListenerCheck(lambda text: self._emit(EventKind.WARNING, text=text))
        self._claim: Claim | None = None
        if rotation is not None:
            self._claim = Claim(
                plan.name,
                plan.turns,
                scaling=self._scaling,
                replicas=self.replicas,
                changed=rotation.changed,
                activated=lambda: self._keda_event(EventKind.ACTIVATED, by="poll"),
                announce=self._announce_turn,
                refuse=self._files.refuse,
                apportion=(supervision or self._holds).apportion,
            )
            rotation.join(self._claim)
        self._gauge = memory.follow(self._claim, lambda: self.plan) if memory and self._claim else None
        self._scale = self.replicas.scale if self._claim is None else self._claim.scale
        self._examiner = Examiner(
            lambda: self.plan, self.replicas, self._files, machine=machine, events=events, gauge=self._gauge
        )

    @property
    def logs(self) -> dict[str, Path]:
        """Log file of every replica that is running, by its name."""
        return {replica.name: replica.log for replica in self.replicas.replicas}

    @property
    def rests(self) -> bool:
        """Whether it does nothing until `wake` is called."""
        return not self._woken.is_set()

    @property
    def stats(self) -> ListedService | None:
        """The gateway's numbers as it has last seen them."""
        return self._watch.stats

    @property
    def preloadable(self) -> Preloadable:
        """Its parts and its present state, for preloading."""
        limit, waits = self.plan.endpoint.activation_timeout, not self._watch.had_device
        return Preloadable(self._scaling, self.replicas, self._claim, start_limit=limit, awaits_device=waits)

    def prepare(self) -> None:
        """Write what the gateway reads at its start, or after an edit has replaced the engine."""
        self._files.endpoints(self.replicas.endpoints)
        self._files.forget_failures()
        self._publish_notice()

    def open(self) -> None:
        """The gateway serves."""
        self._opened = self._routed = True
        plan = self.plan
        self._emit(EventKind.SERVICE_STARTED, url=self.url, runtime=plan.runtime, model=plan.model)
        for kind, text in remarks_on(plan):
            self._emit(kind, text=text)
        self._override_changed(None)

    def can_update(self, plan: ServicePlan) -> bool:
        """Whether its engines can go on running under another plan."""
        return self.plan.engine == plan.engine

    @property
    def is_rolling(self) -> bool:
        """Whether replicas from before an edit still get requests."""
        return bool(self.replicas.outdated)

    @property
    def can_roll(self) -> bool:
        """Whether a replica would serve while another is replaced."""
        return self.replicas.ready > 0 and (len(self.replicas.live) > 1 or self.is_rolling)

    def update(self, plan: ServicePlan) -> None:
        """Follow a plan. Unless `can_update` holds, its replicas are replaced one after the other."""
        if not self.can_update(plan):
            self.forget_failures()
            self._examiner.forget_revision()
            for replica in self.replicas.replicas:
                replica.is_outdated = not replica.runs(plan.container)
            if self._claim is not None:
                self._claim.keep_sizes()
        if plan.keep != self.plan.keep:
            self._requests.forget_keep()
        if plan != self.plan:
            self.failures.spec_changed()
        self.plan = plan
        self.replicas.update(plan.container)
        self._scaling.update(plan.scaling)
        if self._keda is not None:
            self._keda.scaler = scaler_client(self._gateway.scaler, plan)
        if self._supervision is not None and plan.standby is not None:
            self._supervision.plan = plan.standby
        self._clock.update(plan.schedules)
        self._apply_overrides()

    def set_prompt_cache(self, cache: DiskCache) -> None:
        """Follow an edit of the prompt cache on disk, also while the service closes."""
        self._exchange.update(cache)

    def set_update(self, update: UpdateStatus | None, *, next_look: float | None) -> None:
        """Take the state of its update, which time alone may change in `next_look` seconds."""
        self._longest_rest = min(next_look or LONGEST_REST, LONGEST_REST)
        if update != self._update:
            self._update = update
            self.wake()

    def set_probe(self, notice: ProbeNotice) -> None:
        """Pass a notice to the gateway. No outdated replica stops while a successor is being proved."""
        self._awaits_proof = notice.mode is Mode.PROVE and bool(notice.replicas)
        self._files.probe(notice)

    def set_prewarm(self, prewarm: PrewarmStatus | None) -> None:
        """Take the state of the download. No replica starts until it is complete."""
        before, self._prewarm = self._prewarm, prewarm
        self.wake()
        if (before and before.state) != (prewarm and prewarm.state):
            self._apply_overrides()
        elif self._opened:
            self._publish_notice()

    async def run(self) -> None:
        """Scale and watch until cancelled."""
        scaler = scaler_client(self._gateway.scaler, self.plan)
        keda = Keda(scaler, scaling=self._scaling, scale=self._scale, emit=self._keda_event)
        self._keda = keda
        async with asyncio.TaskGroup() as group:
            group.create_task(keda.listen(), name=f"{self.plan.name} keda")
            while True:
                if self._is_unused:
                    await self._look()
                await (self._rest() if self._may_rest else self._work(keda))

    def wake(self) -> None:
        """End its rest, because something may have changed."""
        self._status = None
        self._woken.set()

    @property
    def keep(self) -> Keep | None:
        """The pin or sleep that is in force."""
        return self._clock.override.keep

    def notice(self, kind: EventKind) -> None:
        """Follow an event about it. The scaler's connection changes for all at once, and wakes none."""
        self._status = None
        if kind not in _CONNECTION_EVENTS:
            self.wake()

    def forget_failures(self) -> None:
        """Let requests wait for the next engine, although starts of this engine have failed."""
        self._files.forget_failures()

    def withdraw(self, reason: str) -> None:
        """It is removed from the run: refuse the requests that wait for it, and forget its pin or sleep."""
        self._files.refuse(reason)
        self._requests.forget_keep()

    def forget_requests(self) -> None:
        """It is removed and closed: leave no request of a command and no usage to a successor."""
        self._usage.forget(self.plan.name)
        self._requests.forget_keep()
        self._requests.forget_stop()

    def retire(self) -> None:
        """Take room for no more replicas, since it is about to close."""
        self._closing = True
        if self._claim is not None:
            self._claim.retire()

    async def close(self) -> None:
        """Drain and end all replicas; call it when nothing scales them any more."""
        if self._opened:
            self._timelines.end(self.plan.name, time.monotonic())
        self._opened = False
        self.retire()
        if not self._gateway.stopping:
            self.replicas.stop_all(drain=self.plan.endpoint.drain_timeout)
        async with asyncio.TaskGroup() as group:
            stops = group.create_task(self._stopper.cut_drain())
            await self.replicas.close()
            stops.cancel()
        if self._rotation is not None and self._claim is not None:
            self._rotation.leave(self._claim)
        if self._supervision is not None:
            self._supervision.close()
        self._emit(EventKind.SERVICE_STOPPED)

    def kill(self) -> None:
        """SIGKILL all replicas; `close` still has to be awaited."""
        self.replicas.kill()

    def status(self) -> ServiceStatus:
        """A snapshot for people. While the service rests, it is the same object."""
        status, rotation = self._status, self._rotation
        if status is None or (
            rotation and status.needs and status.needs.capacity is not rotation.limits.capacity
        ):
            status = self._snapshot()
            self._status = status if self.rests else None
        return status

    def _snapshot(self) -> ServiceStatus:
        name, live, stats = self.plan.name, self.replicas.live, self._watch.stats
        phase, reason = self._current_phase()
        without_room = 0 if self._claim is None else self._claim.without_room
        return ServiceStatus(
            plan=self.plan,
            url=self.url,
            phase=phase,
            reason=reason,
            ready=self.replicas.ready,
            wanted=len(live) + without_room,
            listed=stats,
            activation=self._timelines.last(name),
            schedule=self._clock.override.schedule_status,
            turn=None if self._claim is None else self._claim.status(),
            needs=self._rotation.needs(self._claim) if self._rotation and self._claim else None,
            measured_size=None if self._gauge is None else self._gauge.measured,
            replica_names=tuple(self.logs),
            pids=tuple(each.pid for each in self.replicas.replicas if each.pid is not None),
            without_room=without_room,
            load_seconds={each.name: each.load_seconds for each in live},
            routed=self._routed,
            keep=self._clock.override.keep,
            stop=self._stopper.state,
            prewarm=self._prewarm,
            failure=self.failures.last,
            trouble=self._trouble(),
            cpu_line=next((replica.cpu_line for replica in live if replica.cpu_line), ""),
            standby=self._watch.standby if live else None,
            policy_pending=bool(
                self._supervision and stats and self._watch.asked_at < self._supervision.policy_from
            ),
            former=self._timelines.former(name),
            events=self._timelines.events(name),
            update=self._update,
            repair=self._examiner.repair,
            usage=self._usage.manifest(name),
        )

    @property
    def _held(self) -> bool:
        """Whether no replica may run: asleep, without weights, or within a stop."""
        stopping = self._stopper.state is StopState.STOPPING
        lacks_weights = self.file_watch.holds or prewarm_phase(self._prewarm) is not None
        return stopping or self._clock.override.asleep or lacks_weights or self.file_watch.awaits_adapters

    def _emit(self, kind: EventKind, **details: object) -> None:
        self._events.emit(kind, details, service=self.plan.name)

    def _write_failed(self, error: OSError) -> None:
        cause = f"{error.strerror or error} ({self._directory})"
        self._emit(EventKind.NOTE, text=f"can't write to the run's directory, trying again: {cause}")

    def _drains(self) -> bool:
        return self._stopper.state is not None or (self._claim is not None and self._claim.draining)

    def _trouble(self) -> Trouble | None:
        return self.file_watch.trouble or self._watch.trouble(self.replicas.replicas, self.failures.last)

    def _replica_event(self, kind: EventKind, name: str, details: Mapping[str, object]) -> None:
        if replica := next((each for each in self.replicas.replicas if each.name == name), None):
            if kind is EventKind.REPLICA_READY and (warning := check_processor(self.plan, replica)):
                self._emit(EventKind.WARNING, text=warning)
                self._changed()
            if self._gauge is not None and self._gauge.excuses(kind, replica):
                return
            had_its_chance = self._opened and not self._held and self._watch.had_device
            timeout = self.plan.endpoint.activation_timeout
            limit = timeout if had_its_chance and not replica.was_delayed(timeout) else None
            self.failures.replica_event(kind, replica, start_limit=limit)
        self._events.emit(kind, details, service=self.plan.name, replica=name)
        if kind in _TELLING_EVENTS:
            self.observer()

    def _doomed(self, replica: str, reason: str, restart_in: float) -> None:
        """A replica can't come up: held requests are told now instead of at their timeout."""
        failure = self.failures.last
        reason = failure.message(reason) if failure is not None else f"{replica}: {reason}"
        self._files.refuse(reason, restart_in=restart_in)
        self._emit(EventKind.ACTIVATION_DOOMED, reason=reason)

    def _keda_event(self, kind: EventKind, **details: object) -> None:
        if kind is EventKind.ACTIVATED:
            self._timelines.end(self.plan.name, time.monotonic())
            self._watch.activated()
        if kind is not EventKind.SCALER_LOST or not self._gateway.stopping:
            self._emit(kind, **details)

    def _override_changed(self, before: Override | None) -> None:
        keep, agenda = self._clock.override.keep, self._clock.override.agenda
        if self._opened and keep != (before and before.keep):
            self._emit(EventKind.NOTE, text=describe_keep(keep))
        if self._opened and self.plan.schedules and agenda.message != (before and before.agenda.message):
            self._emit(EventKind.SCHEDULE, text=agenda.message, name=agenda.current and agenda.current.name)
        self._apply_overrides()

    def _apply_overrides(self) -> None:
        """Carry out what overrides demand now: a schedule, a keep, a download or a stop."""
        if not self._opened:
            return
        override = self._clock.override
        self._publish_notice()
        if self._stopper.state is StopState.STOPPING:
            self._files.forget_failures()
        deadline = datetime.now(UTC) + timedelta(seconds=self.plan.endpoint.activation_timeout)
        if reason := refusal(override, self._prewarm, deadline=deadline) or self.file_watch.refusal:
            self._files.refuse(reason)
        if self._supervision is not None:
            self._supervision.preload = self.plan.preload
            self._supervision.write_policy(override)
        if self._claim is not None:
            memory = self._supervision.host_memory() if self._supervision else self.plan.turns.memory
            self._claim.update(replace(self.plan.turns, memory=memory))
        pinned, yielding = (override.keep.replicas, override.keep.yielding) if override.keep else (0, False)
        minimum = override.agenda.minimum
        self._scale(self._scaling.schedule(minimum, asleep=self._held, pinned=pinned, yielding=yielding))
        if self._keda is not None:
            self._keda.poll_now()
        self._changed()

    def _changed(self) -> None:
        """Something about the replicas changed: tell the gateway and the phase's readers."""
        self._scaling.resident = self.replicas.ready > 0
        self._files.endpoints(self.replicas.endpoints)
        if {replica.phase for replica in self.replicas.live} != {ReplicaPhase.BACKOFF}:
            self._files.end_pause()
        if self._rotation is not None:
            self._rotation.changed()
        self._publish_phase()

    def _announce_turn(self, notice: str) -> None:
        self._turn_notice = notice
        if self._opened:
            self._publish_notice()
        self._publish_phase()

    def _publish_notice(self) -> None:
        """A sleep and missing weights come first: no turn would wake the service."""
        self._files.notice(
            asleep_notice(self._clock.override)
            or prewarm_notice(self._prewarm, datetime.now(UTC))
            or self.file_watch.notice
            or self._stopper.notice
            or self._turn_notice
        )

    def _publish_phase(self) -> None:
        self.wake()
        if self._opened and not self.replicas.live and not self._scaling.replicas:
            self._timelines.end(self.plan.name, time.monotonic())
        waits = bool(self._rotation and self._claim and self._rotation.waits(self._claim))
        self._usage.observe(self.plan, self.replicas, standby=self._watch.standby, waits=waits)
        if self._claim is not None:
            self._claim.on_standby = self._watch.is_asleep
            self._claim.stalled = (trouble := self._trouble()) is not None and trouble.stalls
        phase, reason = self._current_phase()
        # A service that closes is not asleep: its engine may still run, and no request would wake it.
        if phase is not self._phase and not (self._closing or self._gateway.stopping):
            self._phase = phase
            self._emit(EventKind.PHASE, phase=phase, reason=reason)

    def _current_phase(self) -> tuple[Phase, str]:
        if self.file_watch.phase is not None:
            return self.file_watch.phase
        phase, reason = prewarm_phase(self._prewarm) or classify_phase(
            self.replicas.live,
            minimum=self._scaling.minimum,
            trouble=self._trouble(),
            failure=self.failures.last,
            standby=self._watch.standby,
        )
        if reason or self._claim is None or not (turn := self._claim.explanation()):
            return phase, reason
        return Phase.PENDING if not self._claim.live and self._claim.turn is None else phase, turn

    @property
    def _is_unused(self) -> bool:
        """Whether it has no replica, wants none, and has no override to follow."""
        return not (
            self.replicas.replicas
            or self._scaling.replicas
            or self._scaling.active
            or (self._claim is not None and self._claim.takes_part)
            or self.plan.schedules
            or self._clock.override.keep
            or self._stopper.state
            or self.file_watch.holds
            or self._requests.exist()
        )

    @property
    def _may_rest(self) -> bool:
        stats, supervision = self._watch.stats, self._supervision
        has_requests = stats is not None and bool(stats.demand or stats.pending)
        is_written = self._files.are_written and (supervision is None or supervision.is_settled)
        return is_written and not has_requests and self._is_unused

    async def _rest(self) -> None:
        self._woken.clear()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._longest_rest):
                await self._woken.wait()
        self.wake()

    async def _work(self, keda: Keda) -> None:
        """Poll the scaler, the gateway, the clock and the commands' files until it may rest."""
        async with asyncio.TaskGroup() as group:
            jobs = keda.poll(), self._clock.run(), self._stopper.run(), self.file_watch.run()
            polls = [group.create_task(job) for job in jobs]
            await self._look()
            while not self._may_rest:
                await self._watch.pause()
                await self._look()
            for task in polls:
                task.cancel()

    def _roll(self) -> None:
        """Replace the next outdated replica. A successor that has no room needs that replica's room too."""
        self._scale(self._scaling.replicas)
        claim, rotation = self._claim, self._rotation
        has_room = claim and rotation and claim.without_room and rotation.free_node(claim) is not None
        self.replicas.stop_outdated(awaits_replica=bool(has_room) or self._awaits_proof)

    async def _look(self) -> None:
        await self._watch.look()
        if (stats := self._watch.stats) is not None:
            self._usage.read_busy(self.plan.name, stats.busy_seconds)
            if self._examiner.look(stats) and not (self._drains() or self._gateway.stopping):
                self._scale(self._scaling.replicas)
        for log in self.logs.values():
            await asyncio.to_thread(bound_size, log)
        await self._listeners.look(self.replicas.replicas)
        self._files.retry()
        (self._supervision or self._holds).retry()
        if self._gauge is not None:
            self._gauge.look(self._watch.standby)
        self.observer()
        if self.is_rolling and not (self._drains() or self._gateway.stopping):
            self._roll()
        self._publish_phase()
