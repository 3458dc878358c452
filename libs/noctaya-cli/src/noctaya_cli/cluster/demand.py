"""Demand and queue of services, read from their gateways through the API server's proxy.

A gateway of its own tells them in its metrics, one that many services share in its list of services. It
takes the right `get pods/proxy`. Without it, or while a gateway does not answer, the numbers are unknown and
the rest of the picture stands.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api._shared.gateway.operations_port import operations_port
from noctaya_api.gateway_services import ListedService, NotAServiceList, parse_service_list

from noctaya_cli.cluster.access import ClusterError, NotAllowed, Reader, core_path
from noctaya_cli.cluster.pod_metrics import is_ready
from noctaya_cli.views.demand import GatewayNumbers
from noctaya_cli.views.objects import Object

AT_ONCE: Final = 8
"""Gateways asked at the same time: a fleet of hundreds in seconds, without a burst at the API server."""
Key = tuple[str, str]
"""Namespace and name of a service."""
KEY_FILE_UNAVAILABLE: Final = "noctaya_gateway_key_file_unavailable"
KEY_FILE_MALFORMED: Final = "noctaya_gateway_key_file_malformed"
UNREADABLE: Final = "a key file can't be read"
"""All that the metrics tell; a list of services has the cause."""
_WANTED: Final = {
    "noctaya_gateway_demand": "demand",
    "noctaya_gateway_held": "held",
    "noctaya_gateway_pending": "pending",
    "noctaya_gateway_scaler_streams": "streams",
    'noctaya_gateway_rejections_total{reason="queue_full"}': "refused",
    KEY_FILE_UNAVAILABLE: "unavailable",
    KEY_FILE_MALFORMED: "malformed",
}


class Gateway(NamedTuple):
    """An LLMGateway, or the gateway of the one service `name`."""

    namespace: str
    name: str
    shared: bool


class ProxyForbidden(Exception):
    """The user may not read from Pods through the API server."""


def read_demand(
    cluster: Reader, gateway_pods: list[Object], *, shared: Mapping[Key, str]
) -> dict[Key, GatewayNumbers]:
    """Numbers by namespace and service name; services whose gateways don't answer are absent.

    Args:
        cluster: where the Pods are.
        gateway_pods: those to ask.
        shared: the LLMGateway of each service that has one.

    Raises:
        ProxyForbidden: the user has no right to `pods/proxy`.
    """
    serving = [pod for pod in gateway_pods if is_ready(pod)]
    found: dict[Key, GatewayNumbers] = {}
    answered: Counter[Key] = Counter()
    aware: Counter[Key] = Counter()
    with ThreadPoolExecutor(AT_ONCE) as pool:
        for pod, answer in zip(
            serving, pool.map(lambda pod: _numbers_of(cluster, pod), serving), strict=True
        ):
            if answer is None:
                continue
            gateway = (_meta(pod, "namespace"), llmgateway_of(pod))
            answered[gateway] += 1
            for key, numbers in answer.items():
                found[key] = _sum(found.get(key), numbers)
                aware[key] += gateway == (key[0], shared.get(key))
    for key, name in shared.items():
        if unaware := answered[key[0], name] - aware[key]:
            found[key] = replace(found.get(key, GatewayNumbers(0, 0, 0, 0)), unaware=unaware)
    return found


def _numbers_of(cluster: Reader, pod: Object) -> dict[Key, GatewayNumbers] | None:
    """What a gateway says of each of its services; None when it doesn't answer."""
    if llmgateway_of(pod):
        return _listed(cluster, pod)
    if (metrics := _ask(cluster, pod, operations_port(pod))) is None:
        return None
    pending = metrics.get("pending", 0)
    numbers = GatewayNumbers(
        metrics.get("demand", 0),
        metrics.get("held", 0),
        pending,
        1,
        fullest=pending,
        refused=metrics.get("refused", 0),
        streams=metrics.get("streams", 0),
        unreadable_keys=UNREADABLE if metrics.get("unavailable") else "",
        malformed_keys=bool(metrics.get("malformed")),
    )
    return {(_meta(pod, "namespace"), service_of(pod)): numbers}


def list_services(cluster: Reader, pod: Object) -> tuple[ListedService, ...]:
    """What a Pod of an LLMGateway says of its services. Raises ClusterError."""
    try:
        answer = cluster.text(pod_path(pod, operations_port(pod), names.PATH_SERVICES))
        return parse_service_list(answer.encode()).services
    except NotAServiceList as error:
        raise ClusterError(f"its list of services can't be read: {error}") from error


def _listed(cluster: Reader, pod: Object) -> dict[Key, GatewayNumbers] | None:
    try:
        services = list_services(cluster, pod)
    except NotAllowed as error:
        raise ProxyForbidden(str(error)) from error
    except ClusterError:
        return None
    return {
        (service.namespace, service.name): GatewayNumbers(
            service.demand,
            service.held,
            service.pending,
            1,
            fullest=service.pending,
            unreadable_keys=service.problem,
            malformed_keys=service.key_file_malformed,
        )
        for service in services
    }


def _sum(one: GatewayNumbers | None, other: GatewayNumbers) -> GatewayNumbers:
    if one is None:
        return other
    return GatewayNumbers(
        one.demand + other.demand,
        one.held + other.held,
        one.pending + other.pending,
        one.gateways + other.gateways,
        fullest=max(one.fullest, other.fullest),
        refused=one.refused + other.refused,
        streams=one.streams + other.streams,
        unreadable_keys=one.unreadable_keys or other.unreadable_keys,
        malformed_keys=one.malformed_keys or other.malformed_keys,
    )


def gateway_pods(cluster: Reader, namespace: str | None) -> list[Object]:
    """The Pods of all gateways of a namespace, of all of them with None."""
    labels = f"{names.LABEL_MANAGED_BY}={names.MANAGED_BY},{names.LABEL_GATEWAY}"
    return cluster.items(core_path("pods", namespace), labels=labels)


def streams_of(
    cluster: Reader, namespace: str, service: str, numbers: GatewayNumbers, *, gateway: str = ""
) -> int | None:
    """Streams that KEDA has open to a service: to its aggregate scaler, if it has one, else to its gateway.

    Behind the LLMGateway `gateway` those of all its services. None when the scaler can't be asked.

    Raises:
        ClusterError: Pods can't be listed.
    """
    scaler = f"{names.LABEL_SCALER}={service}"
    if gateway:
        scaler = f"{names.LABEL_LLMGATEWAY}={gateway},{names.LABEL_SCALER}"
    labels = f"{names.LABEL_MANAGED_BY}={names.MANAGED_BY},{scaler}"
    scalers = cluster.items(core_path("pods", namespace), labels=labels)
    if not scalers:
        return 0 if gateway else numbers.streams
    answers = [_ask(cluster, pod, names.AGGREGATOR_PORT) for pod in scalers if is_ready(pod)]
    heard = [answer.get("streams", 0) for answer in answers if answer is not None]
    return sum(heard) if heard else None


def service_of(pod: Object) -> str:
    """The service a gateway Pod belongs to; empty for one that many services share."""
    return _label(pod, names.LABEL_GATEWAY)


def llmgateway_of(pod: Object) -> str:
    """The LLMGateway that a Pod belongs to; empty for a Pod of one service."""
    return _label(pod, names.LABEL_LLMGATEWAY)


def gateway_of(pod: Object) -> Gateway:
    """The gateway of which a Pod is a replica."""
    shared = llmgateway_of(pod)
    return Gateway(_meta(pod, "namespace"), shared or service_of(pod), bool(shared))


def gateways_of(namespace: str, service: str, llmgateway: str) -> tuple[Gateway, ...]:
    """Those that a service's requests may go through: it keeps its own while it moves to an LLMGateway."""
    own = Gateway(namespace, service, shared=False)
    return (own, Gateway(namespace, llmgateway, shared=True)) if llmgateway else (own,)


def serves(gateway_pod: Object, service: str, llmgateway: str) -> bool:
    """Whether a service's requests may go through a gateway's Pod. `llmgateway` is the service's, if any."""
    shared = llmgateway_of(gateway_pod)
    return shared == llmgateway if shared else service_of(gateway_pod) == service


def parse_metrics(text: str) -> dict[str, int]:
    """The samples that are looked at."""
    found = {}
    for line in text.splitlines():
        name, _, value = line.partition(" ")
        if name in _WANTED:
            try:
                found[_WANTED[name]] = int(float(value))
            except (ValueError, OverflowError):  # `+Inf` is a number of Prometheus', too
                continue
    return found


def _ask(cluster: Reader, pod: Object, port: int) -> dict[str, int] | None:
    try:
        return parse_metrics(cluster.text(pod_path(pod, port, names.PATH_METRICS)))
    except NotAllowed as error:
        raise ProxyForbidden(str(error)) from error
    except ClusterError:
        return None


def pod_path(pod: Object, port: int, path: str) -> str:
    """Where the API server passes a request on to a Pod."""
    return f"{core_path('pods', _meta(pod, 'namespace'))}/{_meta(pod, 'name')}:{port}/proxy{path}"


def _label(pod: Object, name: str) -> str:
    return str(((pod.get("metadata") or {}).get("labels") or {}).get(name) or "")


def _meta(pod: Object, field: str) -> str:
    return str((pod.get("metadata") or {}).get(field) or "")
