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
from noctaya_cli.text.notes import Note, warning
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


def device_group_notes(engine: Engine) -> Iterator[Note]:
    """Warn if an engine without root may be unable to open its GPU.

    A device plugin passes AMD's and Intel's device files on with the node's owner and group.
    DRA gives them to the container's user, and NVIDIA's are open to all.
    """
    spec = engine.runtime.spec
    if spec.vendor not in {Vendor.AMD, Vendor.INTEL} or spec.accelerator.device_class_name:
        return
    own = value_at(spec.model_dump(mode="json", by_alias=True), "podSecurity", Object())
    contexts = (own, *_security_contexts(engine.runtime))

    def is_set(*fields: str) -> bool:
        return any(context.get(field) for context in contexts for field in fields)

    is_rootless = spec.restricted or is_set("runAsUser", "runAsNonRoot")
    if is_rootless and not is_set("runAsGroup", "supplementalGroups"):
        yield warning(
            "device-group",
            f"the runtime {engine.runtime.name} runs without root, so its engine may be unable to open the "
            "GPU, and then fails or uses the CPU; set the runtime's spec.podSecurity.runAsGroup to the "
            "number that `stat -c %g /dev/dri/renderD128` prints on the node",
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
    resources: Object,
    runtime: InferenceRuntime,
    target: Target,
    *,
    replicas: int,
    least_memory: int | None,
    cores: float = 0,
) -> dict[str, str]:
    """Return the fields of `spec.resources` that the rules need changed. Raises OptionError.

    `least_memory` is None if the engine needs all of its memory. `cores` are for an engine that gets a limit.
    """
    containers = value_at(_pod_template(runtime), "spec.containers", list[Object]())
    if not {"cpu", "memory"} <= resources.keys() or any(
        value_at(each, "resources.limits", Object()).keys() & {"cpu", "memory"} for each in containers
    ):
        return {}  # amounts that were chosen by hand are left to admission
    cpu = _cpu_changes(resources, target, replicas=replicas, cores=cores)
    return cpu | _memory_changes(resources, target, least_memory)


def lets_cpu_burst(target: Target, *, request: float, up_to: float) -> bool:
    """Tell whether the rules admit a request for CPU without a limit, and let the Pod use `up_to` cores."""
    default_limit = bounds_of(target.limit_ranges, "cpu").default_limit
    return default_limit >= up_to and not _cpu_changes({"cpu": str(request)}, target)


def _cpu_changes(resources: Object, target: Target, *, replicas: int = 1, cores: float = 0) -> dict[str, str]:
    bounds, request = bounds_of(target.limit_ranges, "cpu"), parse_quantity(resources["cpu"])
    limit = parse_quantity(resources["cpuLimit"]) if "cpuLimit" in resources else bounds.default_limit
    for_requests = min(_quotas(target, "cpu", "requests.cpu").values(), default=UNLIMITED)
    for_limits = min(_quotas(target, "limits.cpu").values(), default=UNLIMITED)
    if not request or (bounds.admits(request, limit) and request <= for_requests and limit <= for_limits):
        return {}
    if "cpuLimit" not in resources:  # a small request was meant to be exceeded
        request = max(request, Decimal(str(cores)))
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
    return not any(value_at(each, "runAsNonRoot", default=False) for each in _security_contexts(runtime))


def _security_contexts(runtime: InferenceRuntime) -> list[Object]:
    pod = value_at(_pod_template(runtime), "spec", Object())
    owners = (pod, *value_at(pod, "containers", list[Object]()))
    return [value_at(each, "securityContext", Object()) for each in owners]


def _pod_template(runtime: InferenceRuntime) -> Object:
    return value_at(runtime.spec.model_dump(mode="json", by_alias=True), "podTemplate", Object())
