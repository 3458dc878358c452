"""Lets a client's burst of streams into the engine as fast as the engine reads their prompts. Pure.

Sent at once, the prompts would delay other clients' first tokens, and the answers would all end together and
cause the next burst. Once they are spread out they stay so, and the client needs no further pacing.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from dataclasses import dataclass, field
from typing import Any, Final

from noctaya_gateway.line.clients import Client, ClientId
from noctaya_gateway.line.fairness import AHEAD_SECONDS, SPARED_PART

PACED_SECONDS: Final = 5.0
"""How long a burst is paced at most."""
SLOW_SECONDS: Final = 1.0
"""A first token that takes longer ends the pacing: the engine may be idle, as while it compiles a grammar.
In this time the gateway also learns whether the burst has filled vLLM's cache."""


@dataclass(slots=True)
class _Burst:
    began_at: float
    is_paced: bool = True
    first_tokens: deque[float] = field(default_factory=deque)


class Bursts:
    """The latest burst of each client. A client is paced for one `SPARED_PART` of its time at most."""

    __slots__ = ("_latest",)

    def __init__(self) -> None:
        self._latest: OrderedDict[ClientId, _Burst] = OrderedDict()

    def holds(self, client: Client[Any], *, least: float, now: float) -> bool:
        """Tell whether a client's next request must wait. `least` of its streams may always be starting."""
        if len(client.starting) < least:
            return False
        latest = self._latest
        while latest and now - next(iter(latest.values())).began_at >= PACED_SECONDS * SPARED_PART:
            latest.popitem(last=False)
        burst = latest.setdefault(client.id, _Burst(now))
        oldest = next(iter(client.starting.values()))
        if now - burst.began_at >= PACED_SECONDS or now - oldest >= SLOW_SECONDS:
            burst.is_paced = False
        while burst.first_tokens and now - burst.first_tokens[0] > AHEAD_SECONDS:
            burst.first_tokens.popleft()
        return burst.is_paced and len(client.starting) > len(burst.first_tokens)

    def note_first_token(self, client_id: ClientId, now: float) -> None:
        """Count a prompt that the engine has read."""
        if (burst := self._latest.get(client_id)) and now - burst.began_at < PACED_SECONDS:
            burst.first_tokens.append(now)
