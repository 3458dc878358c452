"""Decides when a replica that has stopped answering is replaced, and what else is tried if that recurs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.keep import time_text
from noctaya_api.messages.probe import Mode
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_repair import RepairStatus, RepairStep, ReplacedEngine
from noctaya_core.examination import to_close
from noctaya_core.replacement import count_with, describe_replacement, pause_left, turned_ready_after

from noctaya_operator.decide.repair import check
from noctaya_operator.decide.writes import SHORTEST_GRACE, Verb, Write
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.suspects import is_at
from noctaya_operator.judge.diagnosis import Blame, Suspect
from noctaya_operator.judge.examination import BrokenReplica, last_to_answer, replica_set_of
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.lost_node import has_other_node
from noctaya_operator.judge.probe import Proof
from noctaya_operator.kube.objects import (
    Object,
    changed_at,
    deleting,
    key_of,
    metadata_of,
)
from noctaya_operator.kube.pods import node_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef

RECHECK: Final = 10.0
"""Seconds between passes while a replica waits for the end of a pause, or for a gateway that may be dead."""
_IN_THE_CACHE: Final = Suspect.WEIGHTS | Suspect.KERNELS


def next_broken(judgment: Judgment, repair: RepairStatus | None) -> BrokenReplica | None:
    """Pick the replica that needs a step; None while the one that is recorded has yet to be deleted."""
    waiting = [each for each in judgment.broken if not deleting(each.pod)]
    if any(_is_recorded(each.pod, repair) for each in waiting):
        return None
    return next(iter(waiting), None)


def blame_of_broken(judgment: Judgment) -> Blame | None:
    """Say what a check of the cache is to look at for a broken replica."""
    return next((Blame(node=node_of([each.pod]), suspects=_IN_THE_CACHE) for each in judgment.broken), None)


def step_for(pod: Object, repair: RepairStatus, facts: Facts) -> RepairStep | None:
    """Choose the step for a broken replica; None during a pause. The steps never run out."""
    last = repair.replaced
    if last is None or not came_after(pod, last):
        return RepairStep.POD
    # While an update is tried, the plan's cache and template may not be this Pod's.
    tried = set(RepairStep) if facts.can_roll_back else set(repair.steps)
    if RepairStep.CHECK not in tried and check.arguments(facts, _IN_THE_CACHE):
        return RepairStep.CHECK
    if pause_left(last, facts.now, ready_at=ready_at(pod)):
        return None

    node = node_of([pod])
    has_new_files = repair.steps[-1] in {RepairStep.KERNELS, RepairStep.WEIGHTS}
    blames_node = node == last.node and not has_new_files and RepairStep.NODE not in tried
    # Keeping off a node changes the Pod template, which would restart the replicas that serve.
    may_move = facts.backend.serving <= 1 and has_other_node(facts, node)
    return RepairStep.NODE if blames_node and may_move else RepairStep.POD


def record_of(broken: BrokenReplica, last: ReplacedEngine | None, facts: FrontendFacts) -> ReplacedEngine:
    """Describe a replacement."""
    name = key_of(broken.pod).name
    count = count_with(last, ready_at=ready_at(broken.pod))
    return ReplacedEngine(
        pod=name,
        time=time_text(facts.now),
        reason=broken.reason,
        message=describe_replacement(f"the engine in Pod {name}", broken.cause, count),
        count=count,
        node=node_of([broken.pod]),
    )


def removals(judgment: Judgment, repair: RepairStatus | None) -> Iterator[Write]:
    """Yield the deletions of broken replicas.

    A stuck engine may ignore SIGTERM. So one that can finish no answer gets no time to drain, even if a
    sleep or a turn has stopped it.
    """
    for each in judgment.broken:
        grace = metadata_of(each.pod).get("deletionGracePeriodSeconds") or 0
        is_due = grace > SHORTEST_GRACE if deleting(each.pod) else _is_recorded(each.pod, repair)
        if is_due:
            verb = Verb.DELETE if each.needs_drain else Verb.DELETE_NOW
            yield Write(verb, ObjectRef(PODS, key_of(each.pod)), StepReason.DELETE_FAILING_POD, each.pod)


def examination_recheck(judgment: Judgment) -> float | None:
    """Count the seconds until time alone may lead to a replacement."""
    return RECHECK if judgment.broken or to_close(judgment.cases) else None


def remember_answer(facts: Facts, judgment: Judgment) -> Iterator[Write]:
    """Yield the patch which records that a custom engine understands the probe."""
    if facts.plan.runtime.spec.family is not Family.CUSTOM or not facts.backend_pods:
        return
    newest = replica_set_of(min(facts.backend_pods, key=facts.age_of))
    # Just after an edit, the Pods are still those of the recorded revision.
    revision, replica_set = last_to_answer(facts)
    if revision == facts.revision or replica_set == newest:
        return
    if any(
        _has_answered(pod, facts, judgment) for pod in facts.backend_pods if replica_set_of(pod) == newest
    ):
        patch = {"metadata": {"annotations": {names.ANNOTATION_ANSWERED_PROBE: f"{facts.revision} {newest}"}}}
        step = StepReason.APPLY_BACKEND_SERVICE
        yield Write(Verb.PATCH, facts.names.backend_service, step, patch, optional=True)


def _has_answered(pod: Object, facts: Facts, judgment: Judgment) -> bool:
    probe = judgment.probe
    if probe.purpose is Mode.PROVE and probe.result.proof is Proof.ANSWERED and pod in probe.pods:
        return True  # the Pod of a trial may stop before the next report of health
    reports = facts.gateway_health or ()
    return any(is_at(pod, address) for report in reports for address in report.answered_probe)


def _is_recorded(pod: Object, repair: RepairStatus | None) -> bool:
    return repair is not None and repair.replaced is not None and repair.replaced.pod == key_of(pod).name


def came_after(pod: Object, last: ReplacedEngine) -> bool:
    """Tell whether a replica has turned ready since a replacement, which has therefore not helped."""
    return turned_ready_after(last, ready_at(pod))


def ready_at(pod: Object) -> float:
    """Find the Unix time at which a replica has turned ready."""
    return changed_at(pod, "Ready")
