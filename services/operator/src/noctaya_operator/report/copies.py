"""`status.cache`: where the weights are. The referee reads from it which copies may be mounted."""

from __future__ import annotations

from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_copies import CacheCopy, CacheStatus, CopyState

from noctaya_operator.decide.outcome import Outcome
from noctaya_operator.facts.copies import known_place
from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.stranded import SELECTED_NODE, homes_of, zones_of
from noctaya_operator.judge.copies.inventory import Inventory
from noctaya_operator.judge.weights import claim_lost_at
from noctaya_operator.kube.objects import Object, annotations_of, key_of
from noctaya_operator.plan.copy_record import FIRST
from noctaya_operator.plan.download import JobState


def cache_status(facts: Facts, outcome: Outcome) -> CacheStatus | None:
    """Describe each claim."""
    if (inventory := outcome.copies.inventory) is not None:
        record = inventory.record
        numbers = {*inventory.claims, *(each.number for each in (record.fill, record.failure) if each)}
        copies = [_entry(inventory, number, outcome) for number in sorted(numbers)]
        return CacheStatus(copies=copies) if copies else None
    claim = facts.backend.claim
    if claim is None or not facts.plan.has_local_claim:
        return None
    # Until the claim has a place, an entry would only cost a write.
    if not claim["spec"].get("volumeName"):
        return None
    node, zone = _place(facts, FIRST, claim)
    only = CacheCopy(
        claim=key_of(claim).name, state=_mounted_state(facts, outcome), mounted=True, node=node, zone=zone
    )
    return CacheStatus(copies=[only])


def _mounted_state(facts: Facts, outcome: Outcome) -> CopyState:
    if facts.cache.stranded or claim_lost_at(facts.backend.claim, facts.job, facts.copies):
        return CopyState.INCOMPLETE
    if facts.plan.prewarm is None:  # the engine downloads the weights
        has_loaded = outcome.backend.ready or any(each.ready for each in outcome.activations)
        return CopyState.COMPLETE if has_loaded else CopyState.INCOMPLETE
    ended = {JobState.COMPLETE: CopyState.COMPLETE, JobState.FAILED: CopyState.FAILED}
    return ended.get(outcome.job, CopyState.FILLING)


def _entry(inventory: Inventory, number: int, outcome: Outcome) -> CacheCopy:
    facts = inventory.facts
    is_mounted = number == inventory.record.mounted and facts.plan.has_local_claim
    state, message = (_mounted_state(facts, outcome), None) if is_mounted else _state(inventory, number)
    node, zone = _place(facts, number, inventory.claims.get(number))
    copy = inventory.record.copies.get(number)
    return CacheCopy(
        claim=facts.names.claim_of(number).key.name,
        state=state,
        mounted=is_mounted,
        node=node,
        zone=zone,
        last_used=time_text(copy.last_used) if copy and copy.last_used and not is_mounted else None,
        message=message,
    )


def _state(inventory: Inventory, number: int) -> tuple[CopyState, str | None]:
    fill = inventory.record.fill
    failure = inventory.record.failure
    if inventory.is_complete(number):
        return CopyState.COMPLETE, None
    if fill is not None and fill.number == number:
        return CopyState.FILLING, None
    if failure is not None and failure.number == number:
        return CopyState.FAILED, f"{failure.message}; no copy is tried before {time_text(failure.retry_at)}"
    return CopyState.INCOMPLETE, inventory.defect(number) or "it is brought up to date when it is needed"


def _place(facts: Facts, number: int, claim: Object | None) -> tuple[str | None, str | None]:
    """Name a copy's node, or else its zone. The status remembers them, so a volume is read only once."""
    if claim is None or not claim["spec"].get("volumeName"):
        return None, None
    volumes = facts.copy_places.volumes.get(number, ())
    if not volumes and (known := known_place(facts, claim)):
        return known.node, known.zone
    homes = homes_of(claim, volumes)
    if not homes and (zones := zones_of(volumes)):
        return None, ",".join(sorted(zones))
    return annotations_of(claim).get(SELECTED_NODE) or min(homes, default=None), None
