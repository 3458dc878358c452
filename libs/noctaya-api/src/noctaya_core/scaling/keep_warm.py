"""The extra time that `scaling.keepWarm` gives the last replica, in seconds after the last request."""

from __future__ import annotations

from noctaya_api.v1alpha1.llmservice_scaling import Scaling


def usual_stay(scaling: Scaling) -> float:
    """When the extra time begins: the moment at which the replica would go without `keepWarm`."""
    return (scaling.scale_down_stabilization if scaling.standby is None else scaling.standby).seconds


def warm_stay(scaling: Scaling) -> float:
    """When the extra time ends; 0 if there is none."""
    seconds = 0.0 if scaling.keep_warm is None else scaling.keep_warm.seconds
    return seconds if seconds > usual_stay(scaling) else 0.0
