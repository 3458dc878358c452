"""The aggregate scaler's Deployment: one Pod that sums the demand of several gateways for KEDA."""

from __future__ import annotations

from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import mounts, resources
from noctaya_operator.render.deployment import deployment_spec, literal_env
from noctaya_operator.render.metadata import manifest, scaler_selector
from noctaya_operator.render.pod import pull_secrets
from noctaya_operator.render.probes import own_probes
from noctaya_operator.render.tracing import tracing_env

GRACE_SECONDS: Final = 30
MIN_MEMBERS: Final = 16
MEMBERS_PER_GATEWAY: Final = 4
"""Rollouts and restarts leave former members behind until they expire."""


def render_scaler(plan: ServicePlan) -> Object:
    """The aggregate scaler's Deployment."""
    selector = scaler_selector(plan)
    spec = scaler_spec(
        selector,
        image=plan.images.aggregate_scaler,
        gateways=plan.gateways,
        max_demand=plan.service.spec.endpoint.max_queue,
        mounted=_mounted(plan),
        tracing=tracing_env(plan),
        pull_secrets=pull_secrets(plan),
    )
    return manifest(plan.names.scaler, labels=selector, spec=spec)


def scaler_spec(
    selector: dict[str, str],
    *,
    image: str,
    gateways: int,
    max_demand: int,
    mounted: list[mounts.Mounted],
    tracing: dict[str, str],
    pull_secrets: Object,
) -> Object:
    """The spec of a scaler's Deployment, for an LLMService or an LLMGateway."""
    env: dict[str, str] = {
        names.ENV_AGGREGATOR_LISTEN_ADDR: f":{names.AGGREGATOR_PORT}",
        names.ENV_SCALER_LISTEN_ADDR: f":{names.SCALER_GRPC_PORT}",
        names.ENV_MAX_GATEWAY_MEMBERS: str(max(MIN_MEMBERS, MEMBERS_PER_GATEWAY * gateways)),
        names.ENV_MAX_GATEWAY_DEMAND: str(max_demand),
        names.ENV_EXPECTED_GATEWAY_MEMBERS: str(gateways),
    }
    container = {
        "name": names.CONTAINER_SCALER,
        "image": image,
        "env": [*literal_env(env, mounted), *literal_env(tracing)],
        "ports": [
            {"name": names.GRPC_PORT_NAME, "containerPort": names.SCALER_GRPC_PORT, "protocol": "TCP"},
            {"name": names.HTTP_PORT_NAME, "containerPort": names.AGGREGATOR_PORT, "protocol": "TCP"},
        ],
        "resources": resources.scaler(),
        **own_probes(names.AGGREGATOR_PORT),
    }
    return deployment_spec(selector, container, mounted, pull_secrets=pull_secrets, grace=GRACE_SECONDS)


def _mounted(plan: ServicePlan) -> list[mounts.Mounted]:
    found = [mounts.demand_token(plan.names.demand_secret.key.name)]
    if plan.scaling.tls is not None:
        found.append(mounts.scaler_tls(plan.scaling.tls.server_secret_name))
    if plan.traces_headers_secret:
        found.append(mounts.trace_headers(plan.traces_headers_secret))
    return found
