"""One operator: caches that always follow the cluster, and three controllers that work while it leads.

Everything is wired here, by constructor, and nowhere else.
"""

from __future__ import annotations

import asyncio
import time
import uuid
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING

from noctaya_api import names
from noctaya_service.process.supervisor import Supervisor
from prometheus_client import CollectorRegistry

from noctaya_operator.apply.activation_trace import ActivationTracer
from noctaya_operator.apply.admission import Admission
from noctaya_operator.apply.courier import Courier
from noctaya_operator.apply.executor import Executor
from noctaya_operator.apply.kept_image import ImageKeeper
from noctaya_operator.apply.publish import StatusWriter
from noctaya_operator.apply.reporter import Reporter
from noctaya_operator.apply.writer import ObjectWriter
from noctaya_operator.defaults import Defaults
from noctaya_operator.gateway_reconciler import GatewayReconciler
from noctaya_operator.intent.planner import Planner
from noctaya_operator.kinds import INFERENCE_RUNTIMES, LLM_GATEWAYS, LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.controller import Controller
from noctaya_operator.kube.events import EventRecorder
from noctaya_operator.kube.listwatch import Timing
from noctaya_operator.kube.metrics import ControllerMetrics, KubeMetrics, QueueMetrics
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import CLAIM_TEMPLATES, PODS
from noctaya_operator.kube.workqueue import WorkQueue
from noctaya_operator.marker import Marker
from noctaya_operator.metrics import OperatorMetrics
from noctaya_operator.observe.activation_poller import ActivationPoller
from noctaya_operator.observe.activity_poller import ActivityPoller
from noctaya_operator.observe.cache_census import CacheCensus
from noctaya_operator.observe.cache_nodes import CacheNodes
from noctaya_operator.observe.caches import OURS, SHARED, WRITTEN, Caches, Removals
from noctaya_operator.observe.catalogs import GatewayCatalog, RuntimeCatalog, RuntimeChanges
from noctaya_operator.observe.claim_templates import ClaimTemplates
from noctaya_operator.observe.keda_operator import KedaOperator
from noctaya_operator.observe.key_files import OwnKeyFiles
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.observe.lookups import Lookups
from noctaya_operator.observe.lost_nodes import LostNodes
from noctaya_operator.observe.meter import Meter
from noctaya_operator.observe.name_survey import NameSurvey
from noctaya_operator.observe.nodes import RoomReader
from noctaya_operator.observe.observer import Observer
from noctaya_operator.observe.pending_pods import PendingPods
from noctaya_operator.observe.pod_waits import PodWaits
from noctaya_operator.observe.poller import Fetch, fetch_from_pod
from noctaya_operator.observe.probe_poller import ProbePoller
from noctaya_operator.observe.progress_poller import ProgressPoller
from noctaya_operator.observe.queues import QueueWatch
from noctaya_operator.observe.shared_gateways import SharedGateways
from noctaya_operator.observe.update_fits import UpdateFits
from noctaya_operator.reconciler import ServiceReconciler
from noctaya_operator.referee import Referee
from noctaya_operator.runtime_reconciler import RuntimeReconciler
from noctaya_operator.settings import identity
from noctaya_operator.stops import Stops
from noctaya_operator.trials import Trials
from noctaya_operator.watches import WATCHES, Triggers, subscribe, subscribe_referee

if TYPE_CHECKING:
    from opentelemetry.sdk.trace import TracerProvider

SERVICES = "llmservice"
RUNTIMES = "inferenceruntime"
GATEWAYS = "llmgateway"


def wall_clock() -> datetime:
    """Now."""
    return datetime.now(UTC)


class Operator:
    """The operator without the process around it.

    Args:
        client: the API server; closed by the caller.
        defaults: images and gateways of every service.
        registry: takes the metrics.
        namespaces: work in these only; None for all.
        workers: services worked on at once.
        now: wall clock.
        monotonic: a clock that does not jump, in seconds.
        timing: of the reflectors.
        kube_metrics: metrics of the controller runtime, when the caller made them for its client.
        tracing: where traces of activations go; None for nowhere.
        fetch: asks a prewarm agent for its progress, and gateways for their activations.
        turns: whether services take turns on accelerators.
        protect_work: whether working Pods get the marks that keep node autoscalers from evicting them.
    """

    def __init__(
        self,
        client: KubeClient,
        *,
        defaults: Defaults,
        registry: CollectorRegistry,
        namespaces: Sequence[str] | None = None,
        workers: int = 4,
        now: Callable[[], datetime] = wall_clock,
        monotonic: Callable[[], float] = time.monotonic,
        timing: Timing | None = None,
        kube_metrics: KubeMetrics | None = None,
        tracing: TracerProvider | None = None,
        fetch: Fetch = fetch_from_pod,
        turns: bool = True,
        protect_work: bool = True,
    ) -> None:
        self.identity = identity(str(uuid.uuid4()))
        self._kube_metrics = kube_metrics or KubeMetrics(registry)
        self._workers = workers
        metrics = OperatorMetrics(registry)
        self._supervisor = Supervisor()
        metrics.watch_tasks(self._supervisor)
        self.caches = Caches(
            client,
            WATCHES,
            namespaces=namespaces,
            timing=timing,
            on_failure=self._kube_metrics.reflector_failed,
        )
        reflectors = self.caches.reflectors
        metrics.watch_services(reflectors[LLM_SERVICES].cache)
        metrics.watch_scaled_objects(reflectors[SCALED_OBJECTS].cache)
        self.recorder = EventRecorder(
            client,
            controller=names.EVENT_CONTROLLER,
            instance=self.identity,
            now=now,
            on_result=self._kube_metrics.event_result,
        )
        self._claim_templates = ClaimTemplates(
            client, self.caches.new_reflector(CLAIM_TEMPLATES, label_selector=OURS)
        )
        self._keda = KedaOperator(self.caches, now)
        written = {kind: reflectors[kind] for kind in (*WRITTEN, *SHARED)}
        live = LiveObjects(client, written)
        objects = ObjectWriter(client, live, metrics=metrics)
        gateway_catalog = GatewayCatalog(reflectors[LLM_GATEWAYS], reflectors[LLM_SERVICES])
        self._shared = SharedGateways(self.caches, live, gateway_catalog)
        self._volcano = QueueWatch(client)
        self._admission = Admission(client, self.caches, live, self._volcano)
        self._gateways = GatewayReconciler(
            admission=self._admission,
            live=live,
            services=reflectors[LLM_SERVICES].cache,
            objects=objects,
            writer=StatusWriter(client, reflectors[LLM_GATEWAYS], metrics=metrics),
            gateways=self._shared,
            bounds=self.caches.bounds,
            courier=Courier(live, objects, fetch, self._shared, defaults.allowed_metadata_keys),
            defaults=defaults,
            now=now,
        )
        writer = StatusWriter(client, reflectors[LLM_SERVICES], metrics=metrics)
        self._activations = ActivationPoller(fetch, now=now, supervisor=self._supervisor)
        self._key_files = OwnKeyFiles(fetch, supervisor=self._supervisor)
        self._probes = ProbePoller(fetch, supervisor=self._supervisor)
        self._tracer = ActivationTracer(tracing, parent_of=self._activations.parent_of)
        reporter = Reporter(writer, self.recorder, metrics=metrics, tracer=self._tracer)
        self._progress = ProgressPoller(fetch, supervisor=self._supervisor)
        self._turns = turns
        self._activity = ActivityPoller(fetch, now=now, supervisor=self._supervisor)
        self._pending = PendingPods(client, self._supervisor, timing)
        self._referee = Referee(
            self.caches,
            RoomReader(client, self.caches),
            self._activity,
            self._pending,
            now=now,
            single_tenant=defaults.single_tenant,
        )
        self._stops = Stops(self.caches, ActivityPoller(fetch, now=now, supervisor=self._supervisor))
        self._trials = Trials(reflectors[LLM_SERVICES])
        requests = ActivityPoller(fetch, now=now, supervisor=self._supervisor)
        self._marker = Marker(self.caches, requests, objects, now=now, enabled=protect_work)
        self._catalog = RuntimeCatalog(reflectors[INFERENCE_RUNTIMES])
        lookups = Lookups(client)
        self._meter = Meter(
            self.caches, lookups, fetch, now=now, monotonic=monotonic, supervisor=self._supervisor
        )
        metrics.watch_usage(self._meter.totals)
        changes = RuntimeChanges(self._catalog, reflectors[LLM_SERVICES].cache)
        planner = Planner(self._catalog, defaults)
        self._catalog.subscribe(lambda _selectors: planner.forget_plans())
        self._services = ServiceReconciler(
            planner=planner,
            observer=Observer(
                caches=self.caches,
                live=live,
                keda=self._keda,
                claim_templates=self._claim_templates,
                lookups=lookups,
                lost_nodes=LostNodes(client),
                cache_nodes=CacheNodes(client),
                update_fits=UpdateFits(client, self.caches, turns=turns),
                census=CacheCensus(self.caches),
                pod_waits=PodWaits(client, self.caches),
                removals=Removals(reflectors[PODS], now),
                survey=NameSurvey(client, reflectors[LLM_SERVICES]),
                progress=self._progress,
                activations=self._activations,
                probes=self._probes,
                key_files=self._key_files,
                gateways=self._shared,
                meter=self._meter,
                now=now,
            ),
            executor=Executor(
                writer=objects,
                reporter=reporter,
                gateways=self._shared,
                activations=self._activations,
                probes=self._probes,
                meter=self._meter,
            ),
            admission=self._admission,
            referee=self._referee.orders,
            stops=self._stops,
            trials=self._trials,
            changes=changes,
        )
        self._runtimes = RuntimeReconciler(
            services=reflectors[LLM_SERVICES].cache,
            writer=StatusWriter(client, reflectors[INFERENCE_RUNTIMES], metrics=metrics),
            images=ImageKeeper(client),
            changes=changes,
            defaults=defaults,
            now=now,
        )

    async def follow(self) -> None:
        """Keep the caches and write Events until cancelled; a standby does this too."""
        keep = self._supervisor.keep
        async with asyncio.TaskGroup() as running:
            running.create_task(keep("reflector", self._volcano.reflector.run_once_needed))
            for reflector in self.caches.reflectors.values():
                running.create_task(keep("reflector", reflector.run))
            running.create_task(keep("reflector", self._claim_templates.reflector.run_once_needed))
            running.create_task(keep("reflector", self._keda.reflector.run_once_needed))
            running.create_task(keep("events", self.recorder.run), name="events")

    async def work(self, *, watched_until: datetime | None = None) -> None:
        """Reconcile until cancelled; returns after the last pass has stopped. Once only.

        `watched_until` is when the lease of the former leader ended, if there was one.
        """
        await self.caches.synced()
        services, runtimes, gateways = map(self._queue, (SERVICES, RUNTIMES, GATEWAYS))
        if self._turns:
            subscribe_referee(self.caches, self._referee)
            await self._referee.begin(services.add)
        triggers = Triggers(
            services=services,
            gateways=gateways,
            runtimes=runtimes,
            service_cache=self.caches.reflectors[LLM_SERVICES].cache,
            pod_cache=self.caches.reflectors[PODS].cache,
            runtime_catalog=self._catalog,
            gateway_catalog=self._shared.catalog,
        )
        self._keda.subscribe(triggers.all_services)
        subscribe(self.caches, triggers)
        self._claim_templates.reflector.subscribe(triggers.owning_service)
        self._admission.subscribe(partial(triggers.under_rules, self.caches.reflectors[LLM_GATEWAYS].cache))
        self._shared.enqueue = gateways.add_after
        self._gateways.courier.arrived = triggers.member
        pollers = (self._progress, self._activations, self._key_files, self._probes, self._stops)
        for poller in pollers:
            poller.subscribe(triggers.polled_service)
        self._trials.begin(triggers.polled_service)
        self._meter.begin(triggers.polled_service, watched_until=watched_until)
        controllers = (
            (SERVICES, self._services.reconcile, services, self._workers),
            (RUNTIMES, self._runtimes.reconcile, runtimes, 1),
            (GATEWAYS, self._gateways.reconcile, gateways, 2),
        )
        try:
            async with asyncio.TaskGroup() as running:
                for name, reconcile, queue, workers in controllers:
                    observer = ControllerMetrics(self._kube_metrics, name)
                    controller = Controller(name, reconcile, queue=queue, workers=workers, observer=observer)
                    running.create_task(controller.run())
                running.create_task(self._supervisor.keep("turns", self._referee.run))
                running.create_task(self._supervisor.keep("marks", self._marker.run))
        finally:
            await self._meter.close()
            await self._pending.follow(wanted=False)
            for poller in pollers:
                await poller.close()
            await self._activity.close()
            self._tracer.close()

    def _queue(self, name: str) -> WorkQueue[Key]:
        return WorkQueue(metrics=QueueMetrics(self._kube_metrics, name))
