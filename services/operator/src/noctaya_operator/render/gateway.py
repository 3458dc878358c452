"""The gateway that a service has to itself."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from noctaya_api import names
from noctaya_api.duration import format_duration_ns
from noctaya_api.engine.probes import health_path
from noctaya_api.gateway_environment import model_environment, optional_environment

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.frontend import LAME_DUCK, POD_UID, Frontend
from noctaya_operator.render.metadata import workload_labels
from noctaya_operator.render.mounts import Mounted, api_key, demand_token, notices, scaler_tls, trace_headers

REPLACED: Final = 30
"""Seconds within which an old Pod is told to end after the new one has started."""


def frontend_of(plan: ServicePlan) -> Frontend:
    """The renderer of the service's own gateways and scaler."""
    selector = workload_labels(plan.names.gateway, names.LABEL_GATEWAY, plan.names.service)
    return Frontend(
        owner=plan.service,
        refs=plan.names,
        defaults=plan.defaults,
        labels={**selector, names.LABEL_LLMSERVICE: plan.names.service},
        gateway_selector=selector,
        scaler_selector=workload_labels(plan.names.scaler, names.LABEL_SCALER, plan.names.service),
        replicas=plan.defaults.gateways,
        aggregated=plan.aggregated,
        operations_port=plan.defaults.gateway_operations_port,
    )


def render_gateway(plan: ServicePlan, frontend: Frontend) -> Object:
    """The gateway's Deployment."""
    env, mounted = gateway_settings(plan, frontend)
    return frontend.gateway(env, mounted, plan.service.spec.endpoint.resources, plan.scaling.drain_timeout)


def gateway_settings(plan: ServicePlan, frontend: Frontend) -> tuple[Object, list[Mounted]]:
    """The gateway's variables and files."""
    endpoint, scaling, refs = plan.service.spec.endpoint, plan.scaling, plan.names
    engine_port = plan.runtime.spec.container.port.container_port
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
        **optional_environment(endpoint, plan.runtime.spec),
        names.ENV_SERVICE_NAME: refs.service,
        names.ENV_BACKEND_ENDPOINTS: f"dns://{refs.host(refs.backend_pods)}:{engine_port}",
        names.ENV_HEALTH_PATH: health_path(plan.runtime),
        names.ENV_DRAIN_TIMEOUT: format_duration_ns(scaling.drain_timeout.nanoseconds),
    }
    # During a rollout KEDA hears only the new gateway, and must not stop the model that the old one uses.
    overlap = REPLACED + LAME_DUCK + math.ceil(scaling.drain_timeout.seconds)
    if not plan.aggregated and plan.cooldown_seconds < overlap:
        env[names.ENV_PREDECESSOR_DRAIN] = f"{overlap}s"
    mounted = list(_mounted(plan))
    return env | model_environment(plan.serving.models) | frontend.common_env(mounted), mounted


def _mounted(plan: ServicePlan) -> Iterator[Mounted]:
    endpoint = plan.service.spec.endpoint
    yield notices()
    if (clients := endpoint.authentication) is not None:
        yield api_key("client-auth", names.CLIENT_AUTH_DIR, names.ENV_CLIENT_API_KEY_FILE, clients.secret_ref)
    if (engine_key := endpoint.engine_key_ref) is not None:
        yield api_key("engine-auth", names.ENGINE_AUTH_DIR, names.ENV_ENGINE_API_KEY_FILE, engine_key)
    if plan.aggregated:
        yield demand_token(plan.names.demand_secret)
    else:
        yield from scaler_tls(plan.scaling.external_scaler)
    yield from trace_headers(plan.defaults)
