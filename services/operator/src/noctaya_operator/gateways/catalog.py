"""The LLMGateways of the cluster, parsed once for each change, and which of them serves a service."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from noctaya_api.v1alpha1 import LLMGateway
from pydantic import ValidationError

from noctaya_operator.kube.objects import Key, Object, deleting, key_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.plan.error import explain


class GatewayCatalog:
    """Follows the reflector of the LLMGateways."""

    def __init__(self, reflector: Reflector) -> None:
        self._namespaces: dict[str, dict[str, LLMGateway]] = {}
        self.broken: dict[Key, str] = {}
        """Why LLMGateways can't be parsed."""
        self._listeners: list[Callable[[str], None]] = []
        reflector.subscribe(self._changed)

    def get(self, key: Key) -> LLMGateway | None:
        """An LLMGateway, also one that is being deleted."""
        return self._namespaces.get(key.namespace, {}).get(key.name)

    def of_namespace(self, namespace: str) -> Sequence[LLMGateway]:
        """The LLMGateways of a namespace, the oldest first."""
        found = self._namespaces.get(namespace, {})
        return sorted(found.values(), key=_age) if len(found) > 1 else list(found.values())

    def selecting(self, namespace: str, labels: Mapping[str, str]) -> LLMGateway | None:
        """The one that serves a service with these labels: of several the oldest."""
        return next((gateway for gateway in self.of_namespace(namespace) if selects(gateway, labels)), None)

    def subscribe(self, listener: Callable[[str], None]) -> None:
        """Call `listener` with the namespace whose services may be served otherwise after a change."""
        self._listeners.append(listener)

    def _changed(self, old: Object | None, new: Object | None) -> None:
        shown = new if new is not None else old
        if shown is None or (old is not None and new is not None and _desired(old) == _desired(new)):
            return
        key = key_of(shown)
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


def _age(gateway: LLMGateway) -> tuple[str, str]:
    return gateway.metadata.creation_timestamp or "", gateway.name


def _desired(obj: Object) -> tuple[object, bool]:
    return obj.get("spec"), deleting(obj)
