"""Every cache of the operator, and how an object in one leads to the service it belongs to."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import Phase
from noctaya_core.cluster.limit_ranges import Bounds, bounds_of
from noctaya_core.manifests.readable import mapping

from noctaya_operator.facts.usage import sharing_group
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.cache import IndexFunction
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError
from noctaya_operator.kube.listwatch import Timing
from noctaya_operator.kube.objects import Key, Object, annotations_of, key_of, labels_of, metadata_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.kube.resources import (
    CONFIGMAPS,
    DEPLOYMENTS,
    ENDPOINT_SLICES,
    JOBS,
    LIMIT_RANGES,
    NETWORK_POLICIES,
    PDBS,
    PODS,
    PVCS,
    SERVICES,
    STORAGE_CLASSES,
    Resource,
)
from noctaya_operator.observe.pruning import DEFAULT_CLASS
from noctaya_operator.plan.autoscaling import asked_gateway

OURS: Final = f"{names.LABEL_MANAGED_BY}={names.MANAGED_BY}"
BY_SERVICE: Final = "service"
BY_RUNTIME: Final = "runtime"
BY_RUNTIME_SELECTOR: Final = "runtime-selector"
BY_GATEWAY: Final = "gateway"
BY_SHARED_DEVICE: Final = "shared-device"
WRITTEN: Final = (DEPLOYMENTS, SERVICES, PVCS, JOBS, PDBS, SCALED_OBJECTS, NETWORK_POLICIES)
"""Kinds that the operator writes and watches. Secrets are written too, but never listed or watched."""
SHARED: Final = (CONFIGMAPS,)
"""Further written kinds, which only LLMGateways and services with standby or adapters have."""

REMOVAL_MAX_AGE: Final = timedelta(minutes=5)


@dataclass(frozen=True)
class Cached:
    """How one kind is cached."""

    keep: Callable[[Object], Object]
    """Reduces an object to what the operator reads."""
    selector: str | None = None
    optional: bool = False
    """Whether the operator can work without the right to watch it."""


class Caches:
    """One reflector a kind.

    Args:
        client: the API server.
        kinds: what to cache.
        namespaces: watch these only; None for all.
        timing: of the reflectors.
        on_failure: called with every failed list or watch.
    """

    def __init__(
        self,
        client: KubeClient,
        kinds: Mapping[Resource, Cached],
        *,
        namespaces: Iterable[str] | None = None,
        timing: Timing | None = None,
        on_failure: Callable[[Resource, ApiError], None] | None = None,
    ) -> None:
        self.namespaces = tuple(namespaces) if namespaces is not None else None
        self.new_reflector = partial(
            Reflector, client, namespaces=self.namespaces, timing=timing, on_failure=on_failure
        )
        self.reflectors = {
            resource: self.new_reflector(resource, label_selector=kind.selector, keep=kind.keep)
            for resource, kind in kinds.items()
        }
        self._required = [resource for resource, kind in kinds.items() if not kind.optional]
        for resource in (PODS, ENDPOINT_SLICES, PVCS):
            self.reflectors[resource].cache.add_index(BY_SERVICE, _index(service_of))
        self.reflectors[PODS].cache.add_index(BY_GATEWAY, _index(gateway_of))
        self.reflectors[PODS].cache.add_index(BY_SHARED_DEVICE, _index(sharing_group))
        services = self.reflectors[LLM_SERVICES]
        services.cache.add_index(BY_RUNTIME, _index(resolved_runtime))
        services.cache.add_index(BY_RUNTIME_SELECTOR, runtime_selectors)

    @property
    def unsynced(self) -> list[Resource]:
        """Kinds that were not listed yet and that the operator can't do without."""
        return [resource for resource in self._required if not self.reflectors[resource].synced.is_set()]

    async def synced(self) -> None:
        """Wait until everything needed was listed."""
        for resource in self._required:
            await self.reflectors[resource].synced.wait()
        # A pass without them would undo the fitted amounts. They never come if the right is missing.
        with suppress(TimeoutError):
            async with asyncio.timeout(1):
                await self.reflectors[LIMIT_RANGES].synced.wait()

    def get(self, resource: Resource, key: Key) -> Object | None:
        """One cached object."""
        return self.reflectors[resource].cache.get(key)

    def of_service(self, resource: Resource, key: Key) -> Sequence[Object]:
        """Pods, EndpointSlices or claims of a service."""
        return self.reflectors[resource].cache.by_index(BY_SERVICE, str(key))

    def of_gateway(self, key: Key, *, label: str = names.LABEL_GATEWAY) -> list[Object]:
        """Pods of an LLMGateway that have a label."""
        found = self.reflectors[PODS].cache.by_index(BY_GATEWAY, str(key))
        return [obj for obj in found if label in labels_of(obj)]

    def gateways_of(self, service: Key, reached: str | None) -> list[Object]:
        """Find a service's own gateway Pods, and those of the LLMGateways that clients and KEDA reach."""
        pods = [pod for pod in self.of_service(PODS, service) if names.LABEL_GATEWAY in labels_of(pod)]
        for name in filter(None, {reached, asked_gateway(self.get(SCALED_OBJECTS, service))}):
            pods += self.of_gateway(Key(service.namespace, name))
        return pods

    def bounds(self, namespace: str) -> tuple[Bounds, ...]:
        """Return what a namespace's LimitRanges allow; empty if there are none, or they can't be read."""
        found = self.reflectors[LIMIT_RANGES].cache.list(namespace)
        return (bounds_of(found, "cpu"), bounds_of(found, "memory")) if found else ()

    def growing_classes(self) -> frozenset[str]:
        """Names of the StorageClasses whose volumes can grow, as far as that can be read."""
        classes = self.reflectors[STORAGE_CLASSES].cache
        return frozenset(key_of(storage).name for storage in classes if storage["allowVolumeExpansion"])

    def storage_classes(self) -> dict[str, bool] | None:
        """Names of the StorageClasses and whether each is the default; None when they can't be read."""
        reflector = self.reflectors[STORAGE_CLASSES]
        if not reflector.synced.is_set() or reflector.absent:
            return None
        return {
            str(metadata_of(storage).get("name")): annotations_of(storage).get(DEFAULT_CLASS) == "true"
            for storage in reflector.cache
        }


def service_of(obj: Object) -> Key | None:
    """The service that an object belongs to by its labels."""
    labels, namespace = labels_of(obj), metadata_of(obj).get("namespace")
    for label in (names.LABEL_LLMSERVICE, names.LABEL_GATEWAY, names.LABEL_SCALER, names.LABEL_REPLICA_CACHE):
        if labels.get(label) and namespace:
            return Key(str(namespace), labels[label])
    scaled_object = labels.get(names.LABEL_KEDA_SCALED_OBJECT)
    return Key(str(namespace), scaled_object) if scaled_object and namespace else None


def gateway_of(obj: Object) -> Key | None:
    """The LLMGateway that an object belongs to by its labels; None for those of services behind it."""
    labels, namespace = labels_of(obj), metadata_of(obj).get("namespace")
    name = labels.get(names.LABEL_LLMGATEWAY)
    return Key(str(namespace), name) if name and namespace and service_of(obj) is None else None


def runtime_selectors(service: Object) -> Iterator[str]:
    """What a service wants of a runtime: `name:x`, or `vendor:x` for each."""
    wanted = _inside(_inside(service, "spec"), "runtime")
    if wanted.get("name"):
        yield f"name:{wanted['name']}"
    vendors = _inside(wanted, "selector").get("vendor")
    for vendor in vendors if isinstance(vendors, list) else ():
        yield f"vendor:{vendor}"
    good = _inside(_inside(_inside(service, "status"), "update"), "lastGood")
    if good.get("runtime") not in {None, wanted.get("name")}:
        yield f"name:{good['runtime']}"
    # The engine of a refused service still runs on its former runtime, which may withdraw access.
    is_degraded = _inside(service, "status").get("phase") == Phase.DEGRADED
    if is_degraded and (former := resolved_runtime(service)) not in {
        "",
        wanted.get("name"),
        good.get("runtime"),
    }:
        yield f"name:{former}"


def resolved_runtime(service: Object | None) -> str:
    """Read the runtime that a service's status names; empty for none."""
    return str(_inside(service or {}, "status").get("resolvedRuntime") or "")


def _index(value_of: Callable[[Object], Key | str | None]) -> IndexFunction:
    """Make an index that has each object under its one value, unless that is empty."""
    return lambda obj: [str(value)] if (value := value_of(obj)) else []


def _inside(obj: Mapping[str, Any], field: str) -> Mapping[str, Any]:
    """A field that ought to be a mapping; empty when it is something else."""
    return mapping(obj.get(field))


class Removals:
    """Remembers when each service last lost a replica's Pod, which no object records."""

    def __init__(self, pods: Reflector, now: Callable[[], datetime]) -> None:
        self._now = now
        self._known_since = now()
        self._times: dict[Key, datetime] = {}
        """Oldest first."""
        pods.subscribe(self._changed)

    def last(self, service: Key) -> datetime:
        """The time of a recent removal, or else the time since which it knows that there was none."""
        return self._times.get(service, self._known_since)

    def _changed(self, old: Object | None, new: Object | None) -> None:
        if old is None or new is not None or names.LABEL_RUNTIME not in labels_of(old):
            return
        if (service := service_of(old)) is None:
            return
        now = self._now()
        self._times.pop(service, None)
        self._times[service] = now
        while now - self._times[oldest := next(iter(self._times))] > REMOVAL_MAX_AGE:
            self._known_since = self._times.pop(oldest)
