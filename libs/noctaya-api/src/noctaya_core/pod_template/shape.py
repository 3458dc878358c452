"""The structure that a template needs to be merged. The API server validates everything else."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from noctaya_api.structural import Path

Problem = tuple[Path, str]

PATCH: Final = "$patch"
REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
CONTAINER_LISTS: Final = ("initContainers", "containers")
MAX_DEPTH: Final = 20

_MERGE_KEYS: Final[Mapping[str, tuple[str, ...]]] = {
    "spec.containers": ("name",),
    "spec.containers.env": ("name",),
    "spec.containers.ports": ("containerPort", "protocol"),
    "spec.containers.resources.claims": ("name",),
    "spec.containers.volumeDevices": ("devicePath",),
    "spec.containers.volumeMounts": ("mountPath",),
    "spec.hostAliases": ("ip",),
    "spec.imagePullSecrets": ("name",),
    "spec.resourceClaims": ("name",),
    "spec.schedulingGates": ("name",),
    "spec.topologySpreadConstraints": ("topologyKey", "whenUnsatisfiable"),
    "spec.volumes": ("name",),
}
_NODE_TERMS: Final = f"spec.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms"
_LISTS: Final = (
    *_MERGE_KEYS,
    "spec.containers.envFrom",
    "spec.tolerations",
    f"spec.affinity.podAffinity.{REQUIRED}",
    _NODE_TERMS,
    f"{_NODE_TERMS}.matchExpressions",
    f"{_NODE_TERMS}.matchFields",
)
_TEXT_MAPS: Final = ("metadata.labels", "metadata.annotations", "spec.nodeSelector")
_OBJECTS: Final = (
    *_TEXT_MAPS,
    "metadata",
    "spec",
    "spec.affinity",
    "spec.affinity.nodeAffinity",
    f"spec.affinity.nodeAffinity.{REQUIRED}",
    "spec.affinity.podAffinity",
    "spec.containers.env.valueFrom",
    "spec.containers.env.valueFrom.secretKeyRef",
    "spec.containers.lifecycle",
    "spec.containers.resources",
    "spec.containers.resources.limits",
    "spec.containers.resources.requests",
    "spec.securityContext",
)
_TYPES: Final[Mapping[str, type]] = {
    **dict.fromkeys(_OBJECTS, dict),
    **dict.fromkeys(_LISTS, list),
    **{f"{field}.{key}": str for field, keys in _MERGE_KEYS.items() for key in keys},
    "spec.containers.env.value": str,
    "spec.containers.ports.containerPort": int,
    "spec.terminationGracePeriodSeconds": int,
}
_TYPE_NAMES: Final = {dict: "an object", list: "a list", str: "text; put it in quotes", int: "a whole number"}
_FIELDS: Final[Mapping[Path, tuple[str, ...]]] = {
    (): ("metadata", "spec"),
    ("metadata",): ("labels", "annotations"),
}


def field_of(path: Path) -> str:
    """The path without list indexes. Init containers count as containers."""
    steps = ("containers" if step == "initContainers" else step for step in path)
    return ".".join(step for step in steps if isinstance(step, str))


def merge_key(path: Path, item: Mapping[str, Any]) -> tuple[Any, ...]:
    """What identifies an item of the list at `path`; empty when that list is replaced as a whole."""
    keys = _MERGE_KEYS.get(field_of(path), ())
    return tuple(item.get(key) or ("TCP" if key == "protocol" else None) for key in keys)


def shape_problems(value: Any, path: Path = ()) -> Iterator[Problem]:
    """Wrong types, missing or repeated merge keys and unknown directives in a template."""
    expected = _expected_type(path)
    removes_field = value is None and bool(path) and isinstance(path[-1], str)
    if len(path) > MAX_DEPTH:
        yield path, f"is nested deeper than {MAX_DEPTH} levels"
    elif expected is not None and type(value) is not expected and not removes_field:
        yield path, f"must be {_TYPE_NAMES[expected]}"
    elif isinstance(value, dict):
        yield from _object_problems(value, path)
    elif isinstance(value, list):
        problems = [
            found for index, item in enumerate(value) for found in shape_problems(item, (*path, index))
        ]
        yield from problems or _key_problems(value, path)


def _expected_type(path: Path) -> type | None:
    if not path:
        return dict
    if isinstance(path[-1], int):
        return dict if field_of(path) in _LISTS else None
    return str if field_of(path[:-1]) in _TEXT_MAPS else _TYPES.get(field_of(path))


def _object_problems(value: Mapping[Any, Any], path: Path) -> Iterator[Problem]:
    for name, item in value.items():
        place = (*path, str(name))
        if path in _FIELDS and name not in _FIELDS[path] and item is not None:
            yield place, f"unknown field; expected {' or '.join(_FIELDS[path])}"
        elif not str(name).startswith("$"):
            yield from shape_problems(item, place)
        elif name != PATCH or item not in ("delete", "replace"):
            yield place, f"the supported directives are `{PATCH}: delete` and `{PATCH}: replace`"


def _key_problems(items: list[Any], path: Path) -> Iterator[Problem]:
    names = _MERGE_KEYS.get(field_of(path))
    if names is None:
        return
    taken = set()
    for index, item in enumerate(items):
        key = merge_key(path, item)
        if None in key:
            yield (*path, index, names[key.index(None)]), "is required, because the list is merged by it"
        elif key in taken:
            yield (*path, index, names[0]), f"{key[0]} is listed twice"
        taken.add(key)
