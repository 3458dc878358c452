"""The gateway that a service has to itself, and the NetworkPolicy that keeps clients from going around it."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.duration import format_duration_ns
from noctaya_api.messages.model_description import parse_description
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.gateway_environment import (
    concurrency_environment,
    document_settings,
    model_environment,
    optional_environment,
)
from noctaya_core.standby import SUPERVISOR_PORT

from noctaya_operator.kube.objects import Object
from noctaya_operator.object_names import shared_selector
from noctaya_operator.plan.frontend import EngineInterface, FrontendPlan
from noctaya_operator.plan.keys import CLIENT_KEYS_VOLUME, ENGINE_KEY_VOLUME
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.frontend import (
    LAME_DUCK,
    POD_UID,
    Frontend,
    Mounted,
    api_key,
    demand_token,
    notices,
    scaler_tls,
    trace_headers,
)
from noctaya_operator.render.metadata import backend_selector, manifest, workload_labels
from noctaya_operator.render.standby import STANDBY_LABELS

REPLACED: Final = 30
"""Seconds within which an old Pod is told to end after the new one has started."""
BACKLOG_SECONDS: Final = 600
"""How long a replaced gateway may serve its waiting requests, beyond the time for the new engine's start."""
BEFORE_0_9: Final = re.compile(r":v?0\.[0-8]\.[0-9]")
"""The tag of a gateway image that knows neither priorities nor llama-server's spare slots."""
BEFORE_0_10: Final = re.compile(r":v?0\.[0-9]\.[0-9]")
"""The tag of a gateway image that reads no engine file."""


def frontend_of(plan: FrontendPlan) -> Frontend:
    """The renderer of the service's own gateways and scaler."""
    selector = workload_labels(plan.names.gateway, names.LABEL_GATEWAY, plan.names.service)
    return Frontend(
        owner=plan.service,
        refs=plan.names,
        defaults=plan.defaults,
        labels={**selector, names.LABEL_LLMSERVICE: plan.names.service},
        gateway_selector=selector,
        scaler_selector=workload_labels(plan.names.scaler, names.LABEL_SCALER, plan.names.service),
        replicas=plan.defaults.gateway_replicas,
        aggregated=plan.aggregated,
        operations_port=plan.defaults.gateway_operations_port,
    )


def render_gateway(plan: FrontendPlan, frontend: Frontend, *, stop_old_pods: bool = False) -> Object:
    """The gateway's Deployment. With `stop_old_pods` a rollout does not wait until new Pods are ready."""
    if plan.initial_engine is not None:
        plan = replace(plan, engine=replace(plan.initial_engine, supervised=plan.engine.supervised))
    env, mounted = gateway_settings(plan, frontend)
    # The kubelet would expand `$$` and `$(NAME)` in a model's name.
    env |= {name: text.replace("$", "$$") for name, text in model_environment(plan.engine.models).items()}
    deployment = frontend.gateway(env, mounted, plan.endpoint.resources, plan.scaling.drain_timeout)
    deployment["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] += _backlog_timeout(plan)
    if (keys := plan.keys.authentication) is not None and keys.inherited_from:
        record = json.dumps(keys.manifest(), separators=(",", ":"))
        deployment["metadata"]["annotations"] = {names.ANNOTATION_INHERITED_KEYS: record}
    if plan.engine.supervised:
        deployment["spec"]["template"]["metadata"]["labels"] |= STANDBY_LABELS
    if plan.variants is not None:
        annotations = deployment["spec"]["template"]["metadata"].setdefault("annotations", {})
        annotations[names.ANNOTATION_READS_VARIANTS] = "true"
    if stop_old_pods:
        deployment["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"] = "100%"
    return deployment


def render_engine_file(engine: EngineInterface) -> str:
    """Render the text that tells an own gateway of the revision that runs."""
    variables = {
        names.ENV_BACKEND_ENDPOINTS: engine.endpoints,
        names.ENV_HEALTH_PATH: engine.health_path,
        **engine.variables,
    }
    settings = document_settings({name: value for name, value in variables.items() if value})
    content = {"models": engine.models, "aliases": engine.aliases, "settings": settings}
    return json.dumps(content, ensure_ascii=False, separators=(",", ":"))


def has_outdated_variables(plan: FrontendPlan) -> bool:
    """Tell whether an own gateway starts with another engine than the one that runs."""
    if plan.initial_engine is None:
        return False
    return render_engine_file(plan.initial_engine) != render_engine_file(plan.engine)


def gateway_settings(plan: FrontendPlan, frontend: Frontend) -> tuple[Object, list[Mounted]]:
    """The gateway's variables and files."""
    endpoint, scaling, refs, engine = plan.endpoint, plan.scaling, plan.names, plan.engine
    env: Object = {
        names.ENV_BACKEND_URL: f"http://{refs.host(refs.backend_service)}:{names.SERVICE_PORT}",
        names.ENV_LISTEN_ADDR: f":{names.GATEWAY_PORT}",
        names.ENV_MAX_QUEUE: str(endpoint.max_queue),
    }
    if plan.aggregated:
        env |= {names.ENV_DEMAND_AGGREGATOR_URL: frontend.report_url, names.ENV_GATEWAY_ID: POD_UID}
    else:
        env[names.ENV_SCALER_LISTEN_ADDR] = f":{names.SCALER_GRPC_PORT}"
    env |= {
        names.ENV_ACTIVATION_TIMEOUT: format_duration_ns(scaling.activation_timeout.nanoseconds),
        names.ENV_COLDSTART_MODE: str(endpoint.cold_start.mode),
        names.ENV_HEARTBEAT_INTERVAL: format_duration_ns(endpoint.cold_start.heartbeat_interval.nanoseconds),
        **optional_environment(endpoint),
        **concurrency_environment(scaling),
        **engine.variables,
        names.ENV_SERVICE_NAME: refs.service,
        **({names.ENV_BACKEND_ENDPOINTS: engine.endpoints} if engine.endpoints else {}),
        **({names.ENV_HEALTH_PATH: engine.health_path} if engine.health_path else {}),
        names.ENV_PUBLIC_SERVICE: refs.host(refs.public_service),
        names.ENV_BACKLOG_TIMEOUT: f"{_backlog_timeout(plan)}s",
        names.ENV_DRAIN_TIMEOUT: format_duration_ns(scaling.drain_timeout.nanoseconds),
    }
    if _would_overfill_spare_slots(plan):
        env.setdefault(names.ENV_CONCURRENCY, env[names.ENV_ENGINE_ROOM])
    if engine.supervised:
        env[names.ENV_STANDBY_PORT] = str(SUPERVISOR_PORT)
    # During a rollout KEDA hears only the new gateway, and must not stop the model that the old one uses.
    overlap = REPLACED + LAME_DUCK + math.ceil(scaling.drain_timeout.seconds)
    if not plan.aggregated and plan.cooldown_seconds < overlap:
        env[names.ENV_PREDECESSOR_DRAIN] = f"{overlap}s"
    if endpoint.authentication:
        # A Pod that did not start for lack of its keys would leave the former ones in force.
        env[names.ENV_WAIT_FOR_KEYS] = "true"
    mounted = list(_mounted(plan))
    return env | model_environment(engine.models) | frontend.common_env(mounted), mounted


def _would_overfill_spare_slots(plan: FrontendPlan) -> bool:
    """Tell whether the gateway is pinned to a release that ignores the stated room of llama-server."""
    variables = plan.engine.variables
    if names.ENV_ENGINE_ROOM not in variables or not BEFORE_0_9.search(plan.defaults.images.gateway):
        return False
    try:
        return parse_description(variables.get(names.ENV_MODEL_DESCRIPTION, "")).engine == Family.LLAMACPP
    except ValueError:  # a refused service has the variables of its Deployment, which a user may have edited
        return False


def _backlog_timeout(plan: FrontendPlan) -> int:
    """Return the seconds for waiting requests, since many edits of a model replace its gateway."""
    return math.ceil(plan.scaling.activation_timeout.seconds) + BACKLOG_SECONDS


def _mounted(plan: FrontendPlan) -> Iterator[Mounted]:
    endpoint = plan.endpoint
    yield notices(with_engine=plan.initial_engine is not None, with_variants=plan.variants is not None)
    if (clients := endpoint.authentication) is not None:
        yield api_key(
            CLIENT_KEYS_VOLUME, names.CLIENT_AUTH_DIR, names.ENV_CLIENT_API_KEY_FILE, clients.secret_ref
        )
    if (engine_key := endpoint.engine_key_ref) is not None:
        yield api_key(ENGINE_KEY_VOLUME, names.ENGINE_AUTH_DIR, names.ENV_ENGINE_API_KEY_FILE, engine_key)
    if plan.aggregated:
        yield demand_token(plan.names.demand_secret)
    else:
        yield from scaler_tls(plan.scaling.external_scaler)
    yield from trace_headers(plan.defaults)


def render_engine_policy(plan: FrontendPlan, frontend: Frontend) -> Object:
    """Admits the service's own gateways, and the Pods of an LLMGateway from joining until it has drained."""
    gateways = [frontend.gateway_selector]
    if plan.placement.gateway is not None and plan.placement.step.document:
        gateways.append(shared_selector(plan.placement.gateway.name))
    # No port: it is the runtime's, and a rollout may run two runtimes at once.
    ingress: list[Object] = [{"from": [{"podSelector": {"matchLabels": labels}} for labels in gateways]}]
    if isinstance(plan, ServicePlan) and plan.replicas_download:
        # The operator reads a download's progress, which is as open as the prewarm Job's.
        ingress.append({"ports": [{"port": names.REPLICA_DOWNLOAD_PORT, "protocol": "TCP"}]})
    if any(variant.adapter for variant in plan.service.spec.variants) and not plan.engine.supervised:
        # A first adapter makes `noctaya deploy` isolate the engine, which must not end its monitoring.
        monitoring = {"matchLabels": {names.LABEL_MONITORING_ACCESS: "true"}}
        ingress.append({"from": [{"namespaceSelector": monitoring}]})
    spec = {
        "podSelector": {"matchLabels": backend_selector(plan)},
        "policyTypes": ["Ingress"],
        "ingress": ingress,
    }
    return manifest(plan.names.engine_policy, labels=backend_selector(plan), spec=spec)
