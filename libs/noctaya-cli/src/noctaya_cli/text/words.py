"""Counts and lists of names in words."""

from collections.abc import Sequence


def listed(names: Sequence[str], *, most: int = 5) -> str:
    """Join the first names, and count the others."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")


def counted(count: int, noun: str) -> str:
    """Write a number with its noun."""
    return f"{count} {noun}{'s' if count != 1 else ''}"
