"""What is kept of each cached object: what the operator reads, nothing that changes without meaning to it.

A thousand services are ten thousand objects; what is not kept costs no memory, and a change of it wakes
nobody. The resourceVersion is kept only where the operator writes.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from noctaya_api import names
from noctaya_api.v1alpha1._common_metadata import RECORD
from noctaya_core.cluster.cards import describes_cards
from noctaya_core.standby.problems import LOCKS_VOLUME

from noctaya_operator.cluster.drift import keep_own_fields
from noctaya_operator.kube.objects import Object, annotations_of, condition_of, labels_of, metadata_of
from noctaya_operator.kube.pods import containers_of
from noctaya_operator.kube.reflector import without_managed_fields
from noctaya_operator.plan.accelerators import HOST_MOUNTS
from noctaya_operator.plan.keys import CLIENT_KEYS_VOLUME, ENGINE_KEY_VOLUME
from noctaya_operator.render.metadata import MARKS, SAFE_VOLUMES
from noctaya_operator.render.pod_parts import CACHE_VOLUME
from noctaya_operator.render.read_ahead import has_reader
from noctaya_operator.render.shared_gateway import keys_in
from noctaya_operator.room.pods import (
    DEFAULT_SCHEDULER,
    amounts_of,
    charges_of,
    foreign_placement,
    is_own_download,
    is_replica,
    placement_of,
)
from noctaya_operator.room.queues import GROUP_NAME
from noctaya_operator.room.shares import share_annotations

DEFAULT_CLASS: Final = "storageclass.kubernetes.io/is-default-class"
_SCHEDULING: Final = (names.ANNOTATION_VOLCANO_QUEUE, GROUP_NAME)
_IDENTITY: Final = (
    "name",
    "namespace",
    "uid",
    "labels",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "ownerReferences",
)
_OWN_VOLUMES: Final = {
    CACHE_VOLUME,
    LOCKS_VOLUME,
    *(name for paths in HOST_MOUNTS.values() for name in paths),
}


def keep_written(obj: Object) -> Object:
    """An object the operator writes: all of its spec, the owned fields, a status without noise."""
    keep_own_fields(obj)
    metadata = obj.get("metadata")
    if isinstance(metadata, dict):
        metadata.pop("selfLink", None)
    status = obj.get("status")
    if isinstance(status, dict):
        obj["status"] = _picked(status, _STATUS.get(str(obj.get("kind")), ()))
    return obj


def keep_custom(obj: Object) -> Object:
    """An object of one of our own kinds: everything but who wrote it."""
    annotations = metadata_of(obj).get("annotations")
    if isinstance(annotations, dict):
        annotations.pop("kubectl.kubernetes.io/last-applied-configuration", None)
    return without_managed_fields(obj)


def keep_pod(obj: Object) -> Object:
    """A Pod: identity, where it is, how it is."""
    kept = _identity(obj)
    annotations = (obj.get("metadata") or {}).get("annotations") or {}
    notices = {name: annotations[name] for name in _NOTICES if name in annotations}
    if notices:
        kept["metadata"]["annotations"] = notices
    spec = obj["spec"] if isinstance(obj.get("spec"), dict) else {}
    containers = [_container(entry) for entry in containers_of(spec) if isinstance(entry, dict)]
    kept["spec"] = {"nodeName": spec.get("nodeName"), "containers": containers}
    volumes = spec.get("volumes") or ()
    key_volumes = (CLIENT_KEYS_VOLUME, ENGINE_KEY_VOLUME)
    if keys := [entry for entry in volumes if isinstance(entry, dict) and entry.get("name") in key_volumes]:
        kept["spec"]["volumes"] = keys
    if names.ANNOTATION_KEY_FILES in annotations:
        kept["spec"]["keyFiles"] = sorted(keys_in(spec))
    if names.LABEL_RUNTIME in labels_of(obj) and (paths := _own_host_paths(spec)):
        kept["spec"]["ownHostPaths"] = paths
    if claims := spec.get("resourceClaims"):
        kept["spec"]["resourceClaims"] = claims
    if gates := spec.get("schedulingGates"):
        kept["spec"]["schedulingGates"] = gates
    if spec.get("schedulerName", DEFAULT_SCHEDULER) != DEFAULT_SCHEDULER:
        kept["spec"]["schedulerName"] = spec["schedulerName"]
    placement = placement_of(obj)
    kept["spec"] |= placement
    if (placement or is_own_download(obj)) and (scheduling := _scheduling(obj)):
        kept["metadata"]["annotations"] = notices | scheduling
    fields = (
        "phase",
        "reason",
        "message",
        "podIP",
        "nominatedNodeName",
        "conditions",
        "initContainerStatuses",
        "containerStatuses",
        "resourceClaimStatuses",
    )
    kept["status"] = _picked(obj.get("status"), fields)
    return kept


def keep_foreign_pod(obj: Object) -> Object:
    """A waiting Pod of another workload: all that decides where it fits."""
    kept = _identity(obj)
    kept["metadata"]["annotations"] = _scheduling(obj)
    kept["spec"] = {"nodeName": obj["spec"].get("nodeName"), **foreign_placement(obj)}
    kept["status"] = _picked(obj.get("status"), ("phase", "conditions", "resourceClaimStatuses"))
    return kept


def _own_host_paths(spec: Object) -> list[str]:
    """Name the host paths that the operator gave a Pod. Nothing in them is lost by an eviction."""
    volumes = (entry for entry in spec.get("volumes") or () if isinstance(entry, dict))
    return [entry["name"] for entry in volumes if "hostPath" in entry and entry.get("name") in _OWN_VOLUMES]


def _scheduling(pod: Object) -> Object:
    """The annotations that name a Pod's cards and its queue."""
    return share_annotations(pod) | _picked(annotations_of(pod), _SCHEDULING)


def _container(entry: Object) -> Object:
    """Name, image, and if it has them, the operations port and what an earlier release may have set."""
    kept = {"name": entry.get("name"), "image": entry.get("image")}
    if has_reader(entry):  # a rollback needs it to keep this Pod
        kept["lifecycle"] = _picked(entry["lifecycle"], ("postStart",))
    env = [each for each in entry.get("env") or () if isinstance(each, dict)]
    if any(each.get("name") == names.ENV_PYTHON_CACHE for each in env):  # and this, with its place
        kept["env"] = [
            each if each.get("name") == names.ENV_PYTHON_CACHE else {"name": each.get("name")} for each in env
        ]
    ports = [
        _picked(port, ("name", "containerPort"))
        for port in entry.get("ports") or ()
        if isinstance(port, dict) and port.get("name") == names.OPERATIONS_PORT_NAME
    ]
    return kept | {"ports": ports} if ports else kept


def keep_charges(obj: Object) -> Object | None:
    """A Pod of another workload: what quotas and queues count of it. None for a replica of ours."""
    if is_replica(obj):
        return None
    spec = obj.get("spec") or {}
    metadata = _picked(obj.get("metadata"), ("namespace", "deletionTimestamp"))
    return {
        "metadata": metadata | {"annotations": _scheduling(obj)},
        "spec": _picked(spec, ("nodeName", "schedulerName")) | charges_of(spec),
        "status": _picked(obj.get("status"), ("phase",)),
    }


def keep_node(obj: Object) -> Object | None:
    """The same as `keep_any_node`, but None for a Node without devices."""
    kept = keep_any_node(obj)
    return kept if any("/" in resource for resource in kept["status"]["allocatable"]) else None


def keep_any_node(obj: Object) -> Object:
    """A Node: what it has and which Pods it admits."""
    allocatable = amounts_of((obj.get("status") or {}).get("allocatable"))
    metadata = _picked(obj.get("metadata"), ("name", "labels", "creationTimestamp", "deletionTimestamp"))
    ready = _picked(condition_of(obj, "Ready"), ("type", "status"))
    annotations = {key: text for key, text in annotations_of(obj).items() if describes_cards(key)}
    return {
        "metadata": metadata | {"annotations": annotations},
        "spec": _picked(obj.get("spec"), ("taints", "unschedulable")),
        "status": {"allocatable": allocatable, "conditions": [ready]},
    }


def keep_queue(obj: Object) -> Object:
    """A Queue of Volcano: its limits and its state, without the usage that changes with every Pod."""
    spec = _picked(obj.get("spec"), ("parent", "capability"))
    return _identity(obj) | {"spec": spec, "status": _picked(obj.get("status"), ("state",))}


def keep_claim(obj: Object) -> Object:
    """A PersistentVolumeClaim of a user: its volume, or why it has none."""
    spec = _picked(obj.get("spec"), ("volumeName", "storageClassName"))
    return {"spec": spec, "status": _picked(obj.get("status"), ("phase",))}


def keep_volume(obj: Object) -> Object:
    """A PersistentVolume: the nodes that can mount it."""
    return {"spec": _picked(obj.get("spec"), ("nodeAffinity",))}


def keep_slice(obj: Object) -> Object:
    """An EndpointSlice: its ports and how many of its endpoints are ready."""
    kept = _identity(obj)
    kept["ports"] = [
        {"name": port.get("name"), "port": port.get("port")}
        for port in obj.get("ports") or ()
        if isinstance(port, dict)
    ]
    ready = 0
    for endpoint in obj.get("endpoints") or ():
        conditions = endpoint.get("conditions") if isinstance(endpoint, dict) else None
        # Absent means unknown, which consumers are told to take for ready.
        if (conditions or {}).get("ready") is not False:
            ready += 1
    kept["readyEndpoints"] = ready
    return kept


def keep_hpa(obj: Object) -> Object:
    """A HorizontalPodAutoscaler: which metrics it has and what it says of itself."""
    kept = _identity(obj)
    spec = obj["spec"] if isinstance(obj.get("spec"), dict) else {}
    metrics = spec.get("metrics") or ()
    kept["spec"] = {"metrics": [{"type": entry.get("type")} for entry in metrics if isinstance(entry, dict)]}
    status = _picked(obj.get("status"), ("conditions",))
    status["conditions"] = [
        {name: value for name, value in entry.items() if name != "lastTransitionTime"}
        for entry in status.get("conditions") or ()
        if isinstance(entry, dict)
    ]
    kept["status"] = status
    return kept


def keep_class(obj: Object) -> Object:
    """A StorageClass: its name, whether it is the default, and when its volumes are bound and can grow."""
    kept = _identity(obj)
    kept["allowVolumeExpansion"] = obj.get("allowVolumeExpansion") is True
    kept["waitsForPod"] = obj.get("volumeBindingMode") == "WaitForFirstConsumer"
    if default := _picked(annotations_of(obj), (DEFAULT_CLASS,)):
        kept["metadata"]["annotations"] = default
    return kept


_NOTICES: Final = (
    names.ANNOTATION_NO_PROXY,
    names.ANNOTATION_ACTIVATION_FAILURE,
    names.ANNOTATION_ACTIVATION_FAILURE_OF,
    names.ANNOTATION_PREWARMING,
    names.ANNOTATION_LEAVING_REPLICAS,
    names.ANNOTATION_PROBE,
    names.ANNOTATION_VARIANTS,
    names.ANNOTATION_READS_VARIANTS,
    names.ANNOTATION_ADAPTERS,
    names.ANNOTATION_RUNNING_ENGINE,
    names.ANNOTATION_RUNNING_REPLICAS,
    names.ANNOTATION_SERVICE_DOCUMENTS,
    names.ANNOTATION_STANDBY_POLICY,
    names.ANNOTATION_POD_DELETION_COST,
    names.ANNOTATION_REVISION,
    RECORD,
    *MARKS,
    SAFE_VOLUMES,
    names.ANNOTATION_PROTECTED_BY,
)
_STATUS: Final[Mapping[str, tuple[str, ...]]] = {
    "Deployment": ("replicas", "readyReplicas", "updatedReplicas", "conditions"),
    "Job": ("active", "failed", "succeeded", "startTime", "completionTime", "conditions"),
    "PersistentVolumeClaim": ("phase", "capacity"),
    "ScaledObject": ("conditions", "hpaName", "lastActiveTime", "pausedReplicaCount"),
}


def _identity(obj: Object) -> Object:
    return {
        "apiVersion": obj.get("apiVersion"),
        "kind": obj.get("kind"),
        "metadata": _picked(obj.get("metadata"), _IDENTITY),
    }


def _picked(value: Any, fields: tuple[str, ...]) -> Object:
    if not isinstance(value, dict):
        return {}
    return {name: value[name] for name in fields if name in value}
