"""The cache: its claim, its volume, its mount."""

from __future__ import annotations

from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.metadata import backend_selector, manifest
from noctaya_operator.render.pod_parts import non_empty
from noctaya_operator.weights.cache import Cache
from noctaya_operator.weights.hashes import spec_hash

CACHE_VOLUME: Final = "model-cache"


def render_claim(plan: ServicePlan, cache: Cache) -> Object:
    """The PersistentVolumeClaim of the cache; the keys of its spec stand in Go's order, for the hash."""
    spec: Object = {"accessModes": [cache.access_mode], "resources": {"requests": {"storage": cache.size}}}
    spec |= non_empty(storageClassName=plan.service.spec.cache.storage_class_name)
    annotations = {names.ANNOTATION_CREATE_ONCE_HASH: spec_hash(spec)}
    if plan.service.spec.cache.retain:
        annotations[names.ANNOTATION_RETAIN] = "true"
    return manifest(plan.names.cache_claim, labels=backend_selector(plan), annotations=annotations, spec=spec)


def cache_volume(cache: Cache) -> Object:
    """The volume of Pods that use the cache."""
    if cache.host_path:
        return {"name": CACHE_VOLUME, "hostPath": {"path": cache.host_path, "type": "DirectoryOrCreate"}}
    return {"name": CACHE_VOLUME, "persistentVolumeClaim": {"claimName": cache.claim_name}}


def compile_cache_mount() -> Object:
    """The one writable directory of a cache whose weights are mounted read-only."""
    directory = names.COMPILE_CACHE_DIR.removeprefix(f"{names.CACHE_MOUNT}/")
    return {"name": CACHE_VOLUME, "mountPath": names.COMPILE_CACHE_DIR, "subPath": directory}
