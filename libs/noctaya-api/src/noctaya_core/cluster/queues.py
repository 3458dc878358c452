"""Reads Volcano's Queues, and says why one would never run a Pod. Pure.

Volcano's webhook refuses the PodGroup of a missing or closed queue. The Pod then stays Pending without a
condition or an Event, so only the Queue shows the cause.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api.quantity import parse_quantity

from noctaya_core.complaint import Complaint

VOLCANO: Final = "volcano"
"""The scheduler's name in a Pod."""
GROUP: Final = "scheduling.volcano.sh"
VERSION: Final = "v1beta1"
DEFAULT_QUEUE: Final = "default"
_ROOT: Final = "root"


@dataclass(frozen=True, kw_only=True)
class Queue:
    """A queue, which Pods of all namespaces share."""

    name: str
    parent: str
    """Empty directly under the root, whose capability is just the sum of the nodes."""
    is_closed: bool
    capability: Mapping[str, str]
    """The most that its Pods may take together. Other resources have no limit."""


def read_queues(objects: Iterable[Mapping[str, Any]]) -> dict[str, Queue]:
    """Read Queue objects, by name."""
    return {queue.name: queue for queue in map(_queue_of, objects)}


def lineage(name: str, queues: Mapping[str, Queue]) -> list[Queue]:
    """List a queue and its ancestors, which all limit its Pods. A missing queue gives an empty list."""
    found: dict[str, Queue] = {}
    while name in queues and name not in found:
        found[name] = queues[name]
        name = queues[name].parent
    return list(found.values())


def queue_trouble(
    name: str, queues: Mapping[str, Queue], requests: Mapping[str, str] | None = None
) -> Complaint | None:
    """Say why a queue would not run a Pod with these requests even if it were empty; None if it would."""
    queue = queues.get(name)
    if queue is None:
        return Complaint(f"the Volcano queue {name} does not exist", "create it, or name another queue")
    if queue.is_closed:
        return Complaint(f"the Volcano queue {name} is closed", "open it, or name another queue")
    for resource, quantity in sorted((requests or {}).items()):
        limit = queue.capability.get(resource)
        if limit is not None and parse_quantity(quantity) > parse_quantity(limit):
            return Complaint(
                f"the Volcano queue {name} allows {limit} of {resource}, and the Pod needs {quantity}",
                "raise its capability, or name another queue",
            )
    return None


def _queue_of(obj: Mapping[str, Any]) -> Queue:
    spec = obj.get("spec") or {}
    parent = spec.get("parent") or _ROOT
    stated = {resource: str(limit) for resource, limit in (spec.get("capability") or {}).items()}
    return Queue(
        name=obj["metadata"]["name"],
        parent="" if parent == _ROOT else parent,
        # A new queue has no state until Volcano's controller opens it.
        is_closed=(obj.get("status") or {}).get("state") in {"Closed", "Closing"},
        capability={resource: limit for resource, limit in stated.items() if _is_limit(resource, limit)},
    )


def _is_limit(resource: str, quantity: str) -> bool:
    """Volcano takes zero CPUs or memory for no limit, but zero devices for none."""
    try:
        return parse_quantity(quantity) > 0 or resource not in {"cpu", "memory"}
    except ValueError:
        return False
