"""Chooses the copy of its cache at which a service starts, from the free room and the turns."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from functools import cached_property
from typing import NamedTuple

from noctaya_core.turns import Contender, Decision, Obstacle, Option, Place, Wait

from noctaya_operator.facts.contenders import Observed
from noctaya_operator.kube.objects import key_of
from noctaya_operator.room.accounts import ClusterRoom


class CopyChoice(NamedTuple):
    """The fields of `TurnOrders` that concern copies."""

    claim: str = ""
    free_nodes: tuple[str, ...] = ()
    turn_nodes: tuple[str, ...] = ()
    shut_out: bool = False


class CopyChooser:
    """Chooses for each service of one decision."""

    def __init__(self, room: ClusterRoom, contenders: Iterable[Contender], decision: Decision) -> None:
        self._room = room
        self._contenders = contenders
        self._reserved = {wait.node for wait in decision.waits}

    def choose(self, service: Observed, wait: Wait | None) -> CopyChoice:
        """Follow the room that is reserved for a service. If it takes no turn, look for free room."""
        room = self._room
        pod = service.unplaced
        if pod is None or service.live or key_of(pod) not in room.alternatives:
            return CopyChoice()
        alternatives = room.alternatives[key_of(pod)]
        if room.refusal(pod) or alternatives.anywhere.obstacle:
            return CopyChoice()  # it would wait at any node
        claim_at: dict[str, str] = {}
        for claim, request in alternatives.by_claim.items():
            for option in room.nodes.fit(request).options:
                claim_at.setdefault(option.node, claim)
        reserved = claim_at.get(wait.node, "") if wait else ""
        if free := self._free_nodes(room.options(pod)):
            return CopyChoice(reserved or claim_at[free[0]])
        if wait is not None and wait.room_since is not None:
            return CopyChoice(reserved)
        elsewhere = self._free_nodes(room.nodes.fit(alternatives.anywhere).options)
        gets_no_turn = not service.policy.scaling.turns or (
            wait is not None and wait.obstacle in {Obstacle.TOO_FEW, Obstacle.KEPT}
        )
        shut_out = gets_no_turn or not claim_at
        could_take_turn = shut_out and service.policy.scaling.turns
        options = room.nodes.fit(alternatives.anywhere).options if could_take_turn else ()
        turn_nodes = {option.node for option in options if self._can_be_freed(option)}
        return CopyChoice(
            reserved,
            free_nodes=tuple(node for node in elsewhere if node in room.nodes.loads),
            turn_nodes=tuple(sorted(turn_nodes - claim_at.keys())),
            shut_out=shut_out,
        )

    def _free_nodes(self, options: Iterable[Option]) -> list[str]:
        return list(dict.fromkeys(option.node for option in options if self._is_free(option)))

    def _is_free(self, option: Option) -> bool:
        if option.short_of or option.node in self._reserved:
            return False
        return all(need <= self._unused[place] for place, need in option.needs.items())

    def _can_be_freed(self, option: Option) -> bool:
        return all(need <= self._unkept[place] for place, need in option.needs.items())

    @cached_property
    def _unused(self) -> Counter[Place]:
        return self._left_by(self._contenders)

    @cached_property
    def _unkept(self) -> Counter[Place]:
        kept = (each for each in self._contenders if each.pinned or each.minimum or each.always_on)
        return self._left_by(each for each in kept if not each.warm)

    def _left_by(self, contenders: Iterable[Contender]) -> Counter[Place]:
        unused = Counter(self._room.capacity)
        for contender in contenders:
            for replica in contender.replicas or ():
                unused.subtract(replica.uses)
        return unused
