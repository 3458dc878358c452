"""Decides which versions are in use, which may have been lost, and when the others may be deleted."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from noctaya_operator.judge.adapters import missed_folders_at
from noctaya_operator.kube.objects import Object, created_at
from noctaya_operator.plan.adapter_record import Base, Launch, Presence, Version
from noctaya_operator.plan.adapters import result_with, versions_by_name

TABLE_DELAY: Final = timedelta(minutes=2)
"""For so long a gateway may still send a retired folder's name, also to a new replica."""
_BETWEEN_SEARCHES: Final = timedelta(minutes=2)
"""Replicas that fail for a cause that no Job mends must not be stopped again and again."""


def with_losses(base: Base, volume: str, replicas: Sequence[Object], now: datetime) -> Base:
    """Doubt all folders if the cache is another one, or a replica has missed one."""
    misses = list(filter(None, (missed_folders_at(pod, base, now) for pod in replicas)))
    if base.missed_at is not None:
        misses = [time for time in misses if time > base.missed_at + _BETWEEN_SEARCHES]
    if volume == base.volume and not misses:
        return base
    return replace(
        base,
        volume=volume,
        missed_at=max(misses, default=None),
        versions=tuple(map(_doubted, base.versions)),
        # These checks may have failed for the same loss.
        checks={
            name: each for name, each in base.checks.items() if not (each.setback and each.setback.retry_at)
        },
    )


def without_unused(base: Base, wanted: Collection[str], launches: Sequence[Launch], now: datetime) -> Base:
    """Keep the folders that an engine names, and of each `wanted` variant the newest for each engine.

    The versions that the engine's verdicts ask for stay too.
    """
    needed = {folder for own in versions_by_name(base).values() for folder in result_with(own).kept}
    kept = []
    covered: dict[str, set[str]] = {}
    for version in base.versions:
        is_named = any(version.folder in launch.adapters.folders for launch in launches)
        if version.is_withdrawn or version.name not in wanted:
            kept += [replace(version, is_withdrawn=True)] if is_named else []
            continue
        users = {launch.id for launch in launches if launch.applies(version) and not version.verdict.refusal}
        served = covered.setdefault(version.name, set())
        if is_named or version.folder in needed or users - served:
            kept.append(version)
        served |= users
    if base.cache and len(kept) < len(base.versions):
        base = replace(base, retired_at=now)
    checks = {name: check for name, check in base.checks.items() if name in wanted}
    return replace(base, checks=checks, versions=tuple(kept))


def deletion_time(base: Base, replicas: Sequence[Object], now: datetime) -> datetime | None:
    """Find when the retired folders may go; None while one of the base's replicas may know them.

    vLLM ends when it has to read an adapter again whose folder is gone.
    """
    if base.retired_at is None:
        return None
    unknown_from = base.retired_at + TABLE_DELAY
    return None if any(created_at(pod, now) <= unknown_from for pod in replicas) else unknown_from


def _doubted(version: Version) -> Version:
    return replace(version, presence=Presence.UNSURE) if version.presence is Presence.THERE else version
