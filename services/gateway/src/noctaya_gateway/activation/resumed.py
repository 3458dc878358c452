"""What a start costs the conversations that continue after it."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, Final, Protocol

from noctaya_api.gateway_services import ResumedConversations

from noctaya_gateway.bodies.conversation import carries_conversation, read_conversation

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Balancer
    from noctaya_gateway.bodies.body import RequestBody
    from noctaya_gateway.client.request import Request
    from noctaya_gateway.keys.usage import Usage

WATCHED_REQUESTS: Final = 200
"""Only so many bodies are decoded after a start, so that a busy model's requests cost no more CPU time."""
LONG_TOKENS: Final = 1024


class Metered(Protocol):
    """A transaction, as the meter sees it."""

    request: Request
    body: RequestBody
    usage: Usage | None
    forwarded_at: float

    @property
    def prompt_seconds(self) -> float:
        """How long the engine took to read the prompt; 0.0 if unknown."""


class ResumeMeter:
    """Sums the usage of each conversation's first request after a start, if that holds an earlier answer."""

    __slots__ = ("_seen", "_was_cold", "open", "remaining", "total")

    def __init__(self, balancer: Balancer) -> None:
        self.total: ResumedConversations | None = None
        self.remaining = WATCHED_REQUESTS
        """How many more requests `begin` takes."""
        self.open: dict[Metered, bytes] = {}
        """The requests that `end` awaits, each with its conversation's digest."""
        self._seen: set[bytes] = set()
        self._was_cold = False
        balancer.subscribe(ready=self._note_ready, cold=self._note_cold)

    def _note_cold(self) -> None:
        self._was_cold = True

    def _note_ready(self) -> None:
        if self._was_cold:  # a further replica is no start of the model
            self._was_cold = False
            self.total, self.remaining = None, WATCHED_REQUESTS
            self.open.clear()
            self._seen.clear()

    def begin(self, transaction: Metered) -> None:
        """Note a request that is sent to the engine."""
        self.remaining -= 1
        if not carries_conversation(transaction.request):
            return
        conversation = read_conversation(transaction.request, transaction.body)
        if conversation.history and conversation.key not in self._seen:
            self.open[transaction] = conversation.key
        self._seen.add(conversation.key)

    def end(self, transaction: Metered) -> None:
        """Count a request whose usage is settled."""
        if (key := self.open.pop(transaction, None)) is None:
            return
        if (usage := transaction.usage) is None:  # the engine refused it, so a retry has the cost
            self._seen.discard(key)
        elif usage.input >= LONG_TOKENS:
            before = self.total or ResumedConversations()
            reused = min(max(usage.cached, 0), usage.input)
            is_timed = transaction.prompt_seconds > 0
            seconds = transaction.prompt_seconds if is_timed else monotonic() - transaction.forwarded_at
            self.total = ResumedConversations(
                count=before.count + 1,
                read_tokens=before.read_tokens + usage.input - reused,
                reused_tokens=before.reused_tokens + reused,
                seconds=round(before.seconds + seconds, 3),
                includes_answers=before.includes_answers or not is_timed,
            )
