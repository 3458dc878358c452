"""The failure of an engine's process."""

from dataclasses import dataclass

from noctaya_core.engine.errors import Cause

from noctaya_cli.local.facts.ending import Ending, Exit, describe_ending


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """One process that ended by itself, failed a probe or never became ready."""

    replica: str
    ending: Ending
    said: str = ""
    """Its own error line; empty if it printed nothing."""
    log: str = ""
    """An excerpt of its output."""
    cause: Cause | None = None
    at: float = 0.0
    """Unix time."""
    of_start: bool = False
    """Whether the process never was ready, or ended like the one before it."""

    @property
    def said_why(self) -> bool:
        """Whether its last line is its error. A process that was ended, or has detached, gives none."""
        return bool(self.said) and isinstance(self.ending, Exit) and self.ending.signal is None

    def message(self, reason: str = "") -> str:
        """All of it in a line; `reason` replaces the words for its ending."""
        how = f"{self.replica}: {reason or describe_ending(self.ending)}"
        return f"{how}; it said: {self.said}" if self.said else how
