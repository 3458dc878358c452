"""Names the parts that are down while a request waits. No status can say that its own operator is down."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from noctaya_api import names

from noctaya_cli.cluster.access import Reader
from noctaya_cli.cluster.objects import find_keda, find_operators, path_of
from noctaya_cli.cluster.pods import is_ready, own_pods
from noctaya_cli.errors import ClusterError
from noctaya_cli.views.objects import Object, field
from noctaya_cli.views.problems import Problem
from noctaya_cli.views.remedies import CommandReason
from noctaya_cli.views.service_view import ServiceView


def with_parts_down(cluster: Reader, services: Sequence[ServiceView]) -> list[ServiceView]:
    """Add a first problem to each service for which a request waits, as far as the user may look."""
    if not any(map(_is_awaited, services)):
        return list(services)
    shared = list(_operators_down(cluster))
    return [_with_parts(cluster, each, shared) if _is_awaited(each) else each for each in services]


def scaler_pods(cluster: Reader, service: ServiceView) -> list[Object]:
    """List the Pods of a service's aggregate scaler, or of its LLMGateway's. Raises ClusterError."""
    labels = f"{names.LABEL_SCALER}={service.name}"
    if service.gateway:
        labels = f"{names.LABEL_LLMGATEWAY}={service.gateway},{names.LABEL_SCALER}"
    return own_pods(cluster, service.namespace, labels)


def _is_awaited(service: ServiceView) -> bool:
    numbers = service.numbers
    return (
        numbers is not None
        and bool(numbers.demand or numbers.queued)
        and not (service.ready or service.remote)
    )


def _operators_down(cluster: Reader) -> Iterator[str]:
    for title, find in (("KEDA's operator", find_keda), ("Noctaya's operator", find_operators)):
        with suppress(ClusterError):  # a tenant may not list other namespaces' Deployments
            found = find(cluster)
            if found and not any(field(each, "status").get("readyReplicas") for each in found):
                yield f"{title} {path_of(found[0])}"


def _with_parts(cluster: Reader, service: ServiceView, shared: Sequence[str]) -> ServiceView:
    parts = list(shared)
    with suppress(ClusterError):
        scalers = scaler_pods(cluster, service)
        if scalers and not any(map(is_ready, scalers)):
            parts.append(f"the scaler of {service.gateway or service.name}")
    if not parts:
        return service
    message = f"a request waits, and there is no ready Pod of {' or of '.join(parts)}"
    problem = Problem(condition="Cluster", reason=CommandReason.PART_DOWN, message=message)
    return replace(service, problems=(problem, *service.problems))
