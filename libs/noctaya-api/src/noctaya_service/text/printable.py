"""Untrusted text as one line for a terminal. Every command needs this, so it imports no model."""

from typing import Final

_LONGEST: Final = 500


def printable(text: str) -> str:
    """The text with its control characters written out, and cut if it is huge."""
    shown = "".join(letter if letter.isprintable() else ascii(letter)[1:-1] for letter in text)
    return shown if len(shown) <= _LONGEST else f"{shown[:_LONGEST]}…"
