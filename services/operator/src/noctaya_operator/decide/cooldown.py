"""Cooldowns that keep KEDA from stopping a busy engine when its ScaledObject changes.

Right after a change KEDA may poll a scaler that it has just closed, and take the service for idle.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from datetime import datetime
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object, annotations_of, condition_holds
from noctaya_operator.plan.autoscaling import POLLING_SECONDS, Autoscaling, trigger_metadata
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.render.autoscaling import render_triggers

MARGIN: Final = 1
"""Seconds for which a service that was in use goes on, whatever KEDA finds."""
LONG_MARGIN: Final = 3
"""The same for an engine that would cut its answers, where a late poll must do no harm either."""
TOLERANCE: Final = 1
"""Seconds by which a cooldown may be longer before it is written anew."""
SAFE: Final = POLLING_SECONDS + LONG_MARGIN
"""Seconds; KEDA notes at each look that a service is in use."""


def giving_cooldown(scaled_object: Object | None, now: datetime, *, drains: bool) -> int:
    """The cooldown of a service that gives its accelerators: its idle time so far, and the margin."""
    live, margin = scaled_object or {}, MARGIN if drains else LONG_MARGIN
    if (idle := _idle_seconds(live, now)) == math.inf:
        return margin
    needed, written = max(0, math.ceil(idle)) + margin, (live.get("spec") or {}).get("cooldownPeriod")
    gives = names.ANNOTATION_TURN in annotations_of(live)
    return written if gives and isinstance(written, int) and written <= needed + TOLERANCE else needed


def safe_cooldown(plan: FrontendPlan, wanted: Autoscaling, live: Object | None, now: datetime) -> int:
    """The wanted cooldown, or `SAFE` if it is shorter and the triggers of a busy service change.

    The longer cooldown stays until the service is idle, since taking it back is a change too.
    """
    if live is None or wanted.cooldown >= SAFE or wanted.turn is not None:
        return wanted.cooldown
    triggers = [trigger["metadata"] for trigger in render_triggers(plan, wanted)]
    changes = _identities(triggers) != _identities(trigger_metadata(live))
    raised = (live.get("spec") or {}).get("cooldownPeriod") == SAFE
    in_use = condition_holds(live, "Active") or _idle_seconds(live, now) <= SAFE
    return SAFE if (changes or raised) and in_use else wanted.cooldown


def _identities(triggers: Iterable[Object]) -> list[object]:
    """From the metadata of triggers: the address of each scaler, and all settings of each schedule."""
    return [metadata.get("scalerAddress", metadata) for metadata in triggers]


def _idle_seconds(scaled_object: Object, now: datetime) -> float:
    try:
        last = datetime.fromisoformat(str((scaled_object.get("status") or {}).get("lastActiveTime")))
    except ValueError:
        return math.inf
    return (now - last).total_seconds()
