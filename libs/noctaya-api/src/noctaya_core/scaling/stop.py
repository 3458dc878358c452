"""The annotation `serving.noctaya.io/stop`: `TIME [now]` stops the replicas that run at TIME, once.

Later replicas are not affected, so the annotation can stay, and applying it again does nothing.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

VALID_FOR: Final = timedelta(minutes=5)
"""How far TIME may be from the moment at which an operator first sees it."""
MAX_LENGTH: Final = 64
_NOW: Final = " now"


@dataclass(frozen=True)
class StopRequest:
    """One request to stop a service."""

    time: datetime
    drain: bool = True
    """Whether running answers end first."""

    @property
    def text(self) -> str:
        """The annotation's value."""
        moment = self.time.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        return moment if self.drain else moment + _NOW


def parse_stop(text: str) -> StopRequest | None:
    """The request in an annotation; None if it is malformed."""
    try:
        time = datetime.fromisoformat(text.removesuffix(_NOW))
        valid = time.tzinfo is not None and len(text) <= MAX_LENGTH
        return StopRequest(time.astimezone(UTC), drain=not text.endswith(_NOW)) if valid else None
    except (ValueError, OverflowError):
        return None
