"""Judges the replicas that pass their health checks, and may no longer answer. See docs/decisions/0090."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.gateway_services import ListedService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus
from noctaya_api.v1alpha1.llmservice_status import StandbyState, StandbyStatus
from noctaya_core.examination import Case, Standing, examine, symptoms_that_count
from noctaya_core.replacement import FAILED_BY_COMPARISON, cause_of, reason_of

from noctaya_operator.cluster.crashes import is_loaded
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.suspects import closed_replicas, is_at
from noctaya_operator.facts.usage import placed
from noctaya_operator.kube.objects import Object, annotations_of, deleting, key_of, owner_references_of
from noctaya_operator.kube.pods import is_ready


@dataclass(frozen=True)
class BrokenReplica:
    """A replica that runs, but will not serve again."""

    pod: Object
    reason: ObservationReason
    cause: str
    needs_drain: bool
    """Whether it may still finish an answer. One that all gateways have condemned can't."""


def examine_replicas(facts: FrontendFacts, standby: StandbyStatus | None) -> list[Case]:
    """Judge the replicas whose probe has failed."""
    if standby is not None and standby.state not in {StandbyState.AWAKE, StandbyState.UNKNOWN}:
        return []  # an engine that sleeps can't answer
    reports = facts.usage.health or ()
    closed = closed_replicas(facts)
    named = {*closed, *(each.address for report in reports for each in report.suspects)}
    if not named:
        return []
    running = _addresses_among(named, list(filter(is_loaded, facts.backend_pods)))
    # A replica stays closed until it has gone, or the requests that wait could reach it.
    leaving = _addresses_among(set(closed), list(filter(deleting, facts.engines)))
    return examine(
        reports,
        replicas=running | leaving,
        closed=closed,
        counting=symptoms_that_count(knows_probe=_knows_probe(facts), limits_silence=_limits_silence(facts)),
        has_all_gateways=facts.usage.has_all_gateways,
    )


def broken_replicas(facts: FrontendFacts, cases: Sequence[Case]) -> list[BrokenReplica]:
    """List the replicas to replace. A pass that has not seen a deletion yet finds them in the same order."""
    failed_alone = [
        BrokenReplica(pod, reason_of(case), cause_of(case), needs_drain=False)
        for case in cases
        for pod in facts.engines
        if case.standing is Standing.BROKEN and is_at(pod, case.address)
    ]
    return failed_alone or list(_by_comparison(facts))


def only_errors(pod: Object, reports: Sequence[ListedService]) -> bool:
    """Tell whether a gateway gets nothing but server errors from a Pod."""
    return any(is_at(pod, replica.address) for report in reports for replica in report.failing)


def awaits_answer(repair: RepairStatus, facts: FrontendFacts) -> bool:
    """Tell whether no engine has answered after a replacement. The broken one had started well too."""
    if repair.replaced is None or repair.state is not RepairState.STARTING:
        return False
    pods = [pod for pod in facts.backend_pods if key_of(pod).name != repair.replaced.pod]
    for report in facts.gateway_health or ():
        if not report.can_examine:
            return False  # an older gateway doesn't tell
        answered = (*report.answered_probe, *report.client_paths)
        if any(is_at(pod, address) for pod in pods for address in answered):
            return False
    return True


def remedy(facts: FrontendFacts) -> str:
    """Say what a person can do about an engine that Noctaya doesn't replace."""
    command = f"`noctaya stop {facts.names.service} --now` ends the engine"
    if _knows_probe(facts) and not _limits_silence(facts):
        return f"{command}, and with endpoint.stallTimeout a stuck one is replaced"
    return command


def last_to_answer(facts: FrontendFacts) -> tuple[str, str]:
    """Read the revision and the ReplicaSet of the last custom engine that has answered the probe."""
    service = facts.objects.get(facts.names.backend_service, {})
    revision, _, replica_set = annotations_of(service).get(names.ANNOTATION_ANSWERED_PROBE, "").partition(" ")
    return revision, replica_set


def replica_set_of(pod: Object) -> str:
    """Name the ReplicaSet that has made a Pod."""
    return next((str(owner.get("name")) for owner in owner_references_of(pod)), "")


def _by_comparison(facts: FrontendFacts) -> Iterator[BrokenReplica]:
    """Yield the replicas that have long given a client only errors, while another replica answers it."""
    reports = facts.gateway_health or ()
    pods = placed(facts.pods)
    # The last replacement, or a rollout, must be over first.
    if not all(map(is_ready, pods)) or all(only_errors(pod, reports) for pod in pods):
        return
    overdue = [each for report in reports for each in report.replicas_to_replace(facts.now.timestamp())]
    for pod in sorted(pods, key=key_of):
        if any(is_at(pod, address) for address in overdue):
            yield BrokenReplica(
                pod, ObservationReason.REQUESTS_FAILING, FAILED_BY_COMPARISON, needs_drain=True
            )


def _addresses_among(addresses: set[str], pods: Sequence[Object]) -> set[str]:
    return {address for address in addresses if any(is_at(pod, address) for pod in pods)}


def _knows_probe(facts: FrontendFacts) -> bool:
    if facts.family is not Family.CUSTOM:
        return True
    revision, replica_set = last_to_answer(facts)
    if isinstance(facts, Facts):
        return revision == facts.revision
    return bool(replica_set) and all(replica_set_of(pod) == replica_set for pod in facts.backend_pods)


def _limits_silence(facts: FrontendFacts) -> bool:
    timeout = facts.plan.endpoint.stall_timeout
    return timeout is not None and timeout.nanoseconds > 0
