"""One model as the requests for it see it: all of its state, and what ties that together.

An exchange asks its service everything that is not bytes: may this client in, is there a slot, is a backend
ready and which, what does a cold service say, how long to wait.
"""

from __future__ import annotations

import math
import random
import ssl
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial

from noctaya_api.messages.model_description import parse_description
from noctaya_service.demand.signal import DemandSignal, DemandState
from noctaya_service.externalscaler.sources import ServiceSource
from noctaya_service.process.logs import about
from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.activation.failure_file import FailureFile
from noctaya_gateway.activation.held_requests import HeldRequests
from noctaya_gateway.activation.lease import RETRY_AFTER_LIMIT, Activation, Outcome
from noctaya_gateway.activation.prewarming_file import Notice, PrewarmingFile
from noctaya_gateway.activation.resumed import ResumeMeter
from noctaya_gateway.activation.timeline import ActivationTimeline, Origin
from noctaya_gateway.activation.turns import TurnWatch
from noctaya_gateway.activation.unloading import Unloading
from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.backends.endpoint_files import EndpointFiles
from noctaya_gateway.backends.pool import UpstreamPool
from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.catalogue.model_list import ModelList
from noctaya_gateway.catalogue.model_names import NO_NAMES, ModelNames, State
from noctaya_gateway.catalogue.ollama import MANAGEMENT_PATHS, SHOW_PATH
from noctaya_gateway.client.request import NOTABLE
from noctaya_gateway.demand.delivery import SCALER_SILENCE_LIMIT, Delivery
from noctaya_gateway.demand.load import LoadMeter, Requests
from noctaya_gateway.demand.meter import DemandMeter, MeterSource, NoDemand
from noctaya_gateway.engines.room_reader import source_of
from noctaya_gateway.errors import ActivationTimeout, GatewayError
from noctaya_gateway.fallback.link import Fallback
from noctaya_gateway.keys.admin_routes import admin_routes, may_change_model
from noctaya_gateway.keys.authenticator import Authenticator, log_key_problem
from noctaya_gateway.keys.cors import Cors
from noctaya_gateway.keys.limits import Limiter
from noctaya_gateway.keys.shared_file import shared_engine_file, shared_key_file
from noctaya_gateway.line.admission import Admission
from noctaya_gateway.line.heartbeats import Heartbeats
from noctaya_gateway.line.pacer import Pacer
from noctaya_gateway.line.queue_clock import QueueClock
from noctaya_gateway.line.room import Room
from noctaya_gateway.line.waiting import WaitingLine
from noctaya_gateway.prompt_cache.cache import PromptCache
from noctaya_gateway.services.counts import NO_SILENCE, Counts
from noctaya_gateway.services.inference import inference_paths, refused_paths
from noctaya_gateway.services.provider import Provider
from noctaya_gateway.services.replica_watch import ReplicaWatch
from noctaya_gateway.services.request_notes import RequestNotes
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_gateway.services.standby import Standby
from noctaya_gateway.timers import Timers

_DRAIN_THEMSELVES = ("vllm", "sglang")
"""In a terminating Pod these engines may take requests for only two more seconds, but finish their queue."""


class Service:
    """Attributes are the parts, methods the questions that concern several of them.

    Args:
        settings: those of this service.
        timers: the event loop, or a clock for tests.
        name, namespace: tell services apart.
        models: how clients and the engine call what it serves.
        aggregated: demand is reported to an aggregate scaler; else KEDA asks this gateway.
        jitter: chance, from 0 to 1, by which clients are spread.
    """

    # Attributes get slower in CPython when an object has more than 30 outside slots.
    __slots__ = (
        "__weakref__", "_local_pages", "_queue", "_ready_at", "_timers", "activation", "admin_routes",
        "admission", "auth", "balancer", "budget", "cors", "cors_enabled", "counts", "delivery", "demand",
        "failures", "fallback", "heartbeats", "held_requests", "inference", "key", "leaving", "limits",
        "line", "load", "log_name", "models", "name", "names", "namespace", "notable", "notes", "pool",
        "prewarming", "prompt_cache", "refused_paths", "reject_cold", "remote", "removed", "resumed", "room",
        "settings", "silence", "source", "standby", "timeline", "turn", "unloading", "watch",
    )  # fmt: skip

    names: ModelNames
    """Those of `models`, one step nearer for each request."""
    pool: UpstreamPool
    """Connections to the backends, from `connect` on."""
    budget: BufferBudget
    """What bodies for this service may take, from `connect` on."""

    def __init__(
        self,
        settings: ServiceSettings,
        *,
        timers: Timers,
        name: str = "",
        namespace: str = "",
        models: ModelNames = NO_NAMES,
        aggregated: bool = False,
        local_pages: bool = False,
        jitter: Callable[[], float] = random.random,
    ) -> None:
        self.name = name
        self.namespace = namespace
        self.key = f"{namespace}/{name}"
        self.log_name = self.key if namespace else ""
        """What lines of the log call it; nothing where there is only one."""
        self.leaving = False
        """Whether it moves to another gateway and is served here until it has."""
        self.removed = False
        self.watch: ReplicaWatch | None = None
        """Finds and probes the replicas, from `start` on."""
        self._timers = timers
        self._local_pages = local_pages
        """Whether this machine's web pages may call while the settings name no CORS origins."""
        self.counts = Counts()
        self.notes = RequestNotes(self.log_name)
        self.silence = NO_SILENCE
        self.timeline = ActivationTimeline()
        self.balancer = balancer = Balancer(timers.time)
        self.resumed = ResumeMeter(balancer)  # it must learn of a start before the line does
        self.room = Room(balancer, clock=timers.time)
        self.admission = Admission(settings.max_queue, clock=timers.time)
        self.unloading = Unloading(self.admission, timers)
        self._ready_at = 0.0
        self._queue = queue = QueueClock(timers.time)
        self.prewarming = PrewarmingFile(settings.prewarming_file, timers=timers, jitter=jitter)
        self.activation = Activation(
            timers=timers,
            timeout=settings.activation_timeout,
            grace=settings.ready_grace,
            is_ready=lambda: balancer.ready,
            excused=lambda: self.prewarming.notice() is not None or bool(balancer.suspicions.closed),
            is_occupied=lambda: self.room.has_busy_closed_replica,
            called_off=lambda: self.prewarming.sleeps,
            jitter=jitter,
            inherited=0.0 if aggregated else settings.predecessor_drain,
            withheld=lambda: balancer.withheld,
            queue=queue,
            is_wake=lambda: (pending := self.timeline.pending) is not None and pending.resident,
        )
        self.load = LoadMeter()
        self.demand = (NoDemand if settings.remote_url else DemandMeter)(
            admission=self.admission,
            activation=self.activation,
            signal=DemandSignal(),
            timers=timers,
            in_flight=lambda: sum(map(balancer.in_flight, balancer.addresses)),
            held=lambda: len(self.line),
            load=self._measure_load,
        )
        self.delivery = Delivery(
            clock=timers.time,
            demand=lambda: self.demand.effective,
            channel="aggregate scaler" if aggregated else "KEDA",
            silence_limit=0.0 if aggregated else SCALER_SILENCE_LIMIT,
            service=self.log_name,
        )
        self.line: WaitingLine = WaitingLine(
            timers=timers,
            balancer=balancer,
            room=self.room,
            pacer=Pacer(settings.release_rate),
            timeout=settings.activation_timeout,
            timeout_error=self._timeout_error,
            queue=queue,
        )
        self.heartbeats = Heartbeats(timers=timers, interval=settings.heartbeat_interval)
        """Of the requests that have waited, until their answer begins."""
        self.turn = TurnWatch(
            self.prewarming,
            timers=timers,
            balancer=balancer,
            queue=queue,
            in_use=lambda: self.admission.pending > 0 or self.activation.pending,
            on_queue=self.queue_changed,
            before_release=self._refresh_addresses,
            on_stop=self._drop_demand,
            in_force=lambda drain: self.held_requests.drain_in_force(drain),  # noqa: PLW0108  made below
            service=self.log_name,
        )
        self.source = ServiceSource(
            MeterSource(self.demand), on_streams=self.delivery.streams, on_told=self._reported_to_keda
        )
        """The demand as KEDA reads it."""
        self.limits = Limiter(timers.time)
        self.failures = FailureFile(
            settings.activation_failure_file,
            timers=timers,
            on_failure=self.activation.fail_pending,
            on_generation=self.activation.forget_failures,
        )
        self.held_requests: HeldRequests = HeldRequests(
            line=self.line,
            activation=self.activation,
            balancer=balancer,
            prewarming=self.prewarming,
            turn=self.turn,
            failures=self.failures,
            retry_after=self.retry_after,
            why_unready=lambda: self.why_unready,
            clock=timers.time,
            log_name=self.log_name,
        )
        self.models = ModelList(created=int(time.time()), on_names=partial(setattr, self, "names"))
        self.standby: Standby | None = None
        """None for a service without standby."""
        self.remote: Provider | None = None
        """None for a model with replicas."""
        self.fallback: Fallback[Service] | None = None
        self.prompt_cache: PromptCache | None = None
        """Stays when its setting goes, since an engine with saved conversations may still run."""
        self._use(settings, models)
        self.activation.subscribe(begin=self.timeline.begun, end=self.timeline.ended)
        self.activation.subscribe(
            begin=self._activation_begun,
            change=self._demand_changed,
            end=self._activation_ended,
            resume=self.held_requests.backoff_ended,
        )
        balancer.subscribe(
            ready=self._backend_ready,
            cold=self.held_requests.backend_cold,
            drain=self._drain_changed,
            removed=self.line.forget,
        )

    def change(self, settings: ServiceSettings, models: ModelNames, *, pool: UpstreamPool) -> None:
        """Go on with other settings; requests that are under way don't notice."""
        self._use(settings, models)  # first, so that no failure below leaves new keys unused
        self._use_pool(pool)
        self.admission.limit = settings.max_queue
        self.activation.timeout = settings.activation_timeout
        self.activation.grace = settings.ready_grace
        self.line.change(pacer=Pacer(settings.release_rate), timeout=settings.activation_timeout)
        self.heartbeats.interval = settings.heartbeat_interval
        self.prewarming.path = settings.prewarming_file
        self.failures.path = settings.activation_failure_file
        if self.watch is not None:
            with about(self.log_name):
                self.watch.change(settings, tls=pool.tls, standby=self.standby)
        self.turn.look()
        self.auth.look()

    def _use(self, settings: ServiceSettings, models: ModelNames) -> None:
        self.settings = settings
        self.room.concurrency = settings.concurrency
        self.room.has_priorities = bool(settings.engine_priorities)
        if (self.standby is not None) != bool(settings.standby_port):
            self.standby = Standby(self, self._queue) if settings.standby_port else None
        if settings.prompt_cache_dir is not None and self.prompt_cache is None:
            self.prompt_cache = PromptCache(settings.prompt_cache_dir, self.room, self._ask_engine)
        if settings.fallback:
            self.fallback = self.fallback or Fallback(self.key, self.line, self.admission)
            self.fallback.configure(
                settings.fallback,
                after=settings.fallback_after,
                overflow_after=settings.overflow_after,
                requests_to_wake=settings.requests_to_wake,
            )
        elif self.fallback is not None:
            self.fallback.drop_demand()
            self.fallback = None
        self.admission.notify(self.demand.update if self.standby is None else self._demand_changed)
        self.models.configure(replace(models, separator=settings.adapter_separator), settings.backend_url)
        self.auth = Authenticator(
            shared_key_file(settings.client_api_key_file, self._timers.time),
            engine=shared_engine_file(
                settings.engine_api_key_file, self._timers.time, remote=bool(settings.remote_url)
            ),
            default=settings.key_limits,
            on_names=self.limits.keep,
            on_problem=self._keys_changed,
        )
        if self.auth.file is not None:
            self.limits.share(self.auth.file.quotas)
        self.admin_routes = admin_routes(settings.allowed_admin_paths)
        self.notable = NOTABLE | self.auth.credential_headers
        self.inference = inference_paths(
            settings.wake_paths, _is_about_model if settings.fixed_model else None
        )
        self.refused_paths = refused_paths(settings.tasks, settings.wake_paths)
        self.models.task = settings.tasks[0] if settings.tasks else None
        self.models.describe(parse_description(settings.model_description), remote=bool(settings.remote_url))
        self.cors = Cors(settings.cors_origins, local_pages=self._local_pages and not settings.cors_origins)
        self.cors_enabled = self.cors.enabled
        self.reject_cold = settings.coldstart_mode == "reject"
        """NOCTAYA_COLDSTART_MODE=reject: cold requests begin an activation and are refused at once."""

    @property
    def ready(self) -> bool:
        """True when a backend is ready: the service is warm."""
        return self.balancer.ready

    @property
    def is_free(self) -> bool:
        """True when the service is warm, has a slot for one more request, and no request waits in line."""
        return self.balancer.ready and not self.line.length and self.admission.pending < self.admission.limit

    @property
    def held(self) -> int:
        """The requests that wait for a start, without the place of those that went to the fallback."""
        return 0 if self.balancer.trusted else self._in_line

    @property
    def waiting(self) -> int:
        """The requests that wait for room at a ready replica."""
        return self._in_line if self.balancer.trusted else 0

    @property
    def _in_line(self) -> int:
        has_placeholder = self.fallback is not None and self.fallback.in_line
        return self.line.length - 1 if has_placeholder else self.line.length

    @property
    def idle(self) -> float:
        """Seconds since the last request ended, or since the model was loaded if that is later."""
        if self.admission.demand:
            return 0.0
        return min(self._timers.time() - self._ready_at, self.admission.idle_seconds or math.inf)

    @property
    def can_wake(self) -> bool:
        """Whether the service has an engine on standby that a request would wake."""
        return self.standby is not None and self.standby.can_wake and not self.balancer.all_drained

    @property
    def obstacle(self) -> Notice | None:
        """The notice that keeps the service from answering. A download does not hold up a wake."""
        notice = self.prewarming.notice()
        return None if notice is not None and not notice.asleep and self.can_wake else notice

    @property
    def state(self) -> State:
        """What model listings say about the service."""
        if self.balancer.ready:
            return State.READY
        if (notice := self.obstacle) is not None and not notice.failed:
            return State.ASLEEP if notice.asleep else State.PREWARMING
        if self.activation.pending:
            return State.ACTIVATING
        return State.STANDBY if self.can_wake else State.COLD

    def is_stranded(self, *, operator_starts: bool = False) -> bool:
        """Whether a gateway that ends can get no replica for the requests that it holds.

        The files of a terminating Pod change no more, so it never sees a drain end. Another gateway need not
        sit out its pause after a failed start. A resident wakes without KEDA, and so does a model that the
        operator starts for these requests.
        """
        if self.balancer.ready:
            return False
        is_resident = self.standby is not None and self.standby.resident
        needs_keda = not (is_resident or operator_starts)
        paused = self.activation.paused
        return self.balancer.all_drained or paused or (needs_keda and self.delivery.has_lost_keda)

    @property
    def waits_for(self) -> str:
        """For whom and why the service yields or waits; empty if that is unknown."""
        reply = None if self.standby is None else self.standby.reply
        return self.turn.explanation or ("" if reply is None else reply.message)

    @property
    def why_unready(self) -> str:
        """What kept a held request from a replica; empty if that is unknown."""
        return self.waits_for or ("" if self.watch is None else self.watch.trouble)

    def refuses(self, target: bytes) -> bool:
        """Whether `target` is certain to need a model of another task."""
        return target.partition(b"?")[0] in self.refused_paths and not self.models.has_several

    def begin_activation(self, origin: Origin | None = None) -> None:
        """Ask for a backend for a cold request, or raise its refusal if none can come in time.

        An activation that begins here gets the trace id of `origin`, the request's trace, if there is one.

        While there are no weights, or the service sleeps, for longer than a request may wait none is asked
        for: it could not come.
        """
        self.turn.look(fresh=False)
        notice, timeout = self.obstacle, self.activation.timeout
        if notice is not None and notice.outlasts(timeout):
            raise self.prewarming.refusal(notice)
        if not (self.ready or self.can_wake or self.activation.pending):
            self.failures.refuse_in_long_pause()
        with self.timeline.asked_by(origin):
            if self.activation.failures:
                self.failures.check_generation()
            self.activation.begin(max_wait=0.0 if self.reject_cold else timeout)

    def retry_after(self) -> int:
        """Whole seconds, 1 to 60, after which a refused client should try again."""
        left = self.turn.seconds_left
        if left is None and self.standby is not None:
            left = self.standby.expected_seconds
        if left is None or self.activation.paused:
            return self.activation.retry_after()
        return min(max(math.ceil(left), 1), RETRY_AFTER_LIMIT)

    def _use_pool(self, pool: UpstreamPool) -> None:
        self.pool = pool
        # The program that writes a file of addresses has started those servers.
        pool.is_direct = self.settings.endpoints.file is not None
        if self.settings.remote_url and (self.remote is None or self.remote.url != self.settings.remote_url):
            self.remote = Provider(self.settings, log_name=self.log_name)
            self.balancer.set_addresses((self.remote.address,))
            self.balancer.mark(self.remote.address, ready=True)
        if self.remote is not None:
            self.remote.use_model(self.names.main)

    def connect(self, *, pool: UpstreamPool, budget: BufferBudget) -> None:
        """Use connections of `pool`, and hold bodies within `budget`; before the first request."""
        self._use_pool(pool)
        self.budget = budget
        self.balancer.subscribe(removed=self._backend_left)
        self.balancer.keep_addresses = self._keep_replicas
        self.line.crowded = lambda: self.pool.crowded

    def start(
        self,
        supervisor: Supervisor,
        *,
        tls: ssl.SSLContext | None = None,
        files: EndpointFiles | None = None,
    ) -> None:
        """Follow where the backends are and which are ready; `tls` is for those that speak https, and `files`
        looks at the endpoints files of several services."""
        self.auth.look()
        if self.remote is not None:
            return
        self.watch = ReplicaWatch(
            self.settings,
            balancer=self.balancer,
            models=self.models,
            room=self.room,
            engine_lines=lambda: self.auth.engine_lines(),  # noqa: PLW0108  `auth` is replaced
            is_urgent=lambda: self.activation.pending,
            on_reconnect=lambda: self.counts.reconnect("probe"),
            supervisor=supervisor,
            tls=tls,
            files=files,
            standby=self.standby,
            prompt_cache=lambda: self.prompt_cache,
            log_name=self.log_name,
        )
        with about(self.log_name):
            self.watch.start()

    def look_at_replicas(self) -> None:
        """Read the operator's list of replicas again."""
        if self.watch is not None:
            with about(self.log_name):
                self.watch.look_at_replicas()

    def read_models(self, address: Address) -> None:
        """Read the list of the replica at `address` soon: a request may have changed it."""
        if self.watch is not None:
            self.watch.read_models(address)

    async def holds(self, address: Address, path: str, lines: Iterable[bytes]) -> bool:
        """Whether the replica at `address` has stored the object at `path`. Raises Unreadable."""
        return self.watch is not None and await self.watch.holds(address, path, lines)

    async def _ask_engine(self, address: Address, path: str, body: object) -> bytes:
        assert self.watch is not None
        return await self.watch.ask(address, path, body)

    async def stop(self) -> None:
        """End what `start` began, and all timers."""
        if self.prompt_cache is not None:
            await self.prompt_cache.close()
        if self.watch is not None:
            await self.watch.close()
        self.close()

    def close(self) -> None:
        """Stop all timers."""
        self.turn.close()
        self.unloading.close()
        self.line.close()
        self.heartbeats.close()
        self.activation.close()
        self.failures.end()
        self.demand.close()

    def _demand_changed(self) -> None:
        self.demand.update()
        if self.standby is not None:
            self.standby.demand_changed()

    def _drop_demand(self) -> None:
        """End the demand that no client is behind, since it would start a stopped model again."""
        activation = self.activation
        if self.fallback is not None:
            self.fallback.drop_demand()
        if not (self.line or activation.retries.outstanding(grace=activation.grace)):
            activation.call_off("the model was stopped on request")

    def _keep_replicas(self) -> bool:
        """Let the replicas that leave for a sleep take the waiting requests; tell whether any are left."""
        addresses = self.balancer.ready_addresses
        if not addresses or not (self.line or self.pool.is_connecting(addresses)):
            return False
        if self.held_requests.long_sleep(fresh=True) is None:
            return False
        if source_of(self.models, 0).engine in _DRAIN_THEMSELVES:
            for address in addresses:
                self.room.set_limit(address, None)
        return True

    def _measure_load(self) -> int:
        # A model that fails to start would fail on further replicas too, and each may rent a node.
        at_fallback = 0 if self.activation.failures and not self.ready else self.load.at_fallback
        running = self.room.running - self.room.in_spare_slots
        return self.load.measure(
            Requests(running, self.waiting, at_fallback, self.line.arrivals),
            room=self.room.of_one if self.ready else self.settings.concurrency or self.settings.engine_room,
            is_ready=self.ready,
            start_seconds=self.activation.typical_seconds,
            now=self._timers.time(),
        )

    def _keys_changed(self, problem: str) -> None:
        with about(self.log_name):
            log_key_problem(problem, remote="" if self.remote is None else self.name)

    def _backend_left(self, address: Address) -> None:
        self.pool.drop(address)

    def _refresh_addresses(self) -> None:
        if self.watch is not None:
            self.watch.refresh()

    def _reported_to_keda(self, state: DemandState) -> None:
        self.delivery.note_reported()
        if state.active:
            self.timeline.note_reported(self.timeline.pending)

    def _activation_begun(self) -> None:
        if self.standby is not None and (pending := self.timeline.pending) is not None:
            pending.resident = self.standby.resident
        with about(self.log_name):
            self.failures.begin(self.timeline.activation_id)
            if self.watch is not None:
                self.watch.wake()

    def _backend_ready(self) -> None:
        """End the activation and release the line, unless the ready replica is drained."""
        self.turn.look()
        if self.balancer.ready:
            self._ready_at = self._timers.time()
            if self.fallback is not None:
                self.fallback.rule.reset()
            self.activation.became_ready()
            self.line.pump()

    def _drain_changed(self) -> None:
        self.demand.hold(self.balancer.all_drained)
        self.held_requests.drain_changed()

    def queue_changed(self) -> None:
        """Move all deadlines, since the service entered or left the queue for accelerators."""
        self.activation.reschedule()
        self.line.reschedule()

    def _timeout_error(self, waited: float) -> GatewayError:
        """Return the error for a request that was held for `waited` seconds in vain."""
        if (notice := self.prewarming.notice()) is not None:
            return self.prewarming.refusal(notice, waited=waited)
        return ActivationTimeout(waited=waited, retry_seconds=self.retry_after(), why=self.why_unready)

    def _activation_ended(self, outcome: Outcome, why: str) -> None:
        self.failures.end()
        self.counts.activation(outcome.value)
        if outcome is not Outcome.READY:
            self.held_requests.activation_failed(outcome, why)


def _is_about_model(path: bytes) -> bool:
    """Tell whether a path describes or changes a model. For a fixed model, the gateway answers these."""
    return path == SHOW_PATH or path in MANAGEMENT_PATHS or may_change_model(path)
