"""Replicas whose containers run but don't serve: lost, cut off, frozen, silent or answering with errors."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, Phase
from noctaya_api.gateway_services import SILENT_AFTER, ListedService, UnresponsiveReplica
from noctaya_api.v1alpha1.base import Condition
from noctaya_core.examination import Case, Standing
from noctaya_core.replacement import (
    UNANSWERED,
    UNANSWERED_AFTER,
    describe_case,
    reason_of,
    replacements_in_a_row,
)

from noctaya_operator.cluster.conditions import failure_of
from noctaya_operator.cluster.crashes import is_loaded
from noctaya_operator.cluster.symptoms import BackendState, Finding, finding
from noctaya_operator.facts.facts import NO_CONNECTION, Facts
from noctaya_operator.facts.suspects import is_at
from noctaya_operator.intent.repair import stored_repair
from noctaya_operator.judge.examination import awaits_answer, only_errors, remedy
from noctaya_operator.judge.lost_node import LostNode
from noctaya_operator.kube.objects import Object, condition_of, key_of
from noctaya_operator.kube.pods import container_status, ip_of, is_ready, node_of, state_of

OF_REQUESTS: Final = frozenset(
    {ObservationReason.REQUESTS_FAILING, ObservationReason.ENGINE_SILENT, ObservationReason.STREAM_SILENT}
)
"""The reasons for an engine that passes its health checks. They say nothing about the next start."""
_FROM_GATEWAYS: Final = OF_REQUESTS | {
    ObservationReason.ENGINE_UNREACHABLE,
    ObservationReason.ENGINE_UNRESPONSIVE,
}
_HELD_DISK: Final = (
    "it can't mount the cache until Kubernetes detaches that from the lost node; "
    "if the node is off, the taint node.kubernetes.io/out-of-service=nodeshutdown:NoExecute does so at once"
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


def diagnose_outage(
    facts: Facts, backend: BackendState, found: Finding, nodes: Sequence[LostNode], cases: Sequence[Case]
) -> Outage:
    """Add what nodes and gateways show to `found`, the finding of the Deployment and its Pods."""
    if facts.cache.stranded and not facts.plan.service.spec.cache.replace_stranded:
        message = f"{facts.cache.stranded}; set cache.replaceStranded to download the weights again"
        return Outage(finding(ObservationReason.CACHE_STRANDED, message))
    if (lost := _lost_node(facts, backend, found, nodes)) is not None:
        return lost
    reports, before = facts.gateway_health, failure_of(facts.status)
    if reports is None and before and before.reason in _FROM_GATEWAYS and any(map(is_loaded, backend.pods)):
        # A new operator writes nothing until the gateways have had time to answer.
        return _as_before(facts, backend, before)
    reports = reports or ()
    ready = list(filter(is_ready, backend.pods))
    cut_off = bool(ready and reports) and all(
        not report.ready_endpoints and all(_unresponsive(pod, [report]) for pod in ready)
        for report in reports
    )
    examined = [(pod, case) for case in cases for pod in backend.pods if is_at(pod, case.address)]
    if (
        before
        and before.reason in OF_REQUESTS
        and any(case.standing is Standing.ASKED for _, case in examined)
    ):
        # A gateway that has yet to reply, such as a new one, makes nothing better.
        return _as_before(facts, backend, before)
    closed = [pod for pod, case in examined if case.standing in {Standing.CLOSED, Standing.BROKEN}]
    cut_off |= bool(ready) and all(pod in closed or only_errors(pod, reports) for pod in ready)
    findings = [found, *_of_engines(backend.pods, reports), *_of_unanswered(facts, ready, reports)]
    if of_probes := list(_of_cases(facts, examined)):
        # A probe says more than the requests of clients.
        findings = [*of_probes, *(each for each in findings if each.reason not in OF_REQUESTS)]
    if ready and not min(findings).hard:
        findings += _of_replacements(facts)
    return Outage(min(findings), cut_off=cut_off)


def _as_before(facts: Facts, backend: BackendState, before: Condition) -> Outage:
    former = finding(ObservationReason(before.reason), before.message)
    return Outage(former, cut_off=backend.ready > 0 and facts.status.phase is Phase.DEGRADED)


def _of_cases(facts: Facts, examined: Sequence[tuple[Object, Case]]) -> Iterator[Finding]:
    for pod, case in examined:
        if case.standing is Standing.ASKED:
            continue
        message = describe_case(case, f"the engine in {_name(pod)}", remedy=remedy(facts))
        if case.standing is Standing.CLOSED and not facts.usage.has_all_gateways:
            message += "; a gateway that is terminating or out of reach may still have some"
        yield finding(reason_of(case), message)


def _of_replacements(facts: Facts) -> Iterator[Finding]:
    """Keep showing a fault that a new engine has not cured before, until one answers."""
    repair = stored_repair(facts)
    if repair is None or repair.replaced is None or not awaits_answer(repair, facts):
        return
    if replacements_in_a_row(repair.replaced, facts.now) > 1:
        is_silent = repair.replaced.reason == ObservationReason.ENGINE_SILENT
        reason = ObservationReason.ENGINE_SILENT if is_silent else ObservationReason.REQUESTS_FAILING
        yield finding(reason, f"{repair.replaced.message}; its successor has not answered yet")


def _of_unanswered(
    facts: Facts, ready: Sequence[Object], reports: Sequence[ListedService]
) -> Iterator[Finding]:
    if ready and any(report.unanswered_seconds >= UNANSWERED_AFTER for report in reports):
        yield finding(ObservationReason.ENGINE_SILENT, f"{UNANSWERED}; if that is too long, {remedy(facts)}")


def _name(pod: Object) -> str:
    return f"Pod {key_of(pod).name}" + (f" on node {node}" if (node := node_of([pod])) else "")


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
        # A Pod gets its address only after its volumes.
        if lost[min(lost)].holds_disk and not any(map(ip_of, backend.pods)):
            message += f"; {_HELD_DISK}"
    else:
        return None
    return Outage(finding(ObservationReason.NODE_LOST, message))


def _of_engines(pods: Sequence[Object], reports: Sequence[ListedService]) -> Iterator[Finding]:
    # A replica that is too busy for the kubelet's probe may still answer the gateways, or send output.
    ready = sum(map(is_ready, pods))
    works = any(report.ready_endpoints > ready or report.progress_seconds == 0 for report in reports)
    for pod in filter(is_loaded, pods):
        name = _name(pod)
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


def _became_unready(pod: Object) -> bool:
    """Whether the running engine was ready, and now fails the kubelet's probe."""
    status, ready = container_status(pod, names.CONTAINER_SERVING), condition_of(pod, "Ready")
    started, since = (state_of(status, "running") or {}).get("startedAt"), ready.get("lastTransitionTime")
    if status.get("ready") or ready.get("status") != "False" or not started or not since:
        return False
    return datetime.fromisoformat(since) > datetime.fromisoformat(started) + _STATUS_LAG
