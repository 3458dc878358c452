"""What a repair changes in a pass: its record, the Pods, and what the status says about them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, StepReason
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus

from noctaya_operator.cluster.conditions import failure_of
from noctaya_operator.cluster.crashes import creation_failure, engine_started, last_crash
from noctaya_operator.cluster.symptoms import Finding, finding
from noctaya_operator.decide.repair import check
from noctaya_operator.decide.repair.broken import blame_of_broken, remember_answer, removals
from noctaya_operator.decide.repair.retry import is_retrying
from noctaya_operator.decide.repair.steps import AVOID_FOR, witnesses
from noctaya_operator.decide.writes import SHORTEST_GRACE, Verb, Write
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.intent.repair import is_checking, stored_repair
from noctaya_operator.judge.diagnosis import Suspect, blame_among
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.kube.objects import Object, key_of, metadata_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.service import ServicePlan

RECHECK: Final = 10.0
"""Seconds between passes while a time limit of a repair runs."""
_OF_A_FAILED_START: Final = frozenset(
    {
        ObservationReason.CRASH_LOOP_BACK_OFF,
        ObservationReason.CONTAINER_RESTARTING,
        ObservationReason.INIT_CONTAINER_FAILED,
        ObservationReason.PROGRESS_DEADLINE_EXCEEDED,
    }
)


def remember_repair(facts: FrontendFacts, repair: RepairStatus | None) -> Iterator[Write]:
    """Yield the patch that brings the record up to date."""
    if repair is not None and repair != stored_repair(facts):
        patch = {"metadata": {"annotations": {names.ANNOTATION_REPAIR: json.dumps(repair.manifest())}}}
        yield Write(Verb.PATCH, facts.names.backend_service, StepReason.APPLY_BACKEND_SERVICE, patch)


def repair_writes(
    facts: Facts, judgment: Judgment, plan: ServicePlan, repair: RepairStatus | None
) -> Iterator[Write]:
    """Yield the writes for the check, and remove the Pods that would only sit out a back-off or a drain."""
    yield from check.job_writes(facts, plan, repair, blame_among(judgment.pods) or blame_of_broken(judgment))
    yield from removals(judgment, repair)
    yield from remember_answer(facts, judgment)
    for pod in (*_outdated_pods(facts, judgment, repair), *_idly_draining(facts, repair)):
        ref = ObjectRef(PODS, key_of(pod))
        yield Write(Verb.DELETE_NOW, ref, StepReason.DELETE_FAILING_POD, pod, optional=True)


def repair_progress(facts: Facts, judgment: Judgment, repair: RepairStatus | None) -> Finding | None:
    """Show a failed start that is being repaired as progress; None if nothing is being done about one."""
    if judgment.finding.reason not in _OF_A_FAILED_START or (facts.failure and facts.can_roll_back):
        return None
    if repair and (repair.state is RepairState.REPAIRING or _outdated_pods(facts, judgment, repair)):
        return finding(ObservationReason.STARTING, repair.message)
    if any(each.came_early for each in judgment.pods):
        return finding(ObservationReason.STARTING, "a replica waits for the download of its weights")
    return None


def unrepaired(facts: Facts, judgment: Judgment, repair: RepairStatus | None) -> Finding:
    """Show a failed start that stays with what was tried, and any other finding as it is."""
    found = judgment.finding
    if repair is not None and is_retrying(repair):
        return _before_retry(facts, repair)
    if found.reason not in _OF_A_FAILED_START or (blame := blame_among(judgment.pods)) is None:
        return found
    if repair is not None and repair.state is RepairState.FAILED:
        return found.with_remark(repair.message)
    may_be_node = blame.node and Suspect.NODE in blame.suspects
    return found.with_remark(f"it runs on node {blame.node}") if may_be_node else found


def repair_recheck(facts: Facts, repair: RepairStatus | None) -> float | None:
    """Count the seconds until time alone may change the repair."""
    if repair is None:
        return None
    if is_checking(repair):
        return RECHECK
    if repair.avoided_node is None:
        return None
    if facts.pod_wait is not None:
        return RECHECK
    left = AVOID_FOR - facts.age(repair.since)
    return left if left > 0 else None


def _before_retry(facts: Facts, repair: RepairStatus) -> Finding:
    """Keep showing the failure, since a retry proves nothing until its engine is ready."""
    shown = failure_of(facts.status)
    if shown is not None and shown.reason in _OF_A_FAILED_START:
        return finding(ObservationReason(shown.reason), shown.message)
    return finding(ObservationReason.CRASH_LOOP_BACK_OFF, repair.message)


def _outdated_pods(facts: Facts, judgment: Judgment, repair: RepairStatus | None) -> list[Object]:
    """Select the Pods whose failure is older than its remedy."""
    pods = [
        each.pod for each in judgment.pods if each.came_early and job_state(facts.job) is JobState.COMPLETE
    ]
    if repair is not None and repair.state is RepairState.STARTING:
        newer = witnesses(facts, judgment, repair)
        failed = (each for each in judgment.pods if each.crash or creation_failure(each.pod))
        pods += [each.pod for each in failed if each not in newer]
    return pods


def _idly_draining(facts: Facts, repair: RepairStatus | None) -> Iterator[Object]:
    """Yield the terminating Pods that have no engine to drain, and would keep their accelerators."""
    is_taking_step = repair is not None and repair.state in {RepairState.REPAIRING, RepairState.STARTING}
    if not (is_taking_step or is_retrying(repair)):
        return
    for pod in facts.engines:
        grace = metadata_of(pod).get("deletionGracePeriodSeconds") or 0
        if grace > SHORTEST_GRACE and not engine_started(pod) and last_crash([pod]):
            yield pod
