"""Gateways that services share: their Pods and scaler, whom they know, names that lead nowhere, KEDA."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from noctaya_api import names
from noctaya_api._shared.gateway.operations_port import operations_port

from noctaya_cli.cluster.access import ClusterError, NotAllowed, Reader, core_path
from noctaya_cli.cluster.demand import list_services
from noctaya_cli.cluster.doctor.finding import Finding, Level, good, problem, warning
from noctaya_cli.cluster.doctor.key_checks import key_file_findings
from noctaya_cli.cluster.pod_metrics import is_ready, name_of, pods_by_service, read_metrics
from noctaya_cli.views.gateway_trouble import key_file_problem
from noctaya_cli.views.gateway_view import NAMES, GatewayView, gateway_view_of
from noctaya_cli.views.objects import Object
from noctaya_cli.views.remedies import remedy
from noctaya_cli.views.service_view import ServiceView, view_of

AREA: Final = "llmgateways"
SHOWN: Final = 5
"""Services named in one finding."""


def check_shared_gateways(
    cluster: Reader, gateways: list[Object], services: list[Object]
) -> Iterator[Finding]:
    """Every LLMGateway, with the services that are reached through it."""
    if not gateways:
        return
    labels = f"{names.LABEL_MANAGED_BY}={names.MANAGED_BY},{names.LABEL_LLMGATEWAY}"
    pods = cluster.items(core_path("pods"), labels=labels)
    scalers = pods_by_service([pod for pod in pods if names.LABEL_SCALER in _labels(pod)])
    fronts = pods_by_service([pod for pod in pods if names.LABEL_SCALER not in _labels(pod)])
    views = [view_of(service) for service in services]
    for gateway in map(gateway_view_of, gateways):
        key = (gateway.namespace, gateway.name)
        served = [view for view in views if (view.namespace, view.gateway) == key]
        findings = [*_conditions(gateway)]
        if all(finding.level is Level.WARNING for finding in findings):  # else that is said already
            findings += _pods(gateway, fronts.get(key, []), "gateway", "its services can't be reached")
            findings += _pods(gateway, scalers.get(key, []), "scaler", "nothing behind it scales from zero")
        findings += [
            *_delivery(cluster, gateway, fronts.get(key, []), served),
            *_streams(cluster, gateway, scalers.get(key, []), served),
        ]
        yield from findings
        if not findings:
            count = f"{len(served)} service{'s' if len(served) != 1 else ''}"
            yield good(AREA, f"{gateway.namespace}/{gateway.name}: {count} at {gateway.url}")


def _conditions(gateway: GatewayView) -> Iterator[Finding]:
    for found in gateway.problems:
        advice = remedy(found.reason)
        said = f"{gateway.namespace}/{gateway.name}: {found.reason}: {' '.join(found.message.split())}"
        action = (
            advice.action if advice else f"kubectl -n {gateway.namespace} describe llmgateway {gateway.name}"
        )
        level = Level.WARNING if found.condition == NAMES else Level.PROBLEM
        yield Finding(area=AREA, level=level, what=said, remedy=action)


def _pods(gateway: GatewayView, pods: list[Object], part: str, effect: str) -> Iterator[Finding]:
    if any(map(is_ready, pods)):
        return
    label = names.LABEL_SCALER if part == "scaler" else names.LABEL_GATEWAY
    yield problem(
        AREA,
        f"{gateway.namespace}/{gateway.name}: no Pod of its {part} is ready, {effect}",
        remedy=f"kubectl -n {gateway.namespace} describe pods -l "
        f"{names.LABEL_LLMGATEWAY}={gateway.name},{label}",
    )


def _delivery(
    cluster: Reader, gateway: GatewayView, pods: list[Object], served: list[ServiceView]
) -> Iterator[Finding]:
    """Services that a Pod was not told of, and what it was told and can't use."""
    for pod in filter(is_ready, pods):
        where = f"{gateway.namespace}/{gateway.name}: Pod {name_of(pod)}"
        try:
            listed = list_services(cluster, pod)
            faults = read_metrics(cluster, pod, operations_port(pod)).get(
                "noctaya_gateway_document_faults", 0
            )
        except NotAllowed:
            raise
        except ClusterError as error:
            yield Finding(area=AREA, level=Level.UNKNOWN, what=f"{where} could not be asked: {error}")
            continue
        keys = {
            service.name: key_file_problem(service.problem, malformed=service.key_file_malformed)
            for service in listed
        }
        yield from key_file_findings(gateway.namespace, name_of(pod), keys)
        known = {(service.namespace, service.name) for service in listed}
        if missing := [view.name for view in served if (view.namespace, view.name) not in known]:
            more = f" and {len(missing) - SHOWN} more" if len(missing) > SHOWN else ""
            yield problem(
                AREA,
                f"{where} does not know {', '.join(missing[:SHOWN])}{more}",
                remedy="The operator normally delivers them within seconds. If this persists, check the "
                "operator's findings above and its log.",
            )
        if faults:
            yield problem(
                AREA,
                f"{where} can't use {faults:.0f} of the documents that describe its services",
                remedy=f"kubectl -n {gateway.namespace} logs {name_of(pod)} names them. Usual cause: gateway "
                "and operator of different versions.",
            )


def _streams(
    cluster: Reader, gateway: GatewayView, scalers: list[Object], served: list[ServiceView]
) -> Iterator[Finding]:
    """Whether KEDA listens to the scaler; it has a stream open for each service that is not paused."""
    expected = sum(not view.paused for view in served)
    ready = list(filter(is_ready, scalers))
    if not expected or not ready:
        return
    streams = 0.0
    for pod in ready:
        try:
            streams += read_metrics(cluster, pod, names.AGGREGATOR_PORT).get(
                "noctaya_gateway_scaler_streams", 0
            )
        except NotAllowed:
            raise
        except ClusterError as error:
            what = f"{gateway.namespace}/{gateway.name}: Pod {name_of(pod)} could not be asked: {error}"
            yield Finding(area=AREA, level=Level.UNKNOWN, what=what)
            return
    where = f"{gateway.namespace}/{gateway.name}"
    if not streams:
        yield problem(
            AREA,
            f"{where}: KEDA has no stream open to its scaler: cold starts are delayed or never happen",
            remedy="KEDA's log names the services; usual causes are a NetworkPolicy on port 9090 and mTLS "
            "on one side.",
        )
    elif streams < expected:
        yield warning(
            AREA,
            f"{where}: KEDA listens to {streams:.0f} of {expected} services",
            remedy="This is normal for a few seconds after a change. If it persists, read KEDA's log.",
        )


def _labels(pod: Object) -> dict[str, str]:
    return (pod.get("metadata") or {}).get("labels") or {}
