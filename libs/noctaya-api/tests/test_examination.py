"""The verdict on a replica from the reports of several gateways, and the pauses between replacements."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from noctaya_api.gateway_services import ListedService, ServiceState
from noctaya_api.keep import time_text
from noctaya_api.messages.suspects import Stage, SuspectReplica, Symptom
from noctaya_api.v1alpha1.llmservice_repair import ReplacedEngine
from noctaya_core.examination import Standing, examine, symptoms_that_count
from noctaya_core.replacement import count_with, pause_left, replacements_in_a_row

ADDRESS = "10.0.0.7:8000"
NOW = datetime(2026, 1, 1, tzinfo=UTC)


def report(
    stage: Stage, *, case: str = "a", symptom: Symptom = Symptom.ERRORS, stuck: bool = False
) -> ListedService:
    suspect = SuspectReplica(address=ADDRESS, id=case, stage=stage, symptom=symptom, stuck=stuck)
    return OLDER.model_copy(update={"can_examine": True, "suspects": (suspect,)})


OLDER = ListedService(namespace="team", name="chat", state=ServiceState.READY)
FAILED = report(Stage.FAILED_ALONE)


def standings(
    *reports: ListedService, is_closed: bool = True, has_all: bool = True, limits_silence: bool = False
) -> list[Standing]:
    cases = examine(
        reports,
        replicas=[ADDRESS],
        closed={ADDRESS: "a"} if is_closed else {},
        counting=symptoms_that_count(knows_probe=True, limits_silence=limits_silence),
        has_all_gateways=has_all,
    )
    return [case.standing for case in cases]


def test_a_stuck_replica_is_broken_if_silence_counts_and_no_gateway_waits_for_it() -> None:
    stuck = report(Stage.CLOSED, symptom=Symptom.SILENCE, stuck=True)
    assert standings(stuck, FAILED, limits_silence=True) == [Standing.BROKEN]
    assert standings(stuck, report(Stage.CLOSED), limits_silence=True) == [Standing.CLOSED]
    assert standings(stuck, has_all=False, limits_silence=True) == [Standing.CLOSED]
    assert standings(stuck) == [Standing.CLOSED]


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (FAILED, [Standing.BROKEN]),
        (report(Stage.CLOSED), [Standing.CLOSED]),
        (report(Stage.CLEARED), []),
        (report(Stage.FAILED_BESIDE), [Standing.ASKED]),
        (report(Stage.FAILED_ALONE, case="earlier"), [Standing.ASKED]),
        (report(Stage.FAILED_ALONE, symptom=Symptom.SILENCE), [Standing.REPORTED]),
        (OLDER, []),
    ],
)
def test_a_replica_is_broken_only_if_the_other_gateway_agrees(
    other: ListedService, expected: list[Standing]
) -> None:
    assert standings(FAILED, other) == expected


def test_missing_reports_neither_open_a_replica_nor_condemn_it() -> None:
    assert standings() == [Standing.ASKED]
    assert standings(FAILED, has_all=False) == [Standing.CLOSED]


def test_a_silence_that_does_not_count_keeps_no_replica_closed() -> None:
    assert standings(report(Stage.FAILED_ALONE, symptom=Symptom.SILENCE)) == [Standing.REPORTED]


def test_only_a_failure_that_counts_closes_a_replica() -> None:
    errors = report(Stage.FAILED_BESIDE)
    silence = report(Stage.FAILED_BESIDE, symptom=Symptom.SILENCE)

    assert standings(silence, errors, is_closed=False) == [Standing.ASKED]
    assert standings(silence, is_closed=False) == [Standing.REPORTED]
    assert standings(errors, OLDER, is_closed=False) == [Standing.REPORTED]


@pytest.mark.parametrize(("count", "pause"), [(1, 60), (2, 120), (5, 960), (6, 1800), (10**6, 1800)])
def test_pauses_grow_up_to_a_limit_and_are_forgotten_after_two_hours(count: int, pause: int) -> None:
    last = ReplacedEngine(pod="chat-1", time=time_text(NOW), reason="EngineSilent", message="", count=count)
    after_pause = NOW + timedelta(seconds=pause + 1)

    assert pause_left(last, NOW, ready_at=NOW.timestamp()) == pause
    assert pause_left(last, after_pause, ready_at=NOW.timestamp()) == 0
    assert count_with(last, ready_at=NOW.timestamp()) == last.count + 1
    ready_before = NOW.timestamp() - 1  # it went bad together with the replaced one
    assert pause_left(last, NOW, ready_at=ready_before) == 0
    assert count_with(last, ready_at=ready_before) == last.count
    assert replacements_in_a_row(last, after_pause) == count
    assert replacements_in_a_row(last, NOW + timedelta(hours=2)) == 0
