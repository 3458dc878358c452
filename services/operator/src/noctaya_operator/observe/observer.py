"""Reads the facts of a pass, and decides nothing.

The caches are read at one moment. The intent then says which other facts matter, and those are read from the
API server. A service at rest with one gateway and its own cache costs no request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, fields
from datetime import datetime
from typing import Any, NamedTuple

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.turn_limits import RENEW_SECONDS
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_operator.cluster.conditions import stored_status
from noctaya_operator.cluster.crashes import failed_to_start
from noctaya_operator.facts.facts import CacheFacts, Facts, FrontendFacts, NodeList, without_failed_update
from noctaya_operator.facts.objects import ServiceObjects
from noctaya_operator.facts.replica_download import downloading_pods, replica_downloads
from noctaya_operator.facts.suspects import accused_pods
from noctaya_operator.intent.intent import Intent
from noctaya_operator.intent.repair import avoids_node, replaced_pod
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.errors import Forbidden
from noctaya_operator.kube.objects import Key, Object, key_of, labels_of
from noctaya_operator.kube.pods import active, address_of, container_runs, ip_of, node_of
from noctaya_operator.kube.resources import ENDPOINT_SLICES, HPAS, PODS, PVCS
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.observe.activation_poller import ActivationPoller
from noctaya_operator.observe.cache_census import CacheCensus
from noctaya_operator.observe.cache_nodes import CacheNodes
from noctaya_operator.observe.caches import Caches, Removals
from noctaya_operator.observe.claim_templates import ClaimTemplates
from noctaya_operator.observe.keda_operator import KedaOperator
from noctaya_operator.observe.key_files import OwnKeyFiles
from noctaya_operator.observe.live_objects import LiveObjects
from noctaya_operator.observe.lookups import Lookups
from noctaya_operator.observe.lost_nodes import LostNodes
from noctaya_operator.observe.meter import Meter
from noctaya_operator.observe.name_survey import NameSurvey
from noctaya_operator.observe.pod_waits import PodWaits
from noctaya_operator.observe.probe_poller import ProbePoller
from noctaya_operator.observe.progress_poller import ProgressPoller
from noctaya_operator.observe.read_cache import Rechecks
from noctaya_operator.observe.shared_gateways import SharedGateways
from noctaya_operator.observe.update_fits import UpdateFits
from noctaya_operator.older_words import with_newer_fields
from noctaya_operator.ownership import service_of_weights
from noctaya_operator.plan.copy_record import NUMBERS, copy_limit, stored_copies
from noctaya_operator.plan.download import JobState, Report, job_state
from noctaya_operator.plan.error import StepFailed
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.refused import UNKNOWN_ENGINE
from noctaya_operator.plan.revision import changing_names, foreign_claims
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.plan.turns import TurnOrders
from noctaya_operator.render.demand_auth import new_demand_token
from noctaya_operator.watched import Watched, operations_addresses, pods_of, soonest

SLICE_SERVICE = "kubernetes.io/service-name"
"""Label of an EndpointSlice that names its Service."""

MULTI_NODE_MODES = frozenset({"ReadWriteMany", "ReadOnlyMany"})


class _AgentAnswer(NamedTuple):
    in_job: Report | None = None
    in_replica: Report | None = None
    in_update: Report | None = None


@dataclass(frozen=True, kw_only=True)
class Observer:
    """The sources of the facts."""

    caches: Caches
    live: LiveObjects
    claim_templates: ClaimTemplates
    lookups: Lookups
    lost_nodes: LostNodes
    cache_nodes: CacheNodes
    census: CacheCensus
    pod_waits: PodWaits
    update_fits: UpdateFits
    removals: Removals
    keda: KedaOperator
    survey: NameSurvey
    progress: ProgressPoller
    activations: ActivationPoller
    probes: ProbePoller
    key_files: OwnKeyFiles
    gateways: SharedGateways
    meter: Meter
    now: Callable[[], datetime]

    def watched(self, service: Object) -> Watched:
        """Read the caches, all at one moment."""
        key = key_of(service)
        caches = self.caches
        named = ObjectNames(service=key.name, namespace=key.namespace)
        status = with_newer_fields(stored_status(LLMServiceStatus, service))
        objects = {ref: obj for ref in named.all() if (obj := self.live.cached(ref)) is not None}
        copies = stored_copies(named, objects)
        if copies is not None or copy_limit(service) > 1:
            objects |= {ref: obj for ref in map(named.claim_of, NUMBERS) if (obj := self.live.cached(ref))}
        scaler_answers = any(
            endpoints["readyEndpoints"]
            and labels_of(endpoints).get(SLICE_SERVICE) == named.scaler_service.key.name
            and any(port.get("name") == names.GRPC_PORT_NAME for port in endpoints["ports"])
            for endpoints in caches.of_service(ENDPOINT_SLICES, key)
        )
        hpa_name = (objects.get(named.scaled_object, {}).get("status") or {}).get("hpaName")
        pods = caches.of_service(PODS, key)
        now = self.now()
        return Watched(
            now=now,
            service=service,
            status=status,
            objects=objects,
            pods=pods,
            copies=copies,
            hpa=caches.get(HPAS, Key(key.namespace, str(hpa_name or named.hpa_name))),
            keda_installed=not caches.reflectors[SCALED_OBJECTS].absent,
            keda_outage=self.keda.outage,
            scaler_answers=scaler_answers,
            storage_classes=caches.storage_classes(),
            own_keys_unreadable=self.key_files.are_unreadable(key, pods),
            bounds=caches.bounds(key.namespace),
            membership=self.gateways.membership(service, status, now),
        )

    async def is_namespace_deleted(self, watched: Watched) -> bool:
        """Tell whether a deletion of its namespace has left only stopping gateways of a service."""
        if not watched.has_only_stopping_gateways:
            return False
        return await self.lookups.is_namespace_deleted(watched.names.namespace)

    async def facts(self, watched: Watched, intent: Intent[ServicePlan], turns: TurnOrders) -> Facts:
        """Read all that the intended revision depends on. Raises StepFailed when a read is refused."""
        key = key_of(watched.service)
        plan = intent.plan
        lookups = self.lookups
        rechecks: Rechecks = []
        claimed = changing_names(intent.update) | {variant.name for variant in plan.service.spec.variants}
        taken_names = self.gateways.taken_names(watched.membership, key, claimed)
        service = await self._objects(watched, intent)
        if not watched.keda_installed:
            return Facts(**_values(service), demand_token="")  # nothing is written, so no more is read

        denial = await lookups.job_denial(service, rechecks)
        of_gateways = self._of_gateways(watched)
        whole_devices = await self.claim_templates.whole_devices(service)
        namespace_labels = await lookups.namespace_labels(key.namespace) if plan.serving.standby else {}
        images_pulled = await lookups.images_pulled(service.backend_pods)
        failure = await lookups.engine_failure(service.backend_pods)
        probe = self.probes.facts(key)
        volume_contested = await self._volume_contested(service)
        of_agent = self._of_agent(service, rechecks)
        cache = await self.cache_nodes.read(service, rechecks)
        placing = await self.pod_waits.read(service, rechecks, turns=turns, cache=cache, denial=denial)
        unready = await self.lost_nodes.unready(service, rechecks)
        may_move = any(unready.values()) or any(map(failed_to_start, service.backend_pods))
        usage = await self.meter.read(service, plan.placement.gateway, rechecks)
        update_fit = await self.update_fits.read(service, placing.wait, usage.nodes)
        accused = accused_pods(service, usage.health or ())
        engine_logs = await lookups.engine_logs(accused, replaced_pod(service))
        needs_nodes = may_move or accused or (placing.wait and avoids_node(service))
        other_nodes = await self.lost_nodes.others(service) if needs_nodes else NodeList()
        copy_places = await self.cache_nodes.of_copies(service)
        owner = service_of_weights(service.objects.get(plan.shared_claim, {})) if plan.shared_claim else ""
        # This comes after the last await, so it includes what all other passes have decided.
        cached_models = self.census.count(service.now, besides=key) if _places_job(service, cache) else None
        return Facts(
            **_values(service),
            **of_gateways,
            demand_token=new_demand_token(),
            turn_orders=turns,
            taken_names=taken_names,
            usage=usage,
            placing=placing,
            failure=failure,
            probe=probe,
            update_fit=update_fit,
            unready_nodes=unready,
            other_nodes=other_nodes,
            engine_logs=engine_logs,
            namespace_labels=namespace_labels,
            whole_devices=whole_devices,
            replica_removed=self.removals.last(key),
            images_pulled=images_pulled,
            cache=cache,
            directory_node=self.census.directory_node(service),
            cached_models=cached_models or {},
            copy_places=copy_places,
            growing_classes=self.caches.growing_classes(),
            claim_owner=owner if self.caches.get(LLM_SERVICES, Key(key.namespace, owner)) else "",
            volume_contested=volume_contested,
            download=of_agent.in_job,
            update_download=of_agent.in_update,
            replica_downloads=list(replica_downloads(service, of_agent.in_replica)),
            job_denial=denial,
            requeue_after=soonest(intent.move.requeue_after, turns.requeue_after, *rechecks),
        )

    async def frontend_facts(
        self, watched: Watched, intent: Intent[FrontendPlan], turns: TurnOrders
    ) -> FrontendFacts:
        """Read what the frontend of a refused service depends on. What can't be read counts as absent."""
        plan = intent.plan
        rechecks: Rechecks = []
        values = _values(watched)
        next_step_in = None
        if plan.engine != UNKNOWN_ENGINE:  # otherwise it gets no objects, and so does not move
            answers = await self._fetch(await self._uncached_refs(watched, plan))
            found = {ref: answer for ref, answer in answers.items() if isinstance(answer, dict)}
            values |= {"objects": {**watched.objects, **found}, **self._of_gateways(watched)}
            next_step_in = soonest(intent.move.requeue_after, turns.requeue_after)
        usage = await self.meter.read(watched, plan.placement.gateway, rechecks)
        accused = accused_pods(watched, usage.health or ())
        return FrontendFacts(
            **values,
            plan=plan,
            demand_token=new_demand_token(),
            turn_orders=turns,
            usage=usage,
            engine_logs=await self.lookups.engine_logs(accused, replaced_pod(watched)),
            requeue_after=soonest(next_step_in, *rechecks),
        )

    def forget(self, service: Key) -> None:
        """Stop following a service that is gone."""
        for source in (
            self.meter,
            self.census,
            self.key_files,
            self.probes,
            self.progress,
            self.activations,
            self.gateways,
        ):
            source.forget(service)

    async def _objects(self, watched: Watched, intent: Intent[ServicePlan]) -> ServiceObjects:
        uncached = await self._uncached(watched, intent) if watched.keda_installed else {}
        values = _values(watched)
        values["objects"] = {**watched.objects, **uncached}
        values["status"] = without_failed_update(watched.status, intent.update)
        return ServiceObjects(**values, plan=intent.plan, update=intent.update)

    def _of_gateways(self, watched: Watched) -> dict[str, Any]:
        """Collect the fields of the facts that the gateways have reported."""
        key = key_of(watched.service)
        gateways = operations_addresses(watched.gateway_pods)
        return {
            "activations": self.activations.listed(key),
            "listed_services": self.activations.services(key),
            "open_activations": {ip: self.activations.in_progress(key, ip, port) for ip, port in gateways},
        }

    async def _uncached(self, watched: Watched, intent: Intent[ServicePlan]) -> dict[ObjectRef, Object]:
        """Read claim templates, Secrets, and other people's objects under names that the service needs."""
        plan = intent.plan
        objects = await self.claim_templates.of_service(watched, plan.device_claim)
        steps = await self._uncached_refs(watched, plan, known=objects)
        if plan.shared_claim is not None:
            steps[plan.shared_claim] = StepReason.CACHE
        steps |= dict.fromkeys(foreign_claims(intent.update), StepReason.CACHE)
        is_downloading = intent.update and intent.update.status.state is UpdateState.DOWNLOADING
        if is_downloading and plan.names.spare_job not in watched.objects:
            steps[plan.names.spare_job] = StepReason.APPLY_PREWARM_JOB
        for ref, answer in (await self._fetch(steps)).items():
            if isinstance(answer, dict):
                objects[ref] = answer
            elif answer is not None and not _left_to_garbage_collection(answer):
                raise answer
        return objects

    async def _uncached_refs(
        self, watched: Watched, plan: FrontendPlan, known: Iterable[ObjectRef] = ()
    ) -> dict[ObjectRef, StepReason]:
        """The objects to read by name, each with the step that a failed read stops."""
        named = plan.names
        skipped = {*watched.objects, *known}
        if not watched.keda_installed or (named.backend in watched.objects and not watched.may_attach(plan)):
            skipped.add(named.scaled_object)  # checked in the first pass, and again before it is created
        skipped |= await self.survey.free(watched.service, named.all())
        steps = {ref: step for ref, step in plan.wanted().items() if ref not in skipped}
        if named.scaler in watched.objects:
            steps.setdefault(named.demand_secret, StepReason.DELETE_DEMAND_AUTHENTICATION)
        return steps

    async def _fetch(
        self, steps: Mapping[ObjectRef, StepReason]
    ) -> dict[ObjectRef, Object | BaseException | None]:
        answers = await asyncio.gather(*map(self.live.fetch, steps, steps.values()), return_exceptions=True)
        return dict(zip(steps, answers, strict=True))

    async def _volume_contested(self, service: ServiceObjects) -> bool:
        """Whether a rollout's Pods are on several nodes and mount a claim that allows only one."""
        nodes = {node_of([pod]) for pod in filter(active, service.engines)} - {""}
        if not service.backend.rolling or len(nodes) < 2:
            return False
        for name in service.backend.claim_names:
            ref = ObjectRef(PVCS, Key(service.names.namespace, name))
            claim = self.live.cached(ref) or await self.live.fetch(ref, StepReason.APPLY_DEPLOYMENT)
            if claim and not MULTI_NODE_MODES.intersection(claim["spec"].get("accessModes") or ()):
                return True
        return False

    def _of_agent(self, service: ServiceObjects, rechecks: Rechecks) -> _AgentAnswer:
        """Follow one prewarm agent. The download that requests wait for goes first."""
        key = key_of(service.service)
        if job_state(service.job) is JobState.RUNNING and any(map(active, service.job_pods)):
            return _AgentAnswer(in_job=self._download(key, service.job_pods))
        if replicas := downloading_pods(service):
            rechecks.append(RENEW_SECONDS)  # the gateways' notice of this download has to be renewed
            return _AgentAnswer(in_replica=self._replica_download(key, replicas[0]))
        job = service.objects.get(service.plan.names.spare_job) if service.downloading_plan else None
        return _AgentAnswer(in_update=self._download(key, pods_of(job, service.pods)))

    def _replica_download(self, service: Key, pod: Object) -> Report | None:
        """Follow the agent in a replica's Pod, and return its last answer."""
        if ip_of(pod) and container_runs(pod, names.CONTAINER_PREWARM):
            return self.progress.follow(service, ip_of(pod), port=names.REPLICA_DOWNLOAD_PORT)
        self.progress.forget(service)
        return None

    def _download(self, service: Key, pods: Sequence[Object]) -> Report | None:
        """The last answer of the prewarm agent that runs in one of these Pods."""
        for pod in filter(ip_of, filter(active, pods)):
            if address_of(pod):
                return self.progress.follow(service, ip_of(pod))
            if container_runs(pod, names.CONTAINER_PULL_PROGRESS):
                return self.progress.follow(service, ip_of(pod), port=names.PULL_PROGRESS_PORT)
        self.progress.forget(service)
        return None


def _places_job(service: ServiceObjects, cache: CacheFacts) -> bool:
    """Tell whether the pass may create a Job that ties a cache to a node."""
    lists = (None if service.job else cache.for_download, cache.for_update, cache.for_adapters)
    return any(listed and len(listed.nodes) > 1 and not listed.volumes for listed in lists)


def _values(watched: Watched) -> dict[str, Any]:
    return {each.name: getattr(watched, each.name) for each in fields(watched)}


def _left_to_garbage_collection(error: BaseException) -> bool:
    """With one gateway the operator may not read Secrets, so an unused one stays until its service goes."""
    return (
        isinstance(error, StepFailed)
        and error.reason is StepReason.DELETE_DEMAND_AUTHENTICATION
        and isinstance(error.error, Forbidden)
    )
