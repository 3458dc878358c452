"""Takes the snapshot that a pass starts from.

The caches are read at one moment, and the plan is made on the way. Once the reconciler has added the next
step between gateways, the plan says which other facts matter; those are read from the API server. A service
at rest with one gateway and its own cache costs no request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TypeVar

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.turn_limits import RENEW_SECONDS
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus

from noctaya_operator.decide.update.choice import UpdateRefused
from noctaya_operator.decide.update.gateways import changing_names
from noctaya_operator.decide.update.jobs import with_jobs
from noctaya_operator.decide.update.pods import abandoned_pods
from noctaya_operator.decide.update.staging import downloading_plan, foreign_claims
from noctaya_operator.judge.conditions import stored_status
from noctaya_operator.judge.diagnose import refusal
from noctaya_operator.judge.replica_download import downloading_pods
from noctaya_operator.judge.state import backend_state
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.errors import Forbidden
from noctaya_operator.kube.objects import Key, Object, controlled_by, key_of, labels_of
from noctaya_operator.kube.pods import active, address_of, container_runs, ip_of, node_of
from noctaya_operator.kube.resources import ENDPOINT_SLICES, HPAS, PODS, PVCS
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.observe.activation_poller import ActivationPoller
from noctaya_operator.observe.cache_nodes import CacheNodes
from noctaya_operator.observe.caches import Caches, Removals
from noctaya_operator.observe.claim_templates import ClaimTemplates
from noctaya_operator.observe.key_files import OwnKeyFiles
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.observe.lookups import Lookups
from noctaya_operator.observe.lost_nodes import LostNodes
from noctaya_operator.observe.meter import Meter
from noctaya_operator.observe.name_survey import NameSurvey
from noctaya_operator.observe.planner import Planner
from noctaya_operator.observe.pod_waits import PodWaits
from noctaya_operator.observe.probe_poller import ProbePoller
from noctaya_operator.observe.progress_poller import ProgressPoller
from noctaya_operator.observe.shared_gateways import SharedGateways
from noctaya_operator.observe.stops import Stops
from noctaya_operator.observe.trials import Trials
from noctaya_operator.observe.update_fits import UpdateFits
from noctaya_operator.ownership import service_of_weights
from noctaya_operator.plan.adapter_record import stored_record
from noctaya_operator.plan.download import JobState, Report, job_state
from noctaya_operator.plan.error import PlanError, StepFailed
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.refused import UNKNOWN_ENGINE, plan_refused
from noctaya_operator.plan.turns import TurnOrders
from noctaya_operator.render.demand_auth import new_demand_token
from noctaya_operator.report.update import without_failed_update
from noctaya_operator.snapshot import FrontendSnapshot, Snapshot, operations_addresses, pods_of, soonest

SLICE_SERVICE = "kubernetes.io/service-name"
"""Label of an EndpointSlice that names its Service."""

MULTI_NODE_MODES = frozenset({"ReadWriteMany", "ReadOnlyMany"})

S = TypeVar("S", bound=FrontendSnapshot)


@dataclass(frozen=True, kw_only=True)
class Observer:
    """The sources of a snapshot."""

    caches: Caches
    live: LiveObjects
    claim_templates: ClaimTemplates
    planner: Planner
    lookups: Lookups
    lost_nodes: LostNodes
    cache_nodes: CacheNodes
    pod_waits: PodWaits
    update_fits: UpdateFits
    removals: Removals
    survey: NameSurvey
    progress: ProgressPoller
    activations: ActivationPoller
    probes: ProbePoller
    key_files: OwnKeyFiles
    gateways: SharedGateways
    stops: Stops
    trials: Trials
    meter: Meter
    turns: Callable[[Key], TurnOrders]
    now: Callable[[], datetime]

    def from_caches(self, service: Object) -> Snapshot:
        """The cached facts about a service. Raises PlanError when its spec or its runtime can't work."""
        key, now, status = key_of(service), self.now(), stored_status(LLMServiceStatus, service)
        refs, pods = ObjectNames(service=key.name, namespace=key.namespace), self.caches.of_service(PODS, key)
        job, backend = self.live.cached(refs.prewarm_job), self.live.cached(refs.backend)
        second = self.live.cached(refs.spare_job)
        adapters = stored_record(self.live.cached(refs.adapter_record))
        choice = self.planner.plan(
            service,
            status,
            job=job,
            second_job=second,
            backend=backend,
            pods=pods,
            now=now,
            adapters=adapters,
        )
        update = choice.update
        if isinstance(choice.plan, PlanError):
            raise UpdateRefused(choice.plan, update) if update else choice.plan
        status = without_failed_update(status, update.status if update else None)
        snapshot = self._snapshot(Snapshot, service, choice.plan, status, now)
        claimed = changing_names(update) | {variant.name for variant in choice.plan.service.spec.variants}
        membership = self.gateways.with_taken_names(snapshot.membership, key, claimed)
        snapshot = with_jobs(replace(snapshot, update=update, membership=membership))
        return replace(snapshot, abandoned=abandoned_pods(snapshot))

    async def complete(self, cached: Snapshot) -> Snapshot:
        """The snapshot with the facts that no cache holds. Raises StepFailed when a read is refused."""
        if not cached.keda_installed:
            return cached
        if templates := await self.claim_templates.of_service(cached):
            cached = replace(cached, objects={**cached.objects, **templates})
        key, plan, backends = key_of(cached.service), cached.plan, cached.backend_pods
        objects = {**cached.objects, **await self._uncached(cached)}
        claim = objects.get(plan.shared_claim) if plan.shared_claim else None
        owner = service_of_weights(claim or {})
        job = cached.job if job_state(cached.job) is JobState.RUNNING else None
        downloaders = list(filter(active, pods_of(job, cached.pods)))
        denial, ask_again = await self.lookups.job_denial(None if downloaders else job, now=cached.now)
        snapshot = await self.claim_templates.with_whole_devices(self._with_gateways(cached, objects))
        replicas = downloading_pods(backends) if plan.replicas_download and not downloaders else []
        # The poller follows one agent of a service, and the download that requests wait for goes first.
        follows_update = downloading_plan(cached) is not None and not downloaders and not replicas
        updaters = list(filter(active, pods_of(objects.get(plan.names.spare_job), cached.pods)))
        snapshot = replace(
            snapshot,
            growing_classes=self.caches.growing_classes(),
            claim_owner=owner if self.caches.get(LLM_SERVICES, Key(key.namespace, owner)) else "",
            node_lost=await self.lookups.node_lost(plan.node, backends),
            namespace_labels=await self.lookups.namespace_labels(key.namespace)
            if plan.serving.standby
            else {},
            images_pulled=await self.lookups.images_pulled(backends),
            failure=await self.lookups.engine_failure(backends),
            job_refusal=f"Job {key_of(job).name} can't create its Pod: {refusal(denial)[1]}"
            if job and denial
            else None,
            job_denial=denial,
            probe_facts=self.probes.facts(key),
            replica_removed=self.removals.last(key),
            volume_contested=await self._volume_contested(cached),
            download=None if replicas or follows_update else self._download(key, downloaders),
            update_download=self._download(key, updaters) if follows_update else None,
            replica_download=self._replica_download(key, replicas[0]) if replicas else None,
            # The gateways' notice of a replica's download has to be renewed.
            requeue_after=soonest(ask_again, snapshot.requeue_after, RENEW_SECONDS if replicas else None),
        )
        snapshot = await self.cache_nodes.add_to(snapshot)
        snapshot = await self.pod_waits.add_to(snapshot)
        snapshot = await self.update_fits.add_to(snapshot)
        snapshot = self.trials.add_to(snapshot)
        return await self.meter.add_to(await self.lost_nodes.add_to(snapshot))

    def frontend_from_caches(self, service: Object) -> FrontendSnapshot:
        """The cached facts about the frontend of a refused service."""
        key, now = key_of(service), self.now()
        ours = {ref: obj for ref, obj in self._cached_objects(key).items() if controlled_by(obj, service)}
        _, document = self.gateways.document(service)
        plan = plan_refused(service, ours, document, defaults=self.planner.defaults, now=now)
        status = stored_status(LLMServiceStatus, service)
        return self._snapshot(FrontendSnapshot, service, plan, status, now)

    async def complete_frontend(self, cached: FrontendSnapshot) -> FrontendSnapshot:
        """The snapshot with the facts that no cache holds. What can't be read counts as absent."""
        cached = self.trials.add_to(cached)
        if cached.plan.engine == UNKNOWN_ENGINE:
            # It gets no objects, so it does not move.
            return await self.meter.add_to(replace(cached, requeue_after=None))
        answers = await self._fetch(await self._uncached_refs(cached))
        found = {ref: answer for ref, answer in answers.items() if isinstance(answer, dict)}
        return await self.meter.add_to(self._with_gateways(cached, {**cached.objects, **found}))

    def _cached_objects(self, service: Key) -> dict[ObjectRef, Object]:
        named = ObjectNames(service=service.name, namespace=service.namespace)
        return {ref: obj for ref in named.all() if (obj := self.live.cached(ref)) is not None}

    def _snapshot(
        self, kind: type[S], service: Object, plan: FrontendPlan, status: LLMServiceStatus, now: datetime
    ) -> S:
        """The facts in the caches that every pass needs."""
        key, named, caches = key_of(service), plan.names, self.caches
        if bounds := caches.bounds(key.namespace):
            plan = replace(plan, pod_templates=replace(plan.pod_templates, bounds=bounds))
        objects = self._cached_objects(key)
        scaler_answers = any(
            endpoints["readyEndpoints"]
            and labels_of(endpoints).get(SLICE_SERVICE) == named.scaler_service.key.name
            and any(port.get("name") == names.GRPC_PORT_NAME for port in endpoints["ports"])
            for endpoints in caches.of_service(ENDPOINT_SLICES, key)
        )
        hpa_name = (objects.get(named.scaled_object, {}).get("status") or {}).get("hpaName")
        pods = caches.of_service(PODS, key)
        snapshot = kind(
            now=now,
            service=service,
            plan=plan,
            status=status,
            demand_token=new_demand_token(),
            objects=objects,
            pods=pods,
            hpa=caches.get(HPAS, Key(key.namespace, str(hpa_name or named.hpa_name))),
            keda_installed=not caches.reflectors[SCALED_OBJECTS].absent,
            scaler_answers=scaler_answers,
            storage_classes=caches.storage_classes(),
            own_keys_unreadable=self.key_files.are_unreadable(key, pods),
            membership=self.gateways.membership(service, status),
            turns=self.turns(key),
        )
        return self.stops.add_to(snapshot)

    def _with_gateways(self, cached: S, objects: Mapping[ObjectRef, Object]) -> S:
        """The snapshot with these objects, and with what its gateways have reported."""
        key, gateways = key_of(cached.service), operations_addresses(cached.gateway_pods)
        return replace(
            cached,
            objects=objects,
            activations=self.activations.listed(key),
            listed_services=self.activations.services(key),
            open_activations={ip: self.activations.in_progress(key, ip, port) for ip, port in gateways},
        )

    async def _uncached(self, cached: Snapshot) -> dict[ObjectRef, Object]:
        """What no cache holds: Secrets, and other people's objects under names that the service needs."""
        steps = await self._uncached_refs(cached)
        if cached.plan.shared_claim is not None:
            steps[cached.plan.shared_claim] = StepReason.CACHE
        steps |= dict.fromkeys(foreign_claims(cached), StepReason.CACHE)
        if downloading_plan(cached) and cached.plan.names.spare_job not in cached.objects:
            steps[cached.plan.names.spare_job] = StepReason.APPLY_PREWARM_JOB
        objects = {}
        for ref, answer in (await self._fetch(steps)).items():
            if isinstance(answer, dict):
                objects[ref] = answer
            elif answer is not None and not _left_to_garbage_collection(answer):
                raise answer
        return objects

    async def _uncached_refs(self, cached: FrontendSnapshot) -> dict[ObjectRef, StepReason]:
        """The objects to read by name, each with the step that a failed read stops."""
        plan, named = cached.plan, cached.plan.names
        skipped = set(cached.objects)
        if not cached.keda_installed or (named.backend in cached.objects and not cached.may_attach):
            skipped.add(named.scaled_object)  # checked in the first pass, and again before it is created
        skipped |= await self.survey.free(cached.service, named.all())
        steps = {ref: step for ref, step in plan.wanted().items() if ref not in skipped}
        if named.scaler in cached.objects:
            steps.setdefault(named.demand_secret, StepReason.DELETE_DEMAND_AUTHENTICATION)
        return steps

    async def _fetch(
        self, steps: Mapping[ObjectRef, StepReason]
    ) -> dict[ObjectRef, Object | BaseException | None]:
        answers = await asyncio.gather(*map(self.live.fetch, steps, steps.values()), return_exceptions=True)
        return dict(zip(steps, answers, strict=True))

    async def _volume_contested(self, cached: Snapshot) -> bool:
        """Whether a rollout's Pods are on several nodes and mount a claim that allows only one."""
        backend = backend_state(cached)
        pods = [
            pod for pod in cached.active_pods(names.LABEL_LLMSERVICE) if names.LABEL_RUNTIME in labels_of(pod)
        ]
        if (
            backend.deployment is None
            or not backend.rolling
            or len({node_of([pod]) for pod in pods} - {""}) < 2
        ):
            return False
        for volume in backend.deployment["spec"]["template"]["spec"].get("volumes") or ():
            if name := (volume.get("persistentVolumeClaim") or {}).get("claimName"):
                ref = ObjectRef(PVCS, Key(cached.plan.names.namespace, name))
                claim = self.live.cached(ref) or await self.live.fetch(ref, StepReason.APPLY_DEPLOYMENT)
                if claim and not MULTI_NODE_MODES.intersection(claim["spec"].get("accessModes") or ()):
                    return True
        return False

    def _replica_download(self, service: Key, pod: Object) -> Report | None:
        """Follow the agent in a replica's Pod, and return its last answer."""
        if ip_of(pod) and container_runs(pod, names.CONTAINER_PREWARM):
            return self.progress.follow(service, ip_of(pod), port=names.REPLICA_DOWNLOAD_PORT)
        self.progress.forget(service)
        return None

    def _download(self, service: Key, pods: Sequence[Object]) -> Report | None:
        """The last answer of the prewarm agent that runs in one of these Pods."""
        for pod in filter(ip_of, pods):
            if address_of(pod):
                return self.progress.follow(service, ip_of(pod))
            if container_runs(pod, names.CONTAINER_PULL_PROGRESS):
                return self.progress.follow(service, ip_of(pod), port=names.PULL_PROGRESS_PORT)
        self.progress.forget(service)
        return None


def _left_to_garbage_collection(error: BaseException) -> bool:
    """With one gateway the operator may not read Secrets, so an unused one stays until its service goes."""
    return (
        isinstance(error, StepFailed)
        and error.reason is StepReason.DELETE_DEMAND_AUTHENTICATION
        and isinstance(error.error, Forbidden)
    )
