"""Every kind that the operator watches: what it caches of it, and what a change queues, and how soon.

A change of a service's own spec is worked on at once. Changes of its objects come in bursts, so they are
batched. Everything that can queue hundreds of services has a lane of its own, so that it never delays a
user's change.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from noctaya_api import names
from noctaya_core.pod_template.merge import container_of

from noctaya_operator.apply.admission import RULES, keep_rule
from noctaya_operator.decide.autoscaling import started_at
from noctaya_operator.facts.usage import sharing_group
from noctaya_operator.judge.admission import replica_failure
from noctaya_operator.kinds import INFERENCE_RUNTIMES, LLM_GATEWAYS, LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.objects import (
    Key,
    Object,
    annotations_of,
    deleting,
    key_of,
    labels_of,
    metadata_of,
)
from noctaya_operator.kube.pods import address_of
from noctaya_operator.kube.resources import (
    CONFIGMAPS,
    DEPLOYMENTS,
    ENDPOINT_SLICES,
    HPAS,
    JOBS,
    NETWORK_POLICIES,
    PDBS,
    PODS,
    PVCS,
    SERVICES,
    STORAGE_CLASSES,
    Resource,
)
from noctaya_operator.kube.workqueue import WorkQueue
from noctaya_operator.object_names import ObjectNames
from noctaya_operator.observe.caches import (
    BY_RUNTIME_SELECTOR,
    BY_SHARED_DEVICE,
    OURS,
    Cached,
    Caches,
    gateway_of,
    resolved_runtime,
    service_of,
)
from noctaya_operator.observe.catalogs import GatewayCatalog, RuntimeCatalog, changed_key
from noctaya_operator.observe.pruning import (
    keep_class,
    keep_custom,
    keep_hpa,
    keep_pod,
    keep_slice,
    keep_written,
)
from noctaya_operator.referee import Referee
from noctaya_operator.render.shards import services_of

BATCH_DELAY: Final = 0.05
"""Seconds for which changes of a service's or a gateway's objects are collected."""
OVERLAP_DELAY: Final = 5.0
"""Seconds until an LLMGateway counts again how many of its services an older one serves."""
USAGE_DELAY: Final = 10.0
"""Seconds until a runtime counts its services again."""

START_LANE: Final = "start"
OBJECTS_LANE: Final = "objects"
RUNTIMES_LANE: Final = "runtimes"
GATEWAYS_LANE: Final = "gateways"
RULES_LANE: Final = "rules"

_SUFFIXES: Final = {ref.key.name for ref in ObjectNames(service="", namespace="").all()}
"""What is appended to the name of a service for the names of its objects."""
_FAILING: Final = {("ReplicaFailure", "True"), ("Progressing", "False")}
_REVISION: Final = "deployment.kubernetes.io/revision"
_NOISE: Final = frozenset({"resourceVersion", "generation"})


@dataclass(kw_only=True)
class Triggers:
    """The work queues of the three controllers. Each method is named after what it queues."""

    services: WorkQueue[Key]
    gateways: WorkQueue[Key]
    runtimes: WorkQueue[Key]
    service_cache: Cache
    pod_cache: Cache
    runtime_catalog: RuntimeCatalog
    gateway_catalog: GatewayCatalog
    started: bool = False
    """Whether the objects that existed at the start have been queued."""

    def service(self, old: Object | None, new: Object | None) -> None:
        """Queue a service that a user has changed."""
        if key := changed_key(old, new, _service_intent):
            self.services.add(key, lane="" if self.started else START_LANE)

    def owning_service(self, old: Object | None, new: Object | None) -> None:
        """Queue the service that an object belongs to, and those that may wait for a deleted one's name."""
        if _relevant(old) == _relevant(new):
            return
        keys = {key for entry in (old, new) if entry is not None and (key := service_of(entry))}
        if old is not None and new is None:
            keys |= set(_may_want(key_of(old)))
        for key in keys:
            if self.service_cache.get(key) is not None:
                self.services.add_after(key, BATCH_DELAY, lane=OBJECTS_LANE)

    def polled_service(self, service: Key) -> None:
        """Queue a service whose prewarm agent or gateways have reported something new."""
        self.services.add(service, lane=OBJECTS_LANE)

    def member(self, service: Key) -> None:
        """Queue a service for a change at an LLMGateway."""
        self.services.add(service, lane=GATEWAYS_LANE)

    def services_of_runtimes(self, selectors: set[str]) -> None:
        """Queue the services that ask for a runtime by one of these selectors."""
        for selector in sorted(selectors):
            for service in self.service_cache.by_index(BY_RUNTIME_SELECTOR, selector):
                self.services.add(key_of(service), lane=RUNTIMES_LANE)

    def services_of_namespace(self, namespace: str) -> None:
        """Queue the services that an LLMGateway of this namespace could select."""
        for service in self.service_cache.list(namespace):
            self.member(key_of(service))

    def services_of_lost_documents(self, old: Object | None, new: Object | None) -> None:
        """Queue the services of a deleted ConfigMap, so that they write their documents again."""
        if old is not None and new is None and (gateway := gateway_of(old)) is not None:
            self.gateways.add(gateway)  # for its remote models
            for service in services_of(old.get("data") or {}):
                self.member(Key(gateway.namespace, service))

    def services_of_new_scaler(self, old: Object | None, new: Object | None) -> None:
        """Queue the services of a shared scaler that has become ready, so that KEDA connects to it."""
        if new is None or names.LABEL_SCALER not in labels_of(new) or gateway_of(new) is None:
            return
        if started_at([new]) not in {"", started_at([old] if old else [])}:
            self.services_of_namespace(key_of(new).namespace)

    def services_of_upgraded_gateway(self, old: Object | None, new: Object | None) -> None:
        """Queue the services of an LLMGateway whose last Pod of an image has gone, for their descriptions."""
        if old is None or new is not None or names.LABEL_GATEWAY not in labels_of(old) or not gateway_of(old):
            return
        namespace = key_of(old).namespace
        pods = (old, *(pod for pod in self.pod_cache.list(namespace) if gateway_of(pod) == gateway_of(old)))
        gone, *left = (container_of(pod, names.CONTAINER_GATEWAY).get("image") for pod in pods)
        if gone not in left:
            self.services_of_namespace(namespace)

    def awake_services_of_gateway(self, old: Object | None, new: Object | None) -> None:
        """Queue the services whose usage may be polled from an LLMGateway's Pod that comes, stops or goes."""
        pod = new or old or {}
        if not self.started or names.LABEL_GATEWAY not in labels_of(pod) or gateway_of(pod) is None:
            return
        before, after = ((address_of(each), deleting(each)) for each in (old or {}, new or {}))
        if before != after:
            for service in filter(_is_awake, self.service_cache.list(key_of(pod).namespace)):
                self.polled_service(key_of(service))

    def services_of_shared_device(self, old: Object | None, new: Object | None) -> None:
        """Queue the services on a device that an engine has come to or left, whose parts may change."""
        for group in {sharing_group(old or {})} ^ {sharing_group(new or {})} if self.started else ():
            for key in filter(None, map(service_of, self.pod_cache.by_index(BY_SHARED_DEVICE, group))):
                self.services.add_after(key, BATCH_DELAY, lane=OBJECTS_LANE)

    def all_services(self) -> None:
        """Queue every service."""
        for service in self.service_cache:
            self.services.add(key_of(service), lane=RUNTIMES_LANE)

    def under_rules(self, gateways: Cache, namespace: str) -> None:
        """Queue the services and LLMGateways of a namespace whose rules have changed; empty means all."""
        for queue, cache in ((self.services, self.service_cache), (self.gateways, gateways)):
            for obj in cache.list(namespace) if namespace else cache:
                queue.add(key_of(obj), lane=RULES_LANE)

    def gateway(self, old: Object | None, new: Object | None) -> None:
        """Queue an LLMGateway that a user has changed."""
        if key := changed_key(old, new, _intent):
            self.gateways.add(key)

    def owning_gateway(self, old: Object | None, new: Object | None) -> None:
        """Queue the LLMGateway that an object belongs to."""
        keys = {key for entry in (old, new) if entry is not None and (key := gateway_of(entry))}
        if keys and (old is None or new is None or _without_noise(old) != _without_noise(new)):
            for key in keys:
                self.gateways.add_after(key, BATCH_DELAY)

    def younger_gateways(self, old: Object | None, new: Object | None) -> None:
        """Queue the LLMGateways that report overlaps with older ones, when a service's labels change."""
        if key := changed_key(old, new, labels_of):
            for gateway in self.gateway_catalog.of_namespace(key.namespace)[1:]:
                self.gateways.add_after(Key(gateway.namespace, gateway.name), OVERLAP_DELAY)

    def runtime(self, old: Object | None, new: Object | None) -> None:
        """Queue a runtime whose spec is new."""
        if new is not None and (old is None or old.get("spec") != new.get("spec")):
            self.runtimes.add(key_of(new))

    def used_runtimes(self, old: Object | None, new: Object | None) -> None:
        """Queue the runtimes that a service starts or stops using."""
        before, after = resolved_runtime(old), resolved_runtime(new)
        if before != after:
            for name in {before, after} - {""}:
                self.runtimes.add_after(Key("", name), USAGE_DELAY)


def _may_want(key: Key) -> Iterator[Key]:
    for suffix in _SUFFIXES:
        if key.name.endswith(suffix) and len(key.name) > len(suffix):
            yield Key(key.namespace, key.name.removesuffix(suffix))


def _intent(obj: Object) -> tuple[Any, ...]:
    metadata = metadata_of(obj)
    return obj.get("spec"), metadata.get("uid"), metadata.get("deletionTimestamp")


def _service_intent(service: Object) -> tuple[Any, ...]:
    # LLMGateways select services by their labels.
    followed = (
        names.ANNOTATION_KEEP,
        names.ANNOTATION_STOP,
        names.ANNOTATION_DESCRIPTION,
        names.ANNOTATION_RETRY_UPDATE,
    )
    return *_intent(service), *map(annotations_of(service).get, followed), labels_of(service)


def _is_awake(service: Object) -> bool:
    usage = (service.get("status") or {}).get("usage") or {}
    return "idle" in (usage.get("replicas") or {})


def _relevant(obj: Object | None) -> object:
    """What a pass over a service reads of an object; other changes queue none."""
    if obj is None:
        return None
    if obj.get("kind") == "EndpointSlice":
        scaler = any(port.get("name") == names.GRPC_PORT_NAME for port in obj["ports"])
        return labels_of(obj) if scaler and obj["readyEndpoints"] else None
    if obj.get("kind") != "Deployment":
        return _without_noise(obj)
    # Gateways and scalers are judged by their Pods, and the backend's conditions matter when they fail.
    status = (obj.get("status") or {}) if names.LABEL_RUNTIME in labels_of(obj) else {}
    failures = [
        entry for entry in status.get("conditions") or () if (entry["type"], entry["status"]) in _FAILING
    ]
    ours = {name: value for name, value in annotations_of(obj).items() if name != _REVISION}
    metadata = {**metadata_of(obj), "annotations": ours}
    status = {**status, "conditions": failures, "refused": bool(replica_failure(obj))}
    return _without_noise({**obj, "metadata": metadata, "status": status})


def _without_noise(obj: Object) -> Mapping[str, Any]:
    """The object without versions and timestamps that change by themselves."""
    metadata = {name: value for name, value in metadata_of(obj).items() if name not in _NOISE}
    status = obj.get("status")
    if isinstance(status, dict) and isinstance(status.get("conditions"), list):
        conditions = [
            {name: value for name, value in entry.items() if name not in {"lastUpdateTime", "lastProbeTime"}}
            for entry in status["conditions"]
            if isinstance(entry, dict)
        ]
        status = {**status, "conditions": conditions}
    if isinstance(status, dict):
        # KEDA writes it at every look at a service in use.
        status = {name: value for name, value in status.items() if name != "lastActiveTime"}
    return {**obj, "metadata": metadata, "status": status}


@dataclass(frozen=True, kw_only=True)
class Watch(Cached):
    """A cached kind, and the methods of `Triggers` that are called with its old and new objects."""

    triggers: tuple[Callable[[Triggers, Object | None, Object | None], None], ...] = ()
    turns: Callable[[Referee, Object | None, Object | None], None] | None = None
    """The method of the referee that is called likewise."""


_OWNERS: Final = (Triggers.owning_service, Triggers.owning_gateway)

WATCHES: Final[Mapping[Resource, Watch]] = {
    LLM_SERVICES: Watch(
        keep_custom,
        triggers=(Triggers.service, Triggers.used_runtimes, Triggers.younger_gateways),
        turns=Referee.service_changed,
    ),
    LLM_GATEWAYS: Watch(keep_custom, triggers=(Triggers.gateway,)),
    INFERENCE_RUNTIMES: Watch(keep_custom, triggers=(Triggers.runtime,)),
    DEPLOYMENTS: Watch(keep_written, OURS, triggers=_OWNERS, turns=Referee.workload_changed),
    SERVICES: Watch(keep_written, OURS, triggers=_OWNERS),
    PVCS: Watch(keep_written, OURS, triggers=_OWNERS),
    JOBS: Watch(keep_written, OURS, triggers=_OWNERS),
    PDBS: Watch(keep_written, OURS, triggers=_OWNERS),
    SCALED_OBJECTS: Watch(keep_written, OURS, triggers=_OWNERS, turns=Referee.policy_changed),
    NETWORK_POLICIES: Watch(keep_written, OURS, optional=True, triggers=_OWNERS),
    CONFIGMAPS: Watch(
        keep_written, OURS, triggers=(Triggers.owning_service, Triggers.services_of_lost_documents)
    ),
    PODS: Watch(
        keep_pod,
        OURS,
        triggers=(
            *_OWNERS,
            Triggers.services_of_new_scaler,
            Triggers.services_of_upgraded_gateway,
            Triggers.awake_services_of_gateway,
            Triggers.services_of_shared_device,
        ),
        turns=Referee.workload_changed,
    ),
    # EndpointSlices carry the labels of their Service; these are the public and the scaler Service.
    ENDPOINT_SLICES: Watch(keep_slice, f"{OURS},{names.LABEL_GATEWAY}", triggers=(Triggers.owning_service,)),
    # Whether KEDA's own managed-by or ours ends up on its HPA depends on its version; this label stays.
    HPAS: Watch(keep_hpa, names.LABEL_KEDA_SCALED_OBJECT, optional=True, triggers=(Triggers.owning_service,)),
    STORAGE_CLASSES: Watch(keep_class, optional=True),
    **dict.fromkeys(RULES, Watch(keep_rule, optional=True)),
}


def subscribe(caches: Caches, triggers: Triggers) -> None:
    """Fire the triggers for every cached object now, and for every change from now on."""
    for resource, watch in WATCHES.items():
        for trigger in watch.triggers:
            caches.reflectors[resource].subscribe(partial(trigger, triggers))
    triggers.started = True
    caches.reflectors[SCALED_OBJECTS].subscribe_absence(lambda _absent: triggers.all_services())
    # The catalogs report a change only after they have parsed it.
    triggers.runtime_catalog.subscribe(triggers.services_of_runtimes)
    triggers.gateway_catalog.subscribe(triggers.services_of_namespace)


def subscribe_referee(caches: Caches, referee: Referee) -> None:
    """Show the referee every cached object that it follows, and every change from now on."""
    for resource, watch in WATCHES.items():
        if watch.turns is not None:
            caches.reflectors[resource].subscribe(partial(watch.turns, referee))
