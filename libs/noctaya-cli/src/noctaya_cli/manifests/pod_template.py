"""Pod templates without a cluster: a local engine takes their environment and grace period."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from noctaya_api.names import CONTAINER_SERVING
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.engine.plan import EnginePlan
from noctaya_core.pod_template.engine import PodTemplateError, engine_layers
from noctaya_core.pod_template.merge import container_of, merge_templates

from noctaya_cli.manifests.rendering import PlanError, subject_of

_GRACE = "terminationGracePeriodSeconds"


def resolve_templates(
    service: LLMService, runtime: InferenceRuntime, engine: EnginePlan
) -> list[Mapping[str, Any]]:
    """The templates of the engine's Pod, checked as the operator checks them; raises PlanError."""
    try:
        layers = engine_layers(service, runtime, drain_grace=engine.drain.grace if engine.drain else 0)
    except PodTemplateError as error:
        raise PlanError(error.source, error.field, error.message) from error
    return [layer.template for layer in layers]


def apply_templates(
    service: LLMService,
    runtime: InferenceRuntime,
    engine: EnginePlan,
    *,
    secrets: Mapping[str, Path],
    note: Callable[[str], None],
) -> EnginePlan:
    """The engine with what applies to a local process, and notes on all fields; raises PlanError."""
    templates = resolve_templates(service, runtime, engine)
    if not templates:
        return engine
    container = {"name": CONTAINER_SERVING, "env": [dict(entry) for entry in engine.env]}
    merged = merge_templates({"spec": {"containers": [container]}}, templates)
    applied, ignored, env = [_GRACE] if _GRACE in merged["spec"] else [], list(_pod_only_fields(merged)), []
    for entry in container_of(merged, CONTAINER_SERVING)["env"]:
        name = entry["name"]
        try:
            value = _value(entry, secrets)
        except ValueError as error:
            raise PlanError(subject_of(service), f"variable {name}", str(error)) from error
        if value is not None:
            env.append({"name": name, "value": value})
        if entry not in engine.env:
            (ignored if value is None else applied).append(f"variable {name}")
    if applied:
        note(f"podTemplate applies here: {', '.join(applied)}")
    if ignored:
        note(f"podTemplate is ignored here for: {', '.join(ignored)}")
    return replace(engine, env=tuple(env), grace=merged["spec"].get(_GRACE, engine.grace))


def _pod_only_fields(template: Mapping[str, Any]) -> Iterator[str]:
    yield from template.get("metadata", ())
    yield from (field for field in template["spec"] if field not in {"containers", _GRACE})
    serving, *sidecars = template["spec"]["containers"]
    yield from (f"{CONTAINER_SERVING}.{field}" for field in serving if field not in {"name", "env"})
    yield from (f"container {sidecar['name']}" for sidecar in sidecars)


def _value(entry: Mapping[str, Any], secrets: Mapping[str, Path]) -> str | None:
    """A variable's value; None when only a cluster has it. Raises ValueError for a missing Secret."""
    if "valueFrom" not in entry:
        return str(entry.get("value", ""))
    ref = entry["valueFrom"].get("secretKeyRef")
    if ref is None:
        return None
    name, key = str(ref.get("name")), str(ref.get("key"))
    if "/" in key:
        raise ValueError(f"{key} is not a key that a Secret can have")
    if name not in secrets or not (secrets[name] / key).is_file():
        if ref.get("optional"):
            return None
        raise ValueError(f"needs the Secret {name}: pass --secret {name}=DIR, with a file DIR/{key}")
    try:
        # Kubernetes expands no $(NAME) in the value of a Secret.
        return (secrets[name] / key).read_bytes().decode().replace("$", "$$")
    except (OSError, UnicodeDecodeError) as error:
        raise ValueError(f"{secrets[name] / key} can't be read as text") from error
