"""What is wrong with the LLMGateways of a set of manifests, seen together with the LLMServices. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from noctaya_api import names
from noctaya_api.aliases import parse_aliases
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_core.engine.storage import cluster_storage
from noctaya_core.gateway_overrides import missing_tls, overridden_settings
from noctaya_core.manifests.loading import Manifests, Note
from noctaya_core.remote_models import fallback_problem, remote_problems

from noctaya_cli.manifests.rendering import PlanError, resolve_engine, resolve_runtime, resolve_source
from noctaya_cli.manifests.shared_gateway import gateway_of, missed_keys, served_by

SHOWN = 5
"""Services named in a line."""


def describe_gateway(gateway: LLMGateway, manifests: Manifests) -> str:
    """One line about a gateway: its URL, its services and its aliases."""
    served = [service.name for service in served_by(gateway, manifests.services)]
    served += (f"{name} (remote)" for name in gateway.spec.remote_models)
    more = f" and {len(served) - SHOWN} more" if len(served) > SHOWN else ""
    listed = f"{', '.join(served[:SHOWN])}{more}" if served else "no service among these files"
    targets = parse_aliases(gateway.spec.aliases).targets
    aliases = "".join(f", {alias} is {' or '.join(services)}" for alias, services in targets.items())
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


def override_warnings(manifests: Manifests) -> Iterator[str]:
    """Warn of each service's settings that have no effect behind its LLMGateway."""
    for service in manifests.services:
        if gateway := gateway_of(service, manifests.gateways):
            for text in filter(None, (missing_tls(service, gateway), *overridden_settings(service, gateway))):
                yield f"LLMService/{service.name}: warning: {text}"


def gateway_problems(manifests: Manifests) -> Iterator[Note]:
    """Find unusable aliases, remote models and fallbacks, taken names, and services with two gateways."""
    yield from _fallbacks(manifests)
    for index, gateway in enumerate(manifests.gateways):
        yield from _aliases(gateway, manifests)
        yield from _remote_models(gateway, manifests)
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


def _remote_models(gateway: LLMGateway, manifests: Manifests) -> Iterator[Note]:
    owners = _owners(served_by(gateway, manifests.services), manifests)
    taken = {
        name: f"the LLMService {owners[name]} has this name already"
        for name in gateway.spec.remote_models
        if name in owners
    }
    for name, problem in (remote_problems(gateway.spec, ()) | taken).items():
        yield manifests.note(gateway, problem, ("spec", "remoteModels", name))


def _fallbacks(manifests: Manifests) -> Iterator[Note]:
    served = {
        (each.namespace, each.name): {
            *each.spec.remote_models,
            *(service.name for service in served_by(each, manifests.services)),
        }
        for each in manifests.gateways
    }
    for service in manifests.services:
        if (fallback := service.spec.endpoint.fallback) is None:
            continue
        if gateway := gateway_of(service, manifests.gateways):
            beside = served[gateway.namespace, gateway.name]
        elif any(
            fallback in each for (namespace, _), each in served.items() if namespace == service.namespace
        ):
            beside = set()
        else:
            beside = {fallback}  # their LLMGateway may be in the cluster
        if problem := fallback_problem(service.name, fallback, [service.spec.model.task or ""], beside):
            yield manifests.note(service, problem, ("spec", "endpoint", "fallback"))


def _aliases(gateway: LLMGateway, manifests: Manifests) -> Iterator[Note]:
    aliases = parse_aliases(gateway.spec.aliases)
    for alias, problem in aliases.problems.items():
        yield manifests.note(gateway, problem, ("spec", "aliases", alias))
    for alias, targets in aliases.targets.items():
        if alias in gateway.spec.remote_models and alias not in targets:
            yield manifests.note(gateway, "a remote model has this name already", ("spec", "aliases", alias))
    services = [service for service in manifests.services if service.namespace == gateway.namespace]
    if not services:
        return  # they may be in the cluster
    served = served_by(gateway, services)
    known, chosen = {service.name for service in services}, {service.name for service in served}
    chosen |= gateway.spec.remote_models.keys()
    owners, listed = _owners(served, manifests), ", ".join(sorted(known)[:SHOWN])
    for alias, targets in aliases.targets.items():
        messages = [
            f"spec.serviceSelector does not choose the LLMService {name}"
            if name in known
            else f"there is no LLMService {name} among these files, but {listed}"
            for name in targets
            if name not in chosen
        ]
        if not messages and alias in owners and owners[alias] not in targets:
            messages.append(f"the LLMService {owners[alias]} has this name already")
        yield from (manifests.note(gateway, message, ("spec", "aliases", alias)) for message in messages)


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
