"""Where the weights of one service lie: the volume at `/cache`, and whether a shared claim can be it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.quantity import canonical_quantity, parse_quantity
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.error import PlanError

DEFAULT_CACHE_SIZE: Final = "50Gi"
READ_WRITE_ONCE: Final = "ReadWriteOnce"
READ_WRITE_MANY: Final = "ReadWriteMany"
_HASH: Final = names.ANNOTATION_CREATE_ONCE_HASH
_FROM_ALPHA: Final = re.compile(r"[^-]+-[^-]+")


@dataclass(frozen=True, kw_only=True)
class Cache:
    """The volume at `/cache`: a claim of ours, a claim of others, a directory of the node, or a Pod's own."""

    access_mode: str | None = None
    """Of the claim that the service creates; None when it creates none."""
    claim_name: str = ""
    """Claim that Pods mount; empty with a directory."""
    host_path: str = ""
    """Directory of the node; empty with a claim."""
    read_only: bool
    """How the serving container mounts it."""
    size: str
    """Canonical quantity: how much it may hold, as far as the service says."""
    tenant: str = ""
    """The service's name, on a claim that other services may use too."""
    per_replica: bool = False
    """Whether each replica has a volume that goes with its Pod."""
    storage_class: str = ""
    """Of such a volume; empty for the node's disk."""

    @property
    def one_node(self) -> bool:
        """Whether only Pods of one node can mount it."""
        return self.access_mode == READ_WRITE_ONCE

    @property
    def shared(self) -> bool:
        """Whether other services may keep their weights in it."""
        return bool(self.claim_name) and self.access_mode is None


@dataclass(frozen=True, kw_only=True)
class Consent:
    """What may happen to a cache that differs from the plan."""

    new_job: bool = False
    """Whether other weights may be downloaded."""
    prune: bool = False
    """Whether that download may delete the former weights."""
    new_claim: bool = False
    """Whether the claim may be deleted for another."""
    larger_claim: bool = False
    """Whether a claim that is larger than `cache.size` counts as right."""

    @classmethod
    def of(cls, service: LLMService) -> Consent:
        """Read what `cache.replace` allows."""
        allowed = service.spec.cache.replace
        return cls(new_job=allowed, prune=allowed, new_claim=allowed)


def host_path(namespace: str, service: str) -> str:
    """Directory of the node for one service.

    The v0.4 alpha joined both names with a dash, so that `a-b`, `c` and `a`, `b-c` shared one. An underscore
    can occur in neither name. Where the joined name has exactly one dash nobody else can ever have meant it,
    and the service keeps the directory it may already have.
    """
    joined = f"{namespace}-{service}"
    name = joined if _FROM_ALPHA.fullmatch(joined) else f"{namespace}_{service}"
    return f"{names.HOST_PATH_CACHE_ROOT}/{name}"


def check_strategy(service: LLMService, runtime: InferenceRuntime) -> None:
    """Raises PlanError for a strategy of a later version, or one that the runtime rules out."""
    if service.spec.cache.strategy is CacheStrategy.BAKED_IMAGE:
        raise PlanError(
            StepReason.RENDER, "cache.strategy BakedImage is reserved for a later version; use None instead"
        )
    if runtime.spec.restricted and service.spec.cache.strategy is CacheStrategy.HOST_PATH:
        raise PlanError(
            StepReason.CACHE,
            f"cache.strategy HostPath mounts a directory of the node, which podSecurity.level restricted of "
            f"InferenceRuntime {runtime.name} rules out; use NodeLocalPVC, SharedPVC or None",
        )
    port = runtime.spec.container.port.container_port
    if service.spec.cache.strategy is CacheStrategy.PER_REPLICA and port == names.REPLICA_DOWNLOAD_PORT:
        raise PlanError(
            StepReason.CACHE,
            f"cache.strategy PerReplica needs the port {port}; choose another in InferenceRuntime "
            f"{runtime.name}",
        )


def plan_cache(service: LLMService, *, read_only: bool) -> Cache | None:
    """The cache volume, None when nothing is kept; `read_only` is how engines mount it. Raises PlanError."""
    spec = service.spec.cache
    if spec.strategy is CacheStrategy.NONE:
        return None
    size = spec.size if spec.size is not None else DEFAULT_CACHE_SIZE
    if parse_quantity(size) <= 0:
        raise PlanError(StepReason.CACHE, f"cache.size must be greater than zero, not {size}")
    amount = canonical_quantity(size)
    if spec.strategy is CacheStrategy.HOST_PATH:
        path = host_path(service.namespace, service.name)
        return Cache(host_path=path, read_only=read_only, size=amount)
    if spec.strategy is CacheStrategy.PER_REPLICA:
        storage_class = spec.storage_class_name or ""
        return Cache(per_replica=True, storage_class=storage_class, read_only=read_only, size=amount)
    if spec.claim_name is not None:
        return Cache(claim_name=spec.claim_name, read_only=read_only, size=amount, tenant=service.name)
    mode = READ_WRITE_MANY if spec.strategy is CacheStrategy.SHARED_PVC else READ_WRITE_ONCE
    name = names.cache_claim_name(service.name)
    return Cache(access_mode=mode, claim_name=name, read_only=read_only, size=amount)


def check_shared_claim(live: Object | None, *, ref: ObjectRef, service: str, owner: str) -> None:
    """Raises PlanError when the claim `live`, found under `ref`, is missing, belongs to another service than
    `service`, or is for one node only. `owner` is the existing LLMService that owns it, or empty."""
    if live is None:
        raise PlanError(StepReason.CACHE, f"cache.claimName: there is no {ref}")
    modes = (live.get("spec") or {}).get("accessModes") or []
    if owner not in {"", service}:
        raise PlanError(
            StepReason.CACHE,
            f"cache.claimName: {ref} belongs to LLMService {owner}, which deletes it or replaces "
            "what is in it; make a claim that belongs to no service, and name it in both",
        )
    if READ_WRITE_MANY not in modes:
        raise PlanError(
            StepReason.CACHE,
            f"cache.claimName: {ref} has the access mode {'/'.join(modes) or 'none'}; services can share "
            f"only a claim with {READ_WRITE_MANY}",
        )


def size_of(claim: Object) -> Any:
    """Read the size that a claim asks for."""
    return (((claim.get("spec") or {}).get("resources") or {}).get("requests") or {}).get("storage", 0)


def claim_conflicts(
    claim: Object, live: Object, *, growing: frozenset[str], larger: bool = False
) -> Iterator[str]:
    """The differences from a rendered claim that an existing one can't follow. `larger` accepts more room."""
    if annotations_of(live).get(_HASH) == annotations_of(claim)[_HASH]:
        return
    desired, spec = claim["spec"], live.get("spec") or {}
    modes, has_modes = desired["accessModes"], spec.get("accessModes") or []
    if set(modes) != set(has_modes):
        yield f"access mode is {'/'.join(has_modes) or 'none'}, wanted is {'/'.join(modes)}"
    # Without a class the cluster's default class was filled in, whichever that was then.
    wanted, has = desired.get("storageClassName"), spec.get("storageClassName")
    if wanted is not None and wanted != has:
        yield f"storage class is {has or 'none'}, wanted is {wanted}"
    size = desired["resources"]["requests"]["storage"]
    has_size = size_of(live)
    if parse_quantity(size) == parse_quantity(has_size):
        return
    difference = f"size is {has_size}, wanted is {size}"
    if parse_quantity(size) < parse_quantity(has_size):
        if not larger:
            yield f"{difference}, and a claim can't shrink"
    elif has not in growing:
        yield f"{difference}, and its storage class {has or 'none'} does not allow expansion"
    elif (live.get("status") or {}).get("phase") != "Bound":
        yield f"{difference}, and it can't grow before it is bound to a volume"
