"""What the facts of a look mean."""

from dataclasses import replace

import pytest
from noctaya_api.conditions import ObservationReason, Phase
from noctaya_api.gateway_services import FailingReplica, ListedReplica, ListedStandby
from noctaya_api.keep import parse_keep
from noctaya_api.messages.suspects import Stage
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, StopState
from noctaya_cli.local.facts.facts import Demand, Facts, FileFacts, GatewayFacts, Stop, TurnFacts
from noctaya_cli.local.facts.use import Use
from noctaya_cli.local.judge.judgment import judge
from noctaya_cli.views.remedies import INCOMPLETE_FILES, REPLICA_FAILED, RUN_UNRESPONSIVE
from noctaya_core.scaling.override import Override

from .facts import (
    BACKING_OFF,
    CRASH,
    LOADING,
    NOW,
    READING,
    READY,
    SECOND,
    SUSPECT,
    download,
    facts_with,
    numbers,
    probe_of_suspect,
)

WAITS = TurnFacts(takes_part=True, explanation="waits for chat")
NO_DEVICE = GatewayFacts(standby=ListedStandby(state="waiting", message="chat has it"), had_device=False)
FROZEN = replace(READY, unresponsive="it is suspended")
LEAVING = replace(READY, is_live=False)


@pytest.mark.parametrize(
    ("facts", "phase", "reason"),
    [
        (facts_with(), Phase.SCALED_TO_ZERO, ""),
        (facts_with(LEAVING), Phase.SCALED_TO_ZERO, ""),
        (facts_with(demand=Demand(minimum=1)), Phase.PENDING, ""),
        (facts_with(LOADING), Phase.LOADING, ""),
        (facts_with(LOADING, SECOND), Phase.READY, ""),
        (facts_with(turn=WAITS), Phase.PENDING, "waits for chat"),
        (facts_with(turn=replace(WAITS, is_giving=True)), Phase.SCALED_TO_ZERO, "waits for chat"),
        (facts_with(READY, gateway=NO_DEVICE), Phase.STANDBY, "chat has it"),
        (facts_with(LOADING, gateway=NO_DEVICE, turn=WAITS), Phase.PENDING, "chat has it"),
        (facts_with(orders=download(PrewarmState.RUNNING), failure=CRASH), Phase.PREWARMING, ""),
        (
            facts_with(orders=download(PrewarmState.FAILED, message="no such model")),
            Phase.DEGRADED,
            "the download failed: no such model",
        ),
        (facts_with(failure=CRASH), Phase.DEGRADED, "tiny-1: exit code 1; it said: error: no such flag"),
        (facts_with(FROZEN, failure=CRASH), Phase.DEGRADED, "tiny-1 does not answer: it is suspended"),
    ],
)
def test_the_phase_and_its_reason(facts: Facts, phase: Phase, reason: str) -> None:
    judgment = judge(facts)
    assert (judgment.phase, judgment.reason) == (phase, reason)


def test_the_worst_trouble_is_named() -> None:
    facts = facts_with(failure=CRASH)
    for change, reason in [
        ({}, ObservationReason.START_FAILED),
        ({"replicas": (BACKING_OFF,)}, REPLICA_FAILED),
        ({"replicas": (BACKING_OFF, FROZEN)}, ObservationReason.ENGINE_UNRESPONSIVE),
        ({"gateway": GatewayFacts(silent_seconds=600)}, RUN_UNRESPONSIVE),
        ({"files": FileFacts(holds=True, problem="a part is missing")}, INCOMPLETE_FILES),
    ]:
        facts = replace(facts, **change)
        assert judge(facts).trouble.reason == reason


def test_a_crash_is_no_trouble_while_it_is_retried_or_another_replica_serves() -> None:
    assert judge(facts_with(LOADING, failure=CRASH)).trouble is None
    assert judge(facts_with(BACKING_OFF, SECOND, failure=CRASH)).trouble is None


@pytest.mark.parametrize(
    "facts",
    [
        facts_with(override=Override(keep=parse_keep("asleep"))),
        facts_with(orders=download(PrewarmState.RUNNING)),
        facts_with(files=FileFacts(holds=True)),
        facts_with(files=FileFacts(awaits_adapters=True)),
        facts_with(stop=Stop(StopState.STOPPING, "")),
    ],
)
def test_a_held_service_is_not_blamed_for_a_slow_start(facts: Facts) -> None:
    judgment = judge(facts)
    assert (judgment.is_held, judgment.start_limit) == (True, None)


def test_a_start_has_its_time_limit_unless_it_lacks_its_device() -> None:
    assert judge(facts_with(LOADING, stop=Stop(StopState.DRAINING, ""))).start_limit == 90
    judgment = judge(facts_with(LOADING, gateway=NO_DEVICE))
    assert (judgment.is_held, judgment.is_on_standby, judgment.start_limit) == (False, True, None)


@pytest.mark.parametrize(
    ("facts", "use"),
    [
        (facts_with(failure=CRASH, gateway=numbers()), Use.UNUSED),
        (facts_with(gateway=numbers(pending=1)), Use.UNSETTLED),
        (facts_with(LEAVING), Use.IN_USE),
        (facts_with(demand=Demand(is_active=True)), Use.IN_USE),
        (facts_with(turn=WAITS), Use.IN_USE),
        (facts_with(override=Override(keep=parse_keep("asleep"))), Use.UNUSED),
        (facts_with(override=Override(keep=parse_keep("awake"))), Use.IN_USE),
        (facts_with(files=FileFacts(holds=True)), Use.IN_USE),
        (facts_with(has_command_files=True), Use.IN_USE),
    ],
)
def test_only_a_service_with_nothing_to_follow_may_rest(facts: Facts, use: Use) -> None:
    assert judge(facts).use is use


def test_an_engine_is_condemned_only_by_numbers_that_were_just_read() -> None:
    facts = facts_with(SUSPECT, gateway=probe_of_suspect(Stage.FAILED_ALONE))
    assert judge(facts).examination is None
    examination = judge(replace(facts, news=READING)).examination
    assert list(examination.broken) == ["tiny-1"]
    assert examination.closed == {READY.address: "a"}


@pytest.mark.parametrize("requests", [0, 1])
def test_a_closed_replica_needs_no_drain_once_its_requests_have_ended(requests: int) -> None:
    listed = ListedReplica(address=READY.address, requests=requests)
    gateway = probe_of_suspect(Stage.CLOSED, replicas=[listed])
    examination = judge(facts_with(SUSPECT, gateway=gateway, news=READING)).examination
    assert not examination.broken
    assert examination.verdicts["tiny-1"].is_broken == (requests == 0)


def test_a_suspect_stays_closed_on_its_way_out_and_opens_when_it_is_cleared() -> None:
    facts = facts_with(SUSPECT, gateway=probe_of_suspect(Stage.CLEARED), news=READING)
    assert not judge(facts).examination.closed
    assert judge(replace(facts, replicas=(replace(SUSPECT, is_live=False),))).examination.closed


def test_a_failing_replica_is_outdone_only_while_another_answers() -> None:
    def outdone(*ports: int, others: tuple = (), seconds: int = 60, silence: float = 5) -> str | None:
        failing = [FailingReplica(address=f"127.0.0.1:{port}", errors=9, seconds=seconds) for port in ports]
        gateway = numbers(failing=failing, answered_at=NOW.timestamp() - silence)
        return judge(facts_with(READY, SECOND, *others, gateway=gateway, news=READING)).examination.outdone

    assert outdone(2) == "tiny-2"
    assert outdone(1, 2) is outdone(2, seconds=59) is outdone(2, silence=100) is None
    for unsettled in (LOADING, LEAVING):  # the last replacement is not over
        assert outdone(2, others=(replace(unsettled, name="tiny-3", address="127.0.0.1:3"),)) is None
