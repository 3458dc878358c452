"""Builders for the parts that several kinds of Pod have."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final, Literal

from noctaya_api import names
from noctaya_api.v1alpha1 import LLMGateway, LLMService

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.cache import READ_WRITE_ONCE, Cache
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.render.security import RESTRICTED_CONTAINER, SECRET_MODE

AGENT: Final = "noctaya-prewarm"
_RESOURCES: Final = {
    "gateway": ({"cpu": "10m", "memory": "80Mi"}, {"cpu": "1", "memory": "1Gi"}),
    "scaler": ({"cpu": "10m", "memory": "64Mi"}, {"cpu": "1", "memory": "256Mi"}),
    "transfer": ({"cpu": "100m", "memory": "128Mi"}, {"cpu": "2", "memory": "1Gi"}),
    "helper": ({"cpu": "10m", "memory": "48Mi"}, {"cpu": "1", "memory": "128Mi"}),
    # Equal amounts leave an engine's Pod Guaranteed.
    "trust": ({"cpu": "500m", "memory": "64Mi"}, {"cpu": "500m", "memory": "64Mi"}),
    "holder": ({"cpu": "1m", "memory": "4Mi"}, {"cpu": "100m", "memory": "64Mi"}),
}
"""Requests are what a container takes at rest. Limits are generous: a gateway uses one core and fills up to
half of its memory with request bodies."""
CACHE_VOLUME: Final = "model-cache"
MODEL_SECRET: Final = "model-secret"  # noqa: S105  the name of a volume


def own_resources(role: Literal["gateway", "scaler", "transfer", "helper", "trust", "holder"]) -> Object:
    """Requests and limits of one of our containers, so that a namespace with a quota admits it."""
    requests, limits = _RESOURCES[role]
    return {"requests": requests, "limits": limits}


def has_own_resources(container: Object) -> bool:
    """Tell whether a container has the CPUs and the memory of `own_resources`."""
    resources = container.get("resources") or {}
    stated = (resources.get(field) or {} for field in ("requests", "limits"))
    return (
        tuple({name: each.get(name) for name in ("cpu", "memory")} for each in stated) in _RESOURCES.values()
    )


def agent_container(plan: FrontendPlan, name: str, args: list[str], resources: Object) -> Object:
    """Render a container that runs the prewarm agent with these arguments."""
    return {
        "name": name,
        "image": plan.defaults.images.prewarm,
        "command": [AGENT],
        "args": args,
        "resources": resources,
        "securityContext": RESTRICTED_CONTAINER,
    }


def without_mesh(labels: Object, annotations: Object) -> Object:
    """Render the metadata of a Pod that gets no proxy of a service mesh."""
    return {
        "labels": {**labels, "sidecar.istio.io/inject": "false"},
        "annotations": {**annotations, "linkerd.io/inject": "disabled"},
    }


def non_empty(**fields: Any) -> Object:
    """The fields that have a value."""
    return {name: value for name, value in fields.items() if value}


def env_list(variables: Mapping[str, str | Object]) -> list[Object]:
    """A container's `env`. A value that is not a string becomes `valueFrom`."""
    return [
        {"name": name, "value" if isinstance(value, str) else "valueFrom": value}
        for name, value in variables.items()
    ]


def container_port(name: str, number: int) -> Object:
    """An entry of a container's `ports`."""
    return {"name": name, "containerPort": number, "protocol": "TCP"}


def volume_mount(name: str, path: str, *, read_only: bool = True) -> Object:
    """An entry of `volumeMounts`."""
    mount = {"name": name, "mountPath": path}
    return {**mount, "readOnly": True} if read_only else mount


def secret_volume(
    name: str, secret: str, files: Mapping[str, str] | None = None, *, optional: bool = False
) -> Object:
    """A volume with all keys of a Secret, or with those that `files` maps to file names."""
    items = [{"key": key, "path": path} for key, path in (files or {}).items()]
    source = {"secretName": secret, "defaultMode": SECRET_MODE}
    return {"name": name, "secret": source | non_empty(items=items, optional=optional)}


def pull_secrets(owner: LLMService | LLMGateway, added: Iterable[str]) -> Object:
    """`imagePullSecrets` with the owner's Secrets and the operator's, each once."""
    own = [reference.name for reference in owner.spec.image_pull_secrets if reference.name]
    return non_empty(imagePullSecrets=[{"name": name} for name in dict.fromkeys((*own, *added))])


def cache_volume(cache: Cache) -> Object:
    """The volume of Pods that use the cache."""
    if cache.per_replica and cache.storage_class:
        claim = {
            "accessModes": [READ_WRITE_ONCE],
            "resources": {"requests": {"storage": cache.size}},
            "storageClassName": cache.storage_class,
        }
        return {"name": CACHE_VOLUME, "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
    if cache.per_replica:
        # At a size limit the kubelet would evict an engine that serves, for the code that it has compiled.
        return {"name": CACHE_VOLUME, "emptyDir": {}}
    if cache.host_path:
        return {"name": CACHE_VOLUME, "hostPath": {"path": cache.host_path, "type": "DirectoryOrCreate"}}
    return {"name": CACHE_VOLUME, "persistentVolumeClaim": {"claimName": cache.claim_name}}


def compile_cache_mount(tenant: str = "") -> Object:
    """The one writable directory of a cache whose weights are mounted read-only.

    Engines run what they find there, so each `tenant` of a shared claim gets its own.
    """
    directory = names.COMPILE_CACHE_DIR.removeprefix(f"{names.CACHE_MOUNT}/")
    if tenant:
        directory += f"/service_{tenant}"  # no runtime's directory has an underscore
    return {"name": CACHE_VOLUME, "mountPath": names.COMPILE_CACHE_DIR, "subPath": directory}
