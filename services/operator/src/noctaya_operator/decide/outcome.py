"""How a service is doing once a pass's writes have succeeded. Update, status and notices all read this."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from noctaya_api.conditions import Phase, StepReason
from noctaya_api.v1alpha1.llmservice_status import ActivationRecord, FailedStart, PrewarmStatus
from noctaya_core.standby.plan import memory_note

from noctaya_operator.cluster.conditions import Verdict, open_failure, records_of
from noctaya_operator.cluster.drift import owned_fields
from noctaya_operator.cluster.symptoms import BackendState, Finding
from noctaya_operator.decide.copies.steps import CopyStep
from noctaya_operator.decide.orders import Orders
from noctaya_operator.decide.repair.effects import repair_progress, unrepaired
from noctaya_operator.decide.rollout import Rollout
from noctaya_operator.decide.standby import backend_waits
from noctaya_operator.decide.weights import WeightsDecision
from noctaya_operator.decide.writes import Write
from noctaya_operator.facts.facts import Facts, FrontendFacts
from noctaya_operator.facts.pod_wait import is_passing
from noctaya_operator.intent.kueue import kueue_notes
from noctaya_operator.judge.activation_record import ActivationFacts, follow_activation, with_wakes
from noctaya_operator.judge.admission import PodRefusal
from noctaya_operator.judge.autoscaling_state import judge_autoscaling
from noctaya_operator.judge.failed_start import failed_start, in_force
from noctaya_operator.judge.judgment import Judgment
from noctaya_operator.judge.prewarm import download_progress
from noctaya_operator.judge.standby import waits_for_device
from noctaya_operator.judge.turns import is_queued, missed_turn
from noctaya_operator.judge.verdict import Failed, Progressing, StartVerdict
from noctaya_operator.kube.objects import Object, annotations_of, deleting, metadata_of
from noctaya_operator.plan.download import JobState, job_state
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.service import ServicePlan

_STANDBY_WAITS = "standby is not on yet: the engine changes when every gateway Pod has the new settings"


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """A judgment, and what the orders make of it. The defaults describe a refused service."""

    judgment: Judgment
    orders: Orders[FrontendPlan]
    finding: Finding
    """The judgment's, unless a repair is dealing with it."""
    scaled_object: Object | None
    autoscaling: Verdict
    job: JobState

    verdict: StartVerdict | None = None
    """The judgment's, unless the start waits for a repair, or for its image on an old replica's node."""
    hopeless: bool = False
    """Whether every start would fail, and nothing is being done about it."""
    refusal: PodRefusal | None = None
    """What admission refuses, unless another failure is more urgent."""
    prewarm: PrewarmStatus | None = None
    retry_after: float | None = None
    """Seconds until a failed download is tried again."""
    copies: CopyStep = field(default_factory=CopyStep)
    notes: Sequence[str] = ()
    awaited_deletion: str = ""
    """The one of the notes that names an object which is being deleted; empty for none."""
    failed_start: FailedStart | None = None
    activations: Sequence[ActivationRecord] = ()
    """Cold starts and wakes, newest first."""

    @property
    def backend(self) -> BackendState:
        """The backend as clients have it."""
        return self.judgment.backend

    @property
    def held(self) -> bool:
        """Whether the backend is kept at zero until its weights are there."""
        return self.orders.held


def outcome_of(
    facts: Facts,
    judgment: Judgment,
    orders: Orders[ServicePlan],
    *,
    weights: WeightsDecision,
    rollout: Rollout,
    copies: CopyStep,
    writes: Sequence[Write],
) -> Outcome:
    """Work out the outcome of a whole pass."""
    repair = orders.repair
    progress = repair_progress(facts, judgment, repair)
    found = progress or unrepaired(facts, judgment, repair)
    is_repaired = progress is not None and isinstance(judgment.verdict, Failed)

    remaining_job = None if weights.replaced else facts.job
    job = job_state(remaining_job)
    fails_otherwise = judgment.finding.hard or job is JobState.FAILED
    prewarm = download_progress(facts, remaining_job) if orders.plan.prewarm else None
    if prewarm is not None and repair is not None and repair.obstacle:
        job = JobState.FAILED
        prewarm = prewarm.model_copy(update={"message": repair.obstacle, "remark": None})
    has_failed_before = open_failure(facts.status) == StepReason.PREWARM_FAILED
    if prewarm is not None and has_failed_before and job in {JobState.ABSENT, JobState.RUNNING}:
        prewarm = prewarm.model_copy(update={"retry": True})

    refusal = judgment.refusal
    failed = failed_start(facts, judgment, found, held=orders.held or judgment.copies.is_awaited)
    scaled_object = _scaled_object_after(writes, facts)
    notes = (
        *orders.plan.notes,
        *(replacement.note for replacement in weights.replaced),
        *_unused_claim_notes(facts, judgment.backend),
        _STANDBY_WAITS if backend_waits(facts, orders.plan) else "",
        *kueue_notes(facts),
        # Only the download shows whether the weights fit the memory of a sleeper.
        memory_note(facts.plan.service, facts.plan.runtime, prewarm.bytes_total if prewarm else None),
    )
    return Outcome(
        judgment=judgment,
        orders=orders,
        finding=found,
        scaled_object=scaled_object,
        autoscaling=judge_autoscaling(facts, scaled_object, held=orders.held or orders.barred),
        job=job,
        verdict=Progressing() if is_repaired else rollout.pull or judgment.verdict,
        hopeless=judgment.hopeless and progress is None,
        refusal=refusal if refusal and (refusal.fails_requests or not fails_otherwise) else None,
        prewarm=prewarm,
        retry_after=weights.retry_after,
        copies=copies,
        notes=list(filter(None, notes)),
        awaited_deletion=next((each.note for each in weights.replaced if each.is_going), ""),
        failed_start=failed,
        activations=_activations(facts, judgment, orders, found, job, has_failed=bool(in_force(failed))),
    )


def frontend_outcome(
    facts: FrontendFacts, judgment: Judgment, orders: Orders[FrontendPlan], writes: Sequence[Write]
) -> Outcome:
    """Work out the outcome for a refused service."""
    scaled_object = _scaled_object_after(writes, facts)
    return Outcome(
        judgment=judgment,
        orders=orders,
        finding=judgment.finding,
        scaled_object=scaled_object,
        autoscaling=judge_autoscaling(facts, scaled_object, held=orders.held or orders.barred),
        job=job_state(facts.job),
    )


def _scaled_object_after(writes: Sequence[Write], facts: FrontendFacts) -> Object | None:
    """The ScaledObject as the status has to see it: created, paused or released by these writes."""
    write = next((write for write in writes if write.ref == facts.plan.names.scaled_object), None)
    if write is None:
        return facts.scaled_object
    live = write.live or write.body
    ours = owned_fields(live).get("f:metadata", {}).get("f:annotations", {})
    foreign = {name: value for name, value in annotations_of(live).items() if f"f:{name}" not in ours}
    metadata = {"creationTimestamp": facts.now.isoformat(), **metadata_of(live)}
    return {**live, "metadata": {**metadata, "annotations": {**foreign, **annotations_of(write.body)}}}


def _unused_claim_notes(facts: Facts, backend: BackendState) -> list[str]:
    """Name the claim that a former strategy has left, since it still costs money."""
    plan, ref = facts.plan, facts.plan.names.cache_claim
    claim = facts.objects.get(ref)
    used = {plan.source.claim, plan.cache.claim_name if plan.cache else ""}
    if claim is None or deleting(claim) or ref.key.name in used or backend.may_use_claim:
        return []
    return [f"the claim {ref.key.name} is no longer used; delete it unless you will switch back"]


def _activations(
    facts: Facts,
    judgment: Judgment,
    orders: Orders[ServicePlan],
    found: Finding,
    job: JobState,
    *,
    has_failed: bool,
) -> list[ActivationRecord]:
    """The records of cold starts and wakes, newest first."""
    before = facts.status
    last = before.last_activation
    if orders.trial.going_on and not (judgment.backend.ready or (last and last.ended is None)):
        # No request waits for a trial, so only a success is recorded: it tells how long a start takes.
        return records_of(before)
    wait = facts.pod_wait
    stuck = wait.message if wait and not (is_passing(wait) or is_queued(judgment.turns)) else None
    seen = ActivationFacts(
        demanded=judgment.demanded and not orders.held and not facts.plan.override.asleep,
        desired=judgment.backend.desired,
        ready=judgment.backend.ready,
        pods=judgment.backend.pods,
        pulled=facts.images_pulled,
        problem=found.message if found.hard else stuck,
        missed_turn=not found.hard and missed_turn(facts, judgment.turns),
        nodes_requested=facts.placing.nodes_requested,
        gateways=facts.activations,
        # A pass that failed may not have counted the replicas.
        was_cold=before.phase not in {None, Phase.DEGRADED} and not before.replicas,
        waits_for_device=waits_for_device(judgment.standby),
        has_failed=has_failed,
        held_since=judgment.turns.held_since,
        downloading=orders.held and job is not JobState.FAILED and not facts.plan.override.asleep,
    )
    current = follow_activation(last, seen, facts.now)
    replaced = last is not None and last.ended is not None and current is not None and current.ended is None
    records = filter(None, (current, last if replaced else None, *before.recent_activations))
    return with_wakes(list(records), facts.activations, complete=bool(facts.listed_services))
