"""The state that one decision hands to the next."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from noctaya_api.turn_limits import BACKOFF_MEMORY, RETRY_GAP

from noctaya_core.turns.facts import Backoff, Contender, Decision, Place, Turn, Wait
from noctaya_core.turns.rules import decide


class History:
    """Calls `decide`, and fills in each contender's `turn`, `wait`, `backoff` and `gone_since`."""

    def __init__(self) -> None:
        self.turns: dict[str, Turn] = {}
        """By the service that yields."""
        self.waits: dict[str, Wait] = {}
        self.backoffs: dict[str, Backoff] = {}
        """Kept while a service is no contender too: its next request must not cost another turn."""
        self._gone_since: dict[str, float] = {}
        self._lapsed: dict[str, tuple[Wait, float]] = {}
        """Waits whose clients have left, and until when a retry takes them up again."""

    def decide(self, contenders: Iterable[Contender], now: float, capacity: Mapping[Place, int]) -> Decision:
        """The next decision. Every service in `turns` must be among the contenders while it exists."""
        self._lapsed = {name: lapsed for name, lapsed in self._lapsed.items() if now < lapsed[1]}
        facts = [self._with_history(contender, now) for contender in contenders]
        decision = decide(facts, now, capacity=capacity)
        for each in facts:
            if each.replicas or each.waiting_since is not None:
                self._lapsed.pop(each.name, None)
            elif each.name in self.waits:
                self._lapsed[each.name] = replace(self.waits[each.name], room_since=None), now + RETRY_GAP
        self.turns = {turn.giver: turn for turn in decision.turns}
        self.waits = {wait.name: wait for wait in decision.waits}
        self._gone_since = {each.name: each.gone_since for each in facts if each.gone_since is not None}
        absent = self.backoffs.keys() - {contender.name for contender in facts}
        kept = {
            name: self.backoffs[name] for name in absent if now < self.backoffs[name].until + BACKOFF_MEMORY
        }
        self.backoffs = kept | dict(decision.backoffs)
        return decision

    def _with_history(self, contender: Contender, now: float) -> Contender:
        name = contender.name
        turn, wait, backoff = self.turns.get(name), self.waits.get(name), self.backoffs.get(name)
        if wait is None and name in self._lapsed:
            wait = self._lapsed[name][0]
        if wait is not None and contender.waiting_since is not None:
            contender = replace(contender, waiting_since=min(contender.waiting_since, wait.since))
        if turn is None and wait is None and backoff is None:
            return contender
        gone = turn is not None and not any(turn.stops(replica) for replica in contender.replicas or ())
        gone_since = self._gone_since.get(name, now) if gone else None
        return replace(contender, turn=turn, wait=wait, backoff=backoff, gone_since=gone_since)
