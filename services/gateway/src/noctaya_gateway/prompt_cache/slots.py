"""Follows which conversation llama-server has in which slot.

The engine chooses the slots. Anthropic's route takes no `id_slot`, so the gateway can only watch `/slots`.
"""

import math
from collections.abc import Sequence
from typing import Final

import msgspec

from noctaya_gateway.prompt_cache.outline import Outline, Prompt

MOST_REMEMBERED: Final = 64


class _NextToken(msgspec.Struct):
    n_decoded: int = 0


class EngineSlot(msgspec.Struct):
    """An item of `/slots`."""

    id: int
    is_processing: bool
    id_task: int = -1
    """The request that runs or ran last. Later requests have higher numbers."""
    next_token: list[_NextToken] | _NextToken = []
    n_prompt_tokens: int | None = None
    """All tokens in the slot. Build 9222 omits them, and 1.0.0 resets `n_decoded` after an answer."""


class Cached(Prompt):
    """A conversation in the engine's memory."""

    answer_tokens: float = math.inf
    """The tokens that follow the prompt in its slot; infinite if unknown."""
    slot: EngineSlot | None = None
    """The slot as it was after the conversation's last turn; None until it is found."""
    is_displaced: bool = False
    """Whether it has moved to the host cache, from where it can't be saved."""

    def may_have(self, tokens: int) -> bool:
        """Tell whether a slot with so many tokens can hold this conversation."""
        return self.tokens <= tokens <= self.tokens + self.answer_tokens

    def may_be_in(self, slot: EngineSlot) -> bool:
        """Tell whether a slot is idle, and its numbers fit this conversation's last turn."""
        if slot.is_processing:
            return False
        if slot.n_prompt_tokens is not None:
            return self.may_have(slot.n_prompt_tokens)
        choices = slot.next_token if isinstance(slot.next_token, list) else [slot.next_token]
        return any(choice.n_decoded == self.answer_tokens for choice in choices)


class SlotMap:
    """The long conversations of one process, the most recent last."""

    def __init__(self, host_tokens: int) -> None:
        self.conversations: list[Cached] = []
        self._host_tokens = host_tokens

    def in_slots(self) -> list[Cached]:
        """List the conversations that can be saved, the most recent first."""
        return [each for each in reversed(self.conversations) if not each.is_displaced]

    def in_slot(self, slot: EngineSlot) -> Cached | None:
        """Find the conversation that `slot` holds."""
        return next((each for each in self.in_slots() if each.slot and each.slot.id == slot.id), None)

    def common_tokens(self, outline: Outline) -> int:
        """Estimate the tokens of a prompt that the engine has."""
        return max((each.common_tokens(outline) for each in self.conversations), default=0)

    def add(self, conversation: Cached) -> None:
        """Note a conversation's latest turn in place of the earlier ones."""
        others = [each for each in self.conversations if not each.is_continued_by(conversation.outline)]
        self.conversations = [*others[-MOST_REMEMBERED:], conversation]

    def forget(self, conversation: Cached | None) -> None:
        """Note that the engine has lost a conversation."""
        self.conversations = [each for each in self.conversations if each is not conversation]

    def update(self, slots: Sequence[EngineSlot]) -> None:
        """Note which conversations have lost their slot, and which of those the host cache still holds."""
        tasks = {slot.id: slot.id_task for slot in slots}
        room = self._host_tokens
        for each in reversed(self.conversations):
            if each.slot and tasks.get(each.slot.id) != each.slot.id_task:
                each.is_displaced = True
            if each.is_displaced:
                room -= each.tokens
                if room < 0:
                    self.forget(each)

    def locate(self, conversation: Cached, slots: Sequence[EngineSlot]) -> None:
        """Find the slot of a turn that has just ended."""
        free = [slot for slot in slots if self.in_slot(slot) is None]
        if not free:
            conversation.is_displaced = True
            return
        found = max(free, key=lambda slot: (conversation.may_be_in(slot), slot.id_task))
        for each in self.conversations:
            # The engine overwrites a slot without a copy if the next prompt keeps half of it.
            was_there = each.slot and each.slot.id == found.id
            if was_there and 2 * each.common_tokens(conversation.outline) >= each.tokens:
                self.forget(each)
        conversation.slot = found

    def relocate(self, conversation: Cached, wrong: EngineSlot, slots: Sequence[EngineSlot]) -> None:
        """Guess again after a save has found no known conversation. `locate` prefers later requests."""
        earlier = [slot for slot in slots if 0 <= slot.id_task < wrong.id_task and self.in_slot(slot) is None]
        conversation.slot = max(earlier, key=lambda slot: slot.id_task, default=wrong)
        conversation.is_displaced = not earlier

    def choose_for_restore(self, slots: Sequence[EngineSlot], *, share_context: bool) -> EngineSlot | None:
        """Choose the idle slot that is needed least, or in a shared context the slot that frees the most."""

        def recency(slot: EngineSlot) -> tuple[int, int]:
            held = self.in_slot(slot)
            return (-1 if held is None else self.conversations.index(held), slot.id_task)

        idle = sorted((slot for slot in slots if not slot.is_processing), key=recency, reverse=share_context)
        return idle[0] if idle else None
