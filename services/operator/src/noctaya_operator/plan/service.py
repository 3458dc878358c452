"""Everything that is decided about one service, once, before anything is rendered or written.

`plan_service` is pure and raises `PlanError` for whatever can't work, in the order of the step reasons of the
contract; so renderers never fail, and a service that can't be rendered as a whole changes nothing in the
cluster.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from noctaya_api.conditions import StepReason
from noctaya_api.engine.plan import EnginePlan, EnginePlanError, plan_engine
from noctaya_api.engine.storage import cluster_storage
from noctaya_api.model_source import ModelSource, ModelSourceError
from noctaya_api.pod_template.engine import PodTemplateError, engine_layers
from noctaya_api.runtime_selection import RuntimeSelectionError, select_runtime
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import Scaling, ScalingMetric

from noctaya_operator.defaults import Defaults
from noctaya_operator.gateways.move import UNPLACED, Placement, Way
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import PVCS
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.plan.accelerators import check_vendor, plan_devices
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.override import NO_OVERRIDE, Override
from noctaya_operator.plan.pod_templates import PodTemplates
from noctaya_operator.weights.cache import Cache, check_strategy, plan_cache
from noctaya_operator.weights.plan import (
    NO_PRECEDENT,
    Precedent,
    Prewarm,
    check_token,
    engine_reads,
    is_required,
    plan_prewarm,
    way_of,
)

__all__ = ["Obsolete", "PlanError", "ServicePlan", "plan_service"]


class Obsolete(NamedTuple):
    """An object this plan has no use for: to be deleted if it is there and controlled by the service."""

    ref: ObjectRef
    step: StepReason


@dataclass(frozen=True, kw_only=True)
class ServicePlan:
    """One service, decided."""

    service: LLMService
    runtime: InferenceRuntime
    source: ModelSource
    names: ObjectNames
    defaults: Defaults
    pod_templates: PodTemplates
    devices: Mapping[str, str]
    """The accelerator limit of one replica."""
    serving: EnginePlan
    cache: Cache | None
    prewarm: Prewarm | None
    override: Override
    node: str
    """Node whose directory holds the weights; empty when they can be had everywhere, or are nowhere yet."""
    placement: Placement = UNPLACED
    """Who serves the clients; a gateway of the service's own unless an LLMGateway selects it."""

    @property
    def aggregated(self) -> bool:
        """Whether several gateways report to an aggregate scaler."""
        return self.defaults.gateways > 1

    @property
    def scaling(self) -> Scaling:
        """`spec.scaling` of the service."""
        return self.service.spec.scaling

    @property
    def min_replicas(self) -> int:
        """`scaling.min`, or more while the annotation `keep` asks for more."""
        keep, scaling = self.override.keep, self.scaling
        return scaling.min if keep is None else max(scaling.min, min(keep.replicas, scaling.max))

    @property
    def cooldown_seconds(self) -> int:
        """`scaling.scaleDownStabilization` in whole seconds."""
        return self.scaling.scale_down_stabilization.nanoseconds // 1_000_000_000

    @property
    def kept_on_one_node(self) -> bool:
        """Whether replicas must share a node, because the cache can't be mounted on a second one."""
        return self.cache is not None and self.cache.one_node and self.scaling.max > 1

    @property
    def notes(self) -> tuple[str, ...]:
        """What works but may surprise, for the service's conditions."""
        found: list[str] = []
        if self.kept_on_one_node:
            found.append(
                f"up to {self.scaling.max} replicas share the claim {self.names.cache_claim.key.name}, "
                "which one node at a time can mount, so all of them run on that node; set cache.strategy to "
                "SharedPVC, HostPath or None to spread them"
            )
        found += self.serving.notes
        if self.node and self.scaling.max > 1:
            found.append(
                f"the weights are in a directory of node {self.node}, so all replicas run there; set "
                "cache.strategy to SharedPVC to spread them"
            )
        source = self.service.spec.model.source
        if source is not None and source.files is not None and self.prewarm is None:
            found.append("model.source.files is only used when weights are prewarmed; set cache.prewarm")
        return (*found, *self.placement.notes(self.service))

    @property
    def shared_claim(self) -> ObjectRef | None:
        """The claim that `cache.claimName` names."""
        if self.cache is None or not self.cache.shared:
            return None
        return ObjectRef(resource=PVCS, key=Key(self.names.namespace, self.cache.claim_name))

    def wanted(self) -> dict[ObjectRef, StepReason]:
        """The objects this plan renders, in apply order, each with the step that writes it."""
        names, aggregated, move = self.names, self.aggregated, self.placement.step
        own_claim = self.cache is not None and self.cache.access_mode is not None
        objects = (
            (names.scaled_object, StepReason.APPLY_SCALED_OBJECT, True),
            (names.demand_secret, StepReason.APPLY_DEMAND_AUTHENTICATION, aggregated and move.own_scaler),
            (names.cache_claim, StepReason.APPLY_CACHE_PVC, own_claim),
            (names.prewarm_job, StepReason.APPLY_PREWARM_JOB, self.prewarm is not None),
            (names.backend, StepReason.APPLY_DEPLOYMENT, True),
            (names.backend_service, StepReason.APPLY_BACKEND_SERVICE, True),
            (names.backend_pods, StepReason.APPLY_BACKEND_SERVICE, True),
            (names.gateway, StepReason.APPLY_GATEWAY, move.own_gateway),
            (names.public_service, StepReason.APPLY_GATEWAY_SERVICE, move.way is not Way.NOWHERE),
            (names.gateway_pdb, StepReason.APPLY_GATEWAY_PDB, aggregated and move.own_gateway),
            (names.scaler, StepReason.APPLY_GATEWAY_SCALER, aggregated and move.own_scaler),
            (names.scaler_service, StepReason.APPLY_GATEWAY_SCALER_SERVICE, move.own_scaler),
        )
        return {ref: step for ref, step, wanted in objects if wanted}

    def obsolete(self) -> Iterator[Obsolete]:
        """What a former plan may have left, in the order to delete it, after everything is applied.

        The cache claim is never among it: weights are data, and go only with the service itself.
        """
        names, move = self.names, self.placement.step
        budget = Obsolete(names.gateway_pdb, StepReason.DELETE_GATEWAY_PDB)
        scaler = Obsolete(names.scaler, StepReason.DELETE_GATEWAY_SCALER)
        secret = Obsolete(names.demand_secret, StepReason.DELETE_DEMAND_AUTHENTICATION)
        if not move.own_gateway:
            yield from (Obsolete(names.gateway, StepReason.DELETE_GATEWAY), budget)
        if not move.own_scaler:
            service = Obsolete(names.scaler_service, StepReason.DELETE_GATEWAY_SCALER_SERVICE)
            yield from (scaler, service, secret)
        if not self.aggregated:
            yield from (budget, scaler, secret)
        if self.prewarm is None:
            yield Obsolete(names.prewarm_job, StepReason.DELETE_PREWARM_JOB)


def plan_service(
    service: LLMService,
    *,
    runtimes: Iterable[InferenceRuntime],
    defaults: Defaults,
    precedent: Precedent = NO_PRECEDENT,
    override: Override = NO_OVERRIDE,
) -> ServicePlan:
    """The plan of one service. Raises PlanError with the step that refuses and what to change."""
    try:
        runtime = select_runtime(service, runtimes)
    except RuntimeSelectionError as error:
        raise PlanError(StepReason.RUNTIME_RESOLUTION, str(error)) from error
    check_vendor(runtime)
    source = _source(service, precedent)
    if service.spec.scaling.metric is ScalingMetric.KV_CACHE_UTIL:
        message = "scaling.metric kvCacheUtil is reserved for a later version; use queueDepth"
        raise PlanError(StepReason.SCALED_OBJECT, message)
    devices = plan_devices(service, runtime)
    check_strategy(service, runtime)
    _not_blank("gateway", defaults.images.gateway, StepReason.GATEWAY_CONFIG)
    if defaults.gateways > 1:
        _not_blank("aggregate scaler", defaults.images.aggregate_scaler, StepReason.GATEWAY_CONFIG)
    way = way_of(service, source, precedent)
    reads = engine_reads(way, required=is_required(service, source), precedent=precedent)
    storage = cluster_storage(service, runtime, source, use_prewarmed=reads)
    try:
        serving = plan_engine(service, runtime, source, storage)
    except EnginePlanError as error:
        raise PlanError(StepReason.RENDER, str(error)) from error
    prewarm = None
    if way is not None:
        prewarm = plan_prewarm(service, source, serving, way=way, precedent=precedent)
    else:
        check_token(service, source)
    cache = plan_cache(service, read_only=storage.read_only)
    if prewarm is not None:
        _not_blank("prewarm", defaults.images.prewarm, StepReason.PREWARM)
        if prewarm.staged:
            _not_blank("oras", defaults.images.oras, StepReason.PREWARM)
    grace = serving.drain.grace if serving.drain else 0
    try:
        layers = engine_layers(service, runtime, drain_grace=grace, allow=defaults.pod_templates.allow)
    except PodTemplateError as error:
        raise PlanError(StepReason.POD_TEMPLATE, str(error)) from error
    return ServicePlan(
        service=service,
        runtime=runtime,
        source=source,
        names=ObjectNames(service=service.name, namespace=service.namespace),
        defaults=defaults,
        pod_templates=replace(defaults.pod_templates, engine=layers),
        devices=devices,
        serving=serving,
        cache=cache,
        prewarm=prewarm,
        override=override,
        node=precedent.node if reads and cache is not None and cache.host_path else "",
    )


def _source(service: LLMService, precedent: Precedent) -> ModelSource:
    given = service.spec.model.source
    if given is None:
        raise PlanError(
            StepReason.MODEL_RESOLUTION,
            "model.catalogRef is reserved for a later version; name the model by model.source.uri",
        )
    try:
        source = given.parsed()
        return source.pinned(precedent.digest) if source.tag and precedent.digest else source
    except ModelSourceError as error:
        raise PlanError(StepReason.MODEL_RESOLUTION, str(error)) from error


def _not_blank(name: str, image: str, reason: StepReason) -> None:
    if not image.strip():
        raise PlanError(reason, f"the operator was started with a blank {name} image")
