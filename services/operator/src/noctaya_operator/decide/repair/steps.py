"""Decides the next step of a repair. See docs/decisions/0084.

Repairing    a Job checks the cache, or downloads the weights
Starting     the step is done, and the next start shows whether it has helped; after a replacement, an answer
Repaired     a replica has turned ready since, so another failed start gets all steps again
Failed       no step is left, and `retry.py` tries new Pods while requests come
Superseded   an edit has changed the engine or its weights
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus, RepairStep
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome
from noctaya_core.replacement import replacements_in_a_row

from noctaya_operator.decide.repair import check, words
from noctaya_operator.decide.repair.broken import next_broken, record_of, step_for
from noctaya_operator.decide.repair.retry import with_retry, without_retry
from noctaya_operator.decide.weights import is_cache_lost
from noctaya_operator.defaults import MAX_INT32
from noctaya_operator.facts.facts import Facts
from noctaya_operator.intent.consent import job_hash
from noctaya_operator.intent.jobs import brings
from noctaya_operator.intent.repair import is_checking, is_downloading, is_open, stored_repair
from noctaya_operator.judge.diagnosis import Blame, Diagnosis, Suspect, blame_among, has_served, last_load
from noctaya_operator.judge.examination import BrokenReplica, awaits_answer
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.lost_node import has_other_node
from noctaya_operator.judge.start import CLUSTER_DELAY
from noctaya_operator.judge.verdict import Impossible, Waiting
from noctaya_operator.judge.weights import downloaded_commit
from noctaya_operator.kube.objects import Object, changed_at, key_of, labels_of, uid_of
from noctaya_operator.kube.pods import is_ready, node_of
from noctaya_operator.plan.download import JobState, job_state, last_report
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.revision import stamp_of
from noctaya_operator.render.affinity import avoids_by_name
from noctaya_operator.render.prewarm import INSTANCE_TYPE
from noctaya_operator.watched import pods_of

_NODE_POOL: Final = "karpenter.sh/nodepool"
_ZONE: Final = "topology.kubernetes.io/zone"
AVOID_FOR: Final = 24 * 3600.0
"""Seconds after which a sleeping model may start on the node of a failed start again."""
_DONE_BY_CHECK: Final = {
    names.FINDING_SET_ASIDE: RepairStep.WEIGHTS,
    names.FINDING_KERNELS: RepairStep.KERNELS,
}
"""The steps that the check takes itself. It renames damaged weights that the engine will download again."""


def next_repair(facts: Facts, judgment: Judgment) -> RepairStatus | None:
    """Advance the stored repair, or begin one. A node stays avoided while the Pod waits for a copy."""
    repair = stored_repair(facts)
    if facts.plan.names.backend_service not in facts.objects:
        return repair  # a step that can't be recorded could be repeated for ever
    if is_cache_lost(facts) and _has_download(facts):
        if repair is not None and repair.job == uid_of(facts.job or {}):
            return repair
        return _take(RepairStep.REFILL, _new(facts, repair), facts)

    if repair is not None:
        if not judgment.copies.is_awaited:
            repair = _with_avoided_node(repair, facts, judgment)
        repair = _follow(repair, facts, judgment)
        if repair.state is RepairState.REPAIRING:
            return repair
    found = blame_among(witnesses(facts, judgment, repair))
    answer = repair if found is None else _answer(found, repair, facts)
    if answer == repair and (replica := next_broken(judgment, repair)):
        return _answer_broken(replica, repair, facts)
    return answer and with_retry(answer, facts, judgment)


def witnesses(facts: Facts, judgment: Judgment, repair: RepairStatus | None) -> list[Diagnosis]:
    """Select the Pods whose failure is news, because they came after the last step or edit."""
    pods = [each for each in judgment.pods if stamp_of(each.pod) == facts.live_stamp]
    if repair is None:
        return pods
    pods = [each for each in pods if node_of([each.pod]) != repair.avoided_node]
    if repair.state not in {RepairState.STARTING, RepairState.SUPERSEDED}:
        return pods
    return [each for each in pods if facts.age_of(each.pod) <= facts.age(repair.since)]


def _useful_steps(found: Blame, repair: RepairStatus, facts: Facts) -> list[RepairStep]:
    """List the steps that may help, in the order in which they are tried."""
    suspects = found.suspects
    has_download = _has_download(facts)
    may_move = Suspect.NODE in suspects and has_other_node(facts, found.node)
    has_own_files = facts.plan.replicas_download and has_served(facts)
    has_new_patch = repair.patched and last_load(facts) is not None
    is_repairable = bool(repair.steps) or Suspect.NODE in suspects
    has_same_pod = set(repair.steps) <= {RepairStep.CHECK}  # each other step ends with a new Pod
    steps = [
        # The Pod has found no weights, so there is nothing to check.
        (RepairStep.REFILL, Suspect.EMPTY_CACHE in suspects and has_download),
        # The check leads to Weights if they are damaged, and else to Kernels if there are any.
        (RepairStep.CHECK, bool(check.arguments(facts, suspects))),
        # Keeping off a node changes the Pod template, which would restart the replicas that serve.
        (RepairStep.POD if facts.backend.serving else RepairStep.NODE, may_move),
        # With PerReplica, a new Pod has new weights and no kernels.
        (RepairStep.POD, Suspect.WEIGHTS in suspects and has_own_files and not repair.steps),
        # The kubelet restarts an engine with the same devices and the same shared memory.
        (RepairStep.POD, is_repairable and has_same_pod),
        # Somebody may have changed config.json on purpose, so that is undone last, and only if it came
        # after a start that succeeded.
        (RepairStep.WEIGHTS, Suspect.WEIGHTS in suspects and has_new_patch and has_download),
    ]
    # A check that finds damaged weights spares the kernels, so their download allows one more.
    is_fresh_download = repair.steps[-2:] == [RepairStep.CHECK, RepairStep.WEIGHTS]
    tried = set(repair.steps)
    if is_fresh_download and check.arguments(facts, suspects & Suspect.KERNELS):
        tried.remove(RepairStep.CHECK)
    return [step for step, may_help in steps if may_help and step not in tried]


def _answer(found: Blame, before: RepairStatus | None, facts: Facts) -> RepairStatus | None:
    """Answer a failed start with the next step, or give up."""
    if before is not None and is_open(before):
        repair = before
    elif found.may_pass:
        return before
    else:
        repair = _new(facts, before)

    repair = repair.model_copy(update={"node": found.node or None})
    if steps := _useful_steps(found, repair, facts):
        return _take(steps[0], repair, facts)
    if not repair.steps or repair.state is RepairState.FAILED:
        return before
    return _enter(RepairState.FAILED, repair, words.failed(repair, found, facts.plan), facts)


def _answer_broken(replica: BrokenReplica, before: RepairStatus | None, facts: Facts) -> RepairStatus | None:
    """Answer a replica that has stopped answering. If the fault has returned, its last repair goes on."""
    repair = _new(facts, before)
    if before and replacements_in_a_row(before.replaced, facts.now) and not _is_superseded(before, facts):
        repair = before
    step = step_for(replica.pod, repair, facts)
    if step is None:
        return before
    replaced = record_of(replica, repair.replaced, facts)
    # One broken engine says nothing against its node.
    repair = repair.model_copy(update={"node": replaced.node if replaced.count > 1 else None})
    if step is RepairStep.CHECK:
        return _take(step, repair, facts)

    repair = repair.model_copy(update={"replaced": replaced})
    if repair.steps[-1:] != [step]:  # the list must not grow with each further Pod
        repair = _take(step, repair, facts)
    return (
        repair if step is RepairStep.NODE else _enter(RepairState.STARTING, repair, replaced.message, facts)
    )


def _take(step: RepairStep, repair: RepairStatus, facts: Facts) -> RepairStatus:
    changes: dict[str, object] = {"steps": [*repair.steps, step]}
    state = RepairState.STARTING
    match step:
        case RepairStep.REFILL | RepairStep.WEIGHTS:
            state = RepairState.REPAIRING
            changes["job"] = uid_of(facts.job or {})
            changes["commit"] = downloaded_commit(facts) or None
        case RepairStep.CHECK:
            state = RepairState.REPAIRING
        case RepairStep.NODE:
            changes["avoided_node"] = repair.node
            changes["avoided_labels"] = _labels_to_avoid(repair.node, facts)
    repair = repair.model_copy(update=changes)
    return _enter(state, repair, words.begun(repair), facts)


def _follow(repair: RepairStatus, facts: Facts, judgment: Judgment) -> RepairStatus:
    """Bring a repair up to date with its Job, with edits, and with the replicas."""
    if not is_open(repair):
        return repair
    if _is_superseded(repair, facts):
        return _enter(RepairState.SUPERSEDED, repair, words.SUPERSEDED, facts)
    if is_downloading(repair):
        return _follow_download(repair, facts)
    if is_checking(repair):
        return _follow_check(repair, facts, judgment)
    has_helped = _has_started(repair, facts) and not awaits_answer(repair, facts)
    return _repaired(repair, facts) if has_helped else repair


def _is_superseded(repair: RepairStatus, facts: Facts) -> bool:
    if repair.weights != _weights(facts):
        return True
    # Other settings need the same download, and a revision that is tried may not stay.
    if is_downloading(repair) or facts.can_roll_back:
        return False
    return repair.revision != facts.revision


def _follow_download(repair: RepairStatus, facts: Facts) -> RepairStatus:
    job = facts.job
    if job is None or uid_of(job) == repair.job:
        return repair
    report = last_report(pods_of(job, facts.pods))
    if _has_download(facts):
        repair = repair.model_copy(update={"revision": facts.revision})
        return _enter(RepairState.STARTING, repair, words.downloaded(repair, report), facts)

    if _is_unplaced(pods_of(job, facts.pods), facts) and not facts.backend.serving:
        repair = repair.model_copy(update={"node": None})  # a HostPath cache may begin anew elsewhere
    progress = facts.download
    if progress is not None and progress.eta_seconds is not None and not progress.message:
        return repair.model_copy(update={"obstacle": None})
    if report is None:
        return repair  # the obstacle of the last Job holds until this one gets further
    return repair.model_copy(update={"obstacle": report.message if report.failure else None})


def _follow_check(repair: RepairStatus, facts: Facts, judgment: Judgment) -> RepairStatus:
    report = check.result(facts, repair)
    findings = report.findings.split() if report else []
    done = [step for found, step in _DONE_BY_CHECK.items() if found in findings]
    if report is not None:
        is_patched = names.FINDING_PATCHED in findings or repair.patched
        changes = {
            "steps": [*repair.steps, *done],
            "patched": is_patched or None,
            "check_error": report.obstacle or None,
        }
        repair = repair.model_copy(update=changes)
    if _has_started(repair, facts):
        return _repaired(repair, facts)
    if report is None:
        return repair

    # Only its files tell which user an image runs as.
    if repair.owner is None and report.owner and report.owner <= MAX_INT32:
        return _take(RepairStep.CHECK, repair.model_copy(update={"owner": report.owner}), facts)
    if names.FINDING_DAMAGED in findings and _has_download(facts):
        return _take(RepairStep.WEIGHTS, repair, facts)
    found = blame_among(witnesses(facts, judgment, repair))
    if done or found is None:
        message = words.begun(repair) if done else words.checked(repair)
        return _enter(RepairState.STARTING, repair, message, facts)
    return _answer(found, repair, facts) or repair


def _has_started(repair: RepairStatus, facts: Facts) -> bool:
    """Tell whether a replica has turned ready since the last step, and none crashes beside it."""
    if facts.failure is not None:
        return False
    times = [changed_at(pod, "Ready") for pod in filter(is_ready, facts.backend_pods)]
    # A replica may answer a gateway, and stop before the kubelet finds it ready.
    start = facts.status.last_activation
    if start is not None and start.outcome is ActivationOutcome.SUCCEEDED and start.ready:
        times.append(datetime.fromisoformat(start.ready).timestamp())
    return max(times, default=0.0) >= datetime.fromisoformat(repair.since).timestamp()


def _with_avoided_node(repair: RepairStatus, facts: Facts, judgment: Judgment) -> RepairStatus:
    if repair.state is RepairState.REPAIRED and not facts.backend.desired:
        # Karpenter removes the empty node, and its labels would rule out good successors.
        still_avoided = None if repair.avoided_labels else repair.avoided_node
        changes = {"avoided_node": repair.node or still_avoided, "avoided_labels": None, "node": None}
        repair = repair.model_copy(update=changes)
    if repair.avoided_node is None:
        return repair
    if not _has_left(repair.avoided_node, facts):
        if _keeps_off_node(repair, facts, judgment):
            return repair
        if repair.avoided_labels and facts.backend.desired:
            return repair.model_copy(update={"avoided_labels": None})  # a node like it may be running
    return repair.model_copy(update={"avoided_node": None, "avoided_labels": None})


def _has_left(node: str, facts: Facts) -> bool:
    """Tell whether a node has left the cluster, while another Pod template would restart no engine."""
    present = {key_of(each).name for each in facts.other_nodes.nodes}
    return bool(present) and node not in present and not node_of(facts.backend_pods)


def _labels_to_avoid(node: str | None, facts: Facts) -> dict[str, str] | None:
    """Describe a node of Karpenter, which ignores a Pod whose affinity has a node's name or host name."""
    labels = next((labels_of(each) for each in facts.other_nodes.nodes if key_of(each).name == node), {})
    if _NODE_POOL not in labels:
        return None
    return {key: labels[key] for key in (_ZONE, INSTANCE_TYPE) if key in labels} or None


def _keeps_off_node(repair: RepairStatus, facts: Facts, judgment: Judgment) -> bool:
    backend = facts.backend
    if backend.serving:
        return True  # another template would restart the replicas
    if not backend.desired:
        return repair.state is not RepairState.FAILED and facts.age(repair.since) < AVOID_FOR
    match judgment.verdict:
        case Waiting(is_coming=False) | Impossible():
            # A node that may have recovered is better than none.
            node = repair.avoided_node or ""
            pods = facts.backend_pods
            # A Pod that has waited with the node's labels says nothing about its name alone.
            tried = (
                pods if repair.avoided_labels else [pod for pod in pods if avoids_by_name(pod["spec"], node)]
            )
            return not _is_unplaced(tried, facts)
    return True


def _is_unplaced(pods: Sequence[Object], facts: Facts) -> bool:
    return any(facts.age_of(pod) >= CLUSTER_DELAY for pod in pods if not node_of([pod]))


def _has_download(facts: Facts) -> bool:
    """Tell whether a complete Job vouches for the planned weights."""
    if facts.plan.replicas_download:
        return False
    return job_state(facts.job) is JobState.COMPLETE and brings(facts.job, facts.plan)


def _new(facts: Facts, before: RepairStatus | None) -> RepairStatus:
    return RepairStatus(
        state=RepairState.STARTING,
        steps=[],
        since=time_text(facts.now),
        message="",
        revision=facts.revision,
        weights=_weights(facts),
        avoided_node=before.avoided_node if before else None,
        avoided_labels=before.avoided_labels if before else None,
    )


def _repaired(repair: RepairStatus, facts: Facts) -> RepairStatus:
    """End a repair. If the new Pod went elsewhere by chance, the node is avoided from the next sleep on."""
    nodes = {node_of([pod]) for pod in facts.backend_pods}
    has_left = bool(nodes) and repair.node not in nodes
    if not (has_left and repair.steps[-1] in {RepairStep.KERNELS, RepairStep.POD}):
        repair = repair.model_copy(update={"node": None})
    return _enter(RepairState.REPAIRED, repair, words.repaired(repair), facts)


def _enter(state: RepairState, repair: RepairStatus, message: str, facts: Facts) -> RepairStatus:
    changes = {"state": state, "message": message, "since": time_text(facts.now)}
    return without_retry(repair).model_copy(update=changes | {"obstacle": None})


def _weights(facts: Facts) -> str:
    return short_hash(job_hash(facts.plan))
