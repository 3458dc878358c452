"""What the views say of `status.repair`. Pure, and lenient with a status of another version."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from noctaya_api.v1alpha1.llmservice_repair import RepairState, RepairStep
from noctaya_core.replacement import RETURNS_WITHIN

from noctaya_cli.views.objects import field
from noctaya_cli.views.waterfall import age

_INTERNAL: Final = frozenset({"revision", "weights", "job"})
_LOG_LINES: Final = 8


@dataclass(frozen=True)
class RepairView:
    """The last repair of a service's engine, weights, kernels or choice of a node."""

    stored: Mapping[str, Any]

    @property
    def is_going_on(self) -> bool:
        """Whether it has no result yet."""
        return self.stored.get("state") in (RepairState.REPAIRING, RepairState.STARTING)

    @property
    def message(self) -> str:
        """The operator's words for what is being done, or what came of it."""
        return str(self.stored.get("message") or "")

    @property
    def since(self) -> str:
        """When its state or its step began."""
        return str(self.stored.get("since") or "")

    @property
    def replaced(self) -> Mapping[str, Any]:
        """The last running engine that was replaced; empty if there is none."""
        return field(self.stored, "replaced")

    @property
    def old_log(self) -> list[str]:
        """The last lines of the replaced engine's log."""
        return str(self.replaced.get("log") or "").splitlines()[-_LOG_LINES:]

    @property
    def is_only_replacement(self) -> bool:
        """Whether a new engine is all that was tried, and it has not failed."""
        has_failed = self.stored.get("state") == RepairState.FAILED
        return bool(self.replaced) and self.stored.get("steps") == [RepairStep.POD] and not has_failed

    def replacement(self, now: datetime, *, within: float = math.inf) -> str:
        """Say why and when an engine was last replaced; empty unless that was `within` so many seconds."""
        try:
            seconds = (now - datetime.fromisoformat(self.replaced["time"])).total_seconds()
        except (KeyError, ValueError, TypeError):
            return ""
        return f"{age(seconds)} ago, {self.replaced.get('message')}" if seconds < within else ""

    def note(self, now: datetime) -> str:
        """Say what is being done, or else tell of a recent replacement."""
        if self.is_going_on and not self.is_only_replacement:
            return self.message
        return self.replacement(now, within=RETURNS_WITHIN)

    @property
    def json(self) -> dict[str, Any]:
        """The same for programs."""
        return {name: value for name, value in self.stored.items() if name not in _INTERNAL}


def repair_of(status: Mapping[str, Any]) -> RepairView | None:
    """Read the repair of a service's status; None if there was none, or an edit has cut it short."""
    stored = field(status, "repair")
    return RepairView(stored) if stored and stored.get("state") != RepairState.SUPERSEDED else None
