"""Cooldowns that keep KEDA from stopping a busy engine when its ScaledObject changes.

Right after a change KEDA may poll a scaler that it has just closed, and take the service for idle.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from datetime import datetime
from typing import Final

from noctaya_operator.kube.objects import Object, condition_holds
from noctaya_operator.plan.autoscaling import POLLING_SECONDS, Autoscaling, trigger_metadata
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.render.autoscaling import render_triggers

SAFE: Final = POLLING_SECONDS + 3
"""Seconds. KEDA notes at each poll that a service is in use, and a poll may be late."""


def safe_cooldown(plan: FrontendPlan, wanted: Autoscaling, live: Object | None, now: datetime) -> int:
    """The wanted cooldown, or `SAFE` if it is shorter and the triggers of a busy service change.

    The longer cooldown stays until the service is idle, since taking it back is a change too.
    """
    if live is None or wanted.cooldown >= SAFE:
        return wanted.cooldown
    triggers = [trigger["metadata"] for trigger in render_triggers(plan, wanted)]
    changes = _identities(triggers) != _identities(trigger_metadata(live))
    changes = changes or wanted.polling < POLLING_SECONDS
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
