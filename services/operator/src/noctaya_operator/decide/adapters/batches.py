"""Chooses the work of the adapters' Job, and enters its results into the record."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.messages.adapters import MAX_MESSAGE, AdapterResult, Cause
from noctaya_core.adapter_verdicts import ANSWERED

from noctaya_operator.decide.weights import MAX_RETRY_DELAY, MIN_RETRY_DELAY
from noctaya_operator.plan.adapter_record import Base, Check, Presence, Setback, Task, Version

_MOST_IN_CACHE: Final = 250
_MOST_WITHOUT_CACHE: Final = 50
"""About as many results fit a termination message. Without a cache, the rest would be downloaded again."""
_MAX_SOURCE_BYTES: Final = 80_000
"""The order is a variable, which Linux limits to 128 KiB."""
_FOR_THE_OWNER: Final = frozenset({Cause.NOT_FOUND, Cause.NOT_AUTHORISED, Cause.BAD_SETTINGS, Cause.NO_SPACE})
"""Causes that last until somebody mends them."""


def due_tasks(
    base: Base, requests: Mapping[str, Task], *, serves: bool, now: datetime, is_asleep: bool = False
) -> Iterator[Task]:
    """Yield what a Job should do now. `serves` says whether a replica has loaded this base with adapters."""
    for version in base.versions:
        if version.presence is Presence.THERE:
            continue
        holds_a_start = version.presence is Presence.UNSURE and not serves
        is_retry = version.setback is not None and not holds_a_start
        if not is_retry or _is_due(version.setback, now, is_asleep=is_asleep):
            yield Task(
                name=version.name,
                source=version.source,
                digest=version.digest,
                commit=version.commit,
                is_retry=is_retry,
            )
    for name, task in requests.items():
        check = base.checks.get(name)
        if check is None or check.request != task.request:
            yield task
        elif _is_due(check.setback, now, is_asleep=is_asleep):
            yield replace(task, is_retry=True)


def first_batch(tasks: Sequence[Task], base: Base) -> tuple[Task, ...]:
    """Choose the tasks of one Job. A claim that can't be mounted stops a Pod, so each gets its own."""

    def kind(task: Task) -> tuple[bool, bool, str]:
        return task.is_retry, bool(task.request), task.source.parsed().claim

    first = min(map(kind, tasks))
    most = _MOST_IN_CACHE if base.cache else _MOST_WITHOUT_CACHE
    chosen: dict[str, Task] = {}
    size = 0
    for task in tasks:
        if len(chosen) == most or size > _MAX_SOURCE_BYTES:
            break
        if kind(task) == first:
            chosen.setdefault(task.name, task)
            size += len(task.name) + len(task.source.model_dump_json())
    return tuple(chosen.values())


def with_result(base: Base, task: Task, result: AdapterResult, *, serves: bool, now: datetime) -> Base:
    """Enter what the agent has found. A failed check leaves the variant's versions as they are."""
    if task.digest:
        return _with_restored(base, task, result, serves=serves, now=now)
    setback = None
    if result.digest:
        new = Version(
            name=task.name,
            digest=result.digest,
            rank=result.rank,
            source=task.source,
            commit=result.commit,
            traits=result.traits,
        )
        # The same files stay proven, but their owner has asked for another try of refused ones.
        if any(each.verdict.has_answered and each.folder == new.folder for each in base.versions):
            new = replace(new, verdict=ANSWERED)
        others = (each for each in base.versions if (each.name, each.digest) != (new.name, new.digest))
        base = replace(base, versions=(new, *others))
    else:
        before = base.checks.get(task.name) if task.is_retry else None
        setback = _setback(result, before.setback if before else None, now)
    return replace(base, checks=base.checks | {task.name: Check(request=task.request, setback=setback)})


def retry_times(base: Base) -> list[datetime]:
    """List when failed attempts are repeated."""
    setbacks = [each.setback for each in base.checks.values()] + [each.setback for each in base.versions]
    return [setback.retry_at for setback in setbacks if setback and setback.retry_at]


def _with_restored(base: Base, task: Task, result: AdapterResult, *, serves: bool, now: datetime) -> Base:
    old = next((each for each in base.versions if (each.name, each.digest) == (task.name, task.digest)), None)
    if old is None:
        return base
    setback = _setback(result, old.setback, now)
    if result.digest == old.digest:
        new = replace(old, presence=Presence.THERE, setback=None)
    elif setback.retry_at is not None:
        # An outage of the source must not take the adapter from a replica that has it.
        new = replace(old, presence=old.presence if serves else Presence.MISSING, setback=setback)
    else:
        # The source no longer has this version, so the variant gets what it has now.
        checks = {name: check for name, check in base.checks.items() if name != task.name}
        return replace(base, checks=checks, versions=tuple(each for each in base.versions if each is not old))
    return replace(base, versions=tuple(new if each is old else each for each in base.versions))


def _setback(result: AdapterResult, before: Setback | None, now: datetime) -> Setback:
    cause = result.cause or Cause.UNAVAILABLE
    earlier = before.tries if before else 0
    pause = timedelta(seconds=min(int(MAX_RETRY_DELAY), int(MIN_RETRY_DELAY) * 2**earlier))
    return Setback(
        message=result.message[:MAX_MESSAGE] or cause.value,
        tries=earlier + 1,
        retry_at=now + pause if cause.may_pass else None,
        awaits_wake=cause in _FOR_THE_OWNER and pause.total_seconds() >= MAX_RETRY_DELAY,
    )


def _is_due(setback: Setback | None, now: datetime, *, is_asleep: bool) -> bool:
    if setback is None or setback.retry_at is None:
        return False
    if setback.awaits_wake and is_asleep:
        return False
    return setback.retry_at <= now
