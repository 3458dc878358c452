"""Phases of an activation from the times of its record."""

from datetime import UTC, datetime
from typing import Any

from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.v1alpha1.llmservice_status import (
    ActivationDurations,
    ActivationOutcome,
    ActivationRecord,
)
from noctaya_core.activation_timeline import PHASES, TOTAL, phases, spans, swap_fields, wake_record


def record(**times: str) -> ActivationRecord:
    return ActivationRecord(
        outcome=ActivationOutcome.SUCCEEDED, requested="2026-11-30T10:00:00.250Z", **times
    )


def test_each_phase_begins_where_the_one_before_it_ended() -> None:
    whole = record(
        replicas_written="2026-11-30T10:00:00.500Z",
        scheduled="2026-11-30T10:00:01Z",
        weights_present="2026-11-30T10:00:03Z",
        images_pulled="2026-11-30T10:00:04Z",
        started="2026-11-30T10:00:05Z",
        ready="2026-11-30T10:00:09.250Z",
    )
    assert list(phases(whole)) == [
        ("autoscaling", 0.25),
        ("scheduling", 0.5),
        ("weights", 2.0),
        ("image_pull", 1.0),
        ("start", 1.0),
        ("load", 4.25),
        ("total", 9.0),
    ]


def test_a_phase_whose_begin_or_end_is_unknown_is_absent() -> None:
    assert list(phases(record(started="2026-11-30T10:00:05Z"))) == []
    known = record(scheduled="2026-11-30T10:00:02Z", started="2026-11-30T10:00:05Z")
    assert list(phases(known)) == [("scheduling", 1.75), ("start", 3.0)]


def test_whole_seconds_of_the_kubelet_never_make_a_negative_phase() -> None:
    early = record(replicas_written="2026-11-30T10:00:01.900Z", scheduled="2026-11-30T10:00:01Z")
    begin = datetime(2026, 11, 30, 10, 0, 1, 900_000, tzinfo=UTC)
    assert list(spans(early))[1:] == [("scheduling", begin, begin)]


def test_the_gateways_moments_are_phases_of_their_own() -> None:
    asked = record(
        keda_told="2026-11-30T10:00:00.375Z",
        replicas_written="2026-11-30T10:00:01.250Z",
        ready="2026-11-30T10:00:09.250Z",
        first_byte="2026-11-30T10:00:09.750Z",
    )
    assert list(phases(asked)) == [
        ("demand", 0.125),
        ("autoscaling", 0.875),
        ("first_byte", 0.5),
        ("total", 9.0),
    ]


def test_every_phase_has_its_place_in_the_status() -> None:
    assert {*PHASES, TOTAL} == set(ActivationDurations.model_fields)


def swapped(*, resident: bool, **swap: Any) -> ListedActivation:
    """An activation that was ready after 10 s."""
    times = {"requested": "2026-11-30T10:00:00.250Z", "ready": "2026-11-30T10:00:10.250Z"}
    return ListedActivation.model_validate({"id": "1" * 32, "resident": resident, "swap": swap, **times})


def test_the_phases_of_a_wake_fill_the_time_from_its_request() -> None:
    listed = swapped(resident=True, device_wait_seconds=1, other_sleep_seconds=5, wake_seconds=2)
    assert dict(phases(wake_record(listed))) == {"device_wait": 3, "other_sleep": 5, "wake": 2, "total": 10}


def test_a_full_start_waits_for_its_device_between_start_and_load() -> None:
    listed = swapped(resident=False, device_wait_seconds=1, wake_seconds=6, full_start=True)
    whole = record(scheduled="2026-11-30T10:00:01.250Z", **swap_fields(listed))
    assert dict(phases(whole)) == {"scheduling": 1, "start": 2, "device_wait": 1, "load": 6, "total": 10}


def test_no_phase_of_a_swap_begins_before_the_request() -> None:
    listed = swapped(resident=True, other_sleep_seconds=1e300, wake_seconds=4)
    assert dict(phases(wake_record(listed))) == {"device_wait": 0, "other_sleep": 6, "wake": 4, "total": 10}
