"""The services and gateways of a cluster, read for `noctaya status` and `noctaya explain`.

Demand and queue come from the gateways' Pods. Without the right to ask them, or while a gateway does not
answer, the numbers are unknown and the rest of the picture stands.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial, reduce
from operator import add, or_
from typing import Final, TypeVar

from noctaya_cli.cluster.absent import NOT_INSTALLED, read_gateways
from noctaya_cli.cluster.access import Reader, services_path
from noctaya_cli.cluster.parts import scaler_pods, with_parts_down
from noctaya_cli.cluster.pod_port import PodGateway
from noctaya_cli.cluster.pods import ask_each, gateway_of, gateway_pods, gateways_of, is_ready
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere, Unreachable
from noctaya_cli.gateway_client import ACTIVITY, METRICS, SERVICES, Metrics, Page
from noctaya_cli.views.demand import GatewayNumbers, LastRequest, Line, last_request
from noctaya_cli.views.gateway_problems import with_numbers
from noctaya_cli.views.gateway_view import gateway_view_of
from noctaya_cli.views.objects import Object
from noctaya_cli.views.remote import remotes_of
from noctaya_cli.views.service_view import ServiceView, view_of
from noctaya_cli.views.status import Fleet, problems_first

T = TypeVar("T")
Key = tuple[str, str]
"""Namespace and name of a service."""

STREAMS: Final = "noctaya_gateway_scaler_streams"


def read_services(cluster: Reader, namespace: str | None) -> list[Object]:
    """The LLMServices of a namespace, or of all with None.

    Raises:
        ClusterError: they can't be read; also when the CRDs are not installed.
    """
    try:
        return cluster.items(services_path(namespace))
    except NotThere as error:
        raise ClusterError(NOT_INSTALLED) from error


def read_fleet(
    cluster: Reader, namespace: str | None, *, clock: Callable[[], datetime] = lambda: datetime.now(UTC)
) -> Fleet:
    """Read the services of a namespace, or of all with None. Raises ClusterError."""
    stored, shared, remark = read_services(cluster, namespace), list[Object](), ""
    try:
        shared = read_gateways(cluster, namespace)
    except ClusterError as error:
        remark = f"shared gateways are not shown: {error}"
    services = [view_of(each) for each in (*stored, *remotes_of(shared, stored))]
    unreached: list[str] = []
    try:
        if services:
            pods = gateway_pods(cluster, namespace)
            services = ask_gateways(cluster, pods, services, clock=clock, on_unreachable=unreached.append)
        if unreached:
            more = f" and {len(unreached) - 1} more" if len(unreached) > 1 else ""
            remark = f"demand and queue are missing from a gateway Pod{more}: {unreached[0]}"
    except ClusterError as error:
        remark = f"demand and queue are not shown: {error}"
    gateways = tuple(map(gateway_view_of, shared))
    return Fleet(services=problems_first(services), remark=remark, gateways=gateways)


def ask_gateways(
    cluster: Reader,
    pods: Sequence[Object],
    services: Sequence[ServiceView],
    *,
    clock: Callable[[], datetime],
    is_thorough: bool = False,
    on_unreachable: Callable[[str], None] = lambda _cause: None,
) -> list[ServiceView]:
    """Add what these gateway Pods know to each service. Raises ClusterError.

    KEDA's streams and the notes of a service's own gateway take further requests. So unless `is_thorough`,
    they are read only where something seems wrong.
    """
    ready = list(filter(is_ready, pods))
    failing = (each for each in services if each.fallback and each.ready and each.degraded)
    detailed = {each.key for each in (services if is_thorough else failing)}
    numbers = _read_numbers(cluster, ready, services, detailed, on_unreachable)
    last = _read_last_requests(cluster, ready, [each for each in services if each.is_running], clock)
    found = []
    for service in services:
        own, streams = numbers.get(service.key), None
        if own is not None and (is_thorough or (own.demand and not service.ready)):
            streams = _count_streams(cluster, service, own)
        seen = with_numbers(service, own, streams)
        found.append(replace(seen, last_request=last.get(service.key, LastRequest())))
    return with_parts_down(cluster, found)


def numbers_of(metrics: Metrics) -> GatewayNumbers:
    """Read the numbers of a gateway that has one service."""
    pending = metrics.count("noctaya_gateway_pending")
    unreadable = metrics.count("noctaya_gateway_key_file_unavailable")
    return GatewayNumbers(
        metrics.count("noctaya_gateway_demand"),
        metrics.count("noctaya_gateway_held"),
        pending,
        1,
        fullest=pending,
        refused=metrics.count("noctaya_gateway_rejections_total", reason="queue_full"),
        streams=metrics.count(STREAMS),
        unreadable_keys="a key file can't be read" if unreadable else "",
        malformed_keys=bool(metrics.count("noctaya_gateway_key_file_malformed")),
        line=Line(
            running=metrics.count("noctaya_gateway_running"),
            room=metrics.count("noctaya_gateway_room") or None,
            waiting=metrics.count("noctaya_gateway_waiting"),
            load=metrics.value("noctaya_gateway_load") or 0.0,
        ),
    )


def _read(
    cluster: Reader, page: Page[T], pod: Object, on_unreachable: Callable[[str], None] = lambda _cause: None
) -> T | None:
    """Read a page of a Pod; None if the Pod doesn't answer. Raises NotAllowed."""
    try:
        return PodGateway(cluster, pod).read(page)
    except NotAllowed as error:
        raise NotAllowed("that needs permission to get pods/proxy") from error
    except Unreachable as error:
        on_unreachable(str(error))
        return None
    except ClusterError:
        return None


def _ask_numbers(
    cluster: Reader, on_unreachable: Callable[[str], None], detailed: Collection[Key], pod: Object
) -> Mapping[Key, GatewayNumbers] | None:
    """Ask a shared gateway for its list of services, and another gateway for its metrics."""
    gateway = gateway_of(pod)
    if not gateway.shared:
        if (metrics := _read(cluster, METRICS, pod, on_unreachable)) is None:
            return None
        numbers = numbers_of(metrics)
        key = gateway.namespace, gateway.name
        # The metrics have no clients and no notes, and don't say whether a failing replica gets requests.
        needs_list = numbers.line.waiting or key in detailed
        if needs_list and (own := _read(cluster, SERVICES, pod)) and own.services:
            listed_numbers = GatewayNumbers.of(own.services[0])
            numbers = replace(
                numbers,
                line=listed_numbers.line,
                has_open_replica=listed_numbers.has_open_replica,
                notes=listed_numbers.notes,
            )
        return {key: numbers}
    if (listed := _read(cluster, SERVICES, pod, on_unreachable)) is None:
        return None
    return {(each.namespace, each.name): GatewayNumbers.of(each) for each in listed.services}


def _read_numbers(
    cluster: Reader,
    pods: Sequence[Object],
    services: Sequence[ServiceView],
    detailed: Collection[Key],
    on_unreachable: Callable[[str], None],
) -> dict[Key, GatewayNumbers]:
    """Sum the numbers of each service; a service whose gateways don't answer is absent."""
    parts = defaultdict[Key, list[GatewayNumbers]](list)
    for pod, answer in ask_each(pods, partial(_ask_numbers, cluster, on_unreachable, detailed)):
        if answer is None:
            continue
        for key, numbers in answer.items():
            parts[key].append(numbers)
        gateway = gateway_of(pod)
        for each in services if gateway.shared else ():
            if (each.namespace, each.gateway) == gateway[:2] and each.key not in answer:
                parts[each.key].append(GatewayNumbers(0, 0, 0, 0, unaware=1))
    return {key: reduce(add, each) for key, each in parts.items()}


def _read_last_requests(
    cluster: Reader, pods: Sequence[Object], services: Sequence[ServiceView], clock: Callable[[], datetime]
) -> dict[Key, LastRequest]:
    served = defaultdict(list)
    for service in services:
        for gateway in gateways_of(*service.key, service.gateway):
            served[gateway].append(service)
    asked = [pod for pod in pods if gateway_of(pod) in served]
    parts = defaultdict[Key, list[LastRequest]](list)
    for pod, (report, now) in ask_each(asked, lambda pod: (_read(cluster, ACTIVITY, pod), clock())):
        gateway, began = gateway_of(pod), _ready_since(pod)
        for each in served[gateway]:
            last = LastRequest()
            if report is not None:
                activity = report.services.get("/".join(each.key) if gateway.shared else "")
                last = last_request(activity, now, began=began, start=each.activation)
            parts[each.key].append(last)
    return {key: reduce(or_, each) for key, each in parts.items()}


def _ready_since(pod: Object) -> datetime | None:
    conditions = pod["status"]["conditions"]
    since = next((each.get("lastTransitionTime") for each in conditions if each.get("type") == "Ready"), None)
    try:
        moment = datetime.fromisoformat(str(since))
    except ValueError:
        return None
    return moment if moment.tzinfo else None


def _count_streams(cluster: Reader, service: ServiceView, numbers: GatewayNumbers) -> int | None:
    """Count the streams that KEDA has open to a service's aggregate scaler, or without one to its gateway.

    Behind an LLMGateway they are those of all its services. None when the scaler can't be asked.
    """
    if not (scalers := scaler_pods(cluster, service)):
        return 0 if service.gateway else numbers.streams
    answers = [_read(cluster, METRICS, pod) for pod in scalers if is_ready(pod)]
    heard = [answer.count(STREAMS) for answer in answers if answer is not None]
    return sum(heard) if heard else None
