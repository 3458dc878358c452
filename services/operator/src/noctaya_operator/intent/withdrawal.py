"""Finds the access that an engine's Pods have, and that a refused spec or its runtime no longer gives.

The engine's Deployment records the access that it was made with, so the record changes with the Pod template.
It is not on that template, where it would restart the engine.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.llmservice import LLMServiceSpec, RuntimeRef
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_core.manifests.readable import mapping
from noctaya_core.runtime_selection import RuntimeSelectionError, select_runtime
from noctaya_core.update.access import Access, access_by, narrowed_access
from pydantic import TypeAdapter, ValidationError

from noctaya_operator.intent.access import with_files
from noctaya_operator.intent.grants import grants_anywhere, grants_of_container, grants_of_pod
from noctaya_operator.kube.objects import Object, annotations_of, controlled_by, labels_of
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.refused import ACCESS, FAMILY
from noctaya_operator.plan.revision import inputs_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.order import Rendered
from noctaya_operator.watched import Watched

_RECORD: Final = TypeAdapter(dict[str, list[Access]])
"""The service's part and the runtime's, with hashes in place of the values."""


def with_engine_record(rendered: Rendered, plan: ServicePlan) -> Rendered:
    """Annotate the engine's Deployment with its access and its family. Other objects stay as they are."""
    if rendered.ref != plan.names.backend:
        return rendered
    spec = plan.service.spec.manifest()
    if not inputs_of(plan.service, plan.runtime).secret_in_pod:
        spec = spec | {"model": {}}  # only Jobs get the source's Secret
    record = {
        "service": _hashed(_of_service(spec), spec),
        "runtime": _hashed(_of_runtime(plan.runtime), spec),
    }
    annotations = {
        **annotations_of(rendered.object),
        ACCESS: _RECORD.dump_json(record).decode(),
        FAMILY: plan.runtime.spec.family.value,
    }
    metadata = rendered.object["metadata"] | {"annotations": annotations}
    return replace(rendered, object=rendered.object | {"metadata": metadata})


def withdrawn_access(watched: Watched, runtimes: Sequence[InferenceRuntime]) -> str:
    """Name a setting by which the spec or its runtime takes access from the engine; empty for none.

    A runtime that is missing takes nothing away. Naming another doesn't escape the changes of the former.
    """
    deployment = watched.deployment
    if deployment is None or not controlled_by(deployment, watched.service):
        return ""
    try:
        record = _RECORD.validate_json(annotations_of(deployment).get(ACCESS, ""))
    except ValidationError:
        return ""
    spec = mapping(watched.service.get("spec"))
    former = (each for each in runtimes if each.name == labels_of(deployment).get(names.LABEL_RUNTIME))
    before = [access for part in record.values() for access in part]
    of_service = _hashed(chain(_of_service(spec), grants_anywhere(spec.get("podTemplate"))), spec)
    of_runtimes = [
        _hashed(chain(_of_runtime(runtime), grants_anywhere(runtime.spec.pod_template)), spec)
        for runtime in filter(None, (_selected(spec, runtimes), *former))
    ]
    for of_runtime in of_runtimes or [record.get("runtime", [])]:
        if setting := narrowed_access(before, [*of_service, *of_runtime]):
            return setting
    return ""


def was_withdrawn(watched: Watched) -> bool:
    """Tell whether the last pass has stopped the engine for its access."""
    return any(each.reason == StepReason.ACCESS_WITHDRAWN for each in watched.status.conditions)


def _selected(spec: Mapping[str, Any], runtimes: Sequence[InferenceRuntime]) -> InferenceRuntime | None:
    given = mapping(spec.get("runtime"))
    with suppress(ValidationError, RuntimeSelectionError):
        wanted = RuntimeRef.model_validate(
            {name: given[name] for name in given.keys() & {"name", "selector"}}
        )
        fields: Object = {"runtime": wanted}
        service: Object = {"spec": LLMServiceSpec.model_construct(**fields)}
        return select_runtime(LLMService.model_construct(**service), runtimes)
    return None


def _of_service(spec: Mapping[str, Any]) -> Iterator[Access]:
    """Read a spec that may not be valid."""
    if mapping(spec.get("cache")).get("strategy") == CacheStrategy.HOST_PATH:
        yield access_by("the cache's host path", None)
    if secret := mapping(mapping(spec.get("model")).get("source")).get("secretRef"):
        yield access_by("model.source.secretRef", mapping(secret).get("name"))
    yield from grants_of_container({"args": mapping(spec.get("runtime")).get("argsOverride")})
    yield from grants_of_pod(mapping(mapping(spec.get("podTemplate")).get("spec")))
    yield from grants_of_pod({"imagePullSecrets": spec.get("imagePullSecrets")})


def _of_runtime(runtime: InferenceRuntime) -> Iterator[Access]:
    spec = runtime.spec
    yield from grants_of_container(spec.container.manifest())
    yield from grants_of_pod(mapping(mapping(spec.pod_template).get("spec")))
    yield from (access_by("allowedAdminPaths", path) for path in spec.allowed_admin_paths)
    if not spec.restricted:
        yield access_by("podSecurity", None)


def _hashed(settings: Iterator[Access], spec: Mapping[str, Any]) -> list[Access]:
    """Count none as a guard, so that a setting which is added stops no engine."""
    files = mapping(mapping(spec.get("runtime")).get("files"))
    hashed = (Access(each.name, short_hash(each.value), guards=False) for each in with_files(settings, files))
    return sorted(set(hashed))
