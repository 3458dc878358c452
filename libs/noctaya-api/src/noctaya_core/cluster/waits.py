"""What each cause of a Pod's wait for a node means."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from noctaya_api.conditions import ObservationReason, WaitCause


class Outlook(Enum):
    """What could end a wait."""

    COMING = auto()
    """A node is announced, or the Pod stands in a scheduler's queue."""
    OCCUPIED = auto()
    """The cluster has the capacity, which is in use or out of order."""
    NO_NEW_NODE = auto()
    """An autoscaler knows a suitable kind of node, and can't add one."""
    NO_NODE_SUITS = auto()
    REFUSED = auto()
    """A quota, a queue, a scheduler or a kubelet doesn't take the Pod."""


@dataclass(frozen=True)
class Meaning:
    """One row of `WAITS`."""

    outlook: Outlook
    sentence: str
    """For clients, so it names no pool, queue or node."""
    reason: ObservationReason | None = None
    """The conditions' reason, if it isn't SchedulingDelayed."""
    blames_nodes: bool = False
    """Whether a cache that ties the Pod to one node may be behind it."""
    has_amounts: bool = False
    """Whether turns can say how much is lacking."""


WAITS: Final[dict[str, Meaning]] = {
    WaitCause.NODE_COMING: Meaning(
        Outlook.COMING, "a node is being added", ObservationReason.WAITING_FOR_NODE
    ),
    WaitCause.AWAITING_ADMISSION: Meaning(
        Outlook.COMING, "Kueue has not admitted the Pod yet", ObservationReason.WAITING_FOR_ADMISSION
    ),
    WaitCause.ACCELERATORS_IN_USE: Meaning(
        Outlook.OCCUPIED, "other Pods hold the accelerators of all suitable nodes", blames_nodes=True
    ),
    WaitCause.QUEUE_IN_USE: Meaning(Outlook.OCCUPIED, "the Pod's queue has too little left"),
    WaitCause.DEVICE_PLUGIN_DOWN: Meaning(
        Outlook.OCCUPIED, "a node has the accelerator, but its device plugin offers none"
    ),
    WaitCause.NODE_LIMIT_REACHED: Meaning(
        Outlook.NO_NEW_NODE, "no node can be added, because a node pool is at its limit"
    ),
    WaitCause.NODE_LAUNCH_FAILED: Meaning(
        Outlook.NO_NEW_NODE, "a node could not be started; the cloud may lack capacity or quota"
    ),
    WaitCause.NO_MATCHING_POOL: Meaning(
        Outlook.NO_NODE_SUITS, "no node has room, and no node pool matches the Pod", blames_nodes=True
    ),
    WaitCause.TOO_LARGE: Meaning(
        Outlook.NO_NODE_SUITS,
        "the Pod asks for more than any suitable node or device has",
        blames_nodes=True,
        has_amounts=True,
    ),
    WaitCause.GPU_MEMORY_UNDECLARED: Meaning(
        Outlook.NO_NODE_SUITS, "no suitable node offers the memory of its shared card"
    ),
    WaitCause.UNSCHEDULABLE: Meaning(
        Outlook.NO_NODE_SUITS, "no node has room for the Pod", blames_nodes=True, has_amounts=True
    ),
    WaitCause.RESOURCE_QUOTA: Meaning(
        Outlook.REFUSED, "a quota leaves no room for the Pod", has_amounts=True
    ),
    WaitCause.QUEUE_UNUSABLE: Meaning(
        Outlook.REFUSED,
        "Kueue can't admit the Pod: its queue is missing or misconfigured",
        ObservationReason.QUEUE_REFUSED,
    ),
    WaitCause.SCHEDULER_SILENT: Meaning(Outlook.REFUSED, "no scheduler has looked at the Pod"),
    WaitCause.REJECTED_BY_KUBELET: Meaning(
        Outlook.REFUSED, "the kubelet rejects the Pods", ObservationReason.POD_REJECTED
    ),
}
