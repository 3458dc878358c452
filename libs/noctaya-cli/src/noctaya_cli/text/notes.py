"""What a plan tells the user, as data, so that no caller has to look into a sentence."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from noctaya_api.names import GROUP

SHORTAGE: Final = "shortage"
"""The code of the note that memory left a model with one context or a small prompt cache."""
DRY_RUN_ONLY: Final = "dry-run-only"
"""The code of a note that holds for most manifests, so that a run does not repeat it at each start."""
SHORTAGE_ANNOTATION: Final = f"{GROUP}/memory-shortage"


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


def shortage_annotation(notes: Iterable[Note]) -> dict[str, str]:
    """Make the annotation from which `explain` repeats a plan's note on a shortage, if it has that note."""
    text = next((each.text for each in notes if each.code == SHORTAGE), "")
    return {SHORTAGE_ANNOTATION: text} if text else {}


def warning(code: str, text: str) -> Note:
    """Make a warning."""
    return Note(Level.WARNING, code, text)
