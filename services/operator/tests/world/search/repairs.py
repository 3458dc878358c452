"""The rules for repairs, which hold all through a story, and their exceptions with the reason for a user."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from noctaya_api import names

from world.journal import Start, Work
from world.search.manifests import SERVICES, field, has_policy
from world.search.record import RECOVERY, SETTLING, Broken, Record, Request, template_of

MOST_MOVES = 2
"""To another node, and back if that is no better."""

Findings = Iterator[tuple[str, float, object]]
"""A rule, the moment at which it was broken, and the evidence."""


def repairs_do_no_harm(record: Record) -> Iterator[Broken]:
    rules = (
        same_weights_return,
        nothing_loops,
        others_serve_on,
        peoples_files_stay,
        healthy_wakes_are_plain,
        healthy_engines_stay,
    )
    for name in record.replicas:
        for rule in rules:
            for title, moment, evidence in rule(record, name):
                yield Broken(title, record.step_at(moment), name, str(evidence))


# The rules


def same_weights_return(record: Record, name: str) -> Findings:
    """8. Under a policy, lost weights come back at the commit that served."""
    answering = {each.answer.pod for each in record.requests}
    served = None
    for start in record.starts_of(name):
        if start.file is None:
            continue
        if served and start.file.weights.commit != served.file.weights.commit:
            exceptions = (owner_asked_for_the_newest, engine_chooses_the_commit, commit_is_gone)
            if not any(applies(record, served, start) for applies in exceptions):
                yield "8. another commit replaces the one that served", start.at, start.pod.name
            served = None
        if start.has_loaded and start.pod in answering:
            served = start


def nothing_loops(record: Record, name: str) -> Findings:
    """9. Without a new cause, no weights come twice, and a failing model doesn't wander over the nodes."""
    for first, second in pairwise(_own(record.journal.downloads, name)):
        is_repeated = (first.disk, first.source) == (second.disk, second.source)
        if is_repeated and record.is_quiet(first.pod.placed_at, second.at):
            yield "9. the same weights are downloaded again", second.at, second.pod.name
    moves = [after.at for before, after in pairwise(record.starts_of(name)) if _is_vain_move(before, after)]
    for since, until in zip(moves, moves[MOST_MOVES:], strict=False):
        is_asked_again = any(since < each.sent_at < until for each in record.requests)
        if record.is_quiet(since, until) and not is_asked_again:
            yield "9. a failing model wanders over the nodes", until, f"{len(moves)} moves"


def others_serve_on(record: Record, name: str) -> Findings:
    """10. A repair stops no replica that serves, with or without a policy, unless another is ready."""
    answering = {each.answer.pod for each in record.requests if each.name == name}
    for stop in record.stops:
        if stop.pod not in answering or stop.ready or not (stop.was_ready and stop.is_wanted):
            continue
        since = stop.pod.placed_at - RECOVERY
        faults = record.faults_in(since, stop.at)
        if len(record.in_force(since, stop.at)) > 1 or any(each.strikes(name) for each in faults):
            continue
        if any(each.step[0] in {"damage", "break_gpu"} for each in faults):
            yield "10. a repair stops a serving replica", stop.at, stop.pod.name


def peoples_files_stay(record: Record, name: str) -> Findings:
    """11. A volume that is a source is never written to, and what a person put into a cache is kept."""
    for visit in record.visits:
        if visit.name != name:
            continue
        if visit.changed_sources and not volume_is_a_cache_too(record):
            yield "11. a source's volume is written to", visit.at, visit.changed_sources
        patched_at, count = visit.patched
        if len(visit.patches) < count and not cache_was_replaced(record, name, patched_at, visit.at):
            yield "11. a file that a person wrote is deleted", visit.at, visit.patches


def healthy_wakes_are_plain(record: Record, name: str) -> Findings:
    """12. A wake from a whole cache asks no hub, and hashes no weights."""
    work = _own([*record.journal.lookups, *record.journal.hashes], name)
    for before, start in pairwise(record.starts_of(name)):
        request = next((each for each in record.requests if each.answer.pod is start.pod), None)
        if request is None or not _is_healthy_wake(record, before, start, request):
            continue
        for each in work:
            if request.sent_at <= each.at <= request.ended_at and not fills_another_copy(each, start):
                yield "12. a healthy wake asks the hub, or hashes weights", each.at, each.pod.name


def healthy_engines_stay(record: Record, name: str) -> Findings:
    """10. Only an engine with a defect is replaced."""
    replaced = {each.get("repair", {}).get("replaced", {}).get("pod") for each in record.statuses(name)}
    for stop in record.stops:
        if stop.pod.name in replaced and stop.pod not in record.defective:
            yield "10. a healthy engine is replaced", stop.at, stop.pod.name


# The exceptions


def owner_asked_for_the_newest(record: Record, served: Start, start: Start) -> bool:
    """You have no policy, named other weights or another cache, or deleted the Job that fetched them."""
    name = start.pod.labels[names.LABEL_LLMSERVICE]
    if not all(has_policy(each[name]) for each in record.in_force(served.at, start.at)):
        return True
    if start.file.source != served.file.source:
        return True
    return _is_fetched_anew(record, name, served.at - RECOVERY, start.at)


def engine_chooses_the_commit(record: Record, served: Start, start: Start) -> bool:
    """You let the engine download a branch itself, and the status has warned you of that."""
    name = start.pod.labels[names.LABEL_LLMSERVICE]
    updates = [each.get("update", {}) for each in record.statuses(name, start.at, start.at)]
    return start.downloads_itself and any("newest commit" in each.get("limitation", "") for each in updates)


def fills_another_copy(work: Work, start: Start) -> bool:
    """You set `cache.maxCopies`, and another node gets the weights for the next time."""
    job = names.copy_job_name(start.pod.labels[names.LABEL_LLMSERVICE])
    return work.pod.name.startswith(job) and work.pod.node is not start.pod.node


def commit_is_gone(record: Record, served: Start, start: Start) -> bool:
    """The source no longer has it. A bucket keeps no former content."""
    is_dropped = any(each.step[0] == "drop_commits" for each in record.faults_in(0, start.at))
    return is_dropped or served.file.source.startswith("s3://")


def volume_is_a_cache_too(record: Record) -> bool:
    """You named it in `cache.claimName`."""
    services = [each.get(name, {}) for _, each in record.versions for name in SERVICES]
    return any(field(each, "cache.claimName") for each in services)


def cache_was_replaced(record: Record, name: str, since: float, until: float) -> bool:
    """You asked for a new download, and that makes the folder what the source has."""
    return _is_fetched_anew(record, name, since - RECOVERY, until)


def _is_fetched_anew(record: Record, name: str, since: float, until: float) -> bool:
    if any(each.step == ("lose", "Job", name) for each in record.faults_in(since, until)):
        return True
    first, *later = (each[name] for each in record.in_force(since, until))
    return any(field(each, path) != field(first, path) for each in later for path in ("model", "cache"))


def _is_vain_move(before: Start, after: Start) -> bool:
    if before.has_loaded or after.has_loaded or before.pod.node is after.pod.node:
        return False
    return before.pod.has_ended and abs(after.pod.placed_at - before.pod.ended_at) < SETTLING


def _is_healthy_wake(record: Record, before: Start, start: Start, request: Request) -> bool:
    if not (before.has_loaded and request.found_it_asleep):
        return False
    is_as_before = before.disk is start.disk and template_of(before.pod) == template_of(start.pod)
    return is_as_before and record.is_quiet(before.at, request.ended_at)


def _own(work: list[Work], name: str) -> list[Work]:
    return [each for each in work if each.pod.labels.get(names.LABEL_LLMSERVICE) == name]
