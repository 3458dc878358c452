"""The finding: the one most urgent thing that the backend's Deployment and Pods show, with its cause."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, WaitCause
from noctaya_api.v1alpha1.llmservice_status import EngineFailure, PodWait, StandbyState, StandbyStatus
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.cluster.waits import WAITS

from noctaya_operator.cluster.symptoms import BackendState, Finding, backend_symptom, finding
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.pod_wait import cache_advice, is_passing, sentence_of
from noctaya_operator.judge.demand import runs_for_trial
from noctaya_operator.judge.own_quota import awaits_own_share
from noctaya_operator.judge.slow_load import slow_loads
from noctaya_operator.judge.turns import is_queued, missed_turn
from noctaya_operator.judge.verdict import Progressing, StartVerdict
from noctaya_operator.kube.objects import condition_of, created_at, time_of
from noctaya_operator.plan.turns import TurnOrders

_CRASHES: Final = (ObservationReason.CRASH_LOOP_BACK_OFF, ObservationReason.CONTAINER_RESTARTING)
LATE_NODE = timedelta(seconds=30)
"""A Pod that is scheduled later than this has waited for its node."""


def urgent_symptom(
    facts: FrontendFacts,
    backend: BackendState,
    of_pods: Sequence[Finding],
    standby: StandbyStatus | None,
    turns: TurnOrders,
) -> Finding:
    """Pick the backend's most urgent symptom. A deadline or a quota is no failure if a wait explains it."""
    found = backend_symptom(backend, of_pods)
    if found.reason is ObservationReason.PROGRESS_DEADLINE_EXCEEDED:
        # The Deployment's deadline includes the wait for a node or a device. A supervisor limits the start.
        is_supervised = standby is not None and standby.state is not StandbyState.UNKNOWN
        if is_supervised or _waited_for_node(facts, backend):
            return backend_symptom(replace(backend, deployment=None), of_pods)
    if found.reason is ObservationReason.QUOTA_EXCEEDED:
        delayed = finding(ObservationReason.SCHEDULING_DELAYED, found.message)
        if is_queued(turns) or missed_turn(facts, turns) or runs_for_trial(facts):
            return delayed
        # If only a further replica is refused, that is no worse than a Pod that finds no node.
        is_further = backend.ready >= max(1, facts.plan.scaling.min) and not backend.rolling
        if is_further or (isinstance(facts, Facts) and awaits_own_share(facts, backend)):
            return min(delayed, backend_symptom(replace(backend, deployment=None), of_pods))
    return found


def explain_symptom(symptom: Finding, facts: Facts, verdict: StartVerdict, *, is_hopeless: bool) -> Finding:
    """Add what the engine's log, Events, downloads and the verdict say about a symptom."""
    found = _with_crash(symptom, facts.failure, is_hopeless=is_hopeless)
    found = _with_wait(found, facts.pod_wait)
    # The agent's cause says more than an exit code, so it wins over a symptom of the same rank.
    of_download = min((download.finding for download in facts.replica_downloads), default=found)
    if of_download.rank <= found.rank:
        found = of_download
    if verdict == Progressing(awaits_answer=True):
        message = "the new engine has yet to answer a test request"
        found = min(found, finding(ObservationReason.MODEL_LOADING, message))
    found = min([_with_missing_mount(found, facts), *slow_loads(facts)])
    if facts.plan.node and found.reason is ObservationReason.SCHEDULING_DELAYED and not cache_advice(facts):
        return found.with_remark(f"its weights are in a directory of node {facts.plan.node}")
    return found


def _with_crash(found: Finding, failure: EngineFailure | None, *, is_hopeless: bool) -> Finding:
    """Name the known cause of a crash. The remedy is our own text, so clients may read it."""
    if is_hopeless:
        found = min(found, finding(ObservationReason.CRASH_LOOP_BACK_OFF, ""))
    if failure is None or not failure.remedy or found.reason not in _CRASHES:
        return found
    ending = f"ended with exit code {failure.exit_code}: {failure.remedy}"
    return finding(found.reason, f"container {names.CONTAINER_SERVING} of Pod {failure.pod} {ending}")


def _with_wait(found: Finding, wait: PodWait | None) -> Finding:
    """Add why an engine's Pod has no node."""
    if wait is None or wait.download or wait.message == found.message:
        return found
    # The refusal of a ResourceQuota is the failure itself, and leaves no Pod.
    is_resource_quota = wait.cause == WaitCause.RESOURCE_QUOTA and not wait.pod
    sentence = wait.message if is_resource_quota else sentence_of(wait)
    if found.reason is ObservationReason.PROGRESS_DEADLINE_EXCEEDED:
        return finding(found.reason, f"{found.message}: {wait.message}", f"{found.message}: {sentence}")
    if found.hard:
        return found
    if wait.cause == WaitCause.RESOURCE_QUOTA and wait.pod:
        return finding(ObservationReason.QUEUE_REFUSED, wait.message, sentence)
    if reason := WAITS[wait.cause].reason:
        return finding(reason, wait.message, sentence)
    also = found.reason is ObservationReason.SCHEDULING_DELAYED and wait.cause != WaitCause.UNSCHEDULABLE
    message = f"{wait.message}; {found.message}" if also and not wait.free_node else wait.message
    return finding(ObservationReason.SCHEDULING_DELAYED, message, sentence)


def _with_missing_mount(found: Finding, facts: Facts) -> Finding:
    """Name what a Pod can't mount. While an update is tried, its verdict says that."""
    is_tried = facts.update is not None and facts.update.status.state is UpdateState.TRYING
    if is_tried or not facts.placing.missing_mount:
        return found
    message = f"the engine's Pod can't mount a volume: {facts.placing.missing_mount}"
    missing = finding(ObservationReason.START_FAILED, message)
    return missing if found.reason is ObservationReason.PROGRESS_DEADLINE_EXCEEDED else min(found, missing)


def _waited_for_node(facts: FrontendFacts, backend: BackendState) -> bool:
    """Tell whether a Pod waits for a node, or got it late and has not had the Deployment's deadline since."""
    seconds = ((backend.deployment or {}).get("spec") or {}).get("progressDeadlineSeconds") or 0
    for pod in backend.pods:
        placed = condition_of(pod, "PodScheduled")
        since = time_of(placed.get("lastTransitionTime")) if placed.get("status") == "True" else None
        late = since is not None and since > created_at(pod, facts.now) + LATE_NODE
        if since is not None and late and facts.now < since + timedelta(seconds=seconds):
            return True
    return is_passing(facts.pod_wait)
