"""Fits an engine to its namespace's Pod Security level, quotas and LimitRanges. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from decimal import Decimal
from typing import Final

from noctaya_api import names
from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.pod_security import VOLUME_GROUP
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.limit_ranges import UNLIMITED, bounds_of

from noctaya_cli.errors import OptionError
from noctaya_cli.planner.spec import ModelSpec, short_digest
from noctaya_cli.planner.target import Engine, Object, StoredModel, Target, image_engine, value_at
from noctaya_cli.text.sizes import size_text

_ENGINE_SCOPES: Final = frozenset({"NotTerminating", "NotBestEffort"})
_LEAST_CPU: Final = Decimal("0.01")


def admitted_engines(engines: Iterable[Engine], target: Target) -> Iterator[Engine]:
    """Replace each runtime that Pod Security would refuse with a copy that runs without root."""
    for engine in engines:
        runtime = engine.runtime
        if not _needs_restricting(runtime, target):
            yield engine
            continue
        fields = runtime.spec.model_dump(mode="json", by_alias=True, exclude_unset=True, exclude_none=True)
        fields.pop("priority", None)  # services that select a runtime should not prefer the copy
        security = fields.setdefault("podSecurity", {})
        security.update(level="restricted", runAsUser=security.get("runAsUser") or VOLUME_GROUP)
        metadata: Object = {"name": f"{runtime.name[:44].rstrip('.-')}-restricted-{short_digest(fields, 6)}"}
        labels = (runtime.metadata.labels or {}).items()
        if own := {key: value for key, value in labels if key.startswith(names.GROUP)}:
            metadata["labels"] = own
        copy = {
            "apiVersion": names.API_VERSION,
            "kind": "InferenceRuntime",
            "metadata": metadata,
            "spec": fields,
        }
        if target.engine(metadata["name"]) is None:
            yield replace(
                image_engine(InferenceRuntime.model_validate(copy), copy), is_copy=engine.manifest is None
            )


def breaks_rules(spec: ModelSpec, service: Object, target: Target) -> bool:
    """Tell whether a rule refuses a deployed service's engine for something that `deploy` chooses."""
    engine = target.engine(value_at(service, "spec.runtime.name", ""))
    if engine is None or service["spec"].get("podTemplate"):
        return False
    if not spec.runtime and _needs_restricting(engine.runtime, target):
        return True
    resources = value_at(service, "spec.resources", Object())
    try:
        return bool(resource_changes(resources, engine.runtime, target, replicas=1, least_memory=0))
    except OptionError:
        return True


def with_exemption(target: Target, spec: ModelSpec, stored: StoredModel | None) -> Target:
    """Leave out the rules for an unchanged engine that works in spite of them, so that it doesn't restart."""
    if stored is None or not stored.has_same_engine or not breaks_rules(spec, stored.service, target):
        return target
    conditions = value_at(stored.service, "status.conditions", list[Object]())
    if any((each["type"], each["status"]) == ("Degraded", "True") for each in conditions):
        return target
    return replace(target, is_restricted=False, limit_ranges=(), quotas=())


def resource_changes(
    resources: Object, runtime: InferenceRuntime, target: Target, *, replicas: int, least_memory: int | None
) -> dict[str, str]:
    """Return the fields of `spec.resources` that the rules need changed. Raises OptionError.

    `least_memory` is None if the engine needs all of its memory.
    """
    containers = value_at(_pod_template(runtime), "spec.containers", list[Object]())
    if not {"cpu", "memory"} <= resources.keys() or any(
        value_at(each, "resources.limits", Object()).keys() & {"cpu", "memory"} for each in containers
    ):
        return {}  # amounts that were chosen by hand are left to admission
    return _cpu_changes(resources, target, replicas) | _memory_changes(resources, target, least_memory)


def _cpu_changes(resources: Object, target: Target, replicas: int) -> dict[str, str]:
    bounds, request = bounds_of(target.limit_ranges, "cpu"), parse_quantity(resources["cpu"])
    limit = parse_quantity(resources["cpuLimit"]) if "cpuLimit" in resources else bounds.default_limit
    for_requests = min(_quotas(target, "cpu", "requests.cpu").values(), default=UNLIMITED)
    for_limits = min(_quotas(target, "limits.cpu").values(), default=UNLIMITED)
    if not request or (bounds.admits(request, limit) and request <= for_requests and limit <= for_limits):
        return {}
    # Half of a quota is left for the gateway, the scaler and the download.
    request = max(_LEAST_CPU, round(min(request, min(for_requests, for_limits) / 2 / replicas), 3))
    request, limit = bounds.nearest(request, request)
    return {"cpu": bounds.text(request), "cpuLimit": bounds.text(limit)}


def _memory_changes(resources: Object, target: Target, least: int | None) -> dict[str, str]:
    bounds, planned = bounds_of(target.limit_ranges, "memory"), parse_quantity(resources["memory"])
    needed = planned if least is None else min(planned, Decimal(least))
    quotas = _quotas(target, "memory", "requests.memory", "limits.memory")
    maxima = {
        f"max.memory of the LimitRange {each['metadata']['name']}": bounds_of([each], "memory").most
        for each in target.limit_ranges
    }
    for rule, most in (maxima | quotas).items():
        if needed > most:
            raise OptionError(
                f"the engine needs {size_text(int(needed))} of RAM, but {rule} is {bounds.text(most)}; "
                "ask an administrator to raise that, or choose a smaller model or context"
            )
    memory, _ = bounds.nearest(planned, planned)
    if memory > (quota := min(quotas.values(), default=UNLIMITED)):
        memory = max(needed, bounds.least, quota // 2)
    return {} if memory == planned else {"memory": bounds.text(memory)}


def _quotas(target: Target, *keys: str) -> dict[str, Decimal]:
    """Name the amounts under these keys, in the quotas that count every engine."""
    return {
        f"{key} of the ResourceQuota {each['metadata']['name']}": parse_quantity(amount)
        for each in target.quotas
        if _ENGINE_SCOPES.issuperset(value_at(each, "spec.scopes", list[str]()))
        and not value_at(each, "spec.scopeSelector", Object())
        for key, amount in value_at(each, "spec.hard", Object()).items()
        if key in keys
    }


def _needs_restricting(runtime: InferenceRuntime, target: Target) -> bool:
    if not target.is_restricted or runtime.spec.restricted or runtime.spec.vendor is Vendor.ASCEND:
        return False
    pod = value_at(_pod_template(runtime), "spec", Object())
    owners = (pod, *value_at(pod, "containers", list[Object]()))
    return not any(value_at(each, "securityContext.runAsNonRoot", default=False) for each in owners)


def _pod_template(runtime: InferenceRuntime) -> Object:
    return value_at(runtime.spec.model_dump(mode="json", by_alias=True), "podTemplate", Object())
