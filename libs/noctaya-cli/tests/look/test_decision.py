"""The effects of a look."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest
from noctaya_api.keep import Keep, parse_keep, time_text
from noctaya_api.messages.suspects import Stage
from noctaya_api.v1alpha1.llmservice_status import PrewarmState, StopState
from noctaya_cli.local.decide.decision import Decision, decide
from noctaya_cli.local.decide.notices import Refusal
from noctaya_cli.local.facts.facts import Doom, Facts, FileFacts, News, Stop, TurnFacts
from noctaya_cli.local.judge.judgment import judge
from noctaya_core.scaling.override import Override

from .facts import (
    BACKING_OFF,
    CRASH,
    NOW,
    OPEN,
    READING,
    READY,
    SECOND,
    SUSPECT,
    download,
    facts_with,
    numbers,
    probe_of_suspect,
)

BROKEN = facts_with(SUSPECT, gateway=probe_of_suspect(Stage.FAILED_ALONE), news=READING)


def decision_for(facts: Facts, before: Facts | None = None) -> Decision:
    return decide(facts, judge(facts), before or facts)


def asleep_for(seconds: float) -> Keep:
    return replace(parse_keep("asleep"), until=NOW + timedelta(seconds=seconds))


def test_a_look_without_news_asks_for_nothing() -> None:
    decision = decision_for(facts_with(READY, override=Override(keep=asleep_for(3600))))
    assert decision.endpoints == [READY.address]
    assert not (decision.bounds or decision.refusals or decision.asks_for_turns or decision.ends_pause)


@pytest.mark.parametrize(
    "change",
    [
        {"orders": replace(OPEN, plan=replace(OPEN.plan))},
        {"orders": download(PrewarmState.COMPLETE)},
        {"override": Override(keep=parse_keep("awake"))},
        {"files": FileFacts(awaits_adapters=True)},
        {"stop": Stop(StopState.DRAINING, "")},
    ],
)
def test_the_bounds_follow_each_of_their_sources_while_the_service_is_open(change: dict) -> None:
    facts = facts_with(**change)
    assert decision_for(facts, facts_with()).bounds is not None
    closing = replace(facts, orders=replace(facts.orders, is_closing=True))
    assert decision_for(closing, facts_with()).bounds is None


@pytest.mark.parametrize(("seconds", "is_refused"), [(89, False), (91, True)])
def test_requests_wait_for_a_sleep_that_ends_within_their_timeout(seconds: int, is_refused: bool) -> None:
    decision = decision_for(facts_with(override=Override(keep=asleep_for(seconds))), facts_with())
    assert decision.bounds.is_held
    assert bool(decision.refusals) == is_refused


def test_missing_weights_come_before_a_turn_and_keep_the_time_that_was_estimated() -> None:
    facts = facts_with(turn=TurnFacts(notice="a turn"), now=NOW + timedelta(seconds=20))
    assert decision_for(facts).notice == "a turn"
    notice = decision_for(replace(facts, orders=download(PrewarmState.RUNNING, eta_seconds=60))).notice
    assert json.loads(notice)["readyAt"] == time_text(NOW + timedelta(seconds=60))


def test_waiting_requests_hear_what_a_doomed_engine_said() -> None:
    news = News(dooms=(Doom("tiny-1", "ended 2 times", 10),))
    refusals = decision_for(facts_with(BACKING_OFF, failure=CRASH, news=news)).refusals
    assert refusals == (Refusal("tiny-1: ended 2 times; it said: error: no such flag", restart_in=10),)


def test_a_pause_lasts_only_while_all_replicas_back_off() -> None:
    news = News(replicas_changed=True)
    assert not decision_for(facts_with(BACKING_OFF, news=news)).ends_pause
    assert decision_for(facts_with(BACKING_OFF, SECOND, news=news)).ends_pause
    assert decision_for(facts_with(news=news)).ends_pause


def test_a_rollout_takes_a_step_at_each_reading_unless_the_service_drains() -> None:
    facts = facts_with(replace(READY, is_outdated=True), news=READING)
    assert decision_for(facts).rolls
    assert not decision_for(replace(facts, news=News())).rolls
    assert not decision_for(replace(facts, turn=TurnFacts(is_draining=True))).rolls


def test_a_fault_that_comes_back_gets_a_growing_pause_during_which_requests_are_refused() -> None:
    def later(earlier: Decision, seconds: float) -> Decision:
        now = NOW + timedelta(seconds=seconds)
        successor = replace(SUSPECT, ready_at=now.timestamp())
        return decision_for(replace(BROKEN, replicas=(successor,), repair=earlier.repair.remembered, now=now))

    first = decision_for(BROKEN)
    assert first.refills
    assert first.forgets_failures
    assert not first.repair.replacement.suspects_memory
    assert later(first, 59).repair.replacement is None

    second = later(first, 60)
    assert second.repair.replacement.suspects_memory
    paused = later(second, 70)
    assert [each.restart_in for each in paused.refusals] == [110]
    assert not later(paused, 71).refusals
    assert later(paused, 180).repair.replacement.record.count == 3


def test_replicas_that_went_bad_together_are_replaced_without_a_pause() -> None:
    chosen = decision_for(replace(BROKEN, repair=decision_for(BROKEN).repair.remembered)).repair.replacement
    assert (chosen.record.count, chosen.suspects_memory) == (1, False)


@pytest.mark.parametrize(("seconds", "is_over"), [(-1, False), (1, True)])
def test_a_repair_is_over_when_a_client_gets_an_answer(seconds: int, is_over: bool) -> None:
    repair = decision_for(BROKEN).repair.remembered
    gateway = numbers(answered_at=NOW.timestamp() + seconds)
    decision = decision_for(facts_with(SECOND, repair=repair, gateway=gateway, news=READING))
    assert (decision.repair.remembered.awaits_answer_since is None) == is_over
