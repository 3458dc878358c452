"""The frontend of a refused service: the usable part of its spec, in front of the engine as it is."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from noctaya_api import names
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1._common_metadata import CommonMetadata
from noctaya_api.v1alpha1.base import KubeModel, ObjectMeta
from noctaya_api.v1alpha1.core import LocalObjectReference
from noctaya_api.v1alpha1.llmservice import LLMServiceSpec
from noctaya_api.v1alpha1.llmservice_scaling import (
    Authentication,
    Endpoint,
    Scaling,
    ScalingMetric,
    SecretKeyRef,
)
from noctaya_api.v1alpha1.llmservice_schedule import Schedule
from noctaya_api.v1alpha1.llmservice_variants import Variant
from noctaya_core.gateway_environment import document_settings
from noctaya_core.manifests.preflight import secret_reference_problem
from noctaya_core.manifests.readable import mapping, readable
from noctaya_core.pod_template.merge import container_of
from noctaya_core.scaling.schedules import ScheduleError, parse_schedule
from pydantic import ValidationError

from noctaya_operator.defaults import Defaults
from noctaya_operator.kube.objects import Object, key_of, metadata_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.object_names import ObjectNames, ObjectRef
from noctaya_operator.plan.allowed_metadata import with_allowed_metadata
from noctaya_operator.plan.autoscaling import trigger_metadata
from noctaya_operator.plan.frontend import EngineInterface, FrontendPlan, override_of, too_long
from noctaya_operator.plan.keys import (
    ENGINE_KEY_FIELD,
    ENGINE_KEY_VOLUME,
    file_reference,
    keys_in_force,
    volume_reference,
)

RUNTIME_VARIABLES: Final = (
    names.ENV_WAKE_PATHS,
    names.ENV_ALLOWED_ADMIN_PATHS,
    names.ENV_ADAPTER_SEPARATOR,
    names.ENV_TASKS,
    names.ENV_ENGINE_ROOM,
    names.ENV_ENGINE_PRIORITIES,
    names.ENV_MODEL_DESCRIPTION,
)
"""The gateway's settings that describe the engine."""
ACCESS: Final = f"{names.GROUP}/access"
FAMILY: Final = f"{names.GROUP}/engine-family"
"""Annotations of the engine's Deployment, which tell a refused service what its Pods were made from."""
UNKNOWN_ENGINE: Final = EngineInterface()
"""Of a service that has neither a gateway nor a document."""
_UNREADABLE: Final = Authentication(secret_ref=SecretKeyRef(name="?", key="?"))
"""Keys were asked for, and it is unknown which. Like any invalid reference it never opens the service."""


def plan_refused(
    service: Object,
    objects: Mapping[ObjectRef, Object],
    document: Object,
    *,
    defaults: Defaults,
    now: datetime,
) -> FrontendPlan:
    """Never fails. `objects` are the service's own; `document` is the one at an LLMGateway, or empty."""
    key, spec = key_of(service), mapping(service.get("spec"))
    own = ObjectNames(service=key.name, namespace=key.namespace)
    gateway = template_of(objects.get(own.gateway))
    former_engine_key = volume_reference(gateway.get("spec", {}), ENGINE_KEY_VOLUME) or file_reference(
        document.get(ENGINE_KEY_FIELD)
    )
    fields: Object = {
        "endpoint": _endpoint(spec.get("endpoint"), former_engine_key),
        "scaling": _scaling(mapping(spec.get("scaling")), objects.get(own.scaled_object) or {}),
        "common_metadata": readable(CommonMetadata, mapping(spec.get("commonMetadata"))),
        "variants": list(_variants(spec.get("variants"))),
        "image_pull_secrets": list(readable(_PullSecrets, spec).image_pull_secrets),
    }
    # Without the engine's fields, which may be what is wrong. The frontend reads none of them.
    usable = LLMServiceSpec.model_construct(**fields)
    parsed = LLMService.model_construct(metadata=ObjectMeta.model_validate(metadata_of(service)), spec=usable)
    settings = _own_settings(key.name, gateway) or document
    return FrontendPlan(
        service=with_allowed_metadata(parsed, defaults.allowed_metadata_keys),
        names=own,
        defaults=defaults,
        pod_templates=defaults.pod_templates,
        engine=_running_engine(settings) if settings else UNKNOWN_ENGINE,
        initial_engine=initial_engine(key.name, gateway),
        keys=keys_in_force(parsed),
        override=override_of(parsed, now=now),
    )


def initial_engine(service: str, gateway: Object) -> EngineInterface | None:
    """Read the engine from an own gateway's Pod template; None unless that follows an engine file."""
    variables = container_of(gateway, names.CONTAINER_GATEWAY).get("env") or ()
    order = [variable["name"] for variable in variables]
    if names.ENV_ENGINE_FILE not in order:
        return None
    engine = _running_engine(_own_settings(service, gateway))
    # Variables in another order would make another Pod template.
    ordered = {name: engine.variables[name] for name in order if name in engine.variables}
    return replace(engine, variables=ordered)


class _PullSecrets(KubeModel):
    image_pull_secrets: tuple[LocalObjectReference, ...] = ()


def _variants(given: object) -> Iterator[Variant]:
    for entry in given if isinstance(given, list) else ():
        with suppress(ValidationError):
            yield Variant.model_validate(entry)


def _endpoint(given: object, former_engine_key: SecretKeyRef | None) -> Endpoint:
    endpoint, changes = readable(Endpoint, mapping(given)), Object()
    asked = given.get("authentication") if isinstance(given, Mapping) else given
    if endpoint.authentication is None and asked is not None:
        changes["authentication"] = _UNREADABLE
    if (engine_key := endpoint.engine_key_ref) and secret_reference_problem(engine_key.name, engine_key.key):
        mountable = former_engine_key and not secret_reference_problem(
            former_engine_key.name, former_engine_key.key
        )
        changes["engine_key_ref"] = former_engine_key if mountable else None
    if endpoint.cors is not None and too_long(endpoint.cors.origins):
        changes["cors"] = None
    return endpoint.model_copy(update=changes)


def _scaling(given: Mapping[str, Any], scaled_object: Object) -> Scaling:
    scaling = readable(Scaling, given)
    changes: Object = {"schedules": list(_schedules(scaling, scaled_object))}
    if given.get("metric", ScalingMetric.QUEUE_DEPTH) not in (ScalingMetric.QUEUE_DEPTH, ScalingMetric.LOAD):
        # The target is meant for the refused metric.
        first, *_ = trigger_metadata(scaled_object) or [{}]
        target = first.get(names.SCALER_METADATA_TARGET_VALUE)
        changes["target"] = int(target or Scaling().target)
    return scaling.model_copy(update=changes)


def _schedules(scaling: Scaling, scaled_object: Object) -> Iterator[Schedule]:
    """The valid schedules. An invalid one goes on as KEDA has it, if it keeps replicas."""
    triggers = {entry.get("name"): entry for entry in (scaled_object.get("spec") or {}).get("triggers") or ()}
    for schedule in scaling.schedules:
        former = (triggers.get(schedule.name) or {}).get("metadata") or {}
        running = {**former, "name": schedule.name, "timeZone": former.get("timezone")}
        for candidate in (schedule.manifest(), running | {"min": int(former.get("desiredReplicas") or 0)}):
            with suppress(ValidationError, ScheduleError):
                valid = Schedule.model_validate(candidate)
                parse_schedule(valid, 0)
                yield valid
                break


def _own_settings(service: str, template: Object) -> Object:
    """The settings of a service's own gateway, in the form of a document; empty without such a gateway."""
    variables = container_of(template, names.CONTAINER_GATEWAY).get("env") or ()
    env = {variable["name"]: variable["value"] for variable in variables if "value" in variable}
    models = [env.get(names.ENV_SERVICE_NAME, service), *env.get(names.ENV_MODEL_IDS, "").split(",")]
    unescaped = [name.replace("$$", "$") for name in models if name]
    return {**document_settings(env), "models": unescaped} if env else {}


def _running_engine(settings: Object) -> EngineInterface:
    def value(variable: str) -> str:
        (field,) = document_settings({variable: ""})
        return str(settings.get(field, ""))

    return EngineInterface(
        endpoints=value(names.ENV_BACKEND_ENDPOINTS),
        health_path=value(names.ENV_HEALTH_PATH),
        models=tuple(settings.get("models", ())),
        variables={variable: value(variable) for variable in RUNTIME_VARIABLES if value(variable)},
    )
