"""What the Events of Karpenter and the Cluster Autoscaler say about a Pod without a node. Pure.

Karpenter repeats `Nominated` every two minutes while a node is on its way, and `FailedScheduling` every five.
The Cluster Autoscaler writes `TriggeredScaleUp` once. Events outlive what they report, so only the newest
counts, and a promise of a node expires.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from noctaya_api.conditions import WaitCause
from noctaya_core.cluster.waits import WAITS, Outlook

from noctaya_operator.kube.pods import insufficient

NODE_TIME: Final = timedelta(minutes=15)
"""The time that both autoscalers give a node to join. A new node gets as long for its device plugin."""
NOMINATION_TIME: Final = timedelta(minutes=5)
"""The age at which `Nominated` has expired. Karpenter's rate limit may drop one repetition."""
MAX_WAIT: Final = 2 * NODE_TIME
"""Karpenter replaces a node that fails to launch without an Event on the Pod, and may do so for ever."""

_KARPENTER_REFUSAL: Final = "Failed to schedule pod, "
"""The scheduler's own Events have the reason `FailedScheduling` too, but another beginning."""
_REFUSALS: Final = {
    WaitCause.NODE_LAUNCH_FAILED: re.compile(
        "in backoff after failed scale-up|has the required offering|resources, had a required offering"
    ),
    WaitCause.NODE_LIMIT_REACHED: re.compile(
        r"exceed limits for nodepool|limits have been exhausted|max [\w ,./-]+ reached|exceeded quota"
    ),
    # Only the cache's zone is wrong, while a pool for other work is always too small.
    WaitCause.NO_MATCHING_POOL: re.compile(
        "incompatible volume requirements|volume node affinity conflict|PersistentVolume's node affinity"
    ),
    WaitCause.TOO_LARGE: re.compile(
        "Insufficient |no instance type ha[sd] enough resources|had the required resources"
    ),
}
"""A refusal has a part for each pool. The pool that comes closest to adding a node decides the cause."""
_LIMITED_POOL: Final = re.compile(r"for nodepool \(NodePool=([^,)]+)")
_KNOWN_BY_INSTANCE_TYPE: Final = frozenset({"cpu", "memory", "nvidia.com/gpu"})
_NODE: Final = re.compile(r"\bnode/(\S+)")


class Sign(NamedTuple):
    """A sign that a node is coming, or that none is."""

    cause: WaitCause
    detail: str
    first: datetime
    last: datetime
    lifetime: timedelta = NODE_TIME
    advice: str = ""


class SeenEvent(NamedTuple):
    """An Event, with the first and the last time that it occurred."""

    reason: str
    note: str
    first: datetime
    last: datetime


def signs_of(
    events: Iterable[SeenEvent], *, old_nodes: Collection[str] = (), pools: Collection[str] = ()
) -> Iterator[Sign]:
    """Read the autoscalers' Events.

    Karpenter also nominates `old_nodes`, which are not coming. It also reports the limits of other NodePools
    than the `pools` that the Pod selects.
    """
    for reason, note, first, last in events:
        if reason == "Nominated" and "nodeclaim/" in note:
            if not any(node in old_nodes for node in _NODE.findall(note)):
                yield Sign(WaitCause.NODE_COMING, f"Karpenter: {note}", first, last, NOMINATION_TIME)
        elif reason == "TriggeredScaleUp":
            yield Sign(WaitCause.NODE_COMING, f"Cluster Autoscaler: {note}", first, last)
        elif reason == "FailedScaleUp":
            yield Sign(WaitCause.NODE_LAUNCH_FAILED, f"Cluster Autoscaler: {note}", first, last)
        elif reason == "NotTriggerScaleUp":
            # The order of the parts changes from Event to Event, and each change would be a status write.
            parts = sorted(note.partition(": ")[2].rstrip(". ").split(", "))
            detail = ", ".join(parts) or "no node group can grow"
            yield Sign(
                _cause_of(note), f"Cluster Autoscaler: {detail}", first, last, advice=_tag_advice(detail)
            )
        elif reason == "FailedScheduling" and note.startswith(_KARPENTER_REFUSAL):
            if "matchFields is not supported" in note:
                continue  # the Pod names its nodes, so no pool was considered
            parts = note.removeprefix(_KARPENTER_REFUSAL).split("; ")
            parts = [part for part in parts if not pools or set(_LIMITED_POOL.findall(part)) <= set(pools)]
            cause = _cause_of("; ".join(parts))
            # The other parts are about pools that come less close, and would bury the cause.
            deciding = sorted(part for part in parts if _cause_of(part) is cause)
            detail = "; ".join(deciding) or f"the NodePool {' or '.join(pools)} is missing or not ready"
            yield Sign(cause, f"Karpenter: {detail}", first, last)


def current_sign(signs: Sequence[Sign], now: datetime) -> Sign | None:
    """Choose the sign that holds now; None if no autoscaler has looked at the Pod."""
    promises = [sign for sign in signs if sign.cause is WaitCause.NODE_COMING]
    refusal = max((sign for sign in signs if sign not in promises), key=_age_order, default=None)
    # Times are whole seconds. Within a second, a launch fails after it began.
    standing = [sign for sign in promises if refusal is None or sign.last > refusal.last]
    if not standing:
        if refusal is not None and promises and WAITS[refusal.cause].outlook is Outlook.NO_NODE_SUITS:
            # A pool did match. Karpenter leaves a pool out of its refusal while the cloud has no capacity.
            return refusal._replace(cause=WaitCause.NODE_LAUNCH_FAILED)
        return refusal
    began = min(sign.first for sign in standing)
    began = max(began, refusal.last) if refusal else began
    live = [sign for sign in standing if now < sign.last + sign.lifetime]
    if live and now < began + MAX_WAIT:
        return max(live, key=_age_order)
    detail = "a node was requested, but has not taken the Pod in time"
    return standing[0]._replace(cause=WaitCause.NODE_LAUNCH_FAILED, detail=detail)


def node_requested(signs: Iterable[Sign]) -> datetime | None:
    """Find when a node was first on its way; None if none ever was."""
    return min((sign.first for sign in signs if sign.cause is WaitCause.NODE_COMING), default=None)


def _cause_of(refusal: str) -> WaitCause:
    found = (cause for cause, words in _REFUSALS.items() if words.search(refusal))
    return next(found, WaitCause.NO_MATCHING_POOL)


def _tag_advice(refusal: str) -> str:
    """Name the tags from which the Cluster Autoscaler learns the resources that it finds lacking."""
    lacking = sorted(insufficient(refusal) - _KNOWN_BY_INSTANCE_TYPE)
    tags = " and ".join(f"k8s.io/cluster-autoscaler/node-template/resources/{name}" for name in lacking)
    return f"on AWS, an empty node group needs the tag {tags}" if tags else ""


def _age_order(sign: Sign) -> tuple[datetime, str]:
    return sign.last, sign.detail
