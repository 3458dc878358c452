"""What the verdict on a start means for an update. See docs/decisions/0082.

1. A new revision has served when it has answered.
2. Whatever isn't progress ends in the way back.
3. A failure that the last good revision shares is not the update's.
4. Going back is not final; `noctaya_core.update.states` has the pauses.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, StepReason
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, ActivationRecord
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_core.cluster.quotas import is_quota_full
from noctaya_core.cluster.waits import WAITS
from noctaya_core.update.failure import PROBE_FAILED, Failure, is_same_failure
from noctaya_core.update.states import Seen

from noctaya_operator.decide.update.record import amended, remember, with_agent_images, with_findings
from noctaya_operator.judge.pod_wait import created_at, is_node_coming
from noctaya_operator.judge.start import deciding_probe
from noctaya_operator.judge.state import ServiceState
from noctaya_operator.judge.verdict import Failed, Impossible, Serving, Waiting
from noctaya_operator.kube.objects import condition_of, key_of, labels_of, time_of
from noctaya_operator.kube.pods import active, is_ready, node_of
from noctaya_operator.plan.download import JobState
from noctaya_operator.plan.probe import ProbeOrder, Proof, Purpose
from noctaya_operator.plan.revision import Update, stamp_of
from noctaya_operator.snapshot import Snapshot, engines

_MAYBE_BY_PROBE: Final = frozenset(
    {PROBE_FAILED, ObservationReason.CRASH_LOOP_BACK_OFF, ObservationReason.OOM_KILLED}
)
"""A crash that the probe has caused may show before the gateway reports it."""
_ENGINE_STEPS: Final = frozenset(
    {
        StepReason.POD_TEMPLATE,
        StepReason.CACHE,
        StepReason.PREWARM,
        StepReason.DEVICE_CLAIM,
        StepReason.APPLY_CACHE_PVC,
        StepReason.APPLY_PREWARM_JOB,
        StepReason.APPLY_DEPLOYMENT,
        StepReason.APPLY_BACKEND_SERVICE,
    }
)


def probe_order(snapshot: Snapshot, stamp: str) -> ProbeOrder | None:
    """Decide what the gateways are to find out about the planned revision, whose Pods have the `stamp`."""
    update = snapshot.update
    if update is None or (good := update.good) is None:
        return None
    status = update.status
    if stamp == good.stamp:
        is_suspect = status.reason in _MAYBE_BY_PROBE and status.retry_at is not None
        if is_suspect and good.compared != status.since:
            return ProbeOrder(Purpose.COMPARE, stamp)
        return ProbeOrder(Purpose.WATCH, stamp) if good.awaits_answer else None
    if update.is_excused:
        return ProbeOrder(Purpose.WATCH, stamp)
    old = (pod for pod in engines(snapshot.pods) if active(pod) and stamp_of(pod) == good.stamp)
    has_alternative = update.good_plan is not None or any(map(is_ready, old))
    return ProbeOrder(Purpose.PROVE if has_alternative else Purpose.PROVE_OR_SERVE, stamp)


def seen_in_pass(
    snapshot: Snapshot, update: Update, state: ServiceState, *, stamp: str, start: ActivationRecord | None
) -> Seen:
    """Say what a pass has learned about the update. Only Pods with the `stamp` count."""
    if update.runs_former:
        return _seen_of_former(snapshot, update, state)
    if _has_served(snapshot, update, state, stamp) or _served_and_left(snapshot, start, stamp):
        return Seen(served=True, record=remember(snapshot, update, stamp))
    former = amended(update, with_agent_images(snapshot, update.good)) if update.good else None
    return replace(_seen_of_try(snapshot, update, state, stamp), former=former)


def _seen_of_try(snapshot: Snapshot, update: Update, state: ServiceState, stamp: str) -> Seen:
    if state.job is JobState.FAILED and state.held:
        why = (state.prewarm and state.prewarm.message) or "its Job failed"
        message = f"the weights could not be downloaded: {why}"
        return Seen(failure=Failure(StepReason.PREWARM_FAILED, message, may_pass=True))

    starting = state.backend.desired > 0 and not state.held
    if isinstance(state.verdict, Waiting):
        if not starting:
            return Seen()
        if update.is_retry and state.backend.serving and not is_node_coming(snapshot.pod_wait):
            return Seen(starting=True, failure=state.verdict.cause, lacks_room_beside=True)
    is_placed = bool(node_of(snapshot.stamped_pods(stamp)))
    return Seen(
        starting=starting,
        failure=_own_failure(snapshot, state),
        held_accelerator=is_placed or isinstance(state.verdict, Failed),
    )


def _own_failure(snapshot: Snapshot, state: ServiceState) -> Failure | None:
    """Find what counts against the update: all but progress, and the waits that are not its doing."""
    fit = snapshot.update_fit
    match state.verdict:
        case Waiting(is_coming=True):
            return None
        case Waiting(is_occupied=True) if not fit.former_would_fit:
            return None
        case Waiting(cause) | Impossible(cause) if cause.reason in WAITS and fit.asks_no_more:
            return None
        case Waiting(cause) | Impossible(cause) | Failed(cause):
            return cause
    return None


def _seen_of_former(snapshot: Snapshot, update: Update, state: ServiceState) -> Seen:
    """Compare the last good revision's start with that of the update."""
    good = update.good
    if good is None:
        return Seen()
    record = with_findings(snapshot, update, good)
    was_too_slow = update.status.reason == ObservationReason.START_FAILED
    is_slow_too = was_too_slow and record.loads_slowly != good.loads_slowly
    fails_probe_too = record.excuses != good.excuses
    fails_too = isinstance(state.verdict, Failed) and is_same_failure(state.verdict.cause, update.status)
    return Seen(former=amended(update, record), is_shared=is_slow_too or fails_probe_too or fails_too)


def refusal_failure(reason: str, message: str) -> Failure | None:
    """Judge a step that was refused; None if the revision is not at fault."""
    if reason not in _ENGINE_STEPS:
        return None
    # A missing claim may be created, and a quota may be freed.
    return Failure(reason, message, may_pass=reason == StepReason.CACHE or is_quota_full(message))


def _has_served(snapshot: Snapshot, update: Update, state: ServiceState, stamp: str) -> bool:
    if update.status.state is UpdateState.VERIFIED:
        return True
    if update.good is not None and stamp == update.good.stamp:
        return not state.held  # the edit has left the Pod as it was
    is_serving = isinstance(state.verdict, Serving)
    if stamp:
        return is_serving
    # The template is older than the policy, and the Pods of earlier templates have no stamp either.
    return not state.backend.rolling and (is_serving or _served_before(snapshot, state))


def _served_and_left(snapshot: Snapshot, start: ActivationRecord | None, stamp: str) -> bool:
    """Tell whether a replica has answered a gateway, and was stopped before the kubelet found it ready."""
    if deciding_probe(snapshot).proof in {Proof.PENDING, Proof.FAILED}:
        return False
    if not stamp or start is None or start.outcome is not ActivationOutcome.SUCCEEDED or not start.ended:
        return False
    own = [pod for pod in snapshot.pods if key_of(pod).name == start.pod and stamp_of(pod) == stamp]
    ready = time_of(start.ready)
    if ready is None or any(created_at(pod, snapshot.now) > ready for pod in own):
        return False  # an earlier Pod has answered
    if snapshot.replica_removed is not None and snapshot.replica_removed > ready:
        return False  # the Pod that has gone since may have answered
    # The gateway may have reached a Pod of another revision, even one that has finished by now.
    stamps = {stamp_of(pod) for pod in snapshot.pods if names.LABEL_RUNTIME in labels_of(pod)}
    return bool(own and start.started) and stamps == {stamp}


def _served_before(snapshot: Snapshot, state: ServiceState) -> bool:
    """Tell whether the last start succeeded with a Pod of the Deployment's newest ReplicaSet."""
    last = snapshot.status.last_activation
    if last is None or last.outcome is not ActivationOutcome.SUCCEEDED or not last.pod or state.held:
        return False
    replica_set = last.pod.rpartition("-")[0]
    return f'"{replica_set}"' in str(condition_of(state.backend.deployment, "Progressing").get("message"))
