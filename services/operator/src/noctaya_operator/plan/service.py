"""Everything that is decided about one service, once, before anything is rendered or written.

`plan_service` is pure and raises `PlanError` for whatever can't work, in the order of the step reasons of the
contract; so renderers never fail, and a service that can't be rendered as a whole changes neither its Pod
template nor its weights. Its frontend goes on by `plan.refused`.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from noctaya_api.conditions import StepReason
from noctaya_api.model_source import ModelSource, ModelSourceError
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import ScalingMetric
from noctaya_core.cluster.sharing import fraction_limits
from noctaya_core.engine.described import description_warnings
from noctaya_core.engine.plan import EnginePlan, EnginePlanError, plan_engine
from noctaya_core.engine.storage import cluster_storage
from noctaya_core.pod_template.engine import PodTemplateError, engine_layers
from noctaya_core.runtime_selection import RuntimeSelectionError, select_runtime
from noctaya_core.scaling.override import Override
from noctaya_core.standby.plan import standby_problems

from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import PVCS
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.plan.accelerators import DeviceClaim, check_vendor, plan_device_claim, plan_devices
from noctaya_operator.plan.adapter_record import NO_RECORD, AdapterRecord
from noctaya_operator.plan.adapters import AdapterPlan, plan_adapters, shared_cache
from noctaya_operator.plan.allowed_metadata import with_allowed_metadata
from noctaya_operator.plan.cache import Cache, Consent, check_strategy, plan_cache
from noctaya_operator.plan.error import MAX_PROBLEMS, PlanError
from noctaya_operator.plan.frontend import (
    MAX_LIST_BYTES,
    NO_OVERRIDE,
    WITHOUT_VARIANTS,
    EngineInterface,
    FrontendPlan,
    Obsolete,
    too_long,
)
from noctaya_operator.plan.keys import key_problems, keys_in_force
from noctaya_operator.plan.prewarm import (
    DEFAULT_TIMEOUT,
    NO_PRECEDENT,
    DownloadSite,
    Precedent,
    Prewarm,
    check_token,
    engine_reads,
    is_required,
    plan_prewarm,
    way_of,
)


@dataclass(frozen=True, kw_only=True)
class ServicePlan(FrontendPlan):
    """The whole service: its frontend, its engine and its weights."""

    runtime: InferenceRuntime
    source: ModelSource
    devices: Mapping[str, str]
    """The accelerator limit of one replica."""
    fraction_limits: Mapping[str, str]
    """Its limits for a part of each of them."""
    device_claim: DeviceClaim | None
    serving: EnginePlan
    cache: Cache | None
    consent: Consent
    """As the spec gives it; `intent.consent` adds what the cluster shows."""
    prewarm: Prewarm | None
    node: str
    """Node whose directory holds the weights; empty when they can be had everywhere, or are nowhere yet."""
    download_site: DownloadSite | None = None
    """Set by the decision, which knows the nodes. None leaves the download to the runtime's placement."""
    avoided_node: str = ""
    """Set by a repair: the node on which the engine has failed to start."""
    avoided_labels: Mapping[str, str] | None = None
    """The labels by which that node is avoided; None to avoid it by its name."""
    adapters: AdapterPlan | None = None

    @property
    def launch_id(self) -> str:
        """Identifies the adapters that replicas start with; empty for none."""
        return self.adapters.launch.id if self.adapters and self.adapters.launch else ""

    @property
    def awaits_adapters(self) -> bool:
        """Whether an adapter's first check may still change that."""
        return self.adapters is not None and not self.adapters.is_settled

    @property
    def has_local_claim(self) -> bool:
        """Whether its strategy is NodeLocalPVC."""
        return self.cache is not None and self.cache.one_node

    @property
    def kept_on_one_node(self) -> bool:
        """Whether replicas must share a node, because the cache can't be mounted on a second one."""
        return self.has_local_claim and self.scaling.max > 1

    @property
    def replicas_download(self) -> bool:
        """Whether each replica downloads the weights in its own Pod."""
        return self.prewarm is not None and self.prewarm.per_replica

    @property
    def engine_downloads(self) -> bool:
        """Whether the engine asks the hub itself, so that only it knows the commit and the files."""
        return self.source.is_hub and not (self.prewarm and self.prewarm.engine_reads)

    @property
    def download_seconds(self) -> int:
        """The time that the agent gives a download."""
        timeout = self.service.spec.cache.prewarm_timeout
        return math.ceil(timeout.seconds) if timeout is not None else DEFAULT_TIMEOUT

    @property
    def unpinned(self) -> bool:
        """Whether the engine's Pod needs a digest or revision that no Job has reported yet."""
        if self.prewarm is not None and self.prewarm.per_replica and not self.prewarm.staged:
            return not self.prewarm.revision
        return bool(self.source.tag)

    @property
    def notes(self) -> tuple[str, ...]:
        """What works but may surprise, for the service's conditions."""
        found: list[str] = []
        if self.kept_on_one_node:
            found.append(
                f"up to {self.scaling.max} replicas share the claim {self.names.cache_claim.key.name}, "
                "which one node at a time can mount, so all of them run on that node; set cache.strategy to "
                "PerReplica or SharedPVC to spread them"
            )
        found += self.serving.notes
        if self.node and self.scaling.max > 1:
            found.append(
                f"the weights are in a directory of node {self.node}, so all replicas run there; set "
                "cache.strategy to PerReplica or SharedPVC to spread them"
            )
        source = self.service.spec.model.source
        if source is not None and source.files is not None and self.prewarm is None:
            found.append("model.source.files is only used when weights are prewarmed; set cache.prewarm")
        if self.service.spec.cache.replace and self.cache is not None and self.engine_downloads:
            found.append(
                "weights that the engine downloads itself are never deleted, even with cache.replace; "
                "only those of cache.prewarm are"
            )
        return (*found, *description_warnings(self.service), *self.placement.notes(self.service))

    @property
    def shared_claim(self) -> ObjectRef | None:
        """The claim that `cache.claimName` names."""
        if self.cache is None or not self.cache.shared:
            return None
        return ObjectRef(resource=PVCS, key=Key(self.names.namespace, self.cache.claim_name))

    def at_commit(self, commit: str) -> ServicePlan:
        """Make the plan whose download asks for this commit first. PerReplica has its own pin."""
        if self.prewarm is None or self.prewarm.per_replica:
            return self
        return replace(self, prewarm=replace(self.prewarm, served_revision=commit))

    def at_copy(self, number: int) -> ServicePlan:
        """Make the plan that mounts this copy of the cache, if its strategy has copies."""
        if self.cache is None or not self.cache.one_node:
            return self
        names = replace(self.names, copy=number)
        return replace(self, names=names, cache=replace(self.cache, claim_name=names.cache_claim.key.name))

    def _engine_objects(self) -> dict[ObjectRef, StepReason]:
        names, own_claim = self.names, self.cache is not None and self.cache.access_mode is not None
        objects = (
            (names.adapter_record, StepReason.APPLY_ADAPTERS, self.adapters is not None),
            (names.cache_claim, StepReason.APPLY_CACHE_PVC, own_claim),
            (names.prewarm_job, StepReason.APPLY_PREWARM_JOB, self.prewarm is not None),
            (names.backend, StepReason.APPLY_DEPLOYMENT, True),
            (names.backend_service, StepReason.APPLY_BACKEND_SERVICE, True),
            (names.backend_pods, StepReason.APPLY_BACKEND_SERVICE, True),
        )
        template = {self.device_claim.template: StepReason.DEVICE_CLAIM} if self.device_claim else {}
        return template | {ref: step for ref, step, wanted in objects if wanted}

    def obsolete(self) -> Iterator[Obsolete]:
        """Also a prewarm Job. Never the cache claim: weights are data, and go only with the service."""
        yield from super().obsolete()
        if self.adapters is None:
            yield Obsolete(self.names.adapter_record, StepReason.APPLY_ADAPTERS)
        if self.prewarm is None:
            yield Obsolete(self.names.prewarm_job, StepReason.DELETE_PREWARM_JOB)


def plan_service(
    service: LLMService,
    *,
    runtimes: Iterable[InferenceRuntime],
    defaults: Defaults,
    precedent: Precedent = NO_PRECEDENT,
    override: Override = NO_OVERRIDE,
    adapter_record: AdapterRecord = NO_RECORD,
    remembered_launch: str | None = None,
) -> ServicePlan:
    """The plan of one service. Raises PlanError with the step that refuses and what to change."""
    service = with_allowed_metadata(service, defaults.allowed_metadata_keys)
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
    if problems := key_problems(service):
        raise PlanError(StepReason.GATEWAY_CONFIG, problems)
    _check_variants(service, defaults.images.gateway)
    way = way_of(service, source, precedent)
    reads = engine_reads(way, required=is_required(service, source), precedent=precedent)
    storage = cluster_storage(service, runtime, source, use_prewarmed=reads)
    try:
        serving = plan_engine(service, runtime, source, storage, ipv6=defaults.ipv6)
    except EnginePlanError as error:
        raise PlanError(StepReason.RENDER, str(error)) from error
    _check_lists(service, runtime, serving)
    prewarm = None
    if way is not None:
        prewarm = plan_prewarm(service, source, serving, way=way, precedent=precedent)
    else:
        check_token(service, source)
    cache = plan_cache(service, read_only=storage.read_only)
    grace = serving.drain.grace if serving.drain else 0
    try:
        layers = engine_layers(service, runtime, drain_grace=grace, allow=defaults.pod_templates.allow)
    except PodTemplateError as error:
        raise PlanError(StepReason.POD_TEMPLATE, str(error)) from error
    _check_standby(service, runtime)
    adapters = plan_adapters(
        service,
        runtime.spec.family,
        serving.adapter_support,
        engine=(runtime.spec.container.image, *serving.command, *serving.args),
        cache=shared_cache(cache, source, is_prewarmed=reads),
        record=adapter_record,
        remembered=remembered_launch,
    )
    if adapters is not None:
        serving = plan_engine(
            service, runtime, source, storage, ipv6=defaults.ipv6, adapters=adapters.for_engine
        )
    own_names = ObjectNames(service=service.name, namespace=service.namespace)
    return ServicePlan(
        service=service,
        runtime=runtime,
        source=source,
        names=own_names,
        defaults=defaults,
        pod_templates=replace(defaults.pod_templates, engine=layers),
        devices=devices,
        fraction_limits=fraction_limits(service, runtime),
        device_claim=plan_device_claim(service, runtime),
        serving=serving,
        cache=cache,
        consent=Consent.of(service),
        prewarm=prewarm,
        adapters=adapters,
        override=override,
        engine=EngineInterface.planned(own_names, runtime, serving, service),
        keys=keys_in_force(service),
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


def _check_lists(service: LLMService, runtime: InferenceRuntime, serving: EnginePlan) -> None:
    cors = service.spec.endpoint.cors
    lists = {
        "endpoint.cors.origins": cors.origins if cors else (),
        "the runtime's wakePaths": runtime.spec.wake_paths,
        "the runtime's allowedAdminPaths": runtime.spec.allowed_admin_paths,
        "the names that the engine serves": serving.models,
    }
    for name, texts in lists.items():
        if too_long(texts):
            raise PlanError(StepReason.GATEWAY_CONFIG, f"{name} take more than {MAX_LIST_BYTES // 1024} KiB")


def _check_variants(service: LLMService, image: str) -> None:
    if service.spec.variants and WITHOUT_VARIANTS.search(image):
        raise PlanError(StepReason.GATEWAY_CONFIG, f"variants need a gateway of 0.11 or later, not {image}")


def _check_standby(service: LLMService, runtime: InferenceRuntime) -> None:
    owners = {True: f"InferenceRuntime {runtime.name}, ", False: ""}
    problems = standby_problems(service, runtime, local=False)[:MAX_PROBLEMS]
    if message := ". ".join(f"{owners[each.of_runtime]}{each.field}: {each.message}" for each in problems):
        raise PlanError(StepReason.STANDBY, message)
