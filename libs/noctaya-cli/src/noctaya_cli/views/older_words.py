"""Reads what operators and runs up to 0.12 said only in words. `view_of` calls it for each status.

These texts are those of old releases, so they stay as they are when a message is reworded.
"""

from collections.abc import Mapping
from typing import Any, Final

from noctaya_api.conditions import ConditionType

from noctaya_cli.views.problems import conditions_in

_DRY_RUN: Final = "Pod would be refused"
_BEING_RECREATED: Final = "is being deleted and will be recreated"
_CALLED_OFF: Final = "the start was called off before a replica was ready"


def with_newer_fields(status: Mapping[str, Any]) -> Mapping[str, Any]:
    """Fill in the fields that an older release didn't write, or that an older CRD has dropped."""
    messages = {each.get("type"): str(each.get("message")) for each in conditions_in(status)}
    degraded = messages.get(ConditionType.DEGRADED, "")
    newer = dict(status)
    if _DRY_RUN in degraded:
        newer.setdefault("refusedInDryRun", True)
    notes = (note for message in messages.values() for note in message.split("; "))
    if deletion := next((note for note in notes if _BEING_RECREATED in note), ""):
        newer.setdefault("awaitedDeletion", {"message": deletion, "blocks": _BEING_RECREATED in degraded})
    if last := status.get("lastActivation"):
        newer["lastActivation"] = _with_called_off(last)
    if isinstance(recent := status.get("recentActivations"), list):
        newer["recentActivations"] = [_with_called_off(each) for each in recent]
    return newer


def _with_called_off(record: object) -> object:
    if isinstance(record, Mapping) and record.get("message") == _CALLED_OFF:
        return {**record, "calledOff": True}
    return record
