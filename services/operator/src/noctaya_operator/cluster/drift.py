"""Whether an object in the cluster has to be applied again, without asking the server.

Two questions. Does a field we set have another value? And do we still own a field that we no longer set,
which only a new apply would give up? The second is answered by the server's own record of who owns what
(`managedFields`), so a restart of the operator forgets nothing. Fields nobody set, server defaults and what
others added are no drift.

A Pod template may hold any field, so it is compared by the hash of what was last applied. Whoever edits one
of its fields afterwards takes the ownership of that field; defaults and mutating admission don't.

That hash is needed because the stored Pod can't be compared with the rendered one: the API server adds
defaults and respells quantities, and mutating admission may change anything.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, Final

from noctaya_api import names
from noctaya_api.quantity import parse_quantity
from pydantic_core import to_json

from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.pods import containers_of

_KEYS: Final[Mapping[str, tuple[str, ...]]] = {
    "containers": ("name",),
    "initContainers": ("name",),
    "env": ("name",),
    "volumes": ("name",),
    "imagePullSecrets": ("name",),
    "volumeMounts": ("mountPath",),
    "ownerReferences": ("uid",),
    "ports": ("containerPort", "port", "protocol"),
}
"""Lists whose elements are told apart by keys (from the API's `x-kubernetes-list-map-keys`); all others are
one value."""
REPLICAS_ONLY: Final[Object] = {"f:spec": {"f:replicas": {}}}
"""What the manager that created a backend at zero keeps of it."""
_CREATED: Final[Object] = {
    "manager": names.CREATE_FIELD_MANAGER,
    "operation": "Update",
    "fieldsV1": {"f:spec": {"f:template": {}}},
}
"""What is kept of that manager's entry while it owns more."""
_PULLS_HASH: Final = f"{names.GROUP}/pulls-hash"
_ASSUMED: Final = {"protocol": "TCP"}
_QUANTITIES: Final = frozenset({"limits", "requests"})
_TRUE_UNLESS_SAID: Final = frozenset({"automountServiceAccountToken", "enableServiceLinks"})
_SERVERS_OWN: Final = frozenset({"uid", "resourceVersion", "name", "namespace"})


def drifted(desired: Mapping[str, Any], live: Mapping[str, Any]) -> bool:
    """Whether applying `desired` would change `live`."""
    owned = owned_fields(live)
    if not stored_pod_hash(live):
        return owns_more(owned, desired) or differs(desired, live)
    desired = with_pod_hash(desired)
    if owns_more(_without_template(owned), desired):
        return True
    if not differs(desired, live):
        return False
    spec = dict(desired["spec"])
    template = {"spec": {"template": spec.pop("template", None)}}
    return differs({**desired, "spec": spec}, live) or not owned or not _owns_all(owned, template)


def _without_template(owned: Mapping[str, Any]) -> Mapping[str, Any]:
    """A field that has left the Pod template shows in its hash, which is cheaper to compare."""
    spec = {name: fields for name, fields in owned.get("f:spec", {}).items() if name != "f:template"}
    return {**owned, "f:spec": spec}


def _owns_all(owned: Mapping[str, Any] | None, desired: Any) -> bool:
    """Whether every field of `desired` is owned. An entry without children stands for the whole value."""
    if not owned:
        return owned is not None or desired in (None, {}, [])
    if isinstance(desired, dict):
        return all(_owns_all(owned.get(f"f:{name}"), value) for name, value in desired.items())
    keyed = [(json.loads(name[2:]), inner) for name, inner in owned.items() if name.startswith("k:")]
    return not keyed or (
        len(keyed) == len(desired) and all(_owns_all(inner, _element(desired, key)) for key, inner in keyed)
    )


def differs(desired: Mapping[str, Any], live: Mapping[str, Any]) -> bool:
    """Whether a field of `desired` has another value in `live`."""
    for field, wanted in desired.items():
        if field == "metadata":
            given = {name: value for name, value in wanted.items() if name not in _SERVERS_OWN}
            if not _covers(live.get("metadata") or {}, given):
                return True
        elif field not in {"apiVersion", "kind", "status"} and not _same(live.get(field), wanted, field):
            return True
    return False


def owned_fields(live: Mapping[str, Any]) -> Mapping[str, Any]:
    """The fields that the operator applied, in the server's notation (`fieldsV1`)."""
    for entry in managers(live):
        if (
            entry.get("manager") == names.FIELD_MANAGER
            and entry.get("operation") == "Apply"
            and not entry.get("subresource")
        ):
            fields = entry.get("fieldsV1")
            if isinstance(fields, str):
                return _parsed(fields)
            return fields if isinstance(fields, dict) else {}
    return {}


def managers(live: Mapping[str, Any]) -> Iterable[Mapping[str, Any]]:
    """The entries of `managedFields`."""
    metadata = live.get("metadata")
    entries = metadata.get("managedFields") if isinstance(metadata, dict) else None
    return [entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else []


def keep_own_fields(obj: Object) -> None:
    """Reduce `managedFields` to what `owned_fields` and `owned_by_creation` read, as text that equal objects
    share.

    It is a third of an object otherwise. The owner's uid is left out of it: with it no two would be equal.
    """
    owned, created = owned_fields(obj), owned_by_creation(obj)
    metadata = obj.get("metadata")
    if not isinstance(metadata, dict):
        return
    metadata.pop("managedFields", None)
    if created:
        metadata["managedFields"] = [dict(_CREATED)]
    if not owned:
        return
    about = owned.get("f:metadata")
    if isinstance(about, dict):
        rest = {name: value for name, value in about.items() if name != "f:ownerReferences"}
        owned = {**owned, "f:metadata": rest}
    entry = {"manager": names.FIELD_MANAGER, "operation": "Apply", "fieldsV1": _shared(to_json(owned))}
    metadata["managedFields"] = [*metadata.get("managedFields", []), entry]


def owned_by_creation(live: Mapping[str, Any]) -> bool:
    """Whether the manager that created a backend at zero owns more of it than the replicas."""
    return any(only_replicas(entry) != entry for entry in managers(live))


def only_replicas(entry: Mapping[str, Any]) -> Object:
    """An entry of `managedFields` as it should be: of the manager that created a backend only the replicas
    stay. As long as it owns more, nothing that an apply leaves out would go away."""
    if entry.get("manager") != names.CREATE_FIELD_MANAGER or entry.get("operation") != "Update":
        return dict(entry)
    spec = (entry.get("fieldsV1") or {}).get("f:spec") or {}
    fields = REPLICAS_ONLY if "f:replicas" in spec else {}
    return {**entry, "fieldsV1": fields}


def owns_more(owned: Mapping[str, Any], desired: Any) -> bool:
    """Whether an owned field (in the server's notation) is missing in `desired`."""
    for name, inner in owned.items():
        if name == ".":
            continue
        kind, _, rest = name.partition(":")
        if kind == "f":
            if not isinstance(desired, dict) or rest not in desired:
                return True
            found = desired[rest]
        elif kind == "k":
            found = _element(desired, _parsed(rest))
            if found is None:
                return True
        elif kind == "v":
            if not isinstance(desired, list) or json.loads(rest) not in desired:
                return True
            continue
        else:
            continue
        if inner and owns_more(inner, found):
            return True
    return False


def _element(elements: Any, keys: Mapping[str, Any]) -> Mapping[str, Any] | None:
    if not isinstance(elements, list):
        return None
    for element in elements:
        if isinstance(element, dict) and keys.items() <= (_ASSUMED | element).items():
            return element
    return None


def _same(live: Any, desired: Any, field: str) -> bool:
    if live is None:
        return field not in _TRUE_UNLESS_SAID and (desired in (None, "", False) or desired in ({}, []))
    if isinstance(desired, dict):
        if not isinstance(live, dict):
            return False
        if field in _QUANTITIES:
            return all(_same_quantity(live.get(name), amount) for name, amount in desired.items())
        return _covers(live, desired)
    if isinstance(desired, list):
        return isinstance(live, list) and _same_list(live, desired, field)
    return bool(live == desired) and isinstance(live, bool) == isinstance(desired, bool)


def _covers(live: Mapping[str, Any], desired: Mapping[str, Any]) -> bool:
    for name, value in desired.items():
        stored = live.get(name)
        if not (isinstance(stored, str) and stored == value) and not _same(stored, value, name):
            return False
    return True


def _same_list(live: list[Any], desired: list[Any], field: str) -> bool:
    keys = _KEYS.get(field)
    if keys is None or not all(isinstance(element, dict) for element in desired):
        return len(live) == len(desired) and all(map(_same, live, desired, [field] * len(live)))
    if live == desired:
        return True
    by_key = {_key(element, keys): element for element in live if isinstance(element, dict)}
    found = [by_key.get(_key(element, keys)) for element in desired]
    if not all(map(_same, found, desired, ["element"] * len(found))):
        return False
    # Environment variables may refer to those before them, so their order is part of their meaning.
    places = [live.index(element) for element in found]
    return places == sorted(places)


def _key(element: Mapping[str, Any], keys: tuple[str, ...]) -> tuple[Any, ...]:
    return tuple(map(element.get, keys, map(_ASSUMED.get, keys)))


def _same_quantity(live: Any, desired: Any) -> bool:
    try:
        return live == desired or parse_quantity(live) == parse_quantity(desired)
    except (ValueError, TypeError):
        return False


@lru_cache(maxsize=512)
def _shared(text: bytes) -> str:
    return text.decode()


@lru_cache(maxsize=512)
def _parsed(text: str) -> Mapping[str, Any]:
    fields = json.loads(text)
    return fields if isinstance(fields, dict) else {}


def pod_hash(obj: Mapping[str, Any]) -> str:
    """The hash of a rendered object's Pod. For a Job it covers only what decides admission and scheduling."""
    template = obj["spec"]["template"]
    if obj["kind"] == "Job":
        pod = dict(template["spec"])
        containers = [*pod.pop("initContainers", ()), *pod.pop("containers")]
        pod.pop("securityContext", None)
        pod.pop("volumes", None)
        template = [template["metadata"], pod, [container.get("resources") for container in containers]]
    return hashlib.sha256(json.dumps(template, sort_keys=True).encode()).hexdigest()[:32]


def pulls_hash(job: Mapping[str, Any]) -> str:
    """Hash the images and pull Secrets that a Job was rendered with. Admission may have stored others."""
    if recorded := annotations_of(job).get(_PULLS_HASH):
        return recorded
    pod = job["spec"]["template"]["spec"]
    images = {container["name"]: container["image"] for container in containers_of(pod)}
    secrets = sorted({secret["name"] for secret in pod.get("imagePullSecrets") or ()})
    return hashlib.sha256(json.dumps([images, secrets], sort_keys=True).encode()).hexdigest()[:32]


def stored_pod_hash(live: Mapping[str, Any]) -> str:
    """The hash on an object in the cluster; empty if an earlier version wrote it."""
    return annotations_of(live).get(names.ANNOTATION_POD_HASH, "")


def with_pod_hash(obj: Mapping[str, Any]) -> Object:
    """A rendered object, annotated with the hash of its Pod if it has one."""
    if "template" not in obj.get("spec", ()):
        return dict(obj)
    annotations = {**annotations_of(obj), names.ANNOTATION_POD_HASH: pod_hash(obj)}
    if obj["kind"] == "Job":
        annotations[_PULLS_HASH] = pulls_hash(obj)
    return {**obj, "metadata": {**obj["metadata"], "annotations": annotations}}


def template_sources(obj: Mapping[str, Any]) -> str:
    """Where the Pod templates come from that were merged into an object; empty when there are none."""
    return annotations_of(obj).get(names.ANNOTATION_POD_TEMPLATES, "")
