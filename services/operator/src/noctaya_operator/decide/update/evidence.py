"""What the verdict on a start means for an update. See docs/decisions/0082.

1. A new revision has served when it has answered.
2. Whatever isn't progress ends in the way back.
3. A failure that the last good revision shares is not the update's.
4. Going back is not final; `noctaya_core.update.states` has the pauses.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ObservationReason, StepReason
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome
from noctaya_api.v1alpha1.llmservice_update import UpdateState, UpdateStatus
from noctaya_core.cluster.waits import WAITS, Outlook
from noctaya_core.update.failure import Failure, is_same_failure
from noctaya_core.update.states import RECHECK, Seen, advance, next_look

from noctaya_operator.decide.outcome import Outcome
from noctaya_operator.decide.update.record import (
    amended,
    remember,
    with_agent_images,
    with_client_paths,
    with_findings,
)
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.pod_wait import is_node_coming
from noctaya_operator.judge.probe import Proof
from noctaya_operator.judge.start import CLUSTER_DELAY
from noctaya_operator.judge.verdict import Failed, Impossible, Serving, Waiting
from noctaya_operator.kube.errors import BadRequest, Forbidden, Invalid
from noctaya_operator.kube.objects import condition_of, created_at, key_of, labels_of, time_of
from noctaya_operator.kube.pods import node_of
from noctaya_operator.plan.download import JobState
from noctaya_operator.plan.error import BeingRecreated, PlanError, StepFailed
from noctaya_operator.plan.revision import Update, stamp_of
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.watched import soonest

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
_DOWNLOAD_STEPS: Final = {StepReason.APPLY_CACHE_PVC, StepReason.APPLY_PREWARM_JOB}


@dataclass(frozen=True)
class UpdateStep:
    """The state of an update after a pass. The defaults describe a service without an update policy."""

    status: UpdateStatus | None = None
    rolls_back: bool = False
    """Whether the pass only records a rollback, on which the next pass acts."""
    requeue_after: float | None = None


def next_update(update: Update, seen: Seen, now: datetime) -> UpdateStep:
    """Advance an update by what a pass has seen."""
    after = advance(update.status, seen, can_go_back=update.good_plan is not None, now=now)
    if after.state is not update.status.state:
        return UpdateStep(after, rolls_back=after.state is UpdateState.ROLLED_BACK, requeue_after=0)
    has_learned = after.last_good != update.status.last_good
    return UpdateStep(after, requeue_after=soonest(next_look(after, now), RECHECK if has_learned else None))


def seen_in_pass(facts: Facts, update: Update, outcome: Outcome, plan: ServicePlan) -> Seen:
    """Say what a pass has learned about the update. Only the intended revision's Pods count."""
    if update.runs_former:
        return _seen_of_former(facts, update, outcome)
    if _has_served(facts, update, outcome) or _served_and_left(facts, outcome):
        return Seen(served=True, record=remember(facts, update, outcome.judgment, plan))
    seen = _seen_of_try(facts, update, outcome)
    if update.good is None:
        return seen
    good = with_client_paths(facts, with_agent_images(facts, update.good))
    if seen.failure is not None and not seen.lacks_room_beside:
        failed = {
            "successor_status": seen.failure.probe_status,
            "successor_missed": seen.failure.missed,
        }
        good = good.model_copy(update=failed)
    return replace(seen, former=amended(update, good))


def seen_in_refusal(update: Update, error: PlanError | StepFailed) -> Seen:
    """Say what a step that can't be done means for the update. An error that may pass means nothing."""
    is_final = not isinstance(error, BeingRecreated)
    if isinstance(error, StepFailed):
        is_final = isinstance(error.error, BadRequest | Forbidden | Invalid)
    if not is_final or error.reason not in _ENGINE_STEPS:
        return Seen()
    if update.status.state is UpdateState.DOWNLOADING and error.reason not in _DOWNLOAD_STEPS:
        # The last good revision is refused, so it can't answer meanwhile, and the edit may be its repair.
        return Seen(downloaded=True)
    # A missing claim may be created. What the API server refuses depends on rights, quotas and policies.
    may_pass = error.reason is StepReason.CACHE or isinstance(error, StepFailed)
    return Seen(failure=Failure(error.reason, str(error), may_pass=may_pass))


def _seen_of_try(facts: Facts, update: Update, outcome: Outcome) -> Seen:
    if outcome.job is JobState.FAILED and outcome.held:
        why = (outcome.prewarm and outcome.prewarm.message) or "its Job failed"
        message = f"the weights could not be downloaded: {why}"
        return Seen(failure=Failure(StepReason.PREWARM_FAILED, message, may_pass=True))
    if outcome.held and (failure := _unplaced_download(facts)):
        return Seen(failure=failure)

    starting = outcome.backend.desired > 0 and not outcome.held
    if isinstance(outcome.verdict, Waiting):
        if not starting:
            return Seen()
        if (
            update.spares_replicas(is_busy=facts.is_busy)
            and outcome.backend.serving
            and not is_node_coming(facts.pod_wait)
        ):
            return Seen(starting=True, failure=outcome.verdict.cause, lacks_room_beside=True)
    is_placed = bool(node_of(facts.stamped_pods(outcome.judgment.stamp)))
    has_stopped_replica = facts.plan.scaling.min > 0 and not outcome.backend.serving
    return Seen(
        starting=starting,
        failure=_own_failure(facts, outcome),
        held_accelerator=is_placed or has_stopped_replica or isinstance(outcome.verdict, Failed),
    )


def _unplaced_download(facts: Facts) -> Failure | None:
    """Blame the update if lost weights can't come back, since their download needs a node for its engine."""
    wait = facts.pod_wait
    if wait is None or not wait.download or facts.update_fit.asks_no_more:
        return None
    if WAITS[wait.cause].outlook in {Outlook.COMING, Outlook.OCCUPIED}:
        return None
    message = f"the new revision's download got no node: {wait.message}"
    return Failure(wait.cause, message, may_pass=True, grace=CLUSTER_DELAY)


def _own_failure(facts: Facts, outcome: Outcome) -> Failure | None:
    """Find what counts against the update: all but progress, and the waits that are not its doing."""
    fit = facts.update_fit
    match outcome.verdict:
        case Waiting(is_coming=True):
            return None
        case Waiting(is_occupied=True) if not fit.former_would_fit:
            return None
        case Waiting(cause) | Impossible(cause) if cause.reason in WAITS and fit.asks_no_more:
            return None
        case Waiting(cause) | Impossible(cause) | Failed(cause):
            return cause
    return None


def _seen_of_former(facts: Facts, update: Update, outcome: Outcome) -> Seen:
    """Compare the last good revision's start with that of the update."""
    good = update.good
    if good is None:
        return Seen()
    record = with_findings(facts, update, outcome.judgment, good)
    was_too_slow = update.status.reason == ObservationReason.START_FAILED
    is_slow_too = was_too_slow and record.loads_slowly != good.loads_slowly
    fails_probe_too = record.excuses != good.excuses
    fails_too = isinstance(outcome.verdict, Failed) and is_same_failure(outcome.verdict.cause, update.status)
    return Seen(former=amended(update, record), is_shared=is_slow_too or fails_probe_too or fails_too)


def _has_served(facts: Facts, update: Update, outcome: Outcome) -> bool:
    stamp = outcome.judgment.stamp
    if update.status.state is UpdateState.VERIFIED:
        return True
    if update.good is not None and stamp == update.good.stamp:
        return not outcome.held  # the edit has left the Pod as it was
    is_serving = isinstance(outcome.verdict, Serving)
    if stamp:
        return is_serving
    # The template is older than the policy, and the Pods of earlier templates have no stamp either.
    return not outcome.backend.rolling and (is_serving or _served_before(facts, outcome))


def _served_and_left(facts: Facts, outcome: Outcome) -> bool:
    """Tell whether a replica has answered a gateway, and was stopped before the kubelet found it ready."""
    stamp = outcome.judgment.stamp
    start = next(iter(outcome.activations), None)
    if outcome.judgment.probe.deciding.proof in {Proof.PENDING, Proof.FAILED}:
        return False
    if not stamp or start is None or start.outcome is not ActivationOutcome.SUCCEEDED or not start.ended:
        return False
    own = [pod for pod in facts.pods if key_of(pod).name == start.pod and stamp_of(pod) == stamp]
    ready = time_of(start.ready)
    if ready is None or any(created_at(pod, facts.now) > ready for pod in own):
        return False  # an earlier Pod has answered
    if facts.replica_removed is not None and facts.replica_removed > ready:
        return False  # the Pod that has gone since may have answered
    # The gateway may have reached a Pod of another revision, even one that has finished by now.
    stamps = {stamp_of(pod) for pod in facts.pods if names.LABEL_RUNTIME in labels_of(pod)}
    return bool(own and start.started) and stamps == {stamp}


def _served_before(facts: Facts, outcome: Outcome) -> bool:
    """Tell whether the last start succeeded with a Pod of the Deployment's newest ReplicaSet."""
    last = facts.status.last_activation
    if last is None or last.outcome is not ActivationOutcome.SUCCEEDED or not last.pod or outcome.held:
        return False
    replica_set = last.pod.rpartition("-")[0]
    return f'"{replica_set}"' in str(condition_of(outcome.backend.deployment, "Progressing").get("message"))
