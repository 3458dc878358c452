"""The rule by which a service needs further replicas, as its spec and its trigger state it."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from noctaya_api import names

if TYPE_CHECKING:  # the scalers would pay for the API's models with memory
    from noctaya_api.v1alpha1.llmservice_scaling import Scaling

LOAD: Final = "load"
DEFAULT_SCALE_UP_SECONDS: Final = 15.0


@dataclass(frozen=True, slots=True)
class ScaleOut:
    """When a service gets further replicas."""

    by_load: bool = False
    seconds: float = 0.0
    """For how long the demand must have needed a replica."""

    def metadata(self) -> dict[str, str]:
        """Return the entries of a trigger's metadata that tell the scaler this rule."""
        entries = {names.SCALER_METADATA_SCALE_ON: LOAD} if self.by_load else {}
        if self.seconds:
            entries[names.SCALER_METADATA_SCALE_UP] = f"{self.seconds:g}"
        return entries


FOLLOW_DEMAND: Final = ScaleOut()
"""No rule: the scaler reports the demand as it is."""


def scale_out_of(scaling: Scaling) -> ScaleOut:
    """Read the rule from a service's spec. A service with at most one replica needs none."""
    if scaling.max == 1:
        return FOLLOW_DEMAND
    stated = scaling.scale_up_stabilization
    seconds = DEFAULT_SCALE_UP_SECONDS if stated is None else stated.seconds
    return ScaleOut(by_load=scaling.metric == LOAD, seconds=seconds)
