"""How a running stub behaves, and what `POST /control` changes of it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from .settings import SettingError, seconds, whole_number


@dataclass(kw_only=True, slots=True)
class Behaviour:
    """A test in the same process sets these; over HTTP `token_delay` is `tokenDelay`, text such as `50ms`."""

    healthy: bool | None = None
    """What `/health` says; None leaves it to the startup delay."""
    health_delay: float = 0.0
    """Seconds until `/health` answers."""
    token_delay: float = 0.0
    """Seconds before each token."""
    token_count: int = 16
    token_size: int = 0
    """Characters that each token has at least."""
    fail_status: int = 0
    """Status of every completion; 0 for none."""
    cut_after: int = 0
    """Break the connection off after so many tokens of an answer; 0 for never."""

    def change(self, wanted: Mapping[str, Any]) -> None:
        """Change what is named, all of it or nothing. Raises SettingError."""
        if unknown := sorted(wanted.keys() - _FIELDS.keys()):
            raise SettingError(f"{unknown[0]} is not known; known are {', '.join(sorted(_FIELDS))}")
        values = {field: read(key, wanted[key]) for key, (field, read) in _FIELDS.items() if key in wanted}
        for field, value in values.items():
            setattr(self, field, value)


def _flag(name: str, value: object) -> bool | None:
    if value is None or isinstance(value, bool):
        return value
    raise SettingError(f"{name} must be true, false or null, not {value!r}")


def _status(name: str, value: object) -> int:
    if value == 0 and not isinstance(value, bool):
        return 0
    return whole_number(name, value, lowest=400, highest=599)


_FIELDS: dict[str, tuple[str, Callable[[str, object], object]]] = {
    "healthy": ("healthy", _flag),
    "healthDelay": ("health_delay", seconds),
    "tokenDelay": ("token_delay", seconds),
    "tokenCount": ("token_count", lambda name, value: whole_number(name, value, lowest=1)),
    "tokenSize": ("token_size", whole_number),
    "failStatus": ("fail_status", _status),
    "cutAfter": ("cut_after", whole_number),
}
