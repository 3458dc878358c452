"""Reading and relating Kubernetes objects kept as plain dictionaries.

Objects stay as the server sent them: a strict model would turn one odd object into a dead watch for all of
its kind. Readers therefore never raise over a missing or odd field, save `key_of`: what has no name can't be
kept.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any, NamedTuple

Object = dict[str, Any]


class MalformedObject(ValueError):
    """Not a Kubernetes object: no metadata or no name."""


class Key(NamedTuple):
    """Where an object lives; `namespace` is empty for cluster-scoped kinds."""

    namespace: str
    name: str

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}" if self.namespace else self.name


def metadata_of(obj: Mapping[str, Any]) -> Mapping[str, Any]:
    """The metadata, empty when missing."""
    metadata = obj.get("metadata")
    return metadata if isinstance(metadata, dict) else {}


def key_of(obj: Mapping[str, Any]) -> Key:
    """Namespace and name.

    Raises:
        MalformedObject: there is no name.
    """
    metadata = metadata_of(obj)
    name, namespace = metadata.get("name"), metadata.get("namespace") or ""
    if not isinstance(name, str) or not name or not isinstance(namespace, str):
        raise MalformedObject("an object without metadata.name")
    return Key(namespace, name)


def uid_of(obj: Mapping[str, Any]) -> str:
    """The uid, empty before creation."""
    return str(metadata_of(obj).get("uid") or "")


def resource_version_of(obj: Mapping[str, Any]) -> str:
    """The resourceVersion (opaque), empty before creation."""
    return str(metadata_of(obj).get("resourceVersion") or "")


def generation_of(obj: Mapping[str, Any]) -> int:
    """The generation of the desired state; 0 for kinds that have none."""
    generation = metadata_of(obj).get("generation")
    return generation if isinstance(generation, int) else 0


def labels_of(obj: Mapping[str, Any]) -> Mapping[str, str]:
    """The labels, empty when there are none."""
    return _strings(metadata_of(obj).get("labels"))


def annotations_of(obj: Mapping[str, Any]) -> Mapping[str, str]:
    """The annotations, empty when there are none."""
    return _strings(metadata_of(obj).get("annotations"))


def deleting(obj: Mapping[str, Any]) -> bool:
    """True once deletion was asked for; the object may stay for its finalizers."""
    return bool(metadata_of(obj).get("deletionTimestamp"))


def owner_references_of(obj: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """All owner references that are mappings."""
    references = metadata_of(obj).get("ownerReferences")
    return [entry for entry in references if isinstance(entry, dict)] if isinstance(references, list) else []


def controller_of(obj: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """The owner reference of the controlling owner, None if there is none."""
    return next((entry for entry in owner_references_of(obj) if entry.get("controller") is True), None)


def controlled_by(obj: Mapping[str, Any], owner: Mapping[str, Any]) -> bool:
    """True when `owner` (this very object, by uid) controls `obj`."""
    controller = controller_of(obj)
    return controller is not None and bool(uid_of(owner)) and controller.get("uid") == uid_of(owner)


def owner_reference(owner: Mapping[str, Any]) -> Object:
    """The reference an object controlled by `owner` carries.

    `blockOwnerDeletion` makes a foreground deletion of the owner wait for the object.

    Raises:
        MalformedObject: the owner has no name, uid, apiVersion or kind (it was not read from a server).
    """
    key, uid = key_of(owner), uid_of(owner)
    api_version, kind = owner.get("apiVersion"), owner.get("kind")
    if not uid or not api_version or not kind:
        raise MalformedObject(f"{key} can't own anything: apiVersion, kind or uid missing")
    return {
        "apiVersion": api_version,
        "kind": kind,
        "name": key.name,
        "uid": uid,
        "controller": True,
        "blockOwnerDeletion": True,
    }


def _strings(value: object) -> Mapping[str, str]:
    return value if isinstance(value, dict) else {}


def time_of(text: object) -> datetime | None:
    """Parse a time of the API, which always has a zone; None for anything else."""
    try:
        moment = datetime.fromisoformat(str(text))
    except ValueError:
        return None
    return moment if moment.tzinfo else None


def created_at(obj: Object, now: datetime) -> datetime:
    """Read when a Pod or a node was created."""
    return time_of(metadata_of(obj).get("creationTimestamp")) or now


def deleted_at(obj: Object) -> datetime | None:
    """Read when a terminating object's grace period ends; None for any other object."""
    return time_of(metadata_of(obj).get("deletionTimestamp"))


def condition_of(obj: Mapping[str, Any] | None, kind: str) -> Mapping[str, Any]:
    """A condition of an object, empty when it has none of that type."""
    status = (obj or {}).get("status")
    conditions = status.get("conditions") if isinstance(status, dict) else None
    for entry in conditions if isinstance(conditions, list) else ():
        if isinstance(entry, dict) and entry.get("type") == kind:
            return entry
    return {}


def condition_holds(obj: Mapping[str, Any] | None, kind: str) -> bool:
    """Whether an object has a condition with the status True."""
    return condition_of(obj, kind).get("status") == "True"


def changed_at(obj: Object, condition: str) -> float:
    """Find the Unix time at which a condition last changed; the object's creation if it does not say."""
    changed = time_of(condition_of(obj, condition).get("lastTransitionTime"))
    moment = changed or time_of(metadata_of(obj).get("creationTimestamp"))
    return moment.timestamp() if moment else 0.0
