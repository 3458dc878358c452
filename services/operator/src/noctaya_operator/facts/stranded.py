"""Decides whether a cache was lost with its node. See docs/decisions/0056.

A Node counts if it was deleted or never had the engine's accelerator. A node that is not ready or cordoned
may return with its disk. A zone without nodes doesn't count either, since an autoscaler adds a node where a
Pod's volume is.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Final

from noctaya_api import names

from noctaya_operator.facts.autoscaler_events import NODE_TIME
from noctaya_operator.kube.objects import (
    Object,
    annotations_of,
    created_at,
    key_of,
    labels_of,
    metadata_of,
    time_of,
)
from noctaya_operator.kube.pods import container_status, state_of
from noctaya_operator.plan.download import completion_time
from noctaya_operator.render.frontend import ACCELERATOR_NODE_LABELS
from noctaya_operator.room.placement import can_mount

SELECTED_NODE: Final = "volume.kubernetes.io/selected-node"
MARKER_GRACE: Final = 10.0
"""Seconds after which an engine's Pod that still waits for the weights has not found them."""
_NAMES_A_NODE: Final = re.compile(r"metadata\.name|(.*/)?(hostname|node|node-?name|node-?id)")
"""Kubernetes' own keys, and those of drivers for local disks, such as `openebs.io/nodeid`."""
_NAMES_A_ZONE: Final = re.compile(r".*/zone")
_MOST_ZONES: Final = 2
"""Of a disk that leaves out a zone of its region, as GKE's regional disks do."""


def homes_of(claim: Object, volumes: Sequence[Object]) -> set[str]:
    """Name the only nodes that can have a claim's data. Empty if other nodes can, or if that is unknown."""
    if not claim["spec"].get("volumeName"):
        return {annotations_of(claim).get(SELECTED_NODE, "")} - {""}
    return _admitted(volumes, _NAMES_A_NODE)


def zones_of(volumes: Sequence[Object]) -> set[str]:
    """Name the only zones from which these volumes can be mounted. Empty if no zone is left out."""
    zones = _admitted(volumes, _NAMES_A_ZONE)
    # Azure names the empty zone for a disk that is zone-redundant, or in a region without zones.
    return set() if "" in zones or len(zones) > _MOST_ZONES else zones


def _admitted(volumes: Sequence[Object], keys: re.Pattern[str]) -> set[str]:
    required = ((volume["spec"].get("nodeAffinity") or {}).get("required") or {} for volume in volumes)
    terms = [_named(term, keys) for selector in required for term in selector.get("nodeSelectorTerms") or ()]
    return {name for term in terms for name in term} if all(terms) else set()


def _named(term: Object, keys: re.Pattern[str]) -> list[str]:
    requirements = (*(term.get("matchExpressions") or ()), *(term.get("matchFields") or ()))
    return [
        value
        for requirement in requirements
        if requirement.get("operator") == "In" and keys.fullmatch(requirement.get("key", ""))
        for value in requirement.get("values") or ()
    ]


def why_stranded(
    claim: Object,
    volumes: Sequence[Object],
    nodes: Sequence[Object],
    *,
    devices: Collection[str],
    now: datetime,
) -> str:
    """Say why no node with these devices can reach a claim again; empty if such a node can or may."""
    if not (homes := homes_of(claim, volumes)):
        return ""
    # A node that registers again has its name before it has the labels of its storage driver.
    known = homes | {annotations_of(claim).get(SELECTED_NODE, "")}
    fate = "has left the cluster"
    for node in nodes:
        named = key_of(node).name in known or labels_of(node).get("kubernetes.io/hostname") in homes
        if named or (volumes and can_mount(node, volumes)):
            if not never_had(node, devices, now=now):
                return ""
            fate = "has no accelerator"
    return f"the claim {key_of(claim).name} is tied to node {min(homes)}, which {fate}"


def never_had(node: Object, devices: Collection[str], *, now: datetime) -> bool:
    """Say whether a node shows no sign of such devices, though it has had time for its device plugin.

    The kubelet keeps listing a resource, with an amount of zero, while the plugin is down.
    """
    joined = created_at(node, now)
    vendors = {device.partition("/")[0] for device in devices}
    return (
        bool(devices)
        and now - joined > NODE_TIME
        and vendors.isdisjoint(name.partition("/")[0] for name in node["status"]["allocatable"])
        and labels_of(node).keys().isdisjoint({"accelerator", *ACCELERATOR_NODE_LABELS})
    )


def seconds_without_weights(pod: Object, now: datetime) -> float | None:
    """Measure how long an engine's Pod has looked for the weights; None if it doesn't look for them."""
    if names.LABEL_PER_REPLICA in labels_of(pod):
        return None  # it waits for its own download
    status = container_status(pod, names.CONTAINER_WAIT_FOR_PREWARM)
    if (state_of(status, "terminated") or {}).get("exitCode") == 0:
        return None
    if status.get("restartCount"):
        return MARKER_GRACE
    started = time_of((state_of(status, "running") or {}).get("startedAt"))
    return (now - started).total_seconds() if started else None


def joined_after(node: Object, job: Object) -> bool:
    """Say whether a node is younger than a finished download, and so may have only the name of its node."""
    joined = time_of(metadata_of(node).get("creationTimestamp"))
    done = completion_time(job)
    return joined is not None and done is not None and joined > done
