"""The phases of an activation: from the times of its record to begins, ends and seconds. Pure.

The operator writes these as durations, spans and metrics, the command line draws them: one definition of
where a phase begins keeps all of them telling the same story.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome, ActivationRecord

TOTAL: Final = "total"
FIRST_BYTE: Final = "first_byte"

_PHASES: Final[tuple[tuple[str, tuple[str, ...], tuple[str, ...]], ...]] = (
    ("demand", ("requested",), ("keda_told",)),
    ("autoscaling", ("keda_told", "requested"), ("replicas_written",)),
    ("scheduling", ("replicas_written", "keda_told", "requested"), ("node_requested", "scheduled")),
    ("node", ("node_requested",), ("scheduled",)),
    ("weights", ("scheduled",), ("weights_present",)),
    ("image_pull", ("weights_present", "scheduled"), ("images_pulled",)),
    ("start", ("images_pulled", "weights_present", "scheduled"), ("device_requested", "started")),
    ("device_wait", ("device_requested",), ("other_sleep_started", "wake_started", "started")),
    ("other_sleep", ("other_sleep_started",), ("wake_started", "started")),
    ("load", ("started",), ("ready",)),
    ("wake", ("wake_started",), ("ready",)),
    (FIRST_BYTE, ("ready",), ("first_byte",)),
)
"""Name, and the times that can be its begin and its end, each in order of preference."""
PHASES: Final = tuple(name for name, _, _ in _PHASES)
"""Every phase, in order."""


def spans(record: ActivationRecord) -> Iterator[tuple[str, datetime, datetime]]:
    """Name, begin and end of every phase whose both ends are known."""
    for name, start_fields, end_fields in _PHASES:
        start, end = _first_time(record, start_fields), _first_time(record, end_fields)
        if start is not None and end is not None:
            # The kubelet's times are whole seconds, ours are finer: an end before the begin is none.
            yield name, start, max(start, end)


def phases(record: ActivationRecord) -> Iterator[tuple[str, float]]:
    """Name and seconds of every phase whose both ends are known; `total`, the time until ready, last."""
    for name, start, end in spans(record):
        yield name, (end - start).total_seconds()
    begun, ready = _time(record.requested), _time(record.ready)
    if begun is not None and ready is not None:
        yield TOTAL, max(0.0, (ready - begun).total_seconds())


def swap_fields(listed: ListedActivation) -> dict[str, Any]:
    """The fields of an ActivationRecord that say how a replica got its device, by their Python names.

    Empty until the gateway knows them. A supervisor reports durations, which are laid out backwards from
    `ready`; none reaches back before the request.
    """
    swap, ready = listed.swap, listed.ready
    if swap is None or ready is None:
        return {}
    total = max(0.0, (ready - listed.requested).total_seconds())

    def before_ready(seconds: float) -> str:
        return _text(ready - timedelta(seconds=min(seconds, total)))

    sleep_and_wake = swap.other_sleep_seconds + swap.wake_seconds
    # A resident does nothing but wait from the request on, also for the end of its own sleep.
    waited = total if listed.resident else swap.device_wait_seconds + sleep_and_wake
    fields = {
        "device_requested": before_ready(waited),
        "other_sleep_started": swap.other_sleep_seconds and before_ready(sleep_and_wake),
        "started" if swap.full_start else "wake_started": before_ready(swap.wake_seconds),
        "ready": _text(ready),
        "other_model": swap.other_model,
        "start_reason": listed.resident and swap.full_start and swap.reason,
    }
    return {name: value for name, value in fields.items() if value}


def wake_record(listed: ListedActivation) -> ActivationRecord:
    """The record, without durations, of an activation that began with a resident replica."""
    outcome = ActivationOutcome.IN_PROGRESS if listed.ended is None else ActivationOutcome.FAILED
    fields = {
        "id": listed.id,
        "outcome": ActivationOutcome.SUCCEEDED if listed.ready else outcome,
        "resident": True,
        "requested": _text(listed.requested),
        "device_requested": _text(listed.requested),
        "ready": listed.ready and _text(listed.ready),
        "first_byte": listed.first_byte and _text(listed.first_byte),
        "ended": _text(listed.ended) if listed.ended and not listed.ready else None,
    }
    return ActivationRecord.model_validate(fields | swap_fields(listed))


def _first_time(record: ActivationRecord, fields: tuple[str, ...]) -> datetime | None:
    return next((time for field in fields if (time := _time(getattr(record, field)))), None)


def _text(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _time(text: str | None) -> datetime | None:
    return datetime.fromisoformat(text) if text else None
