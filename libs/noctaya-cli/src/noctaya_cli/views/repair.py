"""What the views say of `status.repair`. Pure, and lenient with a status of another version."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api.v1alpha1.llmservice_repair import RepairState

from noctaya_cli.views.objects import field

_INTERNAL: Final = frozenset({"revision", "weights", "job"})


@dataclass(frozen=True)
class RepairView:
    """The last repair of a service's weights, kernels or choice of a node."""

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
    def json(self) -> dict[str, Any]:
        """The same for programs."""
        return {name: value for name, value in self.stored.items() if name not in _INTERNAL}


def repair_of(status: Mapping[str, Any]) -> RepairView | None:
    """Read the repair of a service's status; None if there was none, or an edit has cut it short."""
    stored = field(status, "repair")
    return RepairView(stored) if stored and stored.get("state") != RepairState.SUPERSEDED else None
