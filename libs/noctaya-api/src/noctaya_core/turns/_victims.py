"""Which replicas may stop for a waiting service, in which order and from when on, or why none does."""

from __future__ import annotations

import heapq
import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Final

from noctaya_api import turn_limits as limits

from noctaya_core.turns.facts import Contender, Obstacle, Option, Place, Replica, Turn, Wait

Lack = tuple[Option, Mapping[Place, int]]
"""An option, and what it needs beyond the room there is."""
MAX_STEPS: Final = 2000
"""Bounds the search. With one lacking pool it never backtracks; with several it can be exponential."""
ON_CPUS: Final = "memory"
"""The `Contender.resource` of a service on a cluster's CPUs."""

Amounts = Mapping[Place, int]


@dataclass(frozen=True)
class Holder:
    """A service with the replicas that are not stopping."""

    service: Contender
    replicas: Sequence[Replica]
    only_borrowed: bool = False
    """Whether only the replicas in borrowed room are on offer."""

    def spare(self, preemptor: Contender) -> int:
        """How many replicas it would ever yield to this service."""
        service = self.service
        if service.name == preemptor.name:
            return 0
        if self.only_borrowed or (service.pinned and not service.warm):
            return service.borrowed
        if service.warm or (service.tenant == preemptor.tenant and service.priority < preemptor.priority):
            return len(self.replicas)
        return 0 if service.always_on else max(0, len(self.replicas) - service.minimum)

    def idle_at(self, preemptor: Contender) -> float:
        """When it will have been idle for long enough to yield; infinite while it has a request."""
        service = self.service
        if service.idle_since is None:
            return math.inf
        if service.warm:
            return service.idle_since
        started = service.idle_since if service.serving_since is None else service.serving_since
        start = min(started - service.held_since - service.device_wait, service.start_limit)
        seconds = limits.idle_seconds(service.yield_after_idle, start=start)
        if service.tenant != preemptor.tenant:
            seconds = min(seconds, limits.FOREIGN_MAX_PROTECTION)
        return service.idle_since + seconds

    def overdue_at(self, preemptor: Contender) -> float:
        """When it yields although it is in use."""
        service, foreign = self.service, self.service.tenant != preemptor.tenant
        # A minimum would have to give the room back to a higher priority at once.
        outranks = not foreign and not preemptor.asked and service.priority > preemptor.priority
        # Only a higher priority justifies an idle accelerator, and cut answers, for a model on CPUs.
        outranked = not foreign and service.priority < preemptor.priority
        dearer = preemptor.resource == ON_CPUS and service.resource != ON_CPUS and not outranked
        if outranks or dearer or not service.drains:
            return math.inf
        if foreign and (
            service.min_run > limits.FOREIGN_MAX_PROTECTION or service.start_limit > limits.FOREIGN_MAX_START
        ):
            service = replace(
                service,
                min_run=min(service.min_run, limits.FOREIGN_MAX_PROTECTION),
                start_limit=min(service.start_limit, limits.FOREIGN_MAX_START),
            )
        return max(service.protected_until, waiting_since(preemptor) + max_wait(preemptor, foreign=foreign))

    def yields_at(self, preemptor: Contender) -> float:
        """When it yields, if nothing changes."""
        return min(self.idle_at(preemptor), self.overdue_at(preemptor))

    def candidates(self, lack: Lack, preemptor: Contender) -> list[Replica]:
        """The replicas that it could stop for an option, those that it would stop first in front."""
        option, lacking = lack
        helpful = sorted(
            (replica for replica in self.replicas if not lacking.keys().isdisjoint(replica.uses)),
            key=lambda each: (
                each.ready,
                each.node != option.node,
                not self.drains(each),
                each.cost,
                each.name,
            ),
        )
        unready, spare = sum(not replica.ready for replica in self.replicas), self.spare(preemptor)
        ready = [replica for replica in helpful if replica.ready]
        return helpful[: len(helpful) - len(ready)][:spare] + ready[: max(0, spare - unready)]

    def drains(self, replica: Replica) -> bool:
        """Tell whether a turn has already picked this replica, and keeps others."""
        turn = self.service.turn
        return turn is not None and turn.drain and replica.name in turn.replicas

    def stopped_with(self, chosen: Sequence[Replica]) -> list[Replica]:
        """The replicas that stop if these do: Kubernetes removes no ready one before all that are not."""
        if not any(replica.ready for replica in chosen):
            return list(chosen)
        return [replica for replica in self.replicas if replica in chosen or not replica.ready]


def max_wait(preemptor: Contender, *, foreign: bool) -> float:
    """How long a service waits before one in use yields to it."""
    return max(preemptor.max_wait, limits.FOREIGN_MIN_WAIT) if foreign else preemptor.max_wait


@dataclass(frozen=True)
class Choice:
    """The replicas that stop so that a waiting one fits `option`."""

    option: Option
    victims: Sequence[tuple[Holder, Sequence[Replica]]]


@dataclass(frozen=True)
class Prospect:
    """An option that will have room once its `blockers` can all yield, which is at the time `due`."""

    lack: Lack
    blockers: Sequence[Holder]
    due: float


class Holders:
    """All services that hold room, by the pools that they use."""

    def __init__(self, holders: Iterable[Holder]) -> None:
        self._by_place: defaultdict[Place, dict[str, Holder]] = defaultdict(dict)
        for holder in holders:
            for replica in holder.replicas:
                for place in replica.uses:
                    self._by_place[place][holder.service.name] = holder

    def of(self, places: Iterable[Place]) -> dict[str, Holder]:
        """Those that use any of these pools, by name."""
        found: dict[str, Holder] = {}
        for place in places:
            found |= self._by_place.get(place, {})
        return found

    def fewest(
        self, preemptor: Contender, lacks: Sequence[Lack], able: Sequence[Holder], now: float
    ) -> Choice | None:
        """The option for which the fewest replicas of `able` stop; among equals, those missed least."""
        ordered = victims_in_order(
            [(each.service, now < each.idle_at(preemptor), len(each.replicas) > 1) for each in able]
        )
        rank = {service.name: position for position, service in enumerate(ordered)}
        best: tuple[tuple[int, list[int], list[tuple[bool, int]]], Choice] | None = None
        for lack in lacks:
            found = self.of(lack[1])
            holders = [found[name] for name in sorted(found.keys() & rank.keys(), key=rank.__getitem__)]
            choice = _choose(preemptor, lack, holders) if holders else None
            if choice is None:
                continue
            ranks = [rank[holder.service.name] for holder, replicas in choice.victims for _ in replicas]
            losses = [
                (not holder.drains(each), each.cost) for holder, some in choice.victims for each in some
            ]
            cost = len(ranks), sorted(ranks, reverse=True), losses
            if best is None or cost < best[0]:
                best = cost, choice
        return None if best is None else best[1]

    def soonest(self, preemptor: Contender, lacks: Sequence[Lack], able: Sequence[Holder]) -> Prospect | None:
        """The option for which enough of `able` can yield first; None if they never hold enough."""
        times = {holder.service.name: holder.yields_at(preemptor) for holder in able}
        best: Prospect | None = None
        for lack in lacks:
            found = self.of(lack[1])
            taken: list[Holder] = []
            uses: list[Mapping[Place, int]] = []
            for name in sorted(found.keys() & times.keys(), key=lambda name: (times[name], name)):
                if not (candidates := found[name].candidates(lack, preemptor)):
                    continue
                taken.append(found[name])
                uses += [replica.uses for replica in candidates]
                if covers(uses, lack[1]):
                    if best is None or times[name] < best.due:
                        best = Prospect(lack, taken, times[name])
                    break
        return best


def turn_for(
    holder: Holder, replicas: Sequence[Replica], preemptor: Contender, option: Option, now: float
) -> Turn:
    """The turn in which these replicas drain. One that is going on for them keeps its beginning."""
    victim, keeps = holder.service, len(holder.replicas) - len(replicas)
    names = tuple(replica.name for replica in replicas) if keeps else ()
    before = victim.turn
    same = before is not None and before.drain and before.stopped_at is None and before.replicas == names
    since = before.since if before is not None and same else now
    timeout = victim.yield_timeout
    if victim.tenant != preemptor.tenant:
        timeout = min(timeout, limits.YIELD_TIMEOUT)
    # Callers that describe a service by `holds` stop it at once.
    deadline = math.inf if victim.holds else since + timeout
    return Turn(
        giver=victim.name,
        taker=preemptor.name,
        resource=victim.resource,
        node=option.node,
        amount=sum(replica.uses.get((victim.resource, option.node), 0) for replica in replicas),
        since=since,
        drain=True,
        busy=now < holder.idle_at(preemptor),
        replicas=names,
        keeps=keeps,
        deadline=deadline,
        expired=deadline <= now,
    )


def _choose(preemptor: Contender, lack: Lack, holders: Sequence[Holder]) -> Choice | None:
    offered = [(holder, replica) for holder in holders for replica in holder.candidates(lack, preemptor)]
    indexes = smallest_cover([replica.uses for _, replica in offered], lack[1])
    if indexes is None:
        return None
    chosen = [offered[index] for index in indexes]
    victims = [(holder, [replica for owner, replica in chosen if owner is holder]) for holder in holders]
    return Choice(lack[0], [(holder, holder.stopped_with(some)) for holder, some in victims if some])


def waiting_since(contender: Contender) -> float:
    """Since when a waiting service has waited."""
    assert contender.waiting_since is not None, f"{contender.name} does not wait"
    return contender.waiting_since


def queue(waiting: Iterable[Contender], *, promoted: Collection[str]) -> list[Contender]:
    """First come, first served; but a service stands behind all of its tenant with a higher priority,
    unless it is `promoted`."""
    groups: defaultdict[tuple[str, str], list[Contender]] = defaultdict(list)
    for contender in waiting:
        groups[contender.tenant, contender.resource].append(contender)
    positions = []
    for group in groups.values():
        behind = -math.inf
        by_priority = groupby(sorted(group, key=lambda each: -each.priority), lambda each: each.priority)
        for level, (_, equals) in enumerate(by_priority):
            latest = behind
            for contender in equals:
                since = waiting_since(contender)
                latest = max(latest, since)
                position = (since, 0) if contender.name in promoted else (max(since, behind), level)
                positions.append(((*position, since, contender.name), contender))
            behind = latest
    return [contender for _, contender in sorted(positions, key=lambda entry: entry[0])]


def victims_in_order(holders: Sequence[tuple[Contender, bool, bool]]) -> list[Contender]:
    """The order in which services yield, each given with whether it is in use and has several replicas.

    Idle ones come first; then those that already drain, those only kept warm, those with several replicas,
    and those idle or serving for longest. Within a tenant's positions, its lowest priority comes first.
    """

    def kind(entry: tuple[Contender, bool, bool]) -> tuple[bool, bool, bool]:
        holder, busy, _ = entry
        return busy, holder.turn is None or not holder.turn.drain, not holder.warm

    def position(entry: tuple[Contender, bool, bool]) -> tuple[object, ...]:
        holder, busy, several = entry
        since = holder.held_since if busy or holder.idle_since is None else holder.idle_since
        return kind(entry), not several, since, holder.name

    ordered = sorted(holders, key=position)
    groups: defaultdict[tuple[object, ...], list[Contender]] = defaultdict(list)
    for entry in ordered:
        groups[entry[0].tenant, kind(entry)].append(entry[0])
    lowest_first = {key: iter(sorted(group, key=lambda each: each.priority)) for key, group in groups.items()}
    return [next(lowest_first[entry[0].tenant, kind(entry)]) for entry in ordered]


def covers(uses: Sequence[Amounts], lacking: Amounts) -> bool:
    """Whether these uses together are at least what is lacking."""
    return all(sum(each.get(place, 0) for each in uses) >= amount for place, amount in lacking.items())


def smallest_cover(uses: Sequence[Amounts], lacking: Amounts) -> list[int] | None:
    """The indexes of the fewest `uses` that cover `lacking`, the earliest among equals; None if all don't.

    After `MAX_STEPS`, a set from which none can be left out.
    """
    if not covers(uses, lacking):
        return None
    steps = 0

    def search(first: int, size: int, left: Amounts) -> list[int] | None:
        nonlocal steps
        if not left:
            return []
        for index in range(first, len(uses)):
            steps += 1
            if steps > MAX_STEPS or not _could_cover(uses[index:], size, left):
                break
            rest = search(index + 1, size - 1, _minus(left, uses[index]))
            if rest is not None:
                return [index, *rest]
        return None

    for size in range(len(uses) + 1):
        if (found := search(0, size, lacking)) is not None:
            return found
    return _without_spare(uses, lacking)


def _could_cover(uses: Sequence[Amounts], size: int, lacking: Amounts) -> bool:
    return all(
        sum(heapq.nlargest(size, (each.get(place, 0) for each in uses))) >= amount
        for place, amount in lacking.items()
    )


def _minus(lacking: Amounts, freed: Amounts) -> Amounts:
    left = {place: amount - freed.get(place, 0) for place, amount in lacking.items()}
    return {place: amount for place, amount in left.items() if amount > 0}


def _without_spare(uses: Sequence[Amounts], lacking: Amounts) -> list[int]:
    chosen = list(range(len(uses)))
    for spared in reversed(range(len(uses))):
        if covers([uses[index] for index in chosen if index != spared], lacking):
            chosen.remove(spared)
    return chosen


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
