"""The facts of `noctaya explain SERVICE`, read from a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Final
from urllib.parse import quote

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_core.engine.cpu_only import cpu_only_line
from noctaya_core.engine.errors import MAX_LOG
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.cluster.access import Reader, core_path, gateways_path
from noctaya_cli.cluster.certificate_checks import check_certificates
from noctaya_cli.cluster.objects import class_path, wanted_class
from noctaya_cli.cluster.pods import gateway_pods_of, is_ready, takes_requests
from noctaya_cli.cluster.status import ask_gateways
from noctaya_cli.errors import ClusterError, NotThere
from noctaya_cli.models.engines import keeps_weights_in_ram
from noctaya_cli.views.explain import Explanation
from noctaya_cli.views.finding import Level
from noctaya_cli.views.gateway_view import NAMES, GatewayView, gateway_view_of
from noctaya_cli.views.objects import Object
from noctaya_cli.views.problems import Problem
from noctaya_cli.views.processor import with_cpu_problem
from noctaya_cli.views.remedies import CERTIFICATE
from noctaya_cli.views.service_view import Happening, view_of

EVENTS_SHOWN: Final = 6
"""Recent Events of the service; older ones repeat what the status says."""
LOGS_READ: Final = 4
"""Replicas whose log is searched for a GPU that is not used."""


def explain(cluster: Reader, raw: Object, *, now: datetime) -> Explanation:
    """Read what there is to say about the LLMService `raw`, as far as the user's rights go."""
    service = view_of(raw)
    namespace, remarks, hindrance = service.namespace, list[str](), ""
    try:
        pods = gateway_pods_of(cluster, service)
        unreached: list[str] = []
        (service,) = ask_gateways(
            cluster,
            pods,
            [service],
            clock=lambda: now,
            is_thorough=True,
            on_unreachable=unreached.append,
        )
        if unreached:  # Clients take another way, and may well get through.
            remarks.append(f"the demand at a gateway Pod is not shown: {unreached[0]}")
        elif service.numbers is None:
            remarks.append("no gateway of this service answers: clients can't reach it either")
            fault = "answers through the API server" if any(map(is_ready, pods)) else "is ready"
            hindrance = f"none of its gateways {fault}. `noctaya doctor` looks for the cause"
    except ClusterError as error:
        remarks.append(f"demand is not shown: {error}")
    try:
        known = {each.reason for each in service.problems}
        causes = [each for each in _hidden_causes(cluster, raw, now=now) if each.reason not in known]
        service = replace(service, problems=(*causes, *service.problems))
    except ClusterError as error:
        remarks.append(f"its certificate was not checked: {error}")
    with suppress(ClusterError):  # not everybody may read logs
        service = with_cpu_problem(service, cpu_line(cluster, *service.key) if service.ready else "")
    gateway = None
    try:
        if service.gateway:
            gateway = _gateway(cluster, namespace, service.gateway)
            # A name that leads nowhere is no trouble of a service that is asked for by another.
            trouble = [problem for problem in gateway.problems if problem.condition != NAMES]
            service = replace(service, problems=(*trouble, *service.problems))
    except ClusterError as error:
        remarks.append(f"its gateway {service.gateway} was not checked: {error}")
    try:
        if not service.remote:  # it is no object, so it has no Events
            service = replace(service, events=_events(cluster, namespace, raw))
    except ClusterError as error:
        remarks.append(f"Events are not shown: {error}")
    return Explanation(service=service, now=now, remarks=tuple(remarks), gateway=gateway, hindrance=hindrance)


def _hidden_causes(cluster: Reader, service: Object, *, now: datetime) -> Iterator[Problem]:
    """Yield what neither conditions nor gateways show. Raises ClusterError if Pods can't be listed.

    To KEDA an expired certificate is a scaler that does not answer, and a missing StorageClass does no harm
    before the first Pod.
    """
    namespace = str((service.get("metadata") or {}).get("namespace"))
    for finding in check_certificates(cluster, [service], now=now, namespace=namespace):
        if finding.level is Level.PROBLEM:
            yield Problem(condition="Certificate", reason=CERTIFICATE, message=finding.what)
    if (wanted := wanted_class(service)) and _missing(cluster, wanted):
        message = f"there is no StorageClass {wanted}, so the cache and the model's Pod will stay Pending"
        yield Problem(condition="Storage", reason=ObservationReason.STORAGE_CLASS_MISSING, message=message)


def cpu_line(cluster: Reader, namespace: str, name: str) -> str:
    """Find the line in which a ready engine with accelerators says that it uses none. Raises ClusterError."""
    path = core_path("pods", namespace)
    pods = cluster.items(path, labels=f"{names.LABEL_LLMSERVICE}={name}")
    query = {"container": names.CONTAINER_SERVING, "limitBytes": str(MAX_LOG)}
    for pod in [pod for pod in pods if takes_requests(pod) and should_use_accelerators(pod)][:LOGS_READ]:
        log = cluster.text(f"{path}/{quote(pod['metadata']['name'], safe='')}/log", query=query)
        if line := cpu_only_line(log.rpartition("\n")[0]):  # the last line may be cut
            return line
    return ""


def should_use_accelerators(pod: Object) -> bool:
    """Tell whether a Pod's engine has a claim or a resource such as nvidia.com/gpu for its weights."""
    for container in (pod.get("spec") or {}).get("containers") or ():
        if container.get("name") == names.CONTAINER_SERVING:
            if keeps_weights_in_ram(CommandLine(container.get("args") or ())):
                return False
            resources = container.get("resources") or {}
            return bool(resources.get("claims")) or any("/" in each for each in resources.get("limits") or ())
    return False


def _missing(cluster: Reader, name: str) -> bool:
    try:
        cluster.get(class_path(name))
    except ClusterError as error:
        # Not everybody may look at StorageClasses; once a Pod waits for it, the operator says so.
        return isinstance(error, NotThere)
    return False


def _gateway(cluster: Reader, namespace: str, name: str) -> GatewayView:
    """An LLMGateway. It is looked for in the list, which observers may read. Raises ClusterError."""
    found = cluster.items(gateways_path(namespace), fields=f"metadata.name={name}")
    if not found:
        raise NotThere(f"there is no LLMGateway {name}")
    return gateway_view_of(found[0])


def _events(cluster: Reader, namespace: str, service: Object) -> tuple[Happening, ...]:
    uid = str((service.get("metadata") or {}).get("uid") or "")
    fields = f"regarding.uid={uid},regarding.kind={names.LLMSERVICE_KIND}"
    raw = cluster.items(core_path("events", namespace, group="events.k8s.io/v1"), fields=fields)
    told = [
        Happening(
            at=_when(each),
            reason=str(each.get("reason") or ""),
            note=str(each.get("note") or ""),
            warning=each.get("type") == "Warning",
        )
        for each in raw
    ]
    told.sort(key=lambda each: each.at, reverse=True)
    return tuple(told[:EVENTS_SHOWN])


def _when(event: Object) -> str:
    series = event.get("series") or {}
    return str(
        series.get("lastObservedTime") or event.get("eventTime") or event.get("deprecatedLastTimestamp") or ""
    )
