"""What the owners in a story have written."""

from __future__ import annotations

from copy import deepcopy
from typing import Any

from cluster import raw_runtime
from noctaya_api import names
from noctaya_api.duration import parse_duration
from noctaya_api.v1alpha1 import InferenceRuntime, LLMGateway, LLMService
from noctaya_operator.kube.objects import Object
from pydantic import ValidationError
from samples import raw_service
from shared import raw_gateway

from world.search.story import Changes

Manifests = dict[str, Object]

SERVICES = ("chat", "code")
RUNTIMES = ("engine", "spare")
GATEWAY = "shared"
KEEP = f"annotations.{names.ANNOTATION_KEEP}"
KINDS = {
    **dict.fromkeys(RUNTIMES, InferenceRuntime),
    GATEWAY: LLMGateway,
    **dict.fromkeys(SERVICES, LLMService),
}


def minimal(name: str) -> Object:
    if name in RUNTIMES:
        return raw_runtime(name=name)
    if name == GATEWAY:
        return raw_gateway(name, serviceSelector={"matchLabels": {"gateway": name}})
    return raw_service(name=name)


def changed(manifest: Object, changes: Changes) -> Object:
    """Apply an edit. One that the API server would refuse changes nothing."""
    result = deepcopy(manifest)
    for path, value in changes.items():
        *parents, last = _parts(path)
        if value is None and field(result, path) is None:
            continue
        parent = result
        for name in parents:
            parent = parent.setdefault(name, {})
        if value is None:
            del parent[last]
        else:
            parent[last] = deepcopy(value)
    try:
        KINDS[manifest["metadata"]["name"]].model_validate(result)
    except ValidationError:
        return manifest
    return result


def field(manifest: Object, path: str, default: Any = None) -> Any:
    value = manifest
    for name in _parts(path):
        if name not in value:
            return default
        value = value[name]
    return value


def _parts(path: str) -> list[str]:
    if path.startswith(("labels.", "annotations.")):
        return ["metadata", *path.split(".", 1)]
    return ["spec", *path.split(".")]


def runtime_of(manifests: Manifests, service: str) -> Object:
    """The runtime that a service names; empty if there is none."""
    name = field(manifests[service], "runtime.name")
    return manifests.get(name, {}) if name in RUNTIMES else {}


def adapters_of(service: Object) -> dict[str, Object]:
    """The variants that have an adapter, by name."""
    return {each["name"]: each for each in field(service, "variants", ()) if "adapter" in each}


def has_policy(service: Object) -> bool:
    return field(service, "updatePolicy", "Replace") != "Replace"


def is_kept_asleep(service: Object) -> bool:
    if field(service, KEEP) == "asleep":
        return True
    return any(window.get("asleep") for window in field(service, "scaling.schedules", ()))


def is_pinned(service: Object) -> bool:
    """Tell whether a pin or a schedule keeps a service awake."""
    if field(service, KEEP) == "awake":
        return True
    return any(window.get("min") for window in field(service, "scaling.schedules", ()))


def stays_awake(service: Object, seconds: float) -> bool:
    """Tell whether its owner pays for a replica so long after the last request."""
    is_warm = parse_duration(field(service, "scaling.keepWarm", "0s")) >= seconds
    return is_warm or is_pinned(service) or bool(field(service, "scaling.min"))


def outranks(service: Object, other: Object) -> bool:
    return field(service, "scaling.priority", 0) > field(other, "scaling.priority", 0)


def need_not_yield(holder: Object, waiting: Object) -> bool:
    """Tell whether a service may keep its accelerators from another, even while it is idle."""
    if is_pinned(holder) or any(field(each, "scaling.turns") is False for each in (holder, waiting)):
        return True
    return bool(field(holder, "scaling.min")) and not outranks(waiting, holder)


def has_copies(service: Object) -> bool:
    return field(service, "cache.maxCopies", 1) > 1
