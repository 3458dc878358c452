"""What is wrong with the LLMGateways of a set of manifests, seen together with the LLMServices. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from noctaya_api import names
from noctaya_api.engine.storage import cluster_storage
from noctaya_api.manifests import Manifests, Note
from noctaya_api.v1alpha1 import LLMGateway, LLMService

from noctaya_cli.rendering import PlanError, resolve_engine, resolve_runtime, resolve_source
from noctaya_cli.shared_gateway import missed_keys, served_by

SHOWN = 5
"""Services named in a line."""


def describe_gateway(gateway: LLMGateway, manifests: Manifests) -> str:
    """One line about a gateway: its URL, its services and its aliases."""
    served = [service.name for service in served_by(gateway, manifests.services)]
    more = f" and {len(served) - SHOWN} more" if len(served) > SHOWN else ""
    listed = f"{', '.join(served[:SHOWN])}{more}" if served else "no service among these files"
    aliases = "".join(f", {alias} is {name}" for alias, name in gateway.spec.aliases.items())
    url = names.endpoint_url(gateway.name, gateway.namespace)
    return f"LLMGateway/{gateway.name}: {url} for {listed}{aliases}"


def key_warnings(manifests: Manifests) -> Iterator[str]:
    """A line for each service that misses the keys of a gateway which may be meant for it."""
    for service in manifests.services:
        # `kubectl apply -n` chooses the namespace of an object that names none.
        near = [
            gateway
            for gateway in manifests.gateways
            if gateway.namespace == service.namespace
            or not (gateway.metadata.namespace and service.metadata.namespace)
        ]
        if missed := missed_keys(service, near):
            yield f"LLMService/{service.name}: warning: {missed}"


def gateway_problems(manifests: Manifests) -> Iterator[Note]:
    """Aliases that lead nowhere or elsewhere, names that are taken, services with two gateways."""
    for index, gateway in enumerate(manifests.gateways):
        yield from _aliases(gateway, manifests)
        yield from _taken(gateway, manifests)
        for other in manifests.gateways[:index]:
            both = [
                service.name
                for service in served_by(other, served_by(gateway, manifests.services))
                if other.namespace == gateway.namespace
            ]
            if both:
                message = (
                    f"chooses {', '.join(both[:SHOWN])}, and so does LLMGateway {other.name}: only the older "
                    "of the two will have them"
                )
                yield manifests.note(gateway, message, ("spec", "serviceSelector"))


def _aliases(gateway: LLMGateway, manifests: Manifests) -> Iterator[Note]:
    services = [service for service in manifests.services if service.namespace == gateway.namespace]
    if not services:
        return  # they may be in the cluster
    served = served_by(gateway, services)
    owners = _owners(served, manifests)
    for alias, name in gateway.spec.aliases.items():
        message = ""
        if name not in {service.name for service in services}:
            known = ", ".join(sorted(service.name for service in services)[:SHOWN])
            message = f"there is no LLMService {name} among these files, but {known}"
        elif name not in {service.name for service in served}:
            message = f"spec.serviceSelector does not choose the LLMService {name}"
        elif owners.get(alias, name) != name:
            message = f"the LLMService {owners[alias]} has this name already"
        if message:
            yield manifests.note(gateway, message, ("spec", "aliases", alias))


def _owners(services: Iterable[LLMService], manifests: Manifests) -> Mapping[str, str]:
    """Names under which clients find services without an alias, as far as these files tell."""
    found: dict[str, str] = {}
    for service in services:
        for name in (service.name, *_models(service, manifests)):
            found.setdefault(name, service.name)
    return found


def _models(service: LLMService, manifests: Manifests) -> tuple[str, ...]:
    """The names that its engine is told to serve."""
    try:
        runtime = resolve_runtime(service, manifests.runtimes)
        storage = cluster_storage(service, runtime, resolve_source(service))
        return resolve_engine(service, runtime, storage).models
    except PlanError:
        return ()


def _taken(gateway: LLMGateway, manifests: Manifests) -> Iterator[Note]:
    """Names of Kubernetes Services that both a gateway and an LLMService would need."""
    wanted = {gateway.name, names.shared_scaler_name(gateway.name)}
    for service in manifests.services:
        own = {
            service.name,
            names.backend_service_name(service.name),
            names.backend_pods_service_name(service.name),
            names.scaler_name(service.name),
        }
        if service.namespace == gateway.namespace and (both := sorted(wanted & own)):
            message = f"the LLMService {service.name} needs a Service {both[0]} too; rename one of them"
            yield manifests.note(gateway, message, ("metadata", "name"))
