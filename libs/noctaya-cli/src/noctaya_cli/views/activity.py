"""A service's last request, from one gateway's activity report. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from datetime import datetime

from noctaya_api._shared.turns.gateways import Activity, ActivityReport
from pydantic import ValidationError

from noctaya_cli.views.next_sleep import LastRequest
from noctaya_cli.views.service_view import ServiceView


def parse_activity(text: str | bytes) -> Mapping[str, Activity] | None:
    """The services of an activity report; None for anything else."""
    try:
        return ActivityReport.model_validate_json(text).services
    except ValidationError:
        return None


def last_request(activity: Activity | None, now: datetime, *, unseen_until: float = -math.inf) -> LastRequest:
    """What one gateway knows. Up to `unseen_until`, requests may have gone to a gateway that is gone."""
    if activity is not None and activity.busy:
        return LastRequest(busy=True)
    if activity is None or activity.idle_seconds is None:
        return LastRequest(latest=unseen_until)
    ended = now.timestamp() - activity.idle_seconds
    return LastRequest(earliest=ended, latest=ended)


def unseen_before(began: datetime, service: ServiceView) -> float:
    """The Unix time at which a gateway `began`, if that was after the service's start was requested."""
    later = service.activation is None or began > datetime.fromisoformat(service.activation.requested)
    return began.timestamp() if later else -math.inf
