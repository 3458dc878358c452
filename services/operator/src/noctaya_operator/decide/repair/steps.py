"""Decides the next step of a repair. See docs/decisions/0084.

Repairing    a Job checks the cache, or downloads the weights
Starting     the step is done, and the next start shows whether it has helped
Repaired     a replica has turned ready since, so another failure gets all steps again
Failed       no step is left
Superseded   an edit has changed the engine or its weights
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus, RepairStep
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome

from noctaya_operator.decide.consent import job_hash
from noctaya_operator.decide.repair import check, words
from noctaya_operator.decide.repair.record import age, is_checking, is_downloading, is_open, stored_repair
from noctaya_operator.decide.turns.contenders import changed_at
from noctaya_operator.decide.update.jobs import brings
from noctaya_operator.decide.update.record import downloaded_commit
from noctaya_operator.judge.blame import Blame, Suspect, blame, can_roll_back, has_served, last_load
from noctaya_operator.judge.pod_wait import created_at
from noctaya_operator.judge.start import CLUSTER_DELAY, judge_start, live_stamp
from noctaya_operator.judge.state import backend_state
from noctaya_operator.judge.verdict import Impossible, Waiting
from noctaya_operator.kube.objects import Object, uid_of
from noctaya_operator.kube.pods import is_ready, node_of
from noctaya_operator.plan.download import JobState, job_state, last_report
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.revision import inputs_of
from noctaya_operator.snapshot import Snapshot, pods_of

AVOID_FOR: Final = 24 * 3600.0
"""Seconds after which a sleeping model may start on the node of a failed start again."""


def next_repair(snapshot: Snapshot, *, is_cache_lost: bool) -> RepairStatus | None:
    """Advance the stored repair, or begin one. `is_cache_lost` says that its volume or node has gone."""
    repair = stored_repair(snapshot)
    if snapshot.plan.names.backend_service not in snapshot.objects:
        return repair  # a step that can't be recorded could be repeated for ever
    if is_cache_lost and _has_download(snapshot):
        if repair is not None and repair.job == uid_of(snapshot.job or {}):
            return repair
        return _take(RepairStep.REFILL, _new(snapshot, repair), snapshot)

    if repair is not None:
        repair = _follow(_with_avoided_node(repair, snapshot), snapshot)
        if repair.state is RepairState.REPAIRING:
            return repair
    found = blame(snapshot, witnesses(snapshot, repair))
    return repair if found is None else _answer(found, repair, snapshot)


def witnesses(snapshot: Snapshot, repair: RepairStatus | None) -> list[Object]:
    """Select the Pods whose failure is news, because they came after the last step or edit."""
    pods = snapshot.stamped_pods(live_stamp(snapshot))
    if repair is None:
        return pods
    pods = [pod for pod in pods if node_of([pod]) != repair.avoided_node]
    if repair.state not in {RepairState.STARTING, RepairState.SUPERSEDED}:
        return pods
    since = datetime.fromisoformat(repair.since)
    return [pod for pod in pods if created_at(pod, snapshot.now) >= since]


def _useful_steps(found: Blame, repair: RepairStatus, snapshot: Snapshot) -> list[RepairStep]:
    """List the steps that may help, in the order in which they are tried."""
    suspects = found.suspects
    has_download = _has_download(snapshot)
    may_move = Suspect.NODE in suspects and snapshot.has_other_node
    has_own_files = snapshot.plan.replicas_download and has_served(snapshot)
    has_new_patch = repair.patched and last_load(snapshot) is not None
    steps = [
        # The Pod has found no weights, so there is nothing to check.
        (RepairStep.REFILL, Suspect.EMPTY_CACHE in suspects and has_download),
        # The check leads to Weights if they are damaged, and else to Kernels if there are any.
        (RepairStep.CHECK, bool(check.arguments(snapshot, suspects))),
        # Keeping off a node changes the Pod template, which would restart the replicas that serve.
        (RepairStep.POD if backend_state(snapshot).serving else RepairStep.NODE, may_move),
        # With PerReplica, a new Pod has new weights and no kernels.
        (RepairStep.POD, Suspect.WEIGHTS in suspects and has_own_files and not repair.steps),
        # Somebody may have changed config.json on purpose, so that is undone last, and only if it came
        # after a start that succeeded.
        (RepairStep.WEIGHTS, Suspect.WEIGHTS in suspects and has_new_patch and has_download),
    ]
    # A check that finds damaged weights spares the kernels, so their download allows one more.
    is_fresh_download = repair.steps[-2:] == [RepairStep.CHECK, RepairStep.WEIGHTS]
    tried = set(repair.steps)
    if is_fresh_download and check.arguments(snapshot, suspects & Suspect.KERNELS):
        tried.remove(RepairStep.CHECK)
    return [step for step, may_help in steps if may_help and step not in tried]


def _answer(found: Blame, before: RepairStatus | None, snapshot: Snapshot) -> RepairStatus | None:
    """Answer a failed start with the next step, or give up."""
    if before is not None and is_open(before):
        repair = before
    elif found.may_pass:
        return before
    else:
        repair = _new(snapshot, before)

    repair = repair.model_copy(update={"node": found.node or None})
    if steps := _useful_steps(found, repair, snapshot):
        return _take(steps[0], repair, snapshot)
    if not repair.steps or repair.state is RepairState.FAILED:
        return before
    return _enter(RepairState.FAILED, repair, words.failed(repair, found, snapshot.plan), snapshot)


def _take(step: RepairStep, repair: RepairStatus, snapshot: Snapshot) -> RepairStatus:
    changes: dict[str, object] = {"steps": [*repair.steps, step]}
    state = RepairState.STARTING
    match step:
        case RepairStep.REFILL | RepairStep.WEIGHTS:
            state = RepairState.REPAIRING
            changes["job"] = uid_of(snapshot.job or {})
            changes["commit"] = downloaded_commit(snapshot) or None
        case RepairStep.CHECK:
            state = RepairState.REPAIRING
        case RepairStep.NODE:
            changes["avoided_node"] = repair.node
    repair = repair.model_copy(update=changes)
    return _enter(state, repair, words.begun(repair), snapshot)


def _follow(repair: RepairStatus, snapshot: Snapshot) -> RepairStatus:
    """Bring a repair up to date with its Job, with edits, and with the replicas."""
    if not is_open(repair):
        return repair
    if _is_superseded(repair, snapshot):
        return _enter(RepairState.SUPERSEDED, repair, words.SUPERSEDED, snapshot)
    if is_downloading(repair):
        return _follow_download(repair, snapshot)
    if is_checking(repair):
        return _follow_check(repair, snapshot)
    return _repaired(repair, snapshot) if _has_started(repair, snapshot) else repair


def _is_superseded(repair: RepairStatus, snapshot: Snapshot) -> bool:
    if repair.weights != _weights(snapshot):
        return True
    # Other settings need the same download, and a revision that is tried may not stay.
    if is_downloading(repair) or can_roll_back(snapshot):
        return False
    return repair.revision != _revision(snapshot)


def _follow_download(repair: RepairStatus, snapshot: Snapshot) -> RepairStatus:
    job = snapshot.job
    if job is None or uid_of(job) == repair.job:
        return repair
    report = last_report(pods_of(job, snapshot.pods))
    if _has_download(snapshot):
        repair = repair.model_copy(update={"revision": _revision(snapshot)})
        return _enter(RepairState.STARTING, repair, words.downloaded(repair, report), snapshot)

    if _is_unplaced(pods_of(job, snapshot.pods), snapshot) and not backend_state(snapshot).serving:
        repair = repair.model_copy(update={"node": None})  # a HostPath cache may begin anew elsewhere
    progress = snapshot.download
    if progress is not None and progress.eta_seconds is not None and not progress.message:
        return repair.model_copy(update={"obstacle": None})
    if report is None:
        return repair  # the obstacle of the last Job holds until this one gets further
    return repair.model_copy(update={"obstacle": report.message if report.failure else None})


def _follow_check(repair: RepairStatus, snapshot: Snapshot) -> RepairStatus:
    findings = check.findings(snapshot, repair)
    if findings is not None:
        steps = [*repair.steps, *findings.done]
        repair = repair.model_copy(update={"steps": steps, "patched": findings.patched or None})
    if _has_started(repair, snapshot):
        return _repaired(repair, snapshot)
    if findings is None:
        return repair

    if findings.damaged and _has_download(snapshot):
        return _take(RepairStep.WEIGHTS, repair, snapshot)
    if findings.done:
        return _enter(RepairState.STARTING, repair, words.begun(repair), snapshot)
    if (found := blame(snapshot, witnesses(snapshot, repair))) is None:
        return _enter(RepairState.STARTING, repair, words.NOTHING_FOUND, snapshot)
    return _answer(found, repair, snapshot) or repair


def _has_started(repair: RepairStatus, snapshot: Snapshot) -> bool:
    """Tell whether a replica has turned ready since the last step, and none crashes beside it."""
    if snapshot.failure is not None:
        return False
    times = [changed_at(pod, "Ready") for pod in filter(is_ready, snapshot.backend_pods)]
    # A replica may answer a gateway, and stop before the kubelet finds it ready.
    start = snapshot.status.last_activation
    if start is not None and start.outcome is ActivationOutcome.SUCCEEDED and start.ready:
        times.append(datetime.fromisoformat(start.ready).timestamp())
    return max(times, default=0.0) >= datetime.fromisoformat(repair.since).timestamp()


def _with_avoided_node(repair: RepairStatus, snapshot: Snapshot) -> RepairStatus:
    if repair.state is RepairState.REPAIRED and repair.node and not backend_state(snapshot).desired:
        repair = repair.model_copy(update={"avoided_node": repair.node, "node": None})
    if repair.avoided_node is None or _keeps_off_node(repair, snapshot):
        return repair
    return repair.model_copy(update={"avoided_node": None})


def _keeps_off_node(repair: RepairStatus, snapshot: Snapshot) -> bool:
    backend = backend_state(snapshot)
    if backend.serving:
        return True  # another template would restart the replicas
    if not backend.desired:
        return repair.state is not RepairState.FAILED and age(repair, snapshot) < AVOID_FOR
    match judge_start(snapshot, live_stamp(snapshot)):
        case Waiting(is_coming=False) | Impossible():
            # A node that may have recovered is better than none.
            return not _is_unplaced(snapshot.backend_pods, snapshot)
    return True


def _is_unplaced(pods: list[Object], snapshot: Snapshot) -> bool:
    waits = (snapshot.now - created_at(pod, snapshot.now) for pod in pods if not node_of([pod]))
    return any(wait.total_seconds() >= CLUSTER_DELAY for wait in waits)


def _has_download(snapshot: Snapshot) -> bool:
    """Tell whether a complete Job vouches for the planned weights."""
    if snapshot.plan.replicas_download:
        return False
    return job_state(snapshot.job) is JobState.COMPLETE and brings(snapshot.job, snapshot.plan)


def _new(snapshot: Snapshot, before: RepairStatus | None) -> RepairStatus:
    return RepairStatus(
        state=RepairState.STARTING,
        steps=[],
        since=time_text(snapshot.now),
        message="",
        revision=_revision(snapshot),
        weights=_weights(snapshot),
        avoided_node=before.avoided_node if before else None,
    )


def _repaired(repair: RepairStatus, snapshot: Snapshot) -> RepairStatus:
    """End a repair. If the new Pod went elsewhere by chance, the node is avoided from the next sleep on."""
    nodes = {node_of([pod]) for pod in snapshot.backend_pods}
    has_left = bool(nodes) and repair.node not in nodes
    if not (has_left and repair.steps[-1] in {RepairStep.KERNELS, RepairStep.POD}):
        repair = repair.model_copy(update={"node": None})
    return _enter(RepairState.REPAIRED, repair, words.repaired(repair), snapshot)


def _enter(state: RepairState, repair: RepairStatus, message: str, snapshot: Snapshot) -> RepairStatus:
    since = time_text(snapshot.now)
    return repair.model_copy(update={"state": state, "message": message, "since": since, "obstacle": None})


def _revision(snapshot: Snapshot) -> str:
    return inputs_of(snapshot.plan.service, snapshot.plan.runtime).revision


def _weights(snapshot: Snapshot) -> str:
    return short_hash(job_hash(snapshot.plan))
