"""What a snapshot says about the health of a service. The status and the notices are both made from it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import timedelta

from noctaya_api import names
from noctaya_api.conditions import ObservationReason
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, PrewarmStatus, StandbyState, StandbyStatus
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_operator.judge.autoscaling_state import SILENCE, classify_autoscaling, silence_of
from noctaya_operator.judge.conditions import Verdict
from noctaya_operator.judge.diagnose import (
    VOLUME_ADVICE,
    BackendState,
    Finding,
    diagnose_backend,
    finding,
    image_trouble,
)
from noctaya_operator.judge.engine_failure import engine_started, is_hopeless, with_cause
from noctaya_operator.judge.outage import diagnose_outage
from noctaya_operator.judge.pod_wait import cache_advice, created_at, is_passing, with_wait
from noctaya_operator.judge.prewarm import prewarm_status
from noctaya_operator.judge.probe import probe_result
from noctaya_operator.judge.replica_download import download_status, replica_downloads, with_downloads
from noctaya_operator.judge.standby import standby_status
from noctaya_operator.judge.turns import is_queued, missed_turn, warm_limit
from noctaya_operator.judge.verdict import Progressing, StartVerdict
from noctaya_operator.kube.objects import Object, condition_holds, condition_of, deleting, time_of
from noctaya_operator.kube.pods import is_ready
from noctaya_operator.plan.autoscaling import last_active
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.probe import Proof, Purpose
from noctaya_operator.snapshot import FrontendSnapshot, PodRefusal, Snapshot, engines, pods_of

UNRESOLVED = "the download did not report the digest or revision; delete the Job to resolve it again"
STALE_ACTIVE = timedelta(minutes=1)
"""For so long after a stop, KEDA may not have polled again."""
LATE_NODE = timedelta(seconds=30)
"""A Pod that is scheduled later than this has waited for its node."""


@dataclass(frozen=True, kw_only=True)
class ServiceState:
    """How one service is doing."""

    backend: BackendState
    finding: Finding
    autoscaling: Verdict
    requeue_after: float | None
    """Seconds after which KEDA's silence counts as a failure."""
    attached: bool
    """Whether the ScaledObject exists."""
    demanded: bool
    """Whether KEDA sees demand."""
    prewarm: PrewarmStatus | None
    job: JobState
    held: bool
    """Whether the backend is kept at zero until the weights are there."""
    terminating: Sequence[Object]
    """Backend Pods that are finishing their requests."""
    notes: tuple[str, ...]
    standby: StandbyStatus | None = None
    verdict: StartVerdict | None = None
    """On the start of the planned revision; None for a refused service."""
    cut_off: bool = False
    """Whether Pods are ready, but no gateway gets an answer from any."""
    stranded: bool = False
    """Whether no replica can start until a lost node is back."""
    hopeless: bool = False
    """Whether the engine has ended for a cause that every start would meet."""
    downloading: bool = False
    """Whether a replica downloads its weights, and has not failed."""
    refusal: PodRefusal | None = None
    """What admission refuses, unless another failure is more urgent."""


def backend_state(snapshot: FrontendSnapshot) -> BackendState:
    """The backend's Deployment, Pods and claim."""
    named = snapshot.plan.names
    withheld = _withheld(snapshot) if isinstance(snapshot, Snapshot) else []
    pods = [pod for pod in snapshot.active_pods(names.LABEL_LLMSERVICE) if pod not in withheld]
    return BackendState(
        names=named,
        deployment=snapshot.objects.get(named.backend),
        pods=snapshot.backend_pods,
        claim=snapshot.objects.get(named.cache_claim),
        storage_classes=snapshot.storage_classes,
        started=sum(map(engine_started, pods)),
        answering=sum(map(is_ready, engines(pods))) if withheld else None,
    )


def _withheld(snapshot: Snapshot) -> list[Object]:
    """Select the Pods that get no client's request, even if they are ready."""
    order = snapshot.probe
    pods = list(snapshot.abandoned)
    if (
        order
        and order.purpose is Purpose.PROVE
        and probe_result(snapshot).proof in {Proof.PENDING, Proof.FAILED}
    ):
        pods += snapshot.stamped_pods(order.stamp)
    return pods


def service_state(
    snapshot: Snapshot,
    backend: BackendState,
    scaled_object: Object | None,
    *,
    held: bool,
    replacements: Sequence[str],
    verdict: StartVerdict,
) -> ServiceState:
    """The state after this pass. `replacements` has a note, maybe empty, for a claim or Job that goes."""
    plan, job = snapshot.plan, None if replacements else snapshot.job
    state = frontend_state(snapshot, backend, scaled_object, held=held)
    downloads = replica_downloads(snapshot)
    found = with_downloads(state.finding, downloads)
    if verdict == Progressing(awaits_answer=True):
        found = min(
            found, finding(ObservationReason.MODEL_LOADING, "the new engine has yet to answer a test request")
        )
    found = _with_missing_mount(found, snapshot)
    if cache_advice(snapshot):
        found = found._replace(message=found.message.replace(VOLUME_ADVICE, ""))
    elif plan.node and found.reason is ObservationReason.SCHEDULING_DELAYED:
        found = found._replace(message=f"{found.message}; its weights are in a directory of node {plan.node}")
    prewarm = _prewarm(snapshot, job) if plan.prewarm is not None else None
    if prewarm is not None and prewarm.state is PrewarmState.COMPLETE and downloads:
        prewarm = download_status(downloads[0], prewarm)
    outage = diagnose_outage(snapshot, backend, found)
    refusal = snapshot.pod_refusal
    fails_otherwise = outage.finding.hard or job_state(job) is JobState.FAILED
    return replace(
        state,
        refusal=refusal if refusal and (refusal.fails_requests or not fails_otherwise) else None,
        verdict=verdict,
        finding=outage.finding,
        cut_off=outage.cut_off,
        stranded=outage.stranded,
        prewarm=prewarm,
        downloading=any(download.sound for download in downloads),
        job=job_state(job),
        notes=(*state.notes, *filter(None, replacements), *_unused_claim_notes(snapshot, backend)),
    )


def _with_missing_mount(found: Finding, snapshot: Snapshot) -> Finding:
    """Name what a Pod can't mount. While an update is tried, its verdict says that."""
    is_tried = snapshot.update is not None and snapshot.update.status.state is UpdateState.TRYING
    if is_tried or not snapshot.missing_mount:
        return found
    message = f"the engine's Pod can't mount a volume: {snapshot.missing_mount}"
    missing = finding(ObservationReason.START_FAILED, message)
    return missing if found.reason is ObservationReason.PROGRESS_DEADLINE_EXCEEDED else min(found, missing)


def _unused_claim_notes(snapshot: Snapshot, backend: BackendState) -> list[str]:
    """Name the claim that a former strategy has left, since it still costs money."""
    plan, ref = snapshot.plan, snapshot.plan.names.cache_claim
    claim = snapshot.objects.get(ref)
    used = {plan.source.claim, plan.cache.claim_name if plan.cache else ""}
    if claim is None or deleting(claim) or ref.key.name in used or backend.may_use_claim:
        return []
    return [f"the claim {ref.key.name} is no longer used; delete it unless you will switch back"]


def frontend_state(
    snapshot: FrontendSnapshot, backend: BackendState, scaled_object: Object | None, *, held: bool
) -> ServiceState:
    """The state as far as it is known without a plan of the engine and its weights."""
    plan = snapshot.plan
    silence = silence_of(scaled_object, snapshot.now)
    awaits_gateway = snapshot.scaler_answers and not snapshot.may_attach
    scaler = (plan.names.scaler if plan.aggregated and not awaits_gateway else plan.names.gateway).key.name
    if plan.placement.gateway is not None and not plan.placement.step.own_scaler:
        scaler = names.shared_scaler_name(plan.placement.gateway.name)
    trouble = image_trouble([*snapshot.gateway_pods, *snapshot.active_pods(names.LABEL_SCALER)])
    paused = held or plan.override.asleep
    standby = standby_status(snapshot)
    found = _finding(snapshot, backend, standby)
    return ServiceState(
        backend=backend,
        finding=with_wait(with_cause(found, snapshot.failure, backend), snapshot.pod_wait),
        hopeless=is_hopeless(snapshot.failure, backend),
        standby=standby,
        autoscaling=classify_autoscaling(
            scaled_object,
            snapshot.hpa,
            scaler=scaler,
            held=paused,
            silence=silence,
            trouble=trouble,
            note=warm_limit(snapshot),
        ),
        requeue_after=SILENCE - silence if silence is not None and silence < SILENCE else None,
        attached=scaled_object is not None,
        demanded=_is_active(snapshot, backend) or snapshot.turns.wait is not None,
        prewarm=None,
        job=job_state(snapshot.job),
        held=held,
        terminating=list(filter(deleting, engines(snapshot.pods))),
        notes=(trouble,) if trouble and scaled_object is not None else (),
    )


def _finding(snapshot: FrontendSnapshot, backend: BackendState, standby: StandbyStatus | None) -> Finding:
    """The backend's observation. A quota that other services hold for a time is no failure."""
    found = diagnose_backend(backend)
    supervised = standby is not None and standby.state is not StandbyState.UNKNOWN
    overdue = found.reason is ObservationReason.PROGRESS_DEADLINE_EXCEEDED
    if overdue and (supervised or _waited_for_node(snapshot, backend)):
        # The Deployment's deadline includes the wait for a node or a device. A supervisor limits the start.
        return diagnose_backend(replace(backend, deployment=None))
    if found.reason is ObservationReason.QUOTA_EXCEEDED and (
        is_queued(snapshot.turns) or missed_turn(snapshot) or snapshot.trial.going_on
    ):
        return finding(ObservationReason.SCHEDULING_DELAYED, found.message)
    has_enough = backend.ready >= max(1, snapshot.plan.scaling.min) and not backend.rolling
    if found.reason is ObservationReason.QUOTA_EXCEEDED and has_enough:
        # Only a further replica is refused, which is no worse than a Pod that finds no node.
        delayed = finding(ObservationReason.SCHEDULING_DELAYED, found.message)
        return min(delayed, diagnose_backend(replace(backend, deployment=None)))
    return found


def _waited_for_node(snapshot: FrontendSnapshot, backend: BackendState) -> bool:
    """Tell whether a Pod waits for a node, or got it late and has not had the Deployment's deadline since."""
    seconds = ((backend.deployment or {}).get("spec") or {}).get("progressDeadlineSeconds") or 0
    for pod in backend.pods:
        placed = condition_of(pod, "PodScheduled")
        since = time_of(placed.get("lastTransitionTime")) if placed.get("status") == "True" else None
        late = since is not None and since > created_at(pod, snapshot.now) + LATE_NODE
        if since is not None and late and snapshot.now < since + timedelta(seconds=seconds):
            return True
    return is_passing(snapshot.pod_wait)


def _prewarm(snapshot: Snapshot, job: Object | None) -> PrewarmStatus:
    pods = pods_of(job, snapshot.pods)
    status = prewarm_status(job, pods, answer=snapshot.download, before=snapshot.status.prewarm)
    if snapshot.plan.replicas_download and status.state is PrewarmState.COMPLETE:
        # The Job has downloaded nothing. Its Pod may be gone, so the last status may be a replica's.
        pinned = {"bytes_done": None, "node": None}
        size = snapshot.status.prewarm.bytes_total if snapshot.status.prewarm else None
        status = status.model_copy(update=pinned | {"bytes_total": status.bytes_total or size})
    unresolved = job_state(job) is JobState.COMPLETE and snapshot.plan.unpinned
    message = UNRESOLVED if unresolved else snapshot.job_refusal
    if snapshot.pod_wait is not None and snapshot.pod_wait.download:
        message = snapshot.pod_wait.message
    return status.model_copy(update={"message": message}) if message and job is not None else status


def _is_active(snapshot: FrontendSnapshot, backend: BackendState) -> bool:
    """Whether KEDA sees demand. When a pause ends, it writes the `Active` from before the pause once more."""
    live, last = snapshot.scaled_object, snapshot.status.last_activation
    # A turn pauses KEDA, so `Active` stays true although the service's replicas have gone.
    if live is None or not condition_holds(live, "Active") or snapshot.turns.turn is not None:
        return False
    if backend.desired or last is None or last.ended is None:
        return True
    active_at, ended = last_active(live), time_of(last.ended)
    if active_at is None or ended is None:
        return True
    return active_at > ended or snapshot.now > ended + STALE_ACTIVE
