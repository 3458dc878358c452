"""ResourceQuotas as pools that only the replicas of one namespace draw from.

`status.used` is not read: it lags behind the Pods, so our own replicas could not be told from the others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from noctaya_api.turns import Place

from noctaya_operator.decide.room_pods import COMPUTE, POD_COUNT, Amounts, amount_of
from noctaya_operator.kube.objects import Object, key_of
from noctaya_operator.kube.pods import finished

REFUSED_BY: Final = "refusedBy"
"""The field in the spec of a stand-in Pod that names the quota which refused it."""
_OBJECT_COUNT: Final = "count/pods"


@dataclass(frozen=True, kw_only=True)
class Quota:
    """The part of a ResourceQuota that limits Pods."""

    namespace: str
    name: str
    scopes: tuple[Mapping[str, Any], ...]
    available: Amounts
    """For placed replicas and those that are still to be created, by the quota's own names of resources."""

    def pools(self, amounts: Amounts) -> dict[Place, int]:
        """Amounts of its resources as amounts of pools. No node's name has a blank."""
        where = f"quota {self.namespace}/{self.name}"
        return {(resource, where): amount for resource, amount in amounts.items()}

    def charge(self, pod: Object) -> dict[str, int]:
        """What a pruned Pod of its namespace counts for."""
        spec = pod["spec"]
        # Admission may give a Pod a default priority class, which the stand-in lacks.
        if spec.get(REFUSED_BY) != self.name and not all(_in_scope(spec, scope) for scope in self.scopes):
            return {}
        charged = ({_OBJECT_COUNT} & self.available.keys()) if finished(pod) else self.available
        return {resource: amount for resource in charged if (amount := _charge(spec, resource))}

    def without(self, pods: Iterable[Object]) -> Quota:
        """The quota less what is charged for pruned Pods that no turn can stop."""
        used = Counter[str]()
        for pod in pods:
            used.update(self.charge(pod))
        left = {resource: max(0, amount - used[resource]) for resource, amount in self.available.items()}
        return replace(self, available=left)


def quota_of(obj: Object) -> Quota:
    """A ResourceQuota with all of its limits available."""
    spec = obj.get("spec") or {}
    stated = (obj.get("status") or {}).get("hard") or spec.get("hard") or {}
    hard = {name: amount_of(resource_of(name), str(value)) for name, value in stated.items()}
    scopes = (
        *({"scopeName": scope, "operator": "Exists"} for scope in spec.get("scopes") or ()),
        *((spec.get("scopeSelector") or {}).get("matchExpressions") or ()),
    )
    namespace, name = key_of(obj)
    return Quota(namespace=namespace, name=name, scopes=scopes, available=hard)


def resource_of(limited: str) -> str:
    """The resource behind a name in a quota: `cpu` for `requests.cpu` and `limits.cpu`."""
    return limited.removeprefix("requests.").removeprefix("limits.")


def _charge(spec: Mapping[str, Any], limited: str) -> int:
    if limited in {POD_COUNT, _OBJECT_COUNT}:
        return 1
    if limited.startswith("limits."):
        return int(spec.get("limits", {}).get(resource_of(limited), 0))
    if limited.startswith(("requests.", "hugepages-")) or limited in COMPUTE:
        return int(spec.get("requests", {}).get(resource_of(limited), 0))
    return 0


def _in_scope(spec: Mapping[str, Any], scope: Mapping[str, Any]) -> bool:
    name, operator = str(scope.get("scopeName")), str(scope.get("operator"))
    if name != "PriorityClass":
        return (name.removeprefix("Not") in spec.get("scopes", ())) != name.startswith("Not")
    priority = spec.get("priorityClassName")
    if operator in {"In", "NotIn"}:
        return (priority in (scope.get("values") or ())) == (operator == "In")
    return bool(priority) == (operator == "Exists")
