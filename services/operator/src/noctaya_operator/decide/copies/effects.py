"""The writes that bring the unmounted claims and their Job to what the record says."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import StepReason

from noctaya_operator.decide.writes import Verb, Write, create_or_adopt, delete_if_ours, owned
from noctaya_operator.facts.copies import has_placed_replica
from noctaya_operator.facts.engine_nodes import engine_resources
from noctaya_operator.facts.facts import Facts
from noctaya_operator.judge.copies.filling import job_of
from noctaya_operator.judge.copies.inventory import Inventory, copied_plan
from noctaya_operator.kube.objects import deleting, key_of
from noctaya_operator.kube.pods import active, finished, template_of
from noctaya_operator.kube.resources import PODS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.copy_record import FIRST, NUMBERS, RECORD, copy_of
from noctaya_operator.plan.frontend import Obsolete
from noctaya_operator.render.copies import render_copy_claim, render_copy_job

_STEP: Final = StepReason.APPLY_CACHE_PVC


def remember(inventory: Inventory) -> Iterator[Write]:
    """Yield the patch of the record, or remove it once only SERVICE-cache is left."""
    facts = inventory.facts
    record = inventory.record
    further = (facts.names.claim_of(number) for number in NUMBERS if number != FIRST)
    is_needed = bool(record.fill or record.failure) or any(ref in facts.objects for ref in further)
    is_needed |= record.mounted != FIRST or copy_of(template_of(facts.deployment)) != FIRST
    if facts.plan.kept_on_one_node and has_placed_replica(facts):
        is_needed = facts.copies is not None  # the affinity between its replicas depends on that
    if FIRST in _unwanted(inventory):
        # Forget it first, because its owner's deletion of that claim can ask for the newest commit.
        kept = {number: copy for number, copy in record.copies.items() if number != FIRST}
        record = replace(record, copies=kept)
    wanted = record if is_needed else None
    if wanted != facts.copies:
        patch = {"metadata": {"annotations": {RECORD: wanted and wanted.text()}}}
        yield Write(Verb.PATCH, facts.names.backend_service, StepReason.APPLY_BACKEND_SERVICE, patch)


def void_jobs(facts: Facts, *, keeps_download: bool) -> Iterator[Write]:
    """Delete the Jobs whose work the next claim lacks. Those that are still needed then run there."""
    named = copied_plan(facts).names
    jobs = [named.spare_job, named.adapter_job]
    if not keeps_download:
        jobs.append(named.prewarm_job)
    return delete_if_ours((Obsolete(ref, _STEP) for ref in jobs), facts.service, facts.objects)


def new_claim(facts: Facts, number: int) -> list[Write]:
    """List the write that creates a further claim. It can't fail a pass."""
    writes = create_or_adopt(render_copy_claim(facts.plan, number), facts, facts.plan)
    return [replace(write, optional=True) for write in writes]


def upkeep(inventory: Inventory) -> list[Write]:
    """List the writes for the unmounted claims and the Job. None of them can fail a pass."""
    writes = (*_claim_writes(inventory), *_released_pods(inventory), *_fill_writes(inventory))
    return [replace(write, optional=True) for write in writes]


def _claim_writes(inventory: Inventory) -> Iterator[Write]:
    facts = inventory.facts
    unwanted = _unwanted(inventory)
    for number in inventory.others:
        if number in unwanted:
            yield Write(Verb.DELETE, facts.names.claim_of(number), _STEP, inventory.claims[number])
        elif not inventory.conflict(number):
            yield from create_or_adopt(render_copy_claim(facts.plan, number), facts, facts.plan)


def _unwanted(inventory: Inventory) -> set[int]:
    """Select the claims to delete. One with weights goes only while the model has others."""
    facts = inventory.facts
    record = inventory.record
    filled = {record.fill.number} if record.fill else set()
    used = set(map(copy_of, (template_of(facts.deployment), *filter(active, facts.engines))))
    idle = [number for number in inventory.others if number not in used | filled]
    unwanted = {number for number in idle if record.copies[number].is_new}

    if inventory.is_complete(record.mounted) and not inventory.conflict(record.mounted):
        cache = facts.plan.service.spec.cache
        if cache.replace_stranded:
            unwanted.update(filter(inventory.stranded, idle))
        if cache.replace and not cache.retain:
            unwanted.update(filter(inventory.conflict, idle))
    elif not serves_without_copies(inventory):
        return unwanted

    excess = len({record.mounted, *inventory.claims, *filled} - unwanted) - inventory.limit
    further = [number for number in idle if number != FIRST and number not in unwanted]
    if filled:  # a complete copy makes way only for a complete one
        further = [number for number in further if not inventory.is_complete(number)]
    return unwanted.union(sorted(further, key=inventory.is_complete)[: max(0, excess)])


def serves_without_copies(inventory: Inventory) -> bool:
    """Tell whether a revision has served whose cache can't have copies."""
    facts = inventory.facts
    has_copies = facts.plan.has_local_claim and facts.plan.prewarm is not None
    has_changed = copy_of(template_of(facts.deployment)) == (facts.names.copy or FIRST)
    serves = facts.backend.ready > 0 and not facts.backend.rolling and not facts.can_roll_back
    return not has_copies and has_changed and serves


def _released_pods(inventory: Inventory) -> Iterator[Write]:
    """Delete the finished Pods that keep a deleted claim. Their Job stays, and vouches for the others."""
    facts = inventory.facts
    for pod in filter(finished, facts.labelled_pods(names.LABEL_LLMSERVICE)):
        number = copy_of(pod)
        claim = facts.objects.get(facts.names.claim_of(number), {})
        if number != inventory.record.mounted and deleting(claim) and not deleting(pod):
            yield Write(Verb.DELETE, ObjectRef(PODS, key_of(pod)), _STEP, pod)


def _fill_writes(inventory: Inventory) -> Iterator[Write]:
    facts = inventory.facts
    fill = inventory.record.fill
    ref = facts.names.copy_job
    if ref in facts.objects:
        if job_of(fill, facts) is None:
            yield from delete_if_ours([Obsolete(ref, _STEP)], facts.service, facts.objects)
        return
    if fill is None or inventory.content is None:
        return
    # The Job waits until the claim is seen to be ours, so that it never writes to somebody else's.
    if fill.number in inventory.claims:
        reserve = engine_resources(inventory.content.plan) if fill.reserves else None
        job = render_copy_job(inventory.content, fill, reserve)
        yield Write(Verb.CREATE, ref, _STEP, owned(job, facts.service))
    elif facts.names.claim_of(fill.number) not in facts.objects:
        yield from new_claim(facts, fill.number)
