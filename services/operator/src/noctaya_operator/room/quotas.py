"""ResourceQuotas as pools that only the replicas of one namespace draw from.

`status.used` is not read: it lags behind the Pods, so our own replicas could not be told from the others.
Kubernetes charges a Pod when it is created. HAMi charges its share of GPUs when it is placed, in any scope.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from noctaya_core.cluster.cards import HAMI, WHOLE
from noctaya_core.turns import Place

from noctaya_operator.kube.objects import Object, annotations_of, key_of
from noctaya_operator.kube.pods import finished
from noctaya_operator.room.pods import COMPUTE, FOREIGN, HAMI_SCHEDULER, POD_COUNT, Amounts, amount_of
from noctaya_operator.room.shares import shares_of

REFUSED_BY: Final = "refusedBy"
"""The field in the spec of a stand-in Pod that names the quota which refused it; empty for HAMi's."""
HAMI_MEMORY: Final = f"limits.{HAMI.memory}"
_GPU_CORES: Final = f"limits.{HAMI.cores}"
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
        is_placed = pod["spec"].get("nodeName") and not finished(pod)
        return self._at_creation(pod) | (self._at_placement(pod) if is_placed else {})

    def needed(self, pod: Object) -> dict[str, int]:
        """What a waiting Pod, or the stand-in for a refused one, has yet to be charged."""
        is_stand_in = REFUSED_BY in pod["spec"]
        return self._at_placement(pod) | (self._at_creation(pod) if is_stand_in else {})

    def _at_placement(self, pod: Object) -> dict[str, int]:
        return {name: amount for name, amount in _gpu_share(pod).items() if amount and name in self.available}

    def _at_creation(self, pod: Object) -> dict[str, int]:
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


def may_await_quota(pod: Object) -> bool:
    """Tell whether a quota may be what holds a waiting replica back."""
    spec = pod["spec"]
    return REFUSED_BY in spec or (spec.get("schedulerName") == HAMI_SCHEDULER and FOREIGN not in spec)


def _gpu_share(pod: Object) -> dict[str, int]:
    """Add up what HAMi has given a Pod on all its GPUs, or else what the Pod asks for in fixed amounts."""
    requests = pod["spec"].get("requests", {})
    count = requests.get(HAMI.count, 0)
    if count and (shares := shares_of(annotations_of(pod))):
        return {
            HAMI_MEMORY: sum(share.memory for share in shares),
            _GPU_CORES: sum(share.cores for share in shares),
        }
    memory = requests.get(HAMI.memory, 0)
    # HAMi's webhook adds all cores to a whole GPU, and a stand-in has not passed that webhook.
    gets_all_cores = (
        REFUSED_BY in pod["spec"] and not memory and requests.get(HAMI.percentage, WHOLE) == WHOLE
    )
    cores = requests.get(HAMI.cores, WHOLE if gets_all_cores else 0)
    return {HAMI_MEMORY: count * memory, _GPU_CORES: count * cores}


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
