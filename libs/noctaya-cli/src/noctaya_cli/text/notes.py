"""What a plan tells the user, as data, so that no caller has to look into a sentence."""

from dataclasses import dataclass
from enum import StrEnum


class Level(StrEnum):
    """The kind of a note."""

    CHOICE = "choice"
    """A value that was chosen. It is shown under its code, such as `context`."""
    NOTE = "note"
    WARNING = "warning"
    """Why a model may fail or be slow."""


@dataclass(frozen=True, slots=True)
class Note:
    """One line for the user. `code` names its subject for programs."""

    level: Level
    code: str
    text: str

    def __str__(self) -> str:
        label = self.code if self.level is Level.CHOICE else self.level
        return self.text if self.level is Level.NOTE else f"{label}: {self.text}"


def note(code: str, text: str) -> Note:
    """Make a plain note."""
    return Note(Level.NOTE, code, text)


def warning(code: str, text: str) -> Note:
    """Make a warning."""
    return Note(Level.WARNING, code, text)
