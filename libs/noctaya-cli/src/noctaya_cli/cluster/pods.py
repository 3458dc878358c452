"""The Pods of gateways and scalers: how they are found, whom they serve, and how many are asked at once."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from typing import Final, NamedTuple, TypeVar

from noctaya_api import names

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.views.objects import Object, field, key_of
from noctaya_cli.views.service_view import ServiceView

T = TypeVar("T")

AT_ONCE: Final = 8
"""Gateways asked at the same time: a fleet of hundreds in seconds, without a burst at the API server."""
_OWNERS: Final = (names.LABEL_LLMGATEWAY, names.LABEL_SCALER, names.LABEL_GATEWAY)


class Gateway(NamedTuple):
    """An LLMGateway, or the gateway of the one service `name`."""

    namespace: str
    name: str
    shared: bool


def gateway_pods(cluster: Reader, namespace: str | None) -> list[Object]:
    """List the Pods of all gateways of a namespace, or of all namespaces with None."""
    return own_pods(cluster, namespace, names.LABEL_GATEWAY)


def own_pods(cluster: Reader, namespace: str | None, labels: str) -> list[Object]:
    """List the Pods that the operator has made and that have these labels."""
    selector = f"{names.LABEL_MANAGED_BY}={names.MANAGED_BY},{labels}"
    return cluster.items(core_path("pods", namespace), labels=selector)


def ask_each(pods: Sequence[Object], ask: Callable[[Object], T]) -> list[tuple[Object, T]]:
    """Ask several Pods at a time, and return each with its answer."""
    with ThreadPoolExecutor(AT_ONCE) as pool:
        return list(zip(pods, pool.map(ask, pods), strict=True))


def gateway_of(pod: Object) -> Gateway:
    """Name the gateway of which a Pod is a replica."""
    labels = field(pod, "metadata", "labels")
    shared = labels.get(names.LABEL_LLMGATEWAY)
    name = shared or labels.get(names.LABEL_GATEWAY) or ""
    return Gateway(key_of(pod)[0], str(name), bool(shared))


def gateways_of(namespace: str, service: str, llmgateway: str) -> tuple[Gateway, ...]:
    """Those that a service's requests may go through: it keeps its own while it moves to an LLMGateway."""
    own = Gateway(namespace, service, shared=False)
    return (own, Gateway(namespace, llmgateway, shared=True)) if llmgateway else (own,)


def gateway_pods_of(cluster: Reader, service: ServiceView) -> list[Object]:
    """List the Pods of the gateways that a service's requests may go through."""
    own = gateways_of(*service.key, service.gateway)
    return [pod for pod in gateway_pods(cluster, service.namespace) if gateway_of(pod) in own]


def pods_by_service(pods: list[Object]) -> dict[tuple[str, str], list[Object]]:
    """Pods of gateways or scalers that stay, by namespace and service; shared ones by their LLMGateway."""
    found: dict[tuple[str, str], list[Object]] = {}
    for pod in pods:
        service = next(filter(None, map(field(pod, "metadata", "labels").get, _OWNERS)), None)
        if not field(pod, "metadata").get("deletionTimestamp"):
            found.setdefault((key_of(pod)[0], str(service)), []).append(pod)
    return found


def name_of(pod: Object) -> str:
    """Name of a Pod."""
    return key_of(pod)[1]


def is_ready(pod: Object) -> bool:
    """Tell whether a Pod or a node has the condition Ready, which a Pod keeps while it drains."""
    conditions = field(pod, "status").get("conditions") or []
    return any(each.get("type") == "Ready" and each.get("status") == "True" for each in conditions)


def takes_requests(pod: Object) -> bool:
    """Tell whether a Pod is ready and is not being deleted."""
    return is_ready(pod) and not field(pod, "metadata").get("deletionTimestamp")


def is_draining(pod: Object, now: datetime) -> bool:
    """Tell whether a Pod was deleted and is in its grace period. A lost node's Pod is listed longer."""
    grace_end = field(pod, "metadata").get("deletionTimestamp")
    return bool(grace_end) and now < datetime.fromisoformat(str(grace_end))


def has_address(pod: Object) -> bool:
    """Whether a Pod can be asked. The API server refuses to pass a request on to one without an IP."""
    return is_ready(pod) or bool(field(pod, "status").get("podIP"))
