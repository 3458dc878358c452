"""One decision: waiting services are served in their order, from free room first and then by turns.

Nothing is remembered here. The caller passes each service's turn, wait and backoff to the next decision.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile
from typing import Final

from noctaya_api import turn_limits as limits

from noctaya_core.turns._pools import Availability, Pools, spelled_out
from noctaya_core.turns._victims import (
    Choice,
    Finding,
    Holder,
    Holders,
    Lack,
    Prospect,
    has_failed,
    lasting_obstacle,
    max_wait,
    protection,
    queue,
    turn_for,
    waiting_since,
    with_stalls,
)
from noctaya_core.turns.facts import Backoff, Contender, Decision, Obstacle, Option, Place, Turn, Wait

SETTLE: Final = 0.3
"""Seconds before a turn for a service whose room is not known exactly: it may be about to be placed."""
PATIENCE: Final = 10.0
"""Seconds that a replica may take to be placed in free room before that is reported as an obstacle."""
HANDOVER: Final = 30.0
"""Seconds for which free room is reserved for a waiting service. If it isn't placed by then, it backs off."""
REST: Final = 30.0
"""Seconds after a handover in which the last request of the service that yielded must not start it."""
CONFIRM: Final = 3.0
"""The same for a service that is reported busy, which may be old news for this long."""


def decide(
    contenders: Iterable[Contender], now: float, *, capacity: Mapping[Place, int] | None = None
) -> Decision:
    """Which replicas stop for which waiting services.

    `capacity` is how much of each pool the contenders can have together. A pool that it lacks is as large as
    what they use of it.
    """
    described = spelled_out(sorted(contenders, key=lambda contender: contender.name))
    return _Round(described, now, capacity or {}).decide()


@dataclass(frozen=True)
class _Reservation:
    option: Option
    availability: Availability


class _Round:
    """The state of one decision."""

    def __init__(self, contenders: Sequence[Contender], now: float, capacity: Mapping[Place, int]) -> None:
        self._contenders = {contender.name: contender for contender in contenders}
        self._now = now
        self._alarms: list[float] = []
        self._turns: dict[str, Turn] = {}
        self._waits: dict[str, Wait] = {}
        self._reservations: dict[str, _Reservation] = {}
        self._backoffs = {
            each.name: each.backoff for each in contenders if each.backoff and has_failed(each, now)
        }
        self._pools = Pools(capacity, (replica for each in contenders for replica in each.replicas or ()))
        holders = [holder for each in contenders if (holder := self._holder(each)).replicas]
        self._holders = Holders(holders)
        self._newest_first = sorted((each.service for each in holders), key=lambda each: -each.held_since)
        self._tenants = {holder.service.tenant for holder in holders}
        for contender in contenders:
            self._count_handover(contender)
        self._unreserved = self._pools.copy()
        self._full: set[int] = set()
        """The ids of the lists of options of which none has room."""
        self._findings: dict[tuple[object, ...], Finding] = {}
        """Cached obstacle by resource request, reused for equal requests later in the queue."""
        self._awaited: set[str] = set()
        """Holders that are kept for an overdue service, until it can take all that it needs at once."""
        self._reserved: set[Place] = set()
        self._last_in_queue: dict[str, Wait] = {}
        """By resource: the last wait so far that will get a turn."""

    def decide(self) -> Decision:
        waiting = [
            each
            for each in self._contenders.values()
            if each.waiting_since is not None and not (each.turn is not None and each.turn.drain)
        ]
        overtaken = {each.name for each in waiting if self._overtaken(each)}
        overdue = {each.name for each in waiting if self._reached(waiting_since(each) + each.max_wait)}
        for preemptor in queue(waiting, promoted=overtaken & overdue):
            if (wait := self._serve(preemptor)) is not None:
                self._record(preemptor, replace(wait, overtaken=preemptor.name in overtaken))
        self._serve_from_warm()
        for contender in self._contenders.values():
            if contender.name not in self._turns and (turn := self._continued(contender)) is not None:
                self._turns[contender.name] = turn
        for since in (*(each.since for each in self._turns.values()), *map(waiting_since, waiting)):
            self._alarms.append(self._now + limits.RENEW_SECONDS - (self._now - since) % limits.RENEW_SECONDS)
        return Decision(
            turns=tuple(turn for _, turn in sorted(self._turns.items())),
            waits=with_stalls(self._waits.values(), self._contenders),
            deferred=self._deferred(),
            backoffs=self._backoffs,
            look_again=min((time for time in self._alarms if self._now < time < math.inf), default=None),
        )

    def _reached(self, time: float) -> bool:
        """Whether a time has come. If not, the decision is made again then."""
        self._alarms.append(time)
        return time <= self._now

    def _holder(self, contender: Contender) -> Holder:
        """Count the room of a service's replicas that stop, and return the others."""
        turn, live = contender.turn, []
        for replica in contender.replicas or ():
            if replica.gone_by is not None:
                if not self._reached(replica.gone_by):
                    self._pools.add(replica, Availability.STOPPING)
            elif turn is None or turn.stopped_at is None or not turn.drain or not turn.stops(replica):
                live.append(replica)
            elif self._reached(turn.stopped_at + limits.VICTIM_TIMEOUT):
                self._back_off(turn.taker, avoid={contender.name})
                live.append(replica)
            else:
                self._pools.add(replica, Availability.STOPPING)
                self._turns[contender.name] = turn
        return Holder(contender, live)

    def _count_handover(self, victim: Contender) -> None:
        """Count what a turn has freed as free, unless another service has been placed there since."""
        turn, gone_since = victim.turn, victim.gone_since
        if turn is None or gone_since is None or not turn.drain or self._reached(gone_since + HANDOVER):
            return
        place = turn.resource, turn.node
        # Kubernetes gives times in whole seconds.
        if all(
            each.service.held_since < math.floor(gone_since) for each in self._holders.of([place]).values()
        ):
            self._pools.release(place, turn.amount)

    def _back_off(self, name: str, *, avoid: Iterable[str] = ()) -> None:
        backoff = self._backoffs.get(name, Backoff(failures=0, until=self._now))
        if backoff.until <= self._now:
            delay = limits.BACKOFFS[min(backoff.failures, len(limits.BACKOFFS) - 1)]
            backoff = replace(backoff, failures=backoff.failures + 1, until=self._now + delay)
        self._backoffs[name] = replace(backoff, avoid=backoff.avoid.union(avoid))

    def _overtaken(self, preemptor: Contender) -> bool:
        """Whether a higher priority or another tenant has been placed while a request waited."""
        since = waiting_since(preemptor)
        later = takewhile(lambda holder: holder.held_since > since, self._newest_first)
        return preemptor.asked and (
            (preemptor.wait is not None and preemptor.wait.overtaken)
            or any(
                holder.resource == preemptor.resource
                and (holder.tenant != preemptor.tenant or holder.priority > preemptor.priority)
                for holder in later
            )
        )

    def _serve(self, preemptor: Contender) -> Wait | None:
        """Reserve room for a service, with turns if need be; None while it may be about to be placed."""
        name, options, before = preemptor.name, preemptor.options or (), preemptor.wait
        wait = Wait(name=name, since=waiting_since(preemptor))
        if any(option.short_of for option in options[:1]) and not self._reached(wait.since + SETTLE):
            return None
        room_since = None if before is None else before.room_since
        if room_since is not None and self._reached(room_since + HANDOVER):
            self._back_off(name)
        reservation, backoff = self._room_for(preemptor), self._backoffs.get(name)
        free = reservation is not None and reservation.availability is Availability.NOW
        if backoff is not None and not self._reached(backoff.until):
            return replace(
                wait, obstacle=Obstacle.UNPLACED if free else Obstacle.BACKOFF, until=backoff.until
            )
        if reservation is None:
            found = self._victims_for(preemptor)
            if isinstance(found, Finding):
                return replace(wait, obstacle=found.obstacle, blockers=found.blockers, until=found.until)
            wait = replace(wait, until=self._begin_turns(preemptor, found))
            reservation = _Reservation(found.option, Availability.DRAINING)
        elif free:
            room_since = self._now if room_since is None else room_since
            stuck = backoff is not None or self._reached(room_since + PATIENCE)
            wait = replace(wait, room_since=room_since, obstacle=Obstacle.UNPLACED if stuck else None)
        self._reserve(name, reservation)
        givers = {giver for giver, turn in self._turns.items() if turn.taker == name}
        givers |= {giver for giver in (before.givers if before else ()) if self._is_handing_over(giver)}
        until = wait.until or self._now
        return replace(wait, node=reservation.option.node, givers=tuple(sorted(givers)), until=until)

    def _serve_from_warm(self) -> None:
        """Make room for replicas outside the queue, where stopping warm services is known to be enough."""
        everyone = self._contenders.values()
        takers = {each.turn.taker for each in everyone if each.turn and each.turn.drain}
        others = (each for each in everyone if each.takes_warm and each.waiting_since is None)
        for taker in sorted(others, key=lambda each: each.name not in takers):
            options = [option for option in taker.options or () if not option.short_of]
            backoff = self._backoffs.get(taker.name)
            # If it is not placed in room that is free, more room won't help.
            stuck = not all(self._unreserved.lacking(option, Availability.NOW) for option in options)
            if (stuck and taker.name not in takers) or (backoff and not self._reached(backoff.until)):
                continue
            if (reservation := self._room_for(taker)) is not None:
                self._reserve(taker.name, reservation)
                continue
            lacks = [(option, self._pools.lacking(option, Availability.DRAINING)) for option in options]
            holders = self._holders.of({place for _, lacking in lacks for place in lacking})
            taken = self._turns.keys() | self._awaited
            warm = [each for name, each in holders.items() if each.service.warm and name not in taken]
            if (choice := self._holders.fewest(taker, lacks, warm, self._now)) is not None:
                self._begin_turns(taker, choice)
                self._reserve(taker.name, _Reservation(choice.option, Availability.DRAINING))

    def _reserve(self, name: str, reservation: _Reservation) -> None:
        self._pools.reserve(reservation.option, reservation.availability)
        self._reserved.update(reservation.option.needs)
        self._reservations[name] = reservation

    def _record(self, preemptor: Contender, wait: Wait) -> None:
        """Keep a wait. Its estimate changes only when it is off by much, since each change is written."""
        before = preemptor.wait
        if before and before.until and wait.until and before.obstacle == wait.obstacle:
            least, share = limits.ESTIMATE_TOLERANCE
            if abs(wait.until - before.until) <= max(least, share * (wait.until - self._now)):
                wait = replace(wait, until=before.until)
        self._waits[wait.name] = wait
        if wait.obstacle in {None, Obstacle.PROTECTED, Obstacle.TAKEN}:
            self._last_in_queue[preemptor.resource] = wait

    def _room_for(self, preemptor: Contender) -> _Reservation | None:
        """The option that has room soonest without another turn; among equals, the same as before."""
        options, node = preemptor.options or (), preemptor.wait.node if preemptor.wait else ""
        if id(options) in self._full:
            return None
        fitting = [option for option in options if not self._pools.lacking(option, Availability.DRAINING)]
        for availability in Availability:
            if found := [option for option in fitting if not self._pools.lacking(option, availability)]:
                return _Reservation(
                    next((each for each in found if each.node == node), found[0]), availability
                )
        self._full.add(id(options))
        return None

    def _victims_for(self, preemptor: Contender) -> Choice | Finding:
        options, since, now = preemptor.options or (), waiting_since(preemptor), self._now
        overdue = [self._reached(since + max_wait(preemptor, foreign=foreign)) for foreign in (False, True)]
        tenant = (preemptor.tenant, preemptor.priority) if preemptor.tenant in self._tenants else None
        own = preemptor.name if preemptor.replicas else None
        request = id(options), tenant, preemptor.asked, own, *overdue
        if (known := self._findings.get(request)) is not None:
            return known if known.obstacle in {Obstacle.TOO_FEW, Obstacle.KEPT} else self._queued(preemptor)
        lacks = [(option, self._pools.lacking(option, Availability.DRAINING)) for option in options]
        holders = self._holders.of({place for _, lacking in lacks for place in lacking})
        taken = self._turns.keys() | self._awaited
        able = [each for name, each in holders.items() if name not in taken and each.spare(preemptor)]
        due = [holder for holder in able if self._reached(holder.yields_at(preemptor))]
        if (choice := self._borrowed_room(preemptor, lacks, able)) is not None:
            return choice
        avoid = self._backoffs[preemptor.name].avoid if preemptor.name in self._backoffs else ()
        for some in ([holder for holder in due if holder.service.name not in avoid] if avoid else (), due):
            if some and (choice := self._holders.fewest(preemptor, lacks, some, now)) is not None:
                return choice
        if (prospect := self._holders.soonest(preemptor, lacks, able)) is not None:
            self._keep_for(preemptor, prospect)
            finding = protection(preemptor, prospect.blockers, now)
        else:
            alone = [(option, self._unreserved.lacking(option, Availability.STOPPING)) for option in options]
            finding = lasting_obstacle(preemptor, alone, self._holders) or self._queued(preemptor)
        self._findings[request] = finding
        return finding

    def _borrowed_room(
        self, preemptor: Contender, lacks: Sequence[Lack], able: Sequence[Holder]
    ) -> Choice | None:
        """Choose replicas that only borrow their room. If they drain for too long, idle services yield."""
        borrowers = [
            replace(holder, only_borrowed=True)
            for holder in able
            if holder.service.borrowed and holder.service.priority <= preemptor.priority
        ]
        if not borrowers:
            return None
        if self._reached(waiting_since(preemptor) + preemptor.max_wait):
            idle = [holder for holder in able if self._reached(holder.idle_at(preemptor))]
            if (choice := self._holders.fewest(preemptor, lacks, idle, self._now)) is not None:
                return choice
        return Holders(borrowers).fewest(preemptor, lacks, borrowers, self._now)

    def _keep_for(self, preemptor: Contender, prospect: Prospect) -> None:
        """Keep holders and free room from later services, or smaller ones would take them one by one."""
        foreign = any(holder.service.tenant != preemptor.tenant for holder in prospect.blockers)
        overdue = self._now >= waiting_since(preemptor) + max_wait(preemptor, foreign=foreign)
        if overdue and self._reached(prospect.due - limits.RESERVE_AHEAD):
            option, lacking = prospect.lack
            there = {place: max(0, need - lacking.get(place, 0)) for place, need in option.needs.items()}
            self._pools.reserve(replace(option, needs=there), Availability.DRAINING)
            self._reserved.update(there)
            self._awaited.update(holder.service.name for holder in prospect.blockers)

    def _queued(self, preemptor: Contender) -> Finding:
        """The obstacle of a service behind another, which will then serve for its `min_run`."""
        ahead = self._last_in_queue.get(preemptor.resource)
        if ahead is None:
            return Finding(Obstacle.TAKEN)
        run = min(self._contenders[ahead.name].min_run, limits.FOREIGN_MAX_PROTECTION)
        share = run / max(1, len(preemptor.options or ()))
        return Finding(Obstacle.TAKEN, (ahead.name,), max(self._now, ahead.until or self._now) + share)

    def _begin_turns(self, preemptor: Contender, choice: Choice) -> float:
        """Drain the chosen replicas, and stop them once all have drained. Returns when that is expected."""
        turns = [turn_for(*victim, preemptor, choice.option, self._now) for victim in choice.victims]
        self._alarms += [turn.deadline for turn in turns]
        draining = [turn for turn in turns if not self._has_drained(turn)]
        for turn in turns:
            self._turns[turn.giver] = turn if draining else replace(turn, stopped_at=self._now)
        for replica in (replica for _, replicas in choice.victims for replica in replicas):
            self._pools.add(replica, Availability.DRAINING)
        self._full.clear()
        # Nobody knows how long an answer takes. One that has run for a while is taken to run as long again.
        ends = (
            min(each.deadline, 2 * self._now - each.since + limits.ANSWER_ESTIMATE)
            for each in draining
            if each.busy
        )
        return max(ends, default=self._now)

    def _has_drained(self, turn: Turn) -> bool:
        victim = self._contenders[turn.giver]
        confirmed = victim.drained and victim.turn is not None and victim.turn.since == turn.since
        return confirmed or self._reached(turn.deadline + limits.DRAIN_MARGIN)

    def _is_handing_over(self, name: str) -> bool:
        """Whether the replicas of a service's turn are terminating, or have just gone."""
        victim = self._contenders.get(name)
        if victim is None or (turn := victim.turn) is None or not turn.drain:
            return False
        left = [replica for replica in victim.replicas or () if turn.stops(replica)]
        if left:
            return all(replica.gone_by is not None and self._now < replica.gone_by for replica in left)
        return victim.gone_since is not None and not self._reached(victim.gone_since + HANDOVER)

    def _continued(self, victim: Contender) -> Turn | None:
        """The turn of a service whose replicas have stopped: the handover, and then the rest."""
        turn, replicas = victim.turn, victim.replicas or ()
        if turn is None:
            return None
        if self._is_handing_over(victim.name):
            takers = [
                name
                for name, reserved in self._reservations.items()
                if reserved.availability <= Availability.STOPPING
                and (name == turn.taker or reserved.option.node == turn.node)
                # Another workload's Pod has no resource, and never inherits a turn that was not made for it.
                and (name == turn.taker or self._contenders[name].resource == turn.resource)
            ]
            if takers:
                return turn if turn.taker in takers else replace(turn, taker=takers[0])
        if any(replica.gone_by is None for replica in replicas):
            return self._lapsed(victim, turn)
        rest = replace(turn, drain=False, busy=False, since=self._now) if turn.drain else turn
        if victim.waiting_since is not None:
            # It was left out of the queue while it drained, and joins it in the next decision.
            self._alarms.append(math.nextafter(self._now, math.inf))
            return None
        if victim.gone_since is None:
            return rest if any(self._now < (replica.gone_by or 0.0) for replica in replicas) else None
        seconds = CONFIRM if victim.idle_since is None else REST
        return None if self._reached(max(victim.gone_since, rest.since) + seconds) else rest

    def _lapsed(self, victim: Contender, turn: Turn) -> Turn | None:
        """A long drain goes on for a while without its client. Each retry would else restart its limit."""
        taker, lapsed_at = self._contenders.get(turn.taker), turn.lapsed_at or self._now
        left = taker is not None and taker.waiting_since is None and not taker.replicas
        draining = turn.drain and turn.stopped_at is None and not (victim.drained or victim.pinned)
        if not (left and draining and turn.since + limits.RETRY_GAP <= lapsed_at):
            return None
        return None if self._reached(lapsed_at + limits.RETRY_GAP) else replace(turn, lapsed_at=lapsed_at)

    def _deferred(self) -> frozenset[str]:
        """The services whose unplaced replicas a scheduler could put into room that is reserved."""
        soon = {
            name for name, each in self._reservations.items() if each.availability <= Availability.STOPPING
        }
        reserved = self._reserved
        competes: dict[int, bool] = {}
        deferred = set()
        for name, contender in self._contenders.items() if reserved else ():
            if name in soon or not (contender.pending or name in self._waits):
                continue
            options = contender.options or ()
            if id(options) not in competes:
                # Only what it lacks counts: all replicas of a node share its pools of Pods and memory.
                lacks = [self._pools.lacking(option, Availability.NOW) for option in options]
                competes[id(options)] = all(lacks) and any(
                    not reserved.isdisjoint(lacking)
                    and not self._unreserved.lacking(option, Availability.STOPPING)
                    for option, lacking in zip(options, lacks, strict=True)
                )
            if competes[id(options)]:
                deferred.add(name)
        return frozenset(deferred)
