"""The LLMGateways and InferenceRuntimes of the cluster, parsed once for each change.

A runtime that can't be parsed is set aside with the reason: services pinned to it report that; others go on.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import takewhile

from noctaya_api.v1alpha1 import InferenceRuntime, LLMGateway
from pydantic import ValidationError

from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.objects import Key, Object, deleting, key_of, labels_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.observe.caches import BY_RUNTIME_SELECTOR
from noctaya_operator.plan.error import explain
from noctaya_operator.plan.revision import has_update_policy


class GatewayCatalog:
    """Follows the reflector of the LLMGateways, and says which of them serves a service."""

    def __init__(self, gateways: Reflector, services: Reflector) -> None:
        self._namespaces: dict[str, dict[str, LLMGateway]] = {}
        self.broken: dict[Key, str] = {}
        """Why LLMGateways can't be parsed."""
        self._listeners: list[Callable[[str], None]] = []
        self._services = services.cache
        self._overlaps: dict[str, dict[str, list[str]]] = {}
        """By namespace and gateway; valid until a selector or a service's labels change there."""
        gateways.subscribe(self._changed)
        services.subscribe(self._service_changed)

    def get(self, key: Key) -> LLMGateway | None:
        """An LLMGateway, also one that is being deleted."""
        return self._namespaces.get(key.namespace, {}).get(key.name)

    def of_namespace(self, namespace: str) -> Sequence[LLMGateway]:
        """The LLMGateways of a namespace, the oldest first."""
        found = self._namespaces.get(namespace, {})
        return sorted(found.values(), key=lambda item: (item.metadata.creation_timestamp or "", item.name))

    def selecting(self, namespace: str, labels: Mapping[str, str]) -> LLMGateway | None:
        """The oldest LLMGateway that selects a service with these labels."""
        return next((gateway for gateway in self.of_namespace(namespace) if selects(gateway, labels)), None)

    def subscribe(self, listener: Callable[[str], None]) -> None:
        """Call `listener` with the namespace of each LLMGateway that changes."""
        self._listeners.append(listener)

    def overlaps(self, gateway: LLMGateway) -> list[str]:
        """A note for each older LLMGateway that serves services which this one selects too."""
        notes = self._overlaps.setdefault(gateway.namespace, {})
        if gateway.name not in notes:
            older = list(
                takewhile(lambda other: other.name != gateway.name, self.of_namespace(gateway.namespace))
            )
            holders = Counter(
                next((other.name for other in older if selects(other, labels)), None)
                for labels in map(labels_of, self._services.list(gateway.namespace) if older else ())
                if selects(gateway, labels)
            )
            notes[gateway.name] = [
                f"LLMGateway {holder}, which is older, serves {count} of the services that this one selects"
                for holder, count in holders.items()
                if holder
            ]
        return notes[gateway.name]

    def _service_changed(self, old: Object | None, new: Object | None) -> None:
        if key := changed_key(old, new, labels_of):
            self._overlaps.pop(key.namespace, None)

    def _changed(self, old: Object | None, new: Object | None) -> None:
        if (key := changed_key(old, new, _desired)) is None:
            return
        self._overlaps.pop(key.namespace, None)
        self.broken.pop(key, None)
        self._namespaces.setdefault(key.namespace, {}).pop(key.name, None)
        if new is not None:
            try:
                parsed = LLMGateway.model_validate({**new, "status": None})
                self._namespaces[key.namespace][key.name] = parsed
            except ValidationError as error:
                self.broken[key] = explain(error)
        for listener in self._listeners:
            listener(key.namespace)


def selects(gateway: LLMGateway, labels: Mapping[str, str]) -> bool:
    """Whether a gateway wants a service with these labels; one that is being deleted wants none."""
    return gateway.metadata.deletion_timestamp is None and gateway.selects(labels)


def changed_key(old: Object | None, new: Object | None, part: Callable[[Object], object]) -> Key | None:
    """The key of an object that was created or deleted, or whose `part` has changed."""
    if old and new and part(old) == part(new):
        return None
    return key_of(obj) if (obj := new or old) else None


class RuntimeCatalog:
    """Follows the reflector of the runtimes."""

    def __init__(self, reflector: Reflector) -> None:
        self._parsed: dict[Key, InferenceRuntime] = {}
        self.broken: dict[str, str] = {}
        """Why runtimes can't be parsed, by name."""
        self._listeners: list[Callable[[set[str]], None]] = []
        reflector.subscribe(self._changed)

    def all(self) -> Sequence[InferenceRuntime]:
        """Every runtime that can be used, in order of name; one that is being deleted is still used."""
        return [self._parsed[key] for key in sorted(self._parsed)]

    def subscribe(self, listener: Callable[[set[str]], None]) -> None:
        """Call `listener` with the `caches.runtime_selectors` that a change may answer differently."""
        self._listeners.append(listener)

    def _changed(self, old: Object | None, new: Object | None) -> None:
        if (key := changed_key(old, new, _desired)) is None:
            return
        self._parsed.pop(key, None)
        self.broken.pop(key.name, None)
        if new is not None:
            try:
                self._parsed[key] = InferenceRuntime.model_validate(new)
            except ValidationError as error:
                self.broken[key.name] = explain(error)
        affected = set(selectors_of(old)) | set(selectors_of(new))
        for listener in self._listeners:
            listener(affected)


class RuntimeChanges:
    """Numbers the changes of runtimes, and notes after which one each service's last pass began."""

    def __init__(self, catalog: RuntimeCatalog, services: Cache) -> None:
        self._services = services
        self._newest = 1
        self._by_selector: dict[str, int] = {}
        self._reported: dict[Key, int] = {}
        catalog.subscribe(self._changed)

    @contextmanager
    def reporting(self, service: Key) -> Iterator[None]:
        """Enclose a pass over a service. One that raises doesn't count."""
        known = self._newest
        yield
        self._reported[service] = known

    def forget(self, service: Key) -> None:
        """Drop a deleted service."""
        self._reported.pop(service, None)

    def have_reported(self, runtime: Object) -> list[bool]:
        """Say of each of the runtime's services with an update policy whether its status is current."""
        return [
            self._reported.get(key_of(service), 0) >= self._by_selector.get(selector, 1)
            for selector in selectors_of(runtime)
            for service in self._services.by_index(BY_RUNTIME_SELECTOR, selector)
            if has_update_policy(service) and not deleting(service)
        ]

    def _changed(self, selectors: set[str]) -> None:
        self._newest += 1
        self._by_selector |= dict.fromkeys(selectors, self._newest)


def _desired(obj: Object) -> tuple[object, bool]:
    return obj.get("spec"), deleting(obj)


def selectors_of(runtime: Object | None) -> Iterator[str]:
    """List the `caches.runtime_selectors` by which a service may ask for a runtime."""
    if runtime is None:
        return
    yield f"name:{key_of(runtime).name}"
    spec = runtime.get("spec")
    if isinstance(spec, Mapping) and spec.get("vendor"):
        yield f"vendor:{spec['vendor']}"
