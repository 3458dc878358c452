"""The tokens of one answer, and the sums of one key name at one service."""

from __future__ import annotations

from typing import Final, NamedTuple


class Usage(NamedTuple):
    """The tokens of one request: those that the engine reported, and an estimate of those that it did not."""

    input: int
    """All tokens of the prompt, cached or not."""
    output: int
    complete: bool = True
    """False if the final numbers never came; `input` and `output` are then what was reported before."""
    estimated_input: int = 0
    estimated_output: int = 0
    cached: int = 0
    """The part of `input` that the engine reused from its prompt cache; 0 if it doesn't say."""
    prompt_seconds: float = 0.0
    """How long the engine took to read the rest, by its own clock; 0.0 if it doesn't say."""

    @property
    def reported(self) -> bool:
        """Whether the engine gave any numbers."""
        return self.complete or bool(self.input or self.output)

    @property
    def total(self) -> int:
        """All tokens, reported or estimated."""
        return self.input + self.output + self.estimated_input + self.estimated_output


NO_USAGE: Final = Usage(0, 0, complete=False)
"""Of an answer that should have had usage: it was cut, its client left, or the engine gave none."""


class Tally:
    """The sums of ended requests. A service without keys has one, which is the permit of all its requests."""

    __slots__ = (
        "busy_wait_seconds", "busy_waited", "estimated_input", "estimated_output", "input",
        "longest_unsaved_wait", "longest_wait", "output", "requests", "wait_seconds", "waited",
        "without_usage",
    )  # fmt: skip

    lines: tuple[bytes, ...] = ()
    """See Permit."""
    limits_tokens = False
    """See Permit."""

    def __init__(self) -> None:
        self.requests = self.input = self.output = self.without_usage = self.waited = self.busy_waited = 0
        self.estimated_input = self.estimated_output = 0
        self.wait_seconds = self.busy_wait_seconds = self.longest_wait = self.longest_unsaved_wait = 0.0

    def release(
        self,
        usage: Usage | None = None,
        waited: float = -1.0,
        line_wait: float = -1.0,
        tally: Tally | None = None,
    ) -> None:
        """Count a request that has ended.

        Args:
            usage: None where none is expected: an error, or a path without tokens.
            waited: the seconds that it waited for a start; negative without such a wait.
            line_wait: the same for room at a busy model.
            tally: counts the request instead, because a fallback has answered.
        """
        if tally is not None:
            tally.release(usage, waited, line_wait)
            return
        self.requests += 1
        if usage is not None:
            self.input += usage[0]
            self.output += usage[1]
            if not usage[2]:
                self.without_usage += 1
                self.estimated_input += usage.estimated_input
                self.estimated_output += usage.estimated_output
        if line_wait >= 0.0:
            self.busy_wait_seconds += line_wait
            if waited < 0.0:
                self.busy_waited += 1
            waited = max(waited, 0.0) + line_wait
        if waited >= 0.0:
            self.waited += 1
            self.wait_seconds += waited
            self.longest_wait = max(self.longest_wait, waited)
            self.longest_unsaved_wait = max(self.longest_unsaved_wait, waited)
