"""The gateway's Deployment and its disruption budget."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from noctaya_api import names
from noctaya_api.duration import format_duration_ns
from noctaya_api.engine.probes import health_path
from noctaya_api.gateway_environment import model_environment, optional_environment
from noctaya_api.quantity import canonical_quantity
from noctaya_api.v1alpha1.llmservice_scaling import GatewayResources
from noctaya_api.v1alpha1.scalars import GoDuration

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import mounts, resources
from noctaya_operator.render.deployment import deployment_spec, literal_env
from noctaya_operator.render.metadata import gateway_selector, manifest, public_labels
from noctaya_operator.render.pod import pull_secrets
from noctaya_operator.render.probes import own_probes
from noctaya_operator.render.tracing import tracing_env

LAME_DUCK: Final = 5
"""Seconds a gateway goes on accepting after SIGTERM, its own default."""
REPLACED: Final = 30
"""Seconds within which an old Pod is told to end after the new one has started."""
EXIT_MARGIN: Final = 5
"""Seconds between the end of its drain budget and SIGKILL."""
MIN_GRACE: Final = 30


def render_gateway(plan: ServicePlan) -> Object:
    """The gateway's Deployment."""
    selector, spec = gateway_selector(plan), plan.service.spec
    container = gateway_container(
        plan.images.gateway, _env(plan), spec.endpoint.resources, answers_keda=not plan.aggregated
    )
    deployment = deployment_spec(
        selector,
        container,
        _mounted(plan),
        pull_secrets=pull_secrets(plan),
        grace=grace_seconds(spec.scaling.drain_timeout),
        replicas=plan.gateways,
    )
    return manifest(plan.names.gateway, labels=selector, spec=deployment)


def budget(selector: Mapping[str, str]) -> Object:
    """Spec that keeps one Pod through voluntary disruptions. One that is not ready blocks no drain."""
    return {
        "minAvailable": 1,
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
        "selector": {"matchLabels": dict(selector)},
    }


def render_gateway_pdb(plan: ServicePlan) -> Object:
    """Keeps one of several gateways."""
    spec = budget(gateway_selector(plan))
    return manifest(plan.names.gateway_pdb, labels=public_labels(plan), spec=spec)


def service_environment(plan: ServicePlan) -> dict[str, str]:
    """The literal variables of the gateway's container."""
    return {entry["name"]: entry["value"] for entry in _env(plan) if "value" in entry}


def gateway_container(
    image: str, env: list[Object], asked: GatewayResources | None, *, answers_keda: bool
) -> Object:
    """The gateway's container, without its mounts."""
    ports = [{"name": names.HTTP_PORT_NAME, "containerPort": names.GATEWAY_PORT, "protocol": "TCP"}]
    if answers_keda:
        ports.append(
            {"name": names.GRPC_PORT_NAME, "containerPort": names.SCALER_GRPC_PORT, "protocol": "TCP"}
        )
    return {
        "name": names.CONTAINER_GATEWAY,
        "image": image,
        "env": env,
        "ports": ports,
        "resources": _asked_resources(asked) or resources.gateway(),
        **own_probes(names.GATEWAY_PORT),
    }


def _env(plan: ServicePlan) -> list[Object]:
    endpoint, scaling, ns = plan.service.spec.endpoint, plan.service.spec.scaling, plan.names
    cold_start = endpoint.cold_start
    engine_port = plan.runtime.spec.container.port.container_port
    values: dict[str, str] = {
        names.ENV_BACKEND_URL: f"http://{ns.host(ns.backend_service)}:{names.SERVICE_PORT}",
        names.ENV_LISTEN_ADDR: f":{names.GATEWAY_PORT}",
        names.ENV_MAX_QUEUE: str(endpoint.max_queue),
    }
    member: list[Object] = []
    if plan.aggregated:
        report = f"http://{ns.host(ns.scaler_service)}:{names.AGGREGATOR_PORT}{names.PATH_DEMAND}"
        values[names.ENV_DEMAND_AGGREGATOR_URL] = report
        uid = {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.uid"}}
        member.append({"name": names.ENV_GATEWAY_ID, "valueFrom": uid})
    else:
        values[names.ENV_SCALER_LISTEN_ADDR] = f":{names.SCALER_GRPC_PORT}"
    behaviour: dict[str, str] = {
        names.ENV_ACTIVATION_TIMEOUT: format_duration_ns(scaling.activation_timeout.nanoseconds),
        names.ENV_COLDSTART_MODE: str(cold_start.mode),
        names.ENV_HEARTBEAT_INTERVAL: format_duration_ns(cold_start.heartbeat_interval.nanoseconds),
    }
    behaviour |= optional_environment(endpoint, plan.runtime.spec)
    behaviour |= {
        names.ENV_SERVICE_NAME: ns.service,
        names.ENV_BACKEND_ENDPOINTS: f"dns://{ns.host(ns.backend_pods)}:{engine_port}",
        names.ENV_HEALTH_PATH: health_path(plan.runtime),
        names.ENV_DRAIN_TIMEOUT: format_duration_ns(scaling.drain_timeout.nanoseconds),
        **_predecessor(plan),
    }
    behaviour |= model_environment(plan.serving.models)
    return [
        *literal_env(values),
        *member,
        *literal_env(behaviour, _mounted(plan)),
        *literal_env(tracing_env(plan)),
    ]


def _predecessor(plan: ServicePlan) -> dict[str, str]:
    """How long the gateway before may still use the model, where KEDA would stop it earlier.

    KEDA hears of demand from the new one as soon as it is there. With several the aggregate scaler sums up.
    """
    seconds = REPLACED + LAME_DUCK + math.ceil(plan.service.spec.scaling.drain_timeout.seconds)
    if plan.aggregated or plan.scaling.cooldown_seconds >= seconds:
        return {}
    return {names.ENV_PREDECESSOR_DRAIN: f"{seconds}s"}


def _mounted(plan: ServicePlan) -> list[mounts.Mounted]:
    found = [mounts.notices()]
    endpoint = plan.service.spec.endpoint
    if endpoint.authentication is not None:
        found.append(mounts.client_keys(endpoint.authentication.secret_ref))
    if endpoint.engine_key_ref is not None:
        found.append(mounts.engine_key(endpoint.engine_key_ref))
    if plan.aggregated:
        found.append(mounts.demand_token(plan.names.demand_secret.key.name))
    elif plan.scaling.tls is not None:
        found.append(mounts.scaler_tls(plan.scaling.tls.server_secret_name))
    if plan.traces_headers_secret:
        found.append(mounts.trace_headers(plan.traces_headers_secret))
    return found


def _asked_resources(wanted: GatewayResources | None) -> Object:
    """Resources of a gateway's container as its manifest has them; empty where it says nothing."""
    if wanted is None:
        return {}
    kinds = {"requests": wanted.requests, "limits": wanted.limits}
    rendered = {
        kind: {name: canonical_quantity(amount) for name, amount in amounts.manifest().items()}
        for kind, amounts in kinds.items()
        if amounts is not None
    }
    return {kind: amounts for kind, amounts in rendered.items() if amounts}


def grace_seconds(drain: GoDuration) -> int:
    """Seconds between SIGTERM and SIGKILL of a gateway with this drain budget."""
    return max(MIN_GRACE, LAME_DUCK + math.ceil(drain.seconds) + EXIT_MARGIN)
