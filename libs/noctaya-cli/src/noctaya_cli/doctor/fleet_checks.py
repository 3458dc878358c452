"""The services and their own or shared gateways: conditions, Pods, KEDA's streams, mixed versions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionType
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_cli.cluster.access import Reader
from noctaya_cli.cluster.objects import path_of
from noctaya_cli.cluster.pod_port import PodGateway
from noctaya_cli.cluster.pods import (
    gateway_of,
    gateway_pods,
    has_address,
    is_ready,
    name_of,
    own_pods,
    pods_by_service,
)
from noctaya_cli.cluster.status import STREAMS, numbers_of
from noctaya_cli.doctor.key_checks import key_file_findings
from noctaya_cli.doctor.operator_checks import image_remedy, missing_image
from noctaya_cli.errors import ClusterError, NotAllowed
from noctaya_cli.gateway_client import METRICS, SERVICES
from noctaya_cli.text.words import counted, listed
from noctaya_cli.views.finding import Finding, Level, good, problem, unknown, warning
from noctaya_cli.views.gateway_problems import failed_fallback, key_file_problem, remote_problem
from noctaya_cli.views.gateway_view import NAMES, GatewayView, gateway_view_of
from noctaya_cli.views.objects import Object, field, key_of
from noctaya_cli.views.remedies import QUEUE_FULL, REMEDIES, remedy
from noctaya_cli.views.remote import remotes_of
from noctaya_cli.views.service_advice import advice_for
from noctaya_cli.views.service_view import ServiceView, view_of

UNDELIVERED: Final = 5.0
"""Seconds a cold request's demand may be on its way; the gateway retries every 2 s."""
SHARED_AREA: Final = "llmgateways"


def check_services(services: list[Object]) -> Iterator[Finding]:
    """What the conditions of each service say."""
    if not services:
        yield good("services", "no LLMService yet")
    well = 0
    for each in services:
        view = view_of(each)
        where = f"{view.namespace}/{view.name}"
        # check_protection reports pending keys, as a warning.
        problems = [found for found in view.problems if found.condition != ConditionType.PROTECTED]
        for found in problems:
            advice = remedy(
                found.reason,
                found.message,
                of_download=found.of_download,
                is_tied_to_cache=found.is_tied_to_cache,
            )
            yield problem(
                "services",
                f"{where}: {found.text}",
                remedy=advice_for(advice.action, namespace=view.namespace, name=view.name)
                if advice
                else f"noctaya explain {view.name} -n {view.namespace}",
            )
        if view.stale:
            yield warning(
                "services",
                f"{where}: its latest spec has not been reconciled",
                remedy="Look at the operator's findings above.",
            )
        yield from _update_warnings(view)
        if not problems:
            well += 1
    if well:
        yield good("services", f"{well} of {len(services)} without a problem")


def _update_warnings(view: ServiceView) -> Iterator[Finding]:
    """Warn of a change that no start has tried, and of what its rollback would not cover."""
    if view.update is None or not view.update.is_pending:
        return
    where = f"{view.namespace}/{view.name}"
    if view.update.state == UpdateState.UNTRIED and not view.update.is_tried_again:
        yield warning(
            "services",
            f"{where}: its last change is still untried",
            remedy=f"`noctaya wake {view.name} -n {view.namespace}` tries it now.",
        )
    if view.update.limitation:
        yield warning(
            "services",
            f"{where}: {view.update.limitation}",
            remedy="Watch the update with `noctaya status`, and undo the change if it fails.",
        )


def check_streams(cluster: Reader, services: list[Object]) -> Iterator[Finding]:
    """Whether KEDA listens to each service's scaler, whether demand gets through, and its key files."""
    aggregates = pods_by_service(own_pods(cluster, None, names.LABEL_SCALER))
    gateways = pods_by_service(gateway_pods(cluster, None))
    heard = 0
    for service in services:
        key, where = key_of(service), path_of(service)
        fronts = [pod for pod in gateways.get(key, ()) if has_address(pod)]
        scalers = [pod for pod in aggregates.get(key, ()) if has_address(pod)]
        streams, unread = 0, False
        for pod in (*fronts, *scalers):
            try:
                metrics = PodGateway(cluster, pod).read(METRICS)
            except NotAllowed:
                raise
            except ClusterError as error:
                unread = True
                yield unknown("demand", f"{where}: Pod {name_of(pod)} could not be asked: {error}")
                continue
            numbers = numbers_of(metrics)
            keys = key_file_problem(numbers.unreadable_keys, malformed=numbers.malformed_keys)
            yield from key_file_findings(key[0], name_of(pod), {key[1]: keys})
            streams += numbers.streams
            waiting = metrics.value("noctaya_gateway_undelivered_demand_seconds") or 0.0
            slots = view_of(service).slots
            if pod in fronts and numbers.pending >= slots:
                advice = remedy(QUEUE_FULL)
                yield problem(
                    "demand",
                    f"{where}: queue full: all {slots} slots of {name_of(pod)} are taken",
                    remedy=f"{advice.meaning} {advice.action}" if advice else "",
                )
            if waiting > UNDELIVERED:
                yield problem(
                    "demand",
                    f"{where}: demand of a cold request has waited {waiting:.0f} s for the scaler",
                    remedy=f"Look at Deployment {key[1]}-scaler and at NetworkPolicies for port 9091.",
                )
        if streams:
            heard += 1
        if (fronts or scalers) and not streams and not unread and not view_of(service).paused:
            yield problem(
                "demand",
                f"{where}: KEDA has no stream open: cold starts are delayed or never happen",
                remedy="KEDA's log names the service; usual causes are a NetworkPolicy on port 9090 and mTLS "
                "on one side.",
            )
    if heard:
        yield good("demand", f"KEDA listens to {counted(heard, 'service')}")


def check_gateways(cluster: Reader, services: list[Object]) -> Iterator[Finding]:
    """Ready gateways of each service, and their versions."""
    pods = gateway_pods(cluster, None)
    ready = Counter(map(_owner, filter(is_ready, pods)))
    containers = (each for pod in pods for each in field(pod, "spec").get("containers") or ())
    images = Counter(
        str(each.get("image")) for each in containers if each.get("name") == names.CONTAINER_GATEWAY
    )
    for service in services:
        key, where = key_of(service), path_of(service)
        if ready.get(key) or view_of(service).gateway:
            continue
        what = f"{where}: no gateway is ready, clients are refused"
        if missing := missing_image(pod for pod in pods if _owner(pod) == key):
            yield problem("gateways", f"{what}: {missing}", remedy=image_remedy(missing))
        else:
            describe = f"kubectl -n {key[0]} describe pods -l {names.LABEL_GATEWAY}={key[1]}"
            yield problem("gateways", what, remedy=describe)
    if len(images) > 1:
        counts = ", ".join(f"{image} ({count})" for image, count in sorted(images.items()))
        yield warning(
            "versions",
            f"gateways run several images: {counts}",
            remedy="This is normal only during a rollout.",
        )
    if ready:
        yield good("gateways", f"{ready.total()} of {len(pods)} gateways ready")


def _owner(pod: Object) -> tuple[str, str]:
    """Namespace and name of the service that a gateway's Pod belongs to."""
    gateway = gateway_of(pod)
    return gateway.namespace, "" if gateway.shared else gateway.name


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
    for raw in gateways:
        gateway, remotes = gateway_view_of(raw), map(view_of, remotes_of([raw], services))
        key = (gateway.namespace, gateway.name)
        served = [view for view in views if (view.namespace, view.gateway) == key]
        accepted = [view for view in remotes if not view.problems]  # the gateway's status names the others
        findings = [*_conditions(gateway)]
        if all(finding.level is Level.WARNING for finding in findings):  # else that is said already
            findings += _pods(gateway, fronts.get(key, []), "gateway", "its services can't be reached")
            findings += _pods(gateway, scalers.get(key, []), "scaler", "nothing behind it scales from zero")
        findings += [
            *_delivery(cluster, gateway, fronts.get(key, []), [*served, *accepted]),
            *_streams(cluster, gateway, scalers.get(key, []), served),
        ]
        yield from findings
        if not findings:
            yield good(
                SHARED_AREA,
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
        yield Finding(area=SHARED_AREA, level=level, what=said, remedy=action)


def _pods(gateway: GatewayView, pods: list[Object], part: str, effect: str) -> Iterator[Finding]:
    if any(map(is_ready, pods)):
        return
    label = names.LABEL_SCALER if part == "scaler" else names.LABEL_GATEWAY
    yield problem(
        SHARED_AREA,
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
            yield unknown(SHARED_AREA, f"{where} could not be asked: {error}")
            continue
        keys = {
            service.name: key_file_problem(service.problem, malformed=service.key_file_malformed)
            for service in services
        }
        yield from key_file_findings(gateway.namespace, name_of(pod), keys)
        for service in services:
            failed = remote_problem(service.remote.failure) if service.remote else None
            if failed := failed or failed_fallback(service.fallback, service.fallback_failure):
                what = f"{gateway.namespace}/{service.name} at Pod {name_of(pod)}: {failed.text}"
                yield problem(SHARED_AREA, what, remedy=REMEDIES[failed.reason].action)
        known = {(service.namespace, service.name) for service in services}
        if missing := [view.name for view in served if (view.namespace, view.name) not in known]:
            yield problem(
                SHARED_AREA,
                f"{where} does not know {listed(missing)}",
                remedy="The operator normally delivers them within seconds. If this persists, check the "
                "operator's findings above and its log.",
            )
        if faults:
            yield problem(
                SHARED_AREA,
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
            yield unknown(SHARED_AREA, f"{where}: Pod {name_of(pod)} could not be asked: {error}")
            return
    if not streams:
        yield problem(
            SHARED_AREA,
            f"{where}: KEDA has no stream open to its scaler: cold starts are delayed or never happen",
            remedy="KEDA's log names the services; usual causes are a NetworkPolicy on port 9090 and mTLS "
            "on one side.",
        )
    elif streams < expected:
        yield warning(
            SHARED_AREA,
            f"{where}: KEDA listens to {streams} of {expected} services",
            remedy="This is normal for a few seconds after a change. If it persists, read KEDA's log.",
        )
