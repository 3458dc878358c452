"""The rules for the copies of a cache, which hold all through a story, and their exceptions."""

from __future__ import annotations

from collections.abc import Iterator

from world.outside import Weights
from world.search.manifests import changed, field, has_copies
from world.search.record import LAG, RECOVERY, SETTLING, Broken, Record, Stall

NEW_COPY = SETTLING + Weights.download_seconds
"""The seconds for a minute's wait, the Jobs of a copy, and its download."""
OTHER_COPY = 2 * LAG
_OF_NODES = {"cordon", "drain", "occupy", "sell_out", "lose_node", "remove_node", "break_gpu"}

Findings = Iterator[tuple[str, float, str, object]]
"""A rule, the moment at which it was broken, the service, and the evidence."""


def copies_serve_the_model(record: Record) -> Iterator[Broken]:
    for rule in (free_gpus_are_used, only_complete_copies_are_mounted, the_last_copy_stays):
        for title, moment, name, evidence in rule(record):
            yield Broken(title, record.step_at(moment), name, str(evidence))


# The rules


def free_gpus_are_used(record: Record) -> Findings:
    """19. A model with copies doesn't stay down beside a GPU that it could use."""
    for stall in record.stalls:
        waits = [
            min(each.ended_at, stall.ended_at) - max(each.sent_at, stall.began_at)
            for each in record.requests
            if each.name == stall.name
        ]
        seconds = max(waits, default=0)
        if seconds <= (OTHER_COPY if stall.has_copy_there else NEW_COPY):
            continue
        if not (copies_need_consent(record, stall) or another_fault_is_in_the_way(record, stall)):
            evidence = f"{seconds:.0f} s, {'with' if stall.has_copy_there else 'without'} a copy there"
            yield "19. a model stays down beside a free GPU", stall.began_at, stall.name, evidence


def only_complete_copies_are_mounted(record: Record) -> Findings:
    """20. Another copy has the same commit and adapters, and is mounted while no replica has a node."""
    for name, at, former, new, running in record.switches:
        if cache_was_made_anew(record, name, at):
            continue
        variants = record.statuses(name, at, at)[-1].get("variants", ())
        adapters = {f"{each['name']}-{each['digest']}" for each in variants if "digest" in each}
        # A lost or emptied claim has nothing to compare with. Rule 8 judges the commit then.
        same = new.weights & former.weights if former.weights else new.weights
        is_complete = same and adapters <= new.adapters
        if not (is_complete or damage_is_unseen(record, name, at)):
            yield "20. an incomplete copy is mounted", at, name, f"{new} after {former}"
        if running:
            yield "20. the claim changes under a replica", at, name, running


def the_last_copy_stays(record: Record) -> Findings:
    """21. The last complete copy is never deleted."""
    for name, at, lost, kept in record.deletions:
        source = field(record.in_force(at, at)[-1][name], "model.source.uri")
        needed = {each for each in lost.weights if each[0] == source}
        is_last = needed and not any(needed <= each.weights for each in kept)
        if is_last and not cache_was_made_anew(record, name, at):
            yield "21. the last complete copy is deleted", at, name, lost


# The exceptions


def copies_need_consent(record: Record, stall: Stall) -> bool:
    """You have not set `cache.maxCopies`, and each copy costs a disk."""
    return not all(has_copies(each[stall.name]) for each in record.in_force(stall.began_at, stall.ended_at))


def another_fault_is_in_the_way(record: Record, stall: Stall) -> bool:
    """The source, the API server or the operator itself was away too."""
    harmless = _OF_NODES | {"push"} | ({"outage"} if stall.has_copy_there else set())
    return any(each.step[0] not in harmless for each in record.faults_in(stall.began_at, stall.ended_at))


def damage_is_unseen(record: Record, name: str, at: float) -> bool:
    """Somebody has deleted files, which only a Pod that mounts the copy can notice."""
    damage = [each.step[2] for each in record.faults_in(0, at) if each.step[:2] == ("damage", name)]
    return any(how != "patch" and not how.endswith("kernels") for how in damage)


def cache_was_made_anew(record: Record, name: str, at: float) -> bool:
    """You asked for another kind of claim, and allowed the old one to be replaced."""
    services = [changed(each[name], {"cache.maxCopies": None}) for each in record.in_force(at - RECOVERY, at)]
    return any(field(each, "cache") != field(services[0], "cache") for each in services)
