"""The room in each pool during one decision, and what each contender uses and needs of that room."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum

from noctaya_core.turns.facts import Contender, Option, Place, Replica


class Availability(IntEnum):
    """How soon room can be used."""

    NOW = 0
    STOPPING = 1
    """Once replicas that terminate are gone."""
    DRAINING = 2
    """Once answers have ended, and their replicas are gone."""


class Pools:
    """Unreserved room by availability. A pool without a capacity is as large as what `replicas` use."""

    def __init__(self, capacity: Mapping[Place, int], replicas: Iterable[Replica]) -> None:
        self._capacity = capacity
        self._room: list[Counter[Place]] = [Counter(capacity), Counter(), Counter()]
        self._released: Counter[Place] = Counter()
        for replica in replicas:
            self._room[Availability.NOW].subtract(
                {place: amount for place, amount in replica.uses.items() if place in capacity}
            )

    def copy(self) -> Pools:
        """Pools that later reservations don't change."""
        pools = Pools(self._capacity, ())
        pools._room, pools._released = [room.copy() for room in self._room], self._released
        return pools

    def add(self, replica: Replica, availability: Availability) -> None:
        """Count the room of a replica that is going to stop."""
        self._room[availability].update(replica.uses)

    def release(self, place: Place, amount: int) -> None:
        """Record room that a turn has just freed. It counts as free even in an option's `short_of` pool."""
        self._released[place] += amount
        if place not in self._capacity:
            self._room[Availability.NOW][place] += amount

    def lacking(self, option: Option, availability: Availability) -> dict[Place, int]:
        """What an option needs beyond the room that is there by then; empty if it fits."""
        lacking = {}
        for place, need in option.needs.items():
            room = self._free(option, place)
            for later in self._room[1 : availability + 1]:
                room += later[place]
            if need > 0 and room < need:
                lacking[place] = need - room
        return lacking

    def reserve(self, option: Option, availability: Availability) -> None:
        """Take an option's needs, from the latest room first, so that others can use the earlier."""
        for place, need in option.needs.items():
            left = need
            for room in self._room[availability:0:-1]:
                taken = min(left, room[place])
                room[place] -= taken
                left -= taken
            self._room[Availability.NOW][place] -= left

    def _free(self, option: Option, place: Place) -> int:
        free = self._room[Availability.NOW][place]
        if place != option.short_of:
            return free
        return max(0, min(free, option.needs[place] - 1 + self._released[place]))


def spelled_out(contenders: Sequence[Contender]) -> list[Contender]:
    """The contenders, each with `replicas`, and each waiting one with `options`."""
    placed = [each if each.replicas is not None else _with_replicas(each) for each in contenders]
    if all(each.options is not None or each.waiting_since is None for each in placed):
        return placed
    nodes: defaultdict[str, set[str]] = defaultdict(set)
    for contender in placed:
        for resource, node in (place for replica in contender.replicas or () for place in replica.uses):
            nodes[resource].add(node)
        if contender.turn is not None:
            nodes[contender.turn.resource].add(contender.turn.node)
    shared: dict[tuple[object, ...], Sequence[Option]] = {}

    def with_options(contender: Contender) -> Contender:
        if contender.options is not None or contender.waiting_since is None:
            return contender
        resource, request = contender.resource, (contender.resource, contender.amount, contender.nodes)
        if request not in shared:
            suitable = nodes[resource] if contender.nodes is None else nodes[resource] & contender.nodes
            shared[request] = [
                Option(node=node, needs={(resource, node): contender.amount}, short_of=(resource, node))
                for node in sorted(suitable)
            ]
        return replace(contender, options=shared[request])

    return [with_options(contender) for contender in placed]


def _with_replicas(contender: Contender) -> Contender:
    """`holds` doesn't tell replicas apart, so the service counts as one that stops as a whole."""
    replicas = [
        Replica(
            name="",
            node=min(amounts),
            uses={(contender.resource, node): amount for node, amount in amounts.items()},
            gone_by=gone_by,
        )
        for amounts, gone_by in ((contender.holds, None), (contender.frees, contender.frees_until))
        if amounts
    ]
    return replace(contender, replicas=replicas)
