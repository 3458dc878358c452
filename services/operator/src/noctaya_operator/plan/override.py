"""What overrides the demand of a service now: its annotation `keep`, or else a window of its schedules.

Awake raises the autoscaler's minimum, asleep pauses the autoscaler at zero; replicas stay KEDA's. An
annotation that can't be read changes nothing: the service goes on by its demand and says so.
KEDA's cron trigger carries out the windows that keep replicas. It cannot hold a service at zero, so asleep
windows pause the autoscaler too.
"""

from __future__ import annotations

from datetime import datetime
from typing import Final

from noctaya_api._shared.scaling.override import Override, override_at
from noctaya_api.conditions import StepReason
from noctaya_api.keep import KeepError, keep_of
from noctaya_api.schedules import ScheduleError, agenda_at, parse_schedules
from noctaya_api.v1alpha1 import LLMService

from noctaya_operator.plan.error import PlanError

NO_OVERRIDE: Final = Override()


def override_of(service: LLMService, *, now: datetime) -> Override:
    """What holds for a service at this moment. Raises PlanError for an invalid schedule."""
    try:
        windows = parse_schedules(service.spec.scaling.schedules)
    except ScheduleError as error:
        raise PlanError(StepReason.INVALID_SCHEDULE, str(error)) from error
    try:
        return override_at(windows, keep_of(service.metadata.annotations), now)
    except KeepError as error:
        return Override(invalid=str(error), agenda=agenda_at(windows, now))
