"""Gateways that services share: their Pods and scaler, whom they know, names that lead nowhere, KEDA."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from noctaya_api import names

from noctaya_cli.cluster.access import ClusterError, NotAllowed, Reader
from noctaya_cli.cluster.doctor.finding import Finding, Level, good, problem, unknown, warning
from noctaya_cli.cluster.doctor.key_checks import key_file_findings
from noctaya_cli.cluster.gateway_client import METRICS, SERVICES, PodGateway
from noctaya_cli.cluster.pods import is_ready, name_of, own_pods, pods_by_service
from noctaya_cli.cluster.status import STREAMS
from noctaya_cli.text.words import counted, listed
from noctaya_cli.views.gateway_view import NAMES, GatewayView, gateway_view_of
from noctaya_cli.views.objects import Object, field
from noctaya_cli.views.remedies import remedy
from noctaya_cli.views.service_view import ServiceView, key_file_problem, view_of

AREA: Final = "llmgateways"


def check_shared_gateways(
    cluster: Reader, gateways: list[Object], services: list[Object]
) -> Iterator[Finding]:
    """Every LLMGateway, with the services that are reached through it."""
    if not gateways:
        return
    pods = own_pods(cluster, None, names.LABEL_LLMGATEWAY)
    scalers = pods_by_service([pod for pod in pods if names.LABEL_SCALER in field(pod, "metadata", "labels")])
    fronts = pods_by_service(
        [pod for pod in pods if names.LABEL_SCALER not in field(pod, "metadata", "labels")]
    )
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
            yield good(
                AREA,
                f"{gateway.namespace}/{gateway.name}: {counted(len(served), 'service')} at {gateway.url}",
            )


def _conditions(gateway: GatewayView) -> Iterator[Finding]:
    for found in gateway.problems:
        advice = remedy(found.reason)
        said = f"{gateway.namespace}/{gateway.name}: {found.text}"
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
    """Find the services that a Pod doesn't know, and the documents that it can't use."""
    for pod in filter(is_ready, pods):
        where = f"{gateway.namespace}/{gateway.name}: Pod {name_of(pod)}"
        try:
            client = PodGateway(cluster, pod)
            services = client.read(SERVICES).services
            faults = client.read(METRICS).count("noctaya_gateway_document_faults")
        except NotAllowed:
            raise
        except ClusterError as error:
            yield unknown(AREA, f"{where} could not be asked: {error}")
            continue
        keys = {
            service.name: key_file_problem(service.problem, malformed=service.key_file_malformed)
            for service in services
        }
        yield from key_file_findings(gateway.namespace, name_of(pod), keys)
        known = {(service.namespace, service.name) for service in services}
        if missing := [view.name for view in served if (view.namespace, view.name) not in known]:
            yield problem(
                AREA,
                f"{where} does not know {listed(missing)}",
                remedy="The operator normally delivers them within seconds. If this persists, check the "
                "operator's findings above and its log.",
            )
        if faults:
            yield problem(
                AREA,
                f"{where} can't use {faults} of the documents that describe its services",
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
    streams, where = 0, f"{gateway.namespace}/{gateway.name}"
    for pod in ready:
        try:
            streams += PodGateway(cluster, pod).read(METRICS).count(STREAMS)
        except NotAllowed:
            raise
        except ClusterError as error:
            yield unknown(AREA, f"{where}: Pod {name_of(pod)} could not be asked: {error}")
            return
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
            f"{where}: KEDA listens to {streams} of {expected} services",
            remedy="This is normal for a few seconds after a change. If it persists, read KEDA's log.",
        )
