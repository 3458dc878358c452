"""Replicas whose containers run but don't serve: lost, cut off, frozen, silent or answering with errors."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, Phase
from noctaya_api.gateway_services import SILENT_AFTER, ListedService, UnresponsiveReplica

from noctaya_operator.cluster.conditions import failure_of
from noctaya_operator.cluster.crashes import is_loaded
from noctaya_operator.cluster.symptoms import BackendState, Finding, finding
from noctaya_operator.facts.facts import NO_CONNECTION, Facts
from noctaya_operator.facts.usage import placed
from noctaya_operator.judge.lost_node import LostNode
from noctaya_operator.kube.objects import Object, condition_of, key_of
from noctaya_operator.kube.pods import container_status, ip_of, is_ready, node_of, state_of

_FROM_GATEWAYS: Final = frozenset(
    {
        ObservationReason.ENGINE_UNREACHABLE,
        ObservationReason.ENGINE_UNRESPONSIVE,
        ObservationReason.REQUESTS_FAILING,
        ObservationReason.STREAM_SILENT,
    }
)
_STATUS_LAG: Final = timedelta(seconds=2)
"""By how much a Pod's first Ready=False may follow the start of its container."""


class Outage(NamedTuple):
    """The most urgent finding, and what it means for requests."""

    finding: Finding
    cut_off: bool = False
    """Whether Pods are ready, but no gateway gets an answer from any, or only errors."""
    stranded: bool = False
    """Whether no replica can start until a lost node is back."""


def diagnose_outage(facts: Facts, backend: BackendState, found: Finding, nodes: Sequence[LostNode]) -> Outage:
    """Add what nodes and gateways show to `found`, the finding of the Deployment and its Pods."""
    if facts.cache.stranded and not facts.plan.service.spec.cache.replace_stranded:
        message = f"{facts.cache.stranded}; set cache.replaceStranded to download the weights again"
        return Outage(finding(ObservationReason.CACHE_STRANDED, message))
    if (lost := _lost_node(facts, backend, found, nodes)) is not None:
        return lost
    reports, before = facts.gateway_health, failure_of(facts.status)
    if reports is None and before and before.reason in _FROM_GATEWAYS and any(map(is_loaded, backend.pods)):
        # A new operator writes nothing until the gateways have had time to answer.
        former = finding(ObservationReason(before.reason), before.message)
        return Outage(former, cut_off=backend.ready > 0 and facts.status.phase is Phase.DEGRADED)
    reports = reports or ()
    ready = list(filter(is_ready, backend.pods))
    cut_off = bool(ready and reports) and all(
        not report.ready_endpoints and all(_unresponsive(pod, [report]) for pod in ready)
        for report in reports
    )
    cut_off |= bool(ready) and all(only_errors(pod, reports) for pod in ready)
    return Outage(min([found, *_of_engines(backend.pods, reports)]), cut_off=cut_off)


def broken_replicas(facts: Facts) -> list[Object]:
    """Select the replicas that have long answered only with errors, while another replica works."""
    reports = facts.gateway_health or ()
    pods = placed(facts.pods)
    if all(only_errors(pod, reports) for pod in pods):
        return []
    overdue = [each for report in reports for each in report.replicas_to_replace(facts.now.timestamp())]
    return [pod for pod in pods if any(is_at(pod, address) for address in overdue)]


def _lost_node(
    facts: Facts, backend: BackendState, found: Finding, nodes: Sequence[LostNode]
) -> Outage | None:
    lost = {node.name: node for node in nodes}
    used = {node_of([pod]) for pod in backend.pods} - {""}
    stuck = [node for node in lost.values() if node.has_weights or (node.stays and node.name in used)]
    if stuck:
        message = f"node {stuck[0].name} is not ready, and {stuck[0].stays}"
        return Outage(finding(ObservationReason.NODE_LOST, message), stranded=used <= lost.keys())
    before = failure_of(facts.status)
    replacing = before is not None and before.reason == ObservationReason.NODE_LOST and not found.hard
    if left := sorted(used & lost.keys()):
        message = f"node {left[0]} is not ready; the replica will move to another node"
    elif lost and replacing and backend.ready < backend.desired:
        message = f"node {min(lost)} is not ready, so the replica is replaced: {found.message}"
    else:
        return None
    return Outage(finding(ObservationReason.NODE_LOST, message))


def _of_engines(pods: Sequence[Object], reports: Sequence[ListedService]) -> Iterator[Finding]:
    # A replica that is too busy for the kubelet's probe may still answer the gateways, or send output.
    ready = sum(map(is_ready, pods))
    works = any(report.ready_endpoints > ready or report.progress_seconds == 0 for report in reports)
    for pod in filter(is_loaded, pods):
        name = f"Pod {key_of(pod).name}" + (f" on node {node}" if (node := node_of([pod])) else "")
        failing = _unresponsive(pod, reports)
        if is_ready(pod) and any(replica.reason == NO_CONNECTION for replica in failing):
            which = "gateways" if len(failing) >= len(reports) else "some gateways"
            yield finding(ObservationReason.ENGINE_UNREACHABLE, f"{which} can't reach the engine in {name}")
        elif failing or (_became_unready(pod) and not works):
            message = f"the engine in {name} has loaded its model and no longer answers health checks"
            yield finding(ObservationReason.ENGINE_UNRESPONSIVE, message)
        elif only_errors(pod, reports):
            message = f"the engine in {name} answers every request for inference with a server error"
            yield finding(ObservationReason.REQUESTS_FAILING, message)
    if pods and any(report.silent_seconds >= SILENT_AFTER for report in reports):
        message = f"the engine has sent nothing on a running stream for over {SILENT_AFTER} s"
        yield finding(ObservationReason.STREAM_SILENT, message)


def _unresponsive(pod: Object, reports: Sequence[ListedService]) -> list[UnresponsiveReplica]:
    """The gateways' entries for a Pod whose probes fail."""
    replicas = (replica for report in reports for replica in report.unresponsive)
    return [replica for replica in replicas if is_at(pod, replica.address)]


def only_errors(pod: Object, reports: Sequence[ListedService]) -> bool:
    """Tell whether a gateway gets nothing but server errors from a Pod."""
    return any(is_at(pod, replica.address) for report in reports for replica in report.failing)


def is_at(pod: Object, address: str) -> bool:
    """Tell whether a replica's host and port are this Pod's."""
    return address.rpartition(":")[0].strip("[]") == ip_of(pod)


def _became_unready(pod: Object) -> bool:
    """Whether the running engine was ready, and now fails the kubelet's probe."""
    status, ready = container_status(pod, names.CONTAINER_SERVING), condition_of(pod, "Ready")
    started, since = (state_of(status, "running") or {}).get("startedAt"), ready.get("lastTransitionTime")
    if status.get("ready") or ready.get("status") != "False" or not started or not since:
        return False
    return datetime.fromisoformat(since) > datetime.fromisoformat(started) + _STATUS_LAG
