"""Reading Pods. Like `objects`, these functions never raise over a missing or odd field."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta
from typing import Any, Final

from noctaya_operator.kube.objects import Object, condition_holds, condition_of, deleted_at, deleting

INIT: Final = "initContainerStatuses"
MAIN: Final = "containerStatuses"
_OVERDUE: Final = timedelta(minutes=1)
_INSUFFICIENT: Final = re.compile(r"Insufficient ([\w./-]*\w)")


def finished(pod: Object) -> bool:
    """Whether all its containers have ended for good."""
    return (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}


def active(pod: Object) -> bool:
    """Whether a Pod is neither terminating nor finished."""
    return not deleting(pod) and not finished(pod)


def stopping(pod: Object) -> bool:
    """Whether a Pod is terminating, and has not finished yet."""
    return deleting(pod) and not finished(pod)


def overdue(pod: Object, now: datetime) -> bool:
    """Whether a Pod is still terminating well after its grace period, as on a lost node."""
    end = deleted_at(pod)
    return end is not None and end + _OVERDUE < now


def is_nominated(pod: Object) -> bool:
    """Whether the scheduler is making room for a Pod, by preempting others."""
    return bool((pod.get("status") or {}).get("nominatedNodeName"))


def is_evicted_from_lost_node(pod: Object) -> bool:
    """Whether a Pod was deleted because its node doesn't answer."""
    return deleting(pod) and condition_of(pod, "DisruptionTarget").get("reason") == "DeletionByTaintManager"


def is_ready(pod: Object) -> bool:
    """Whether a Pod takes requests."""
    return active(pod) and condition_holds(pod, "Ready")


def container_statuses(pod: Object, *fields: str) -> list[Mapping[str, Any]]:
    """The entries of `INIT`, `MAIN` or both."""
    lists = (value for value in map((pod.get("status") or {}).get, fields) if isinstance(value, list))
    return [entry for entries in lists for entry in entries if isinstance(entry, dict)]


def container_status(pod: Object, name: str) -> Mapping[str, Any]:
    """The status of a container or init container; empty when there is none."""
    return next((entry for entry in container_statuses(pod, MAIN, INIT) if entry.get("name") == name), {})


def state_of(status: Mapping[str, Any], kind: str, field: str = "state") -> Mapping[str, Any] | None:
    """The details of a container that is `waiting`, `running` or `terminated`; None in another state."""
    state = status.get(field)
    details = state.get(kind) if isinstance(state, dict) else None
    return details if isinstance(details, dict) else None


def container_runs(pod: Object, name: str) -> bool:
    """Whether a container or init container runs."""
    return state_of(container_status(pod, name), "running") is not None


def node_of(pods: Iterable[Object]) -> str:
    """The node of the first Pod that has one, and of a failed Pod only as the last; empty when none has."""
    pods = sorted(pods, key=lambda pod: (pod.get("status") or {}).get("phase") == "Failed")
    return next((str(node) for pod in pods if (node := (pod.get("spec") or {}).get("nodeName"))), "")


def insufficient(message: str) -> set[str]:
    """Read which resources a scheduler's message finds lacking."""
    return set(_INSUFFICIENT.findall(message))


def ip_of(pod: Object) -> str:
    """Its IP address; empty until it has one."""
    return str((pod.get("status") or {}).get("podIP") or "")


def address_of(pod: Object) -> str:
    """Its IP address while it runs, else empty."""
    return ip_of(pod) if (pod.get("status") or {}).get("phase") == "Running" else ""


def template_of(workload: Object | None) -> Object:
    """Read the Pod template of a Deployment or Job; empty without one."""
    return ((workload or {}).get("spec") or {}).get("template") or {}


def containers_of(spec: Mapping[str, Any]) -> list[Object]:
    """List the init containers of a Pod's spec, and then its other containers."""
    return [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]


def devices_of(spec: Mapping[str, Any]) -> dict[str, str]:
    """Extended resources that a Pod takes; their names have a domain, unlike those of CPU and memory."""
    limits = (
        (container.get("resources") or {}).get("limits") or {} for container in spec.get("containers") or ()
    )
    return {str(name): str(amount) for amounts in limits for name, amount in amounts.items() if "/" in name}
