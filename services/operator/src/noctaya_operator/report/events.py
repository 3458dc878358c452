"""The Events for a change of a service's status.

A failure gets one when it begins or changes its reason, a recovery or a finished activation gets one. Failed
steps appear only in the conditions: they are retried, and an Event for each would bury the others.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from noctaya_api.conditions import (
    ConditionType,
    EventAction,
    EventReason,
    KeepReason,
    ObservationReason,
    StepReason,
)
from noctaya_api.keep import KeepState
from noctaya_api.v1alpha1.llmservice_copies import CacheCopy, CopyState
from noctaya_api.v1alpha1.llmservice_repair import RepairState, ReplacedEngine
from noctaya_api.v1alpha1.llmservice_schedule import ScheduleStatus
from noctaya_api.v1alpha1.llmservice_status import (
    ActivationOutcome,
    ActivationRecord,
    LLMServiceStatus,
    TurnState,
)
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_api.v1alpha1.llmservice_variants import VariantState

from noctaya_operator.cluster.conditions import failure_of, find_condition, open_failure
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.activation_record import finished_activations

_WARNED_OF = frozenset({*map(str, ObservationReason), str(StepReason.PREWARM_FAILED)})


@dataclass(frozen=True)
class Event:
    """One Event."""

    type: str
    reason: str
    action: str
    note: str


def events_of(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[Event]:
    """The Events for a change of the status."""
    was, now = failure_of(old), failure_of(new)
    if now is not None and now.reason in _WARNED_OF and (was is None or was.reason != now.reason):
        yield Event("Warning", now.reason, EventAction.OBSERVE_BACKEND_FAILURE, now.message)
    if (reason := open_failure(old)) and not open_failure(new) and not _is_unproven_repair(reason, new):
        note = f"{reason} is over"
        yield Event("Normal", EventReason.BACKEND_RECOVERED, EventAction.OBSERVE_BACKEND_RECOVERY, note)
    yield from _verification(old, new)
    yield from _repairs(old, new)
    yield from _other_weights(old, new)
    for change, note in _copy_changes(old, new):
        severity = "Warning" if change is EventReason.COPY_FAILED else "Normal"
        yield Event(severity, change, EventAction.COPY_CACHE, note)
    yield from _variants(old, new)
    yield from _keeping(old, new)
    for change, note in _schedule_changes(old, new):
        yield Event("Normal", change, EventAction.FOLLOW_SCHEDULE, note)
    if new.turn is not None and begins_to_give(old, new):
        yield Event("Normal", EventReason.GIVES_ACCELERATOR, EventAction.TAKE_TURNS, new.turn.message)
    elif new.turn is not None and old.turn is None:
        yield Event("Normal", EventReason.WAITS_FOR_ACCELERATOR, EventAction.TAKE_TURNS, new.turn.message)
    yield from _standby_failures(old, new)
    for record, former in finished_activations(old, new):
        if record.outcome is not ActivationOutcome.SUCCEEDED or former is not None:
            continue
        if not record.resident:
            yield Event("Normal", EventReason.ACTIVATED, EventAction.OBSERVE_ACTIVATION, _timeline(record))
        elif record.wake_started is not None:
            # Always the same words: however many wakes there are, they are one series.
            yield Event("Normal", EventReason.WOKEN, EventAction.OBSERVE_ACTIVATION, "woke from standby")


def cache_events(facts: Facts) -> Iterator[Event]:
    """Yield the Event of a pass that deletes a stranded claim."""
    if facts.cache.stranded and facts.plan.service.spec.cache.replace_stranded:
        note = f"{facts.cache.stranded}; the claim is replaced, and the weights are downloaded again"
        yield Event("Normal", EventReason.CACHE_REPLACED, EventAction.REPLACE_CACHE, note)


def _is_unproven_repair(reason: str, status: LLMServiceStatus) -> bool:
    """Tell whether a failed update was only edited again. UpdateVerified reports it if that edit serves."""
    if reason != ObservationReason.UPDATE_FAILED or status.update is None:
        return False
    return status.update.state is not UpdateState.VERIFIED


def _verification(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[Event]:
    before = old.update.last_good if old.update else None
    after = new.update.last_good if new.update else None
    if before and after and before.revision != after.revision:
        note = f"revision {after.revision} has served, and replaces {before.revision}"
        yield Event("Normal", EventReason.UPDATE_VERIFIED, EventAction.OBSERVE_ACTIVATION, note)


def newly_replaced(old: LLMServiceStatus, new: LLMServiceStatus) -> ReplacedEngine | None:
    """Find the engine that was replaced between two statuses."""
    before = old.repair
    after = new.repair
    if after is None or after.replaced is None:
        return None
    if before is None:
        return after.replaced
    if before.replaced is None:
        # An older CRD drops the field, so its absence alone proves nothing.
        return after.replaced if before.since < after.replaced.time else None
    return after.replaced if before.replaced.pod != after.replaced.pod else None


def _repairs(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[Event]:
    """Yield an Event for each step of a repair, and one for its result."""
    before, after = old.repair, new.repair
    if replaced := newly_replaced(old, new):
        yield Event("Warning", EventReason.ENGINE_REPLACED, EventAction.REPAIR, replaced.message)
    if after is None or after.state is RepairState.SUPERSEDED:
        return
    if before is not None and (before.since, before.message) == (after.since, after.message):
        return
    if replaced and replaced.message == after.message:
        return
    if after.state is RepairState.REPAIRED:
        yield Event("Normal", EventReason.REPAIRED, EventAction.REPAIR, after.message)
    elif after.state is RepairState.FAILED:
        yield Event("Warning", EventReason.REPAIR_FAILED, EventAction.REPAIR, after.message)
    elif before is None or (before.state, before.steps) != (RepairState.REPAIRING, after.steps):
        yield Event("Normal", EventReason.REPAIRING, EventAction.REPAIR, after.message)


def _other_weights(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[Event]:
    """Yield a warning when a download has brought other files for the same URI."""
    if old.model is None or new.model is None or old.model.uri != new.model.uri:
        return
    before, after = old.model.revision, new.model.revision
    if before and after and before != after:
        note = f"the weights of {new.model.uri} are now those of revision {after}, and no longer of {before}"
        yield Event("Warning", EventReason.WEIGHTS_CHANGED, EventAction.REPAIR, note)


def _copy_changes(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[tuple[EventReason, str]]:
    """Yield reason and note for what has happened to each copy of the cache."""
    if old.cache is None or new.cache is None:
        return
    before = {copy.claim: copy for copy in old.cache.copies}
    for copy in new.cache.copies:
        former = before.pop(copy.claim, None)
        if former is None or not former.mounted:  # a mounted claim has the Events of downloads and repairs
            yield from _change_of_copy(former.state if former else None, copy)
    for copy in before.values():
        if not copy.mounted and copy.state is not CopyState.FAILED:
            yield EventReason.COPY_DELETED, f"{_claim_of(copy)} is deleted"


def _change_of_copy(former: CopyState | None, copy: CacheCopy) -> Iterator[tuple[EventReason, str]]:
    claim = _claim_of(copy)
    if former is CopyState.FILLING and copy.state is CopyState.COMPLETE:
        yield EventReason.COPY_COMPLETED, f"{claim} has the weights"
    if copy.mounted:
        yield EventReason.COPY_MOUNTED, f"the model now uses {claim}"
    elif copy.state is CopyState.FILLING and former is not CopyState.FILLING:
        yield EventReason.COPY_STARTED, f"the weights are downloaded into {claim}"
    elif copy.state is CopyState.FAILED and former is not CopyState.FAILED:
        yield EventReason.COPY_FAILED, f"{claim} was not filled: {copy.message}"


def _claim_of(copy: CacheCopy) -> str:
    if copy.node:
        return f"the claim {copy.claim} on node {copy.node}"
    return f"the claim {copy.claim}" + (f" in zone {copy.zone}" if copy.zone else "")


def _variants(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[Event]:
    """Yield one Event for all variants that have turned Ready, and one for all that have failed."""
    before = {each.name: (each.state, each.digest) for each in old.variants}
    changed = [each for each in new.variants if before.get(each.name) != (each.state, each.digest)]
    kinds = (
        (VariantState.READY, "Normal", EventReason.VARIANT_READY),
        (VariantState.FAILED, "Warning", EventReason.VARIANT_FAILED),
    )
    for state, severity, reason in kinds:
        if found := [each for each in changed if each.state is state]:
            first, *others = found
            note = f"the variant {first.name} is {state}"
            note += f": {first.message}" if first.message else ""
            note += f"; version {first.digest} answers" if first.digest else ""
            note += f" (and {len(others)} more; see status.variants)" if others else ""
            yield Event(severity, reason, EventAction.OBSERVE_VARIANTS, note)


def _standby_failures(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[Event]:
    """A counter that changes has counted a failure: it also begins anew with each container."""
    before, after = old.standby, new.standby
    if after is None:
        return
    if after.failed_wakes and after.failed_wakes != (before and before.failed_wakes):
        why = after.message or (new.last_activation and new.last_activation.start_reason)
        note = f"a wake failed, so the engine is started anew{f': {why}' if why else ''}"
        yield Event("Warning", EventReason.WAKE_FAILED, EventAction.OBSERVE_BACKEND_FAILURE, note)
    if after.failed_sleeps and after.failed_sleeps != (before and before.failed_sleeps):
        note = "a sleep failed, so the engine was ended; its next activation is a full start"
        if after.message:
            note = f"{note} ({after.message})"
        yield Event("Warning", EventReason.SLEEP_FAILED, EventAction.OBSERVE_BACKEND_FAILURE, note)


def _keeping(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[Event]:
    """Events for the beginning, change and end of an override of demand."""
    invalid = _invalid(new)
    if invalid is not None and invalid != _invalid(old):
        yield Event(type="Warning", reason=KeepReason.INVALID, action=EventAction.OBSERVE_KEEP, note=invalid)
    if new.keep == old.keep:
        return
    reason, note = EventReason.KEEP_ENDED, "replicas follow demand again"
    if new.schedule is not None:
        note = "replicas follow schedules and demand again"
    if new.keep is not None:
        asleep = new.keep.state is KeepState.ASLEEP
        reason = EventReason.KEPT_ASLEEP if asleep else EventReason.KEPT_AWAKE
        note = "no replica may run" if asleep else f"at least {new.keep.replicas} of its replicas run"
        note += f" until {new.keep.until}" if new.keep.until else ""
    yield Event(type="Normal", reason=reason, action=EventAction.OBSERVE_KEEP, note=note)


def begins_to_give(old: LLMServiceStatus, new: LLMServiceStatus) -> bool:
    """Whether a service has to give its accelerators to one that it did not give them to before."""
    if new.turn is None or new.turn.state is not TurnState.GIVING:
        return False
    return old.turn is None or (old.turn.state, old.turn.services) != (new.turn.state, new.turn.services)


def _invalid(status: LLMServiceStatus) -> str | None:
    kept = find_condition(status.conditions, ConditionType.KEPT)
    return kept.message if kept and kept.reason == KeepReason.INVALID else None


def _timeline(record: ActivationRecord) -> str:
    durations = record.durations.manifest() if record.durations is not None else {}
    total = durations.pop("total", "")
    parts = ", ".join(f"{phase} {spent}" for phase, spent in durations.items())
    named = f" (activation {record.id})" if record.id else ""
    return f"ready{f' after {total}' if total else ''}{named}{f': {parts}' if parts else ''}"


def _schedule_changes(old: LLMServiceStatus, new: LLMServiceStatus) -> Iterator[tuple[EventReason, str]]:
    """Reason and note of an Event when another window holds than before."""
    before, after = old.schedule or ScheduleStatus(), new.schedule or ScheduleStatus()
    if after.current is None and before.current is not None:
        yield EventReason.SCHEDULE_ENDED, f"the window of the schedule {before.current.name} has ended"
    elif after.current is not None and after.current != before.current:
        replicas = after.current.replicas
        note = f"the schedule {after.current.name} "
        note += f"sets a minimum of {replicas}" if replicas else "keeps the service asleep"
        note += f" until {after.until}" if after.until else ""
        note += "; the annotation keep overrides it" if after.overridden else ""
        yield EventReason.SCHEDULE_STARTED, note
