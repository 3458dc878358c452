"""The usage of a cluster's services: their status, and one page of each gateway Pod."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from noctaya_api import names
from noctaya_api.messages.gateway_usage import GatewayUsage
from noctaya_api.v1alpha1.llmservice_usage import TrafficStatus
from noctaya_service.usage.traffic import TrafficReading, creation_time, reading_of, sums

from noctaya_cli.cluster.access import Cluster
from noctaya_cli.cluster.pod_port import PodGateway
from noctaya_cli.cluster.pods import (
    Gateway,
    ask_each,
    gateway_of,
    gateway_pods,
    gateways_of,
    has_address,
    name_of,
)
from noctaya_cli.errors import ClusterError, NotAllowed, Unreachable
from noctaya_cli.gateway_client import OPENAPI, USAGE, InvalidPage
from noctaya_cli.views.objects import Object, field, key_of
from noctaya_cli.views.usage.counting import Key, Reading, entries_of, report_of, some_of
from noctaya_cli.views.usage.report import ServiceRow, Traffic, UsageReport

_FORBIDDEN: Final = (
    "the latest requests and tokens need permission to get pods/proxy, which is missing for {}"
)
_OLDER: Final = "gateways of an older release count no tokens: {}"
_SILENT: Final = "requests and tokens are missing from gateways that don't answer: {}"
_INVALID: Final = "requests and tokens are missing from gateways whose answer is invalid: {}"
_FALLBACKS: Final = "the answers of fallbacks are only those of the running gateways"
_BY_KEY: Final = "sums by key are only those of the running gateways; a service's sums include earlier ones"


def read_usage(cluster: Cluster, namespace: str | None, services: Sequence[Object]) -> UsageReport:
    """The report on `services`, whose gateways are in `namespace`, or anywhere with None."""
    try:
        pods = gateway_pods(cluster, namespace) if services else []
    except ClusterError as error:
        return _report(
            services, (), now=cluster.now(), notes=[f"the latest requests and tokens are unknown: {error}"]
        )
    served = defaultdict[Gateway, list[Key]](list)
    for service in services:
        key = key_of(service)
        for gateway in gateways_of(*key, str((service.get("status") or {}).get("gateway") or "")):
            served[gateway].append(key)
    asked = [pod for pod in pods if gateway_of(pod) in served and _has_counters(pod)]
    readings, unread = [], defaultdict[str, list[str]](list)
    for pod, answer in ask_each(asked, lambda pod: _ask(PodGateway(cluster, pod))):
        gateway = gateway_of(pod)
        if isinstance(answer, str):
            unread[answer].append(name_of(pod))
        page = None if isinstance(answer, str) else answer
        readings.append(Reading(services=served[gateway], shared=gateway.shared, page=page))
    notes = [note.format(some_of(pod_names)) for note, pod_names in unread.items()]
    reached = {key for reading in readings for key in reading.services}
    if without := [key[1] for key in map(key_of, services) if key not in reached]:
        notes.append(f"the latest requests and tokens of {some_of(without)} are unknown: no gateway Pod runs")
    if remote := [key_of(each)[1] for each in services if field(each, "spec", "remote")]:
        notes.append(f"the sums of remote models are only those of the running gateways: {some_of(remote)}")
    return _report(services, readings, now=cluster.now(), notes=notes)


def _report(
    services: Sequence[Object], readings: Sequence[Reading], *, now: datetime, notes: Sequence[str]
) -> UsageReport:
    """The report with each service's stored sums, plus what its gateways have counted since."""
    report = report_of(services, readings, now=now, notes=notes)
    live = defaultdict[Key, list[TrafficReading]](list)
    for reading in readings:
        if reading.page is not None:
            for key, entry in entries_of(reading, reading.page):
                with suppress(OverflowError):  # the operator skips a page with such times too
                    live[key].append(reading_of(reading.page, entry, now))
    objects = {key_of(service): service for service in services}
    rows = tuple(
        _with_stored(row, objects[row.namespace, row.name], live[row.namespace, row.name])
        for row in report.services
    )
    if report.fallbacks:
        report = replace(report, notes=(*report.notes, _FALLBACKS))
    if rows == report.services:
        return report
    return replace(report, services=rows, notes=(*report.notes, _BY_KEY))


def _with_stored(row: ServiceRow, service: Object, live: Sequence[TrafficReading]) -> ServiceRow:
    """The row as it is if the service has no valid `status.usage.traffic`."""
    try:
        stored = TrafficStatus.model_validate(service["status"]["usage"]["traffic"])
        since = datetime.fromisoformat(stored.since).astimezone(UTC)
        counts = sums(stored, live, creation_time(service))
    except (KeyError, TypeError, ValueError, OverflowError):
        return row
    partial = row.traffic is None or row.traffic.partial
    return replace(row, traffic=Traffic(since=since, all_since=since, partial=partial, counts=counts))


def _has_counters(pod: Object) -> bool:
    return has_address(pod) and (pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed")


def _ask(gateway: PodGateway) -> GatewayUsage | str:
    """A Pod's page, or the note that says why there is none."""
    try:
        return gateway.read(USAGE)
    except Unreachable as error:
        cause = str(error).replace("{", "{{").replace("}", "}}")
        return f"{_SILENT}: {cause}"
    except InvalidPage:
        failure = _INVALID
    except ClusterError:
        failure = _SILENT
    # An older gateway takes the path for the engine's, so any status or body may come. All list their pages.
    try:
        pages = gateway.read(OPENAPI)
    except NotAllowed:
        return _FORBIDDEN
    except ClusterError:
        return failure
    return _OLDER if names.PATH_READYZ in pages and names.PATH_USAGE not in pages else failure
