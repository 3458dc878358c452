"""Why no service yields to a waiting one: the reason, for whom it waits, and until when."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from noctaya_api._shared.turns import limits
from noctaya_api.turns._cover import covers
from noctaya_api.turns._order import waiting_since
from noctaya_api.turns._victims import Holder, Holders, Lack
from noctaya_api.turns.facts import Contender, Obstacle, Wait


@dataclass(frozen=True)
class Finding:
    """An obstacle, the services behind it, and when it is expected to end."""

    obstacle: Obstacle
    blockers: tuple[str, ...] = ()
    until: float | None = None


def lasting_obstacle(preemptor: Contender, lacks: Sequence[Lack], holders: Holders) -> Finding | None:
    """What would keep a service out even if it waited alone and for ever. `lacks` ignore reservations."""
    kept: Finding | None = None
    for lack in lacks:
        others = [each for name, each in holders.of(lack[1]).items() if name != preemptor.name]
        if covers([replica.uses for each in others for replica in each.candidates(lack, preemptor)], lack[1]):
            return None
        if kept is None and covers([replica.uses for each in others for replica in each.replicas], lack[1]):
            names = (each.service.name for each in others if each.spare(preemptor) < len(each.replicas))
            kept = Finding(Obstacle.KEPT, tuple(sorted(names)))
    return kept or Finding(Obstacle.TOO_FEW)


def protection(preemptor: Contender, blockers: Collection[Holder], now: float) -> Finding:
    """The obstacle of holders whose time is not up."""
    until = max(_expected_yield(holder, preemptor, now) for holder in blockers)
    names = tuple(sorted(holder.service.name for holder in blockers))
    return Finding(Obstacle.PROTECTED, names, until if until < math.inf else None)


def with_stalls(waits: Iterable[Wait], contenders: Mapping[str, Contender]) -> tuple[Wait, ...]:
    """The waits, in the order of the queue, each with the stalled services that delay it."""
    found: dict[str, Wait] = {}
    for wait in waits:
        others = () if wait.obstacle is Obstacle.KEPT else wait.givers or wait.blockers
        stalled = {name for name in others if name in contenders and contenders[name].stalled}
        stalled.update(name for ahead in others if ahead in found for name in found[ahead].stalled)
        found[wait.name] = replace(wait, stalled=tuple(sorted(stalled))) if stalled else wait
    return tuple(found.values())


def has_failed(contender: Contender, now: float) -> bool:
    """Whether a service's record of failures still counts: it has not been placed since, nor is it old."""
    placed = contender.waiting_since is None and any(
        each.gone_by is None for each in contender.replicas or ()
    )
    return (
        contender.backoff is not None and not placed and now < contender.backoff.until + limits.BACKOFF_MEMORY
    )


def _expected_yield(holder: Holder, preemptor: Contender, now: float) -> float:
    """A holder that starts is protected up to its start limit, but is expected to be ready long before."""
    service, latest = holder.service, holder.yields_at(preemptor)
    if service.serving_since is not None:
        return latest
    return min(latest, max(now + service.min_run, waiting_since(preemptor) + preemptor.max_wait))
