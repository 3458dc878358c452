"""What a repair changes in a pass: the plan, the Pods, and what the status and the gateways are told."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from noctaya_api.conditions import ObservationReason, StepReason
from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStatus

from noctaya_operator.decide.repair import check
from noctaya_operator.decide.repair.record import age, is_checking, is_downloading
from noctaya_operator.decide.repair.steps import AVOID_FOR, witnesses
from noctaya_operator.decide.writes import SHORTEST_GRACE, Verb, Write
from noctaya_operator.judge.blame import Suspect, blame, can_roll_back, is_after_download, misses_weights
from noctaya_operator.judge.diagnose import finding
from noctaya_operator.judge.engine_failure import engine_started, last_crash
from noctaya_operator.judge.state import ServiceState
from noctaya_operator.judge.verdict import Failed, Progressing
from noctaya_operator.kube.objects import Object, key_of, metadata_of, uid_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.prewarm import DownloadSite
from noctaya_operator.snapshot import Snapshot, engines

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


def with_repair(snapshot: Snapshot, repair: RepairStatus | None) -> Snapshot:
    """Give a snapshot its repair, and the plan that carries it out."""
    if repair is None:
        return snapshot
    plan = replace(snapshot.plan, avoided_node=repair.avoided_node or "")
    if plan.prewarm is not None and is_downloading(repair):
        prewarm = replace(plan.prewarm, repairs=True, served_revision=repair.commit or "")
        plan = replace(plan, prewarm=prewarm, consent=replace(plan.consent, prune=False))
        if node := _node_of_directory(snapshot, repair):
            plan = replace(plan, node=node, download_site=DownloadSite(nodes=(node,)))
    return replace(snapshot, plan=plan, repair=repair)


def repeats_download(snapshot: Snapshot) -> bool:
    """Tell whether the prewarm Job has to make way for that of the repair."""
    repair = snapshot.repair
    if repair is None or snapshot.job is None:
        return False
    return is_downloading(repair) and repair.job == uid_of(snapshot.job)


def repair_writes(snapshot: Snapshot) -> Iterator[Write]:
    """Yield the writes for the check, and remove the Pods that would only sit out a back-off or a drain."""
    yield from check.job_writes(snapshot, snapshot.repair)
    for pod in (*_outdated_pods(snapshot), *_idly_draining(snapshot)):
        ref = ObjectRef(PODS, key_of(pod))
        yield Write(Verb.DELETE_NOW, ref, StepReason.DELETE_FAILING_POD, pod, optional=True)


def state_in_repair(state: ServiceState, snapshot: Snapshot) -> ServiceState:
    """Show a failure that is being repaired as progress, and one that stays with what was tried."""
    repair = snapshot.repair
    if repair is not None and repair.obstacle and state.prewarm is not None:
        prewarm = state.prewarm.model_copy(update={"message": repair.obstacle})
        state = replace(state, job=JobState.FAILED, prewarm=prewarm)
    if state.finding.reason not in _OF_A_FAILED_START:
        return state

    if progress := _progress(snapshot):
        verdict = Progressing() if isinstance(state.verdict, Failed) else state.verdict
        found = finding(ObservationReason.STARTING, progress)
        return replace(state, finding=found, hopeless=False, verdict=verdict)
    if remark := _remark(snapshot):
        return replace(state, finding=state.finding._replace(message=f"{state.finding.message}; {remark}"))
    return state


def repair_recheck(snapshot: Snapshot) -> float | None:
    """Count the seconds until time alone may change the repair."""
    repair = snapshot.repair
    if repair is None:
        return None
    if is_checking(repair):
        return RECHECK
    if repair.avoided_node is None:
        return None
    if snapshot.pod_wait is not None:
        return RECHECK
    left = AVOID_FOR - age(repair, snapshot)
    return left if left > 0 else None


def _progress(snapshot: Snapshot) -> str:
    """Say what is being done about the failed Pods; empty if nothing is."""
    repair = snapshot.repair
    if snapshot.failure is not None and can_roll_back(snapshot):
        return ""
    if repair is not None and (repair.state is RepairState.REPAIRING or _outdated_pods(snapshot)):
        return repair.message
    return "a replica waits for the download of its weights" if _early_pods(snapshot) else ""


def _remark(snapshot: Snapshot) -> str:
    if (found := blame(snapshot, snapshot.backend_pods)) is None:
        return ""
    if snapshot.repair is not None and snapshot.repair.state is RepairState.FAILED:
        return snapshot.repair.message
    return f"it runs on node {found.node}" if found.node and Suspect.NODE in found.suspects else ""


def _early_pods(snapshot: Snapshot) -> list[Object]:
    """Select the Pods that have looked for the weights before the download was complete."""
    looking = filter(misses_weights, snapshot.backend_pods)
    return [pod for pod in looking if not is_after_download(pod, snapshot)]


def _outdated_pods(snapshot: Snapshot) -> list[Object]:
    """Select the Pods whose failure is older than its remedy."""
    pods = _early_pods(snapshot) if job_state(snapshot.job) is JobState.COMPLETE else []
    repair = snapshot.repair
    if repair is not None and repair.state is RepairState.STARTING:
        newer = witnesses(snapshot, repair)
        pods += [pod for pod in snapshot.backend_pods if pod not in newer and last_crash([pod])]
    return pods


def _idly_draining(snapshot: Snapshot) -> Iterator[Object]:
    """Yield the terminating Pods that have no engine to drain, and would keep their accelerators."""
    repair = snapshot.repair
    if repair is None or repair.state not in {RepairState.REPAIRING, RepairState.STARTING}:
        return
    for pod in engines(snapshot.pods):
        grace = metadata_of(pod).get("deletionGracePeriodSeconds") or 0
        if grace > SHORTEST_GRACE and not engine_started(pod) and last_crash([pod]):
            yield pod


def _node_of_directory(snapshot: Snapshot, repair: RepairStatus) -> str | None:
    """Name the node whose HostPath cache is repaired."""
    cache = snapshot.plan.cache
    if cache is None or not cache.host_path:
        return None
    return repair.node
