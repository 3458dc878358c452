"""Compares the time that the engine takes to read a prompt with the time that its file takes."""

import math
from dataclasses import dataclass, field
from time import monotonic
from typing import Final

from noctaya_api.messages.prompt_cache import SAVE_SECONDS

USUAL_BYTES_A_SECOND: Final = 1e9
SHORTEST_SAMPLE: Final = 1.0
"""Seconds. A shorter transfer says more about the machine's load than about its disk."""
SAMPLE_LIFE: Final = 1800.0
"""Seconds after which a slow disk gets another try."""
SAVING_SHARE: Final = 0.05
"""Of the time, for saves while the model is in use. They block the engine."""


class DiskSpeed:
    """The speed of reading or of writing."""

    def __init__(self) -> None:
        self._speed, self._until = USUAL_BYTES_A_SECOND, -math.inf

    def note(self, size: int, seconds: float) -> None:
        """Learn from a transfer."""
        if seconds >= SHORTEST_SAMPLE and size:
            self._speed, self._until = size / seconds, monotonic() + SAMPLE_LIFE

    def seconds(self, size: int) -> float:
        """Estimate the time for `size` bytes."""
        return size / (self._speed if monotonic() < self._until else USUAL_BYTES_A_SECOND)


@dataclass
class Speeds:
    """What the processes of one model have shown."""

    reading: DiskSpeed = field(default_factory=DiskSpeed)
    writing: DiskSpeed = field(default_factory=DiskSpeed)
    prompt_tokens: int = 0
    prompt_seconds: float = 0.0
    _saves_paid_at: float = -math.inf

    @property
    def token_seconds(self) -> float:
        """The time in which the engine reads a token; 0 if unknown."""
        return self.prompt_seconds / max(self.prompt_tokens, 1)

    @property
    def may_interrupt(self) -> bool:
        """Whether saves in use have kept to their share of the time, give or take one deadline."""
        return (self._saves_paid_at - monotonic()) * SAVING_SHARE < SAVE_SECONDS

    def note_interruption(self, seconds: float) -> None:
        """Count the time of a save for which a request has waited."""
        self._saves_paid_at = max(self._saves_paid_at, monotonic()) + seconds / SAVING_SHARE


def beats_reading(seconds: float, tokens: int, token_seconds: float) -> bool:
    """Tell whether `seconds` at the disk are better than reading `tokens`. In doubt they are."""
    return not token_seconds or seconds < tokens * token_seconds
