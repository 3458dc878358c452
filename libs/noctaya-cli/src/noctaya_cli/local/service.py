"""One LLMService on this machine: its parts, and what its slot and the fleet may ask of it.

The parts are wired by public contracts only. The gateway reads addresses and failed activations from files,
KEDA's part asks its ExternalScaler, and commands ask for a pin, a sleep or a stop in files too.
Neither the parts nor the orders of the slot draw conclusions: they wake the service, and `look.py` does.
"""

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api.gateway_services import ListedService
from noctaya_api.keep import Keep
from noctaya_api.messages.probe import Mode, ProbeNotice
from noctaya_api.v1alpha1.llmservice_status import PrewarmStatus
from noctaya_api.v1alpha1.llmservice_update import UpdateStatus

from noctaya_cli.local.apply.cache_exchange import Exchange
from noctaya_cli.local.apply.executor import Executor
from noctaya_cli.local.apply.reporter import Reporter
from noctaya_cli.local.decide.notices import choose_notice
from noctaya_cli.local.directory.gateway_files import GatewayFiles
from noctaya_cli.local.directory.machine import Machine, replica_logs
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.facts.facts import News, Orders, Prewarm
from noctaya_cli.local.gateway.process import Gateway
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.look import Look
from noctaya_cli.local.memory.watch import MemoryWatch
from noctaya_cli.local.observe.failures import FailureWatch
from noctaya_cli.local.observe.file_watch import FileWatch
from noctaya_cli.local.observe.gateway_watch import GatewayWatch
from noctaya_cli.local.observe.inbox import Inbox, Report
from noctaya_cli.local.observe.observer import Observer
from noctaya_cli.local.observe.polls import LONGEST_REST, Polls
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.plan.service_plan import DiskCache, ServicePlan
from noctaya_cli.local.replicas.listeners import ListenerCheck
from noctaya_cli.local.replicas.replica import ReplicaHost
from noctaya_cli.local.replicas.replica_set import ReplicaSet
from noctaya_cli.local.report.sentences import remarks_on
from noctaya_cli.local.report.snapshots import Snapshots
from noctaya_cli.local.report.status import ServiceStatus
from noctaya_cli.local.report.usage import UsageRecorder
from noctaya_cli.local.scaling.claim import Claim
from noctaya_cli.local.scaling.keda import Keda, scaler_client
from noctaya_cli.local.scaling.overrides import OverrideClock, Stopper
from noctaya_cli.local.scaling.preload import Preloadable
from noctaya_cli.local.scaling.rotation import Rotation
from noctaya_cli.local.scaling.supervision import Holds, Supervision

_REPORTS: Final = {EventKind.REPLICA_READY, EventKind.REPLICA_EXITED, EventKind.REPLICA_GONE}
_QUIET_EVENTS: Final = {
    EventKind.KEDA_CONNECTED,
    EventKind.KEDA_DISCONNECTED,
    EventKind.SCALER_LOST,
    EventKind.PHASE,
}
"""The scaler's connection changes for all services at once, and the phase is the result of a look."""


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
        self.review: Callable[[], None] = lambda: None
        """The slot's step of each look."""
        self._events = events
        self._inbox = Inbox(Orders(plan=plan), self._look_once)
        self._look, self._exchange = _wire(
            self._inbox,
            gateway=gateway,
            machine=machine,
            events=events,
            timelines=timelines,
            usage=usage,
            rotation=rotation,
            memory=memory,
        )
        self._observer = observer = self._look.observer
        self._executor = executor = self._look.executor
        self._reporter = self._look.reporter
        self.replicas = observer.replicas
        self.failures = observer.failures
        self.file_watch = observer.file_watch
        self._snapshots = Snapshots(
            url=url,
            observer=observer,
            timelines=timelines,
            usage=usage,
            rotation=rotation,
            gauge=executor.gauge,
            supervision=executor.supervision,
        )

    # What it is now

    @property
    def plan(self) -> ServicePlan:
        """The plan of its next engine."""
        return self._inbox.orders.plan

    @property
    def supervisor_port(self) -> int | None:
        """None for a service without standby."""
        supervision = self._executor.supervision
        return None if supervision is None else supervision.port

    @property
    def logs(self) -> dict[str, Path]:
        """Log file of every replica that is running, by its name."""
        return {replica.name: replica.log for replica in self.replicas.replicas}

    @property
    def rests(self) -> bool:
        """Whether it does nothing until `wake` is called."""
        return self._inbox.rests

    @property
    def stats(self) -> ListedService | None:
        """The gateway's numbers as it has last seen them."""
        return self._observer.watch.stats

    @property
    def keep(self) -> Keep | None:
        """The pin or sleep that is in force."""
        return self._observer.clock.override.keep

    @property
    def override_seconds(self) -> float | None:
        """For how long its schedules, pin or sleep stay as they are; None if no time ends that."""
        return self._observer.clock.seconds_left()

    @property
    def preloadable(self) -> Preloadable:
        """Its parts and its present state, for preloading."""
        observer = self._observer
        return Preloadable(
            observer.scaling,
            self.replicas,
            observer.claim,
            start_limit=self.plan.endpoint.activation_timeout,
            awaits_device=not observer.watch.had_device,
        )

    @property
    def is_rolling(self) -> bool:
        """Whether replicas from before an edit still get requests."""
        return bool(self.replicas.outdated)

    @property
    def can_roll(self) -> bool:
        """Whether a replica would serve while another is replaced."""
        return self.replicas.ready > 0 and (len(self.replicas.live) > 1 or self.is_rolling)

    def can_update(self, plan: ServicePlan) -> bool:
        """Whether its engines can go on running under another plan."""
        return self.plan.engine == plan.engine

    def status(self) -> ServiceStatus:
        """A snapshot for people. While the service rests, it is the same object."""
        return self._snapshots.take()

    # The orders of its slot

    def update(self, plan: ServicePlan) -> None:
        """Follow a plan. Unless `can_update` holds, its replicas are replaced one after the other."""
        observer = self._observer
        if not self.can_update(plan):
            self._executor.outdate_replicas(plan)
        if plan.keep != self.plan.keep:
            observer.requests.forget_keep()
        if plan != self.plan:
            self.failures.spec_changed()
        self._inbox.order(replace(self._inbox.orders, plan=plan))
        self._executor.adopt(plan, scaler=scaler_client(observer.gateway.scaler, plan))
        observer.clock.update(plan.schedules)

    def set_prompt_cache(self, cache: DiskCache) -> None:
        """Follow an edit of the prompt cache on disk, also while the service closes."""
        self._exchange.update(cache)

    def set_update(self, update: UpdateStatus | None, *, next_look: float | None) -> None:
        """Take the state of its update, which time alone may change in `next_look` seconds."""
        self._look.polls.longest_rest = min(next_look or LONGEST_REST, LONGEST_REST)
        if update != self._inbox.orders.update:
            self._inbox.order(replace(self._inbox.orders, update=update))

    def set_probe(self, notice: ProbeNotice) -> None:
        """Pass a notice to the gateway. No outdated replica stops while a successor is being proved."""
        self._executor.files.probe(notice)
        awaits_proof = notice.mode is Mode.PROVE and bool(notice.replicas)
        if awaits_proof != self._inbox.orders.awaits_proof:
            self._inbox.order(replace(self._inbox.orders, awaits_proof=awaits_proof))

    def set_prewarm(self, prewarm: PrewarmStatus) -> None:
        """Take the state of the download. No replica starts until it is complete."""
        self._inbox.order(replace(self._inbox.orders, prewarm=Prewarm(prewarm, datetime.now(UTC))))

    def forget_failures(self) -> None:
        """Let requests wait for the next engine, although starts of this engine have failed."""
        self._executor.files.forget_failures()

    def withdraw(self, reason: str) -> None:
        """It is removed from the run: refuse the requests that wait for it, and forget its pin or sleep."""
        self._executor.files.refuse(reason)
        self._observer.requests.forget_keep()

    def forget_requests(self) -> None:
        """It is removed and closed: leave no request of a command and no usage to a successor."""
        self._reporter.usage.forget(self.plan.name)
        self._observer.requests.forget_keep()
        self._observer.requests.forget_stop()

    def retire(self) -> None:
        """Take room for no more replicas, since it is about to close."""
        self._inbox.order(replace(self._inbox.orders, is_retired=True))
        if (claim := self._executor.claim) is not None:
            claim.retire()

    # Its life

    def wake(self) -> None:
        """Ask for a look and end its rest, because something may have changed."""
        self._inbox.wake()

    def look_at_overrides(self) -> None:
        """Wake it if a schedule, a pin or a sleep has begun or ended, or a command waits for it."""
        self._observer.clock.look()
        if self._observer.requests.are_waiting():
            self.wake()

    def _look_once(self) -> None:
        self._look.once(self.review)
        self._events.changed()

    def notice(self, kind: EventKind) -> None:
        """Follow an event about it."""
        self._snapshots.forget()
        if kind not in _QUIET_EVENTS:
            self.wake()

    def prepare(self) -> None:
        """Write what the gateway reads at its start, or after an edit has replaced the engine."""
        files = self._executor.files
        files.endpoints(self.replicas.endpoints)
        files.forget_failures()
        files.notice(choose_notice(self._observer.facts(News())))

    def open(self) -> None:
        """The gateway serves. The first look sets KEDA's bounds before anything scales."""
        plan = self.plan
        started = {"url": self._snapshots.url, "runtime": plan.runtime, "model": plan.model}
        self._inbox.order(replace(self._inbox.orders, has_opened=True))
        self._reporter.emit(EventKind.SERVICE_STARTED, started)
        for kind, text in remarks_on(plan):
            self._reporter.emit(kind, {"text": text})
        self._inbox.look_now()

    async def run(self) -> None:
        """Scale and watch until cancelled. Raises whatever breaks a look."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self._executor.keda.listen(), name=f"{self.plan.name} keda")
            await self._look.polls.run()

    async def close(self) -> None:
        """Drain and end all replicas; call it when nothing scales them any more."""
        if self._inbox.orders.is_open:
            self._reporter.end_activation()
        self._inbox.order(replace(self._inbox.orders, is_closing=True))
        self.retire()
        if not self._observer.gateway.stopping:
            self.replicas.stop_all(drain=self.plan.endpoint.drain_timeout)
        async with asyncio.TaskGroup() as group:
            stops = group.create_task(self._observer.stopper.cut_drain())
            await self.replicas.close()
            stops.cancel()
        self._inbox.close()
        self._executor.give_back()
        self._reporter.emit(EventKind.SERVICE_STOPPED)

    def kill(self) -> None:
        """SIGKILL all replicas; `close` still has to be awaited."""
        self.replicas.kill()


def _wire(
    inbox: Inbox,
    *,
    gateway: Gateway,
    machine: Machine,
    events: EventLog,
    timelines: TimelineRecorder,
    usage: UsageRecorder,
    rotation: Rotation | None,
    memory: MemoryWatch | None,
) -> tuple[Look, Exchange]:
    """Make the parts of a service. What they call back only reads, publishes an event, or goes to `inbox`."""
    plan = inbox.orders.plan
    name, directory = plan.name, machine.directory

    def present_plan() -> ServicePlan:
        return inbox.orders.plan

    def drains() -> bool:
        return stopper.state is not None or (claim is not None and claim.draining)

    def replica_event(kind: EventKind, replica: str, details: Mapping[str, object]) -> None:
        if kind is not EventKind.REPLICA_EXITED:  # the look publishes an exit, unless it is retried
            reporter.emit(kind, details, replica)
        if kind in _REPORTS:
            inbox.report(
                Report(kind, next(each for each in replicas.replicas if each.name == replica), details)
            )

    key = f"{plan.namespace}/{name}" if plan.standby else ""
    watch = GatewayWatch(gateway, name, events=events, timelines=timelines, standby_key=key)
    reporter = Reporter(
        name=name,
        directory=directory,
        events=events,
        timelines=timelines,
        usage=usage,
        gateway=gateway,
        watch=watch,
    )
    failures = FailureWatch(name, directory=directory, timelines=timelines)
    files = GatewayFiles(directory, name, failed=reporter.write_failed)
    requests = RequestFiles(directory, name)
    scaling = Scaling(plan.scaling)
    supervision = Supervision(plan.standby, machine, failed=reporter.write_failed) if plan.standby else None
    holds = Holds(present_plan, machine, rotation, failed=reporter.write_failed, scaling=scaling)
    clock = OverrideClock(plan.schedules, keep=lambda: requests.keep(present_plan().keep), changed=inbox.wake)
    exchange = Exchange(
        name, directory, plan.prompt_cache, gateway_pid=lambda: gateway.pid, note=reporter.note
    )
    file_watch: FileWatch = FileWatch(
        present_plan,
        lambda: replicas.replicas,
        changed=inbox.wake,
        completed=partial(reporter.emit, EventKind.FILES_REPLACED),
    )
    replicas: ReplicaSet = ReplicaSet(
        plan.container,
        service=name,
        host=ReplicaHost(
            spawn=machine.spawn,
            attempt=machine.attempt,
            environment={**machine.environment, **(supervision.environment if supervision else {})},
            log_directory=directory,
            drained=watch.drained,
            emit=replica_event,
            doomed=inbox.doomed,
            heard=inbox.heard,
            signs=watch.signs(drains=drains),
            has_demand=lambda: scaling.active,
            has_answered=watch.has_answered,
            saver=exchange,
            await_files=file_watch.before_start,
        ),
        ports=machine.ports,
        changed=inbox.replicas_changed,
        share=None if rotation is None else rotation.share(plan.turns),
        supervise=supervision,
        hold=holds,
        drain_timeout=lambda: present_plan().endpoint.drain_timeout,
        born=lambda: max(replica_logs(directory, name), default=0),
    )
    stopper: Stopper = Stopper(
        name,
        files=requests,
        replicas=replicas,
        timeout=lambda: present_plan().turns.yield_timeout,
        activity=gateway.activity,
        changed=inbox.heard,
        minimum=lambda: scaling.minimum,
    )
    claim: Claim | None = None
    if rotation is not None:
        claim = Claim(
            name,
            plan.turns,
            scaling=scaling,
            replicas=replicas,
            changed=rotation.changed,
            activated=partial(reporter.keda_event, EventKind.ACTIVATED, by="poll"),
            announce=inbox.announce_turn,
            refuse=files.refuse,
            apportion=(supervision or holds).apportion,
        )
        rotation.join(claim)
    gauge = memory.follow(claim, present_plan) if memory and claim else None
    scaler = scaler_client(gateway.scaler, plan)
    keda = Keda(scaler, scaling=scaling, scale=(claim or replicas).scale, emit=reporter.keda_event)
    observer = Observer(
        inbox=inbox,
        replicas=replicas,
        failures=failures,
        gateway=gateway,
        watch=watch,
        file_watch=file_watch,
        scaling=scaling,
        claim=claim,
        clock=clock,
        stopper=stopper,
        requests=requests,
        stall_timeout=machine.gateway_overrides.get(names.ENV_STALL_TIMEOUT),
    )
    executor = Executor(
        inbox=inbox,
        files=files,
        replicas=replicas,
        failures=failures,
        scaling=scaling,
        keda=keda,
        rotation=rotation,
        claim=claim,
        gauge=gauge,
        supervision=supervision,
        holds=holds,
    )
    polls = Polls(
        inbox=inbox,
        watch=watch,
        replicas=replicas,
        listeners=ListenerCheck(reporter.warn),
        jobs=(keda.poll, clock.run, stopper.run, file_watch.run),
    )
    look = Look(
        inbox=inbox,
        failures=failures,
        gauge=gauge,
        observer=observer,
        executor=executor,
        reporter=reporter,
        polls=polls,
    )
    return look, exchange
