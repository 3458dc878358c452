"""Cooldowns that keep KEDA from stopping a busy engine when its ScaledObject changes.

Right after a change KEDA may poll a scaler that it has just closed, and take the service for idle.
"""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime
from typing import Final

from noctaya_api import names

from noctaya_operator.kinds import SCALED_OBJECTS
from noctaya_operator.kube.objects import Object, annotations_of, condition_holds
from noctaya_operator.render.autoscaling import POLLING_SECONDS
from noctaya_operator.render.order import Rendered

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


def safe_change(objects: Iterable[Rendered], live: Object | None, now: datetime) -> tuple[Rendered, ...]:
    """The objects of a service whose ScaledObject is `live` so far; changing it ends no busy engine.

    The longer cooldown stays until the service is idle, since taking it back is a change too.
    """
    return tuple(
        replace(rendered, object=_safe(rendered.object, live, now))
        if live is not None and rendered.ref.resource == SCALED_OBJECTS
        else rendered
        for rendered in objects
    )


def _safe(wanted: Object, live: Object, now: datetime) -> Object:
    spec, former = wanted["spec"], live.get("spec") or {}
    if spec["cooldownPeriod"] >= SAFE or names.ANNOTATION_TURN in annotations_of(wanted):
        return wanted
    changes = _scalers(spec) != _scalers(former)
    in_use = condition_holds(live, "Active") or _idle_seconds(live, now) <= SAFE
    if not (changes or former.get("cooldownPeriod") == SAFE) or not in_use:
        return wanted
    return {**wanted, "spec": {**spec, "cooldownPeriod": SAFE}}


def _scalers(spec: Object) -> list[object]:
    """The address of each ExternalScaler, and all settings of each cron trigger."""
    settings = [trigger.get("metadata") or {} for trigger in spec.get("triggers") or ()]
    return [metadata.get("scalerAddress", metadata) for metadata in settings]


def _idle_seconds(scaled_object: Object, now: datetime) -> float:
    try:
        last = datetime.fromisoformat(str((scaled_object.get("status") or {}).get("lastActiveTime")))
    except ValueError:
        return math.inf
    return (now - last).total_seconds()
