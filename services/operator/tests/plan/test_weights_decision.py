"""How far weights are, and what that means for their backend."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest
from noctaya_operator.decide.weights import Backend, State
from noctaya_operator.plan.download import JobState, failure_message, failure_time, job_state
from samples import FROM_ALPHA, OCI, backend, objects, plan, service, weights_decision

COMPLETE = {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}
FAILED = {
    "status": {
        "conditions": [
            {"type": "FailureTarget", "status": "True"},
            {
                "type": "Failed",
                "status": "True",
                "reason": "BackoffLimitExceeded",
                "message": "four times",
                "lastTransitionTime": "2026-11-30T08:00:00Z",
            },
        ]
    }
}
RUNNING = {"status": {"active": 1, "conditions": [{"type": "Complete", "status": "False"}]}}


@pytest.mark.parametrize(
    ("job", "state"),
    [
        (None, JobState.ABSENT),
        ({}, JobState.RUNNING),
        ({"status": None}, JobState.RUNNING),
        ({"status": {"conditions": [None, "odd"]}}, JobState.RUNNING),
        (RUNNING, JobState.RUNNING),
        (COMPLETE, JobState.COMPLETE),
        (FAILED, JobState.FAILED),
    ],
)
def test_a_job_is_read_by_its_conditions(job: dict[str, Any] | None, state: JobState) -> None:
    assert job_state(job) is state


def test_a_failed_job_says_why() -> None:
    assert failure_message(FAILED) == "four times"
    assert failure_message(RUNNING) == ""
    assert failure_time(FAILED) == "2026-11-30T08:00:00Z"
    assert failure_time(RUNNING) == ""


OPTIONAL = plan(service(cache={"prewarm": True}))
TAKEN_OVER = plan(service(cache={"prewarm": True}), precedent=FROM_ALPHA)
TAGGED = plan(service(uri=OCI.partition("@")[0] + ":v1", model={"source": {"allowTags": True}}))
REQUIRED = plan(service(uri=OCI))


NOW = datetime(2026, 11, 30, 8, 0, 1, tzinfo=UTC)
HELD, KEPT, FREE = Backend.HELD, Backend.KEPT, Backend.FREE
GOING = {**COMPLETE, "metadata": {"name": "x", "deletionTimestamp": "2026-11-30T08:00:00Z"}}


def made(planned: Any, job: Any) -> Any:
    """A Job of the plan in that state."""
    return None if job is None else {**objects(planned)["Job/chat-prewarm"], **job}


@pytest.mark.parametrize(
    ("planned", "job", "state", "from_zero", "serves"),
    [
        (OPTIONAL, None, State.MISSING, HELD, KEPT),
        (OPTIONAL, RUNNING, State.COMING, HELD, KEPT),
        (OPTIONAL, COMPLETE, State.THERE, FREE, FREE),
        (OPTIONAL, FAILED, State.FORGONE, FREE, KEPT),
        (REQUIRED, None, State.MISSING, HELD, KEPT),
        (REQUIRED, RUNNING, State.COMING, HELD, KEPT),
        (REQUIRED, COMPLETE, State.THERE, FREE, FREE),
        (REQUIRED, FAILED, State.FAILED, HELD, KEPT),
        (REQUIRED, GOING, State.MISSING, HELD, KEPT),
        # The engine looks into its hub's cache, whoever fills that.
        (TAKEN_OVER, RUNNING, State.COMING, HELD, FREE),
        # Nobody said what the tag stands for.
        (TAGGED, COMPLETE, State.UNNAMED, HELD, KEPT),
    ],
)
def test_o6_no_accelerator_waits_for_weights_and_no_model_that_serves_is_stopped(
    planned: Any, job: Any, state: State, from_zero: Backend, serves: Backend
) -> None:
    for serving, meaning in ((0, from_zero), (1, serves)):
        decision = weights_decision(planned, job=made(planned, job), serving=serving, now=NOW)
        assert (decision.state, decision.backend) == (state, meaning)


def test_a_service_that_does_not_prewarm_is_never_held() -> None:
    for serving in (0, 1):
        decision = weights_decision(plan(), job=RUNNING, serving=serving, now=NOW)
        assert (decision.state, decision.backend) == (State.UNPLANNED, FREE)


@pytest.mark.parametrize("job", [None, RUNNING, FAILED])
def test_o6_replicas_that_read_these_weights_already_need_no_patience(job: Any) -> None:
    other = plan(service(uri="hf://org/other", cache={"prewarm": True}))
    for running, meaning in ((OPTIONAL, FREE), (other, KEPT)):
        decision = weights_decision(
            OPTIONAL, job=made(OPTIONAL, job), serving=1, backend=backend(running), now=NOW
        )
        assert decision.backend is meaning
