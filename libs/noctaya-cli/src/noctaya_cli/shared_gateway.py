"""What an LLMGateway means for the services that stand in the same files. Pure.

Here as in a cluster: it has the services of its namespace that its selector chooses, and gives keys and
origins to those that name none of their own.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from noctaya_api.v1alpha1 import LLMGateway, LLMService


def served_by(gateway: LLMGateway, services: Iterable[LLMService]) -> list[LLMService]:
    """The services that a gateway selects."""
    return [
        service
        for service in services
        if service.namespace == gateway.namespace and gateway.selects(service.metadata.labels or {})
    ]


def behind_gateways(services: Sequence[LLMService], gateways: Sequence[LLMGateway]) -> list[LLMService]:
    """The services with what their gateways give them."""
    return [_behind(service, gateways) for service in services]


def aliases_of(services: Sequence[LLMService], gateways: Sequence[LLMGateway]) -> Mapping[str, str]:
    """Further names that clients may use, each with the name of its service; the first gateway's wins."""
    found: dict[str, str] = {}
    for gateway in gateways:
        served = {service.name for service in served_by(gateway, services)}
        for alias, name in gateway.spec.aliases.items():
            if name in served:
                found.setdefault(alias, name)
    return found


def gateway_of(service: LLMService, gateways: Sequence[LLMGateway]) -> LLMGateway | None:
    """The first gateway that selects a service."""
    return next((gateway for gateway in gateways if served_by(gateway, [service])), None)


def _behind(service: LLMService, gateways: Sequence[LLMGateway]) -> LLMService:
    gateway = gateway_of(service, gateways)
    if gateway is None:
        return service
    endpoint = service.spec.endpoint
    given = {
        "authentication": endpoint.authentication or gateway.spec.authentication,
        "cors": endpoint.cors or gateway.spec.cors,
    }
    spec = service.spec.model_copy(update={"endpoint": endpoint.model_copy(update=given)})
    return service.model_copy(update={"spec": spec})
