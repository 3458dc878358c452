"""Chooses which engine is replaced for not answering, by the rules of `noctaya_core.replacement`."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api.conditions import ObservationReason
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_repair import ReplacedEngine
from noctaya_core import replacement

from noctaya_cli.local.decide.notices import Refusal
from noctaya_cli.local.facts.facts import Facts, Repair, ReplicaFacts
from noctaya_cli.local.judge.examination import Examination

_KEEPS_FAILING: Final = "each new engine has stopped answering, so the next one starts after a pause"


@dataclass(frozen=True, slots=True, kw_only=True)
class Replacement:
    """The stop of the replica that `record` names."""

    record: ReplacedEngine
    drain: float
    suspects_memory: bool = False
    """Whether the fault has come back, so that the next engine may need more room."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RepairDecision:
    """The effects of an examination."""

    remembered: Repair
    replacement: Replacement | None = None
    refusal: Refusal | None = None
    forgets_failures: bool = False


def decide_repair(facts: Facts, examination: Examination) -> RepairDecision:
    """Replace one engine at a time, after a pause that grows while the fault comes back."""
    before = facts.repair
    pauses = {
        each.name: replacement.pause_left(before.last, facts.now, ready_at=each.ready_at)
        for each in facts.live
    }
    chosen = _choose(facts, examination, due=[each for each in facts.live if not pauses[each.name]])

    # As between the restarts after crashes, clients are spared a long wait while no engine can answer.
    are_all_broken = len(examination.broken) == len(facts.live)
    outage = min(pauses.values(), default=0.0) if are_all_broken else 0.0
    begins_refusal = outage > replacement.FIRST_PAUSE and not before.refuses_requests
    ends_refusal = not outage and before.refuses_requests

    since = before.awaits_answer_since
    remembered = Repair(
        last=before.last,
        awaits_answer_since=None if since is None or examination.stats.answered_at > since else since,
        has_answered_probe=examination.has_answered_probe,
        refuses_requests=begins_refusal or (before.refuses_requests and not ends_refusal),
    )
    if chosen is not None:
        remembered = replace(remembered, last=chosen.record, awaits_answer_since=facts.now.timestamp())
    return RepairDecision(
        remembered=remembered,
        replacement=chosen,
        refusal=Refusal(_KEEPS_FAILING, restart_in=outage) if begins_refusal else None,
        # Waits that have timed out at a broken engine say nothing of the next.
        forgets_failures=ends_refusal or bool(chosen and examination.broken),
    )


def _choose(facts: Facts, examination: Examination, *, due: Sequence[ReplicaFacts]) -> Replacement | None:
    """`due` are the live replicas that no pause protects. A broken one goes before one that is outdone."""
    recent = _recent(facts)
    for replica in due:
        if (case := examination.broken.get(replica.name)) is not None:
            record = _record(facts, replica, replacement.reason_of(case), replacement.cause_of(case))
            has_returned = recent is not None and replacement.turned_ready_after(recent, replica.ready_at)
            return Replacement(record=record, drain=0, suspects_memory=has_returned)
        if replica.name == examination.outdone and not examination.broken:
            record = _record(
                facts, replica, ObservationReason.REQUESTS_FAILING, replacement.FAILED_BY_COMPARISON
            )
            return Replacement(record=record, drain=facts.plan.endpoint.drain_timeout)
    return None


def _recent(facts: Facts) -> ReplacedEngine | None:
    """Return the last replacement, unless it is too long ago to be for the same fault."""
    last = facts.repair.last
    return last if replacement.replacements_in_a_row(last, facts.now) else None


def _record(facts: Facts, replica: ReplicaFacts, reason: str, cause: str) -> ReplacedEngine:
    count = replacement.count_with(_recent(facts), ready_at=replica.ready_at)
    message = replacement.describe_replacement(f"engine {replica.name}", cause, count)
    return ReplacedEngine(
        pod=replica.name, time=time_text(facts.now), reason=reason, message=message, count=count
    )
