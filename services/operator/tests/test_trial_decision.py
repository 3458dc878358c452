"""These facts give this step of a trial. No API server and no event loop take part."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

import pytest
from cluster import EPOCH, pod
from noctaya_api.conditions import WaitCause
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus, PodWait
from noctaya_operator.decide.update.trial import CAPACITY_WAIT, decide_trial, is_due
from noctaya_operator.facts.facts import Facts, PlacingFacts
from samples import TOKEN, plan, raw_service

RECORD = {"revision": "new", "since": time_text(EPOCH), "message": ""}
RUNNING = {"state": "Running"}


def facts(update="Untried", trial=None, *, seconds=0.0, keda=None, policy="Verify") -> Facts:
    """A service without Pods, so many seconds after its update and its trial entered these states."""
    status = {"phase": "ScaledToZero", "update": {**RECORD, "state": update}}
    if trial:
        status["trial"] = {**RECORD, "attempt": 1, **trial}
    scaled_object = {"metadata": {}, "status": keda or {"conditions": [{"type": "Ready", "status": "True"}]}}
    planned = plan()
    return Facts(
        now=EPOCH + timedelta(seconds=seconds),
        service=raw_service(updatePolicy=policy),
        plan=planned,
        status=LLMServiceStatus.model_validate(status),
        objects={planned.names.scaled_object: scaled_object},
        demand_token=TOKEN,
    )


@pytest.mark.parametrize(
    ("given", "due"),
    [
        ({}, True),
        ({"policy": "Rollback"}, False),
        ({"update": "Downloading"}, False),
        ({"update": "RolledBack"}, False),
        ({"keda": {"conditions": [{"type": "Ready", "status": "False"}]}}, False),
        ({"trial": {"state": "Finished"}}, True),
        ({"update": "Unproven", "trial": {"state": "Finished"}}, False),
        ({"update": "Unproven", "trial": {"state": "Finished", "revision": "old"}}, True),
    ],
)
def test_when_a_trial_is_due(given: dict[str, object], due: bool) -> None:
    assert is_due(facts(**given)) is due


def test_a_trial_is_stored_before_it_asks_for_a_replica() -> None:
    first = decide_trial(facts(), None, may_begin=True)
    assert (first.going_on, first.starts) == (True, False)
    assert decide_trial(facts(trial=RUNNING), None, may_begin=False).starts


@pytest.mark.parametrize(("attempt", "minutes"), [(1, 1), (3, 5), (40, 60)])
def test_a_trial_without_a_node_is_repeated_ever_later(attempt: int, minutes: int) -> None:
    overdue = facts(trial={**RUNNING, "attempt": attempt}, seconds=CAPACITY_WAIT)
    retry_at = decide_trial(overdue, None, may_begin=True).status.retry_at
    assert datetime.fromisoformat(retry_at) - overdue.now == timedelta(minutes=minutes)
    postponed = {"state": "Postponed", "retryAt": retry_at}
    assert not is_due(facts(trial=postponed, seconds=CAPACITY_WAIT + 60 * minutes - 1))
    assert is_due(facts(trial=postponed, seconds=CAPACITY_WAIT + 60 * minutes))


@pytest.mark.parametrize(("seconds", "waits"), [(899, True), (900, False)])
def test_a_trial_waits_longer_for_a_node_that_is_coming(seconds: int, waits: bool) -> None:
    coming = PodWait.model_construct(cause=WaitCause.NODE_COMING)
    given = replace(facts(trial=RUNNING, seconds=seconds), placing=PlacingFacts(wait=coming))
    assert decide_trial(given, None, may_begin=True).starts is waits


def test_a_request_that_ended_between_two_passes_keeps_the_replica() -> None:
    asked = facts("Verified", RUNNING, keda={"lastActiveTime": time_text(EPOCH)})
    assert decide_trial(asked, None, may_begin=True).status.message == "the model came into use"


def test_a_trial_that_fits_no_node_lasts_until_it_is_judged() -> None:
    given = facts("Trying", RUNNING, seconds=2 * CAPACITY_WAIT)
    blocked = given.status.update.model_copy(update={"blocked_since": time_text(EPOCH)})
    status = given.status.model_copy(update={"update": blocked})
    assert decide_trial(replace(given, status=status), None, may_begin=True).starts


@pytest.mark.parametrize(
    ("update", "timeouts", "waits"),
    [("Unproven", 2, True), ("Unproven", 3, False), ("Trying", 3, True)],
    ids=["in time", "too slow", "an update has its own limits"],
)
def test_a_trial_has_time_to_pull_and_then_to_load(update: str, timeouts: int, waits: bool) -> None:
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": time_text(EPOCH)}
    placed = pod({"conditions": [scheduled]})
    placed["spec"]["nodeName"] = "one"
    given = facts(update, RUNNING, seconds=timeouts * plan().scaling.activation_timeout.seconds)
    assert decide_trial(replace(given, pods=[placed]), None, may_begin=True).starts is waits
