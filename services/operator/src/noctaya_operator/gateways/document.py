"""What a shared gateway reads of one service: the settings that a gateway of its own would have. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from noctaya_api import names
from noctaya_api.gateway_environment import document_settings
from noctaya_api.v1alpha1 import LLMGateway, LLMService

from noctaya_operator.gateways import shards
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.gateway import frontend_of, gateway_settings

_NOTICES = {
    names.ENV_ACTIVATION_FAILURE_FILE: shards.FAILURE,
    names.ENV_PREWARMING_FILE: shards.PREWARMING,
    names.ENV_LEAVING_REPLICAS_FILE: shards.LEAVING_REPLICAS,
    names.ENV_RUNNING_REPLICAS_FILE: shards.RUNNING_REPLICAS,
}


def render_document(plan: ServicePlan, gateway: LLMGateway, *, addresses: Iterable[str] = ()) -> Object:
    """The document of a service at an LLMGateway. `addresses` are those of its public Service."""
    service, own = plan.service, plan.names
    host, files = own.host(own.public_service), f"{names.SERVICE_DOCUMENTS_DIR}/{own.service}"
    document: Object = {
        "name": own.service,
        "namespace": own.namespace,
        "created": service.metadata.creation_timestamp,
        "models": list(plan.serving.models),
        "aliases": sorted(alias for alias, name in gateway.spec.aliases.items() if name == own.service),
        # By these a request finds its model without naming it.
        "hosts": [own.service, f"{own.service}.{own.namespace}", host, f"{host}.cluster.local", *addresses],
        "leaving": plan.placement.step.leaving,
    }
    env, _ = gateway_settings(plan, frontend_of(plan))
    settings = {
        **{variable: value for variable, value in env.items() if isinstance(value, str)},
        **_inherited(service, gateway),
        **{variable: f"{files}.{ending}" for variable, ending in _NOTICES.items()},
    }
    settings.pop(names.ENV_PREDECESSOR_DRAIN, None)
    settings |= {
        variable: f"{names.SERVICE_KEYS_DIR}/{key}" for variable, key in keys(service, gateway).items()
    }
    return {name: value for name, value in (document | document_settings(settings)).items() if value}


def keys(service: LLMService, gateway: LLMGateway) -> dict[str, str]:
    """The keys of Secrets, as SECRET/KEY, by the variables that name their files."""
    endpoint, found = service.spec.endpoint, {}
    authentication = endpoint.authentication or gateway.spec.authentication
    if authentication is not None:
        reference = authentication.secret_ref
        found[names.ENV_CLIENT_API_KEY_FILE] = f"{reference.name}/{reference.key}"
    if endpoint.engine_key_ref is not None:
        found[names.ENV_ENGINE_API_KEY_FILE] = f"{endpoint.engine_key_ref.name}/{endpoint.engine_key_ref.key}"
    return found


def _inherited(service: LLMService, gateway: LLMGateway) -> dict[str, str]:
    """What the LLMGateway says for services that say nothing of it."""
    found, shared = {}, gateway.spec
    if service.spec.endpoint.cors is None and shared.cors is not None:
        found[names.ENV_CORS_ORIGINS] = ",".join(shared.cors.origins)
    limits = shared.authentication.limits if shared.authentication is not None else None
    if service.spec.endpoint.authentication is None and limits is not None:
        if limits.requests_per_minute is not None:
            found[names.ENV_KEY_REQUESTS_PER_MINUTE] = str(limits.requests_per_minute)
        if limits.concurrent_requests is not None:
            found[names.ENV_KEY_CONCURRENT_REQUESTS] = str(limits.concurrent_requests)
    return found
