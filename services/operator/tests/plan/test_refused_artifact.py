"""An OCI model that the agent refuses: neither the Job nor the operator tries it again (M5)."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Any

import pytest
from noctaya_operator.decide.weights import State, WeightsDecision
from noctaya_operator.judge.prewarm import prewarm_status
from noctaya_prewarm.errors import Refused
from samples import DIGEST, OCI, objects, plan, pod_of, service, weights_decision

PLANNED = plan(service(uri=OCI))
A_DAY_LATER = datetime(2026, 12, 1, 8, tzinfo=UTC)


def failed_job(reason: str) -> Any:
    condition = {"type": "Failed", "status": "True", "reason": reason}
    status = {"conditions": [condition | {"lastTransitionTime": "2026-11-30T08:00:00Z"}]}
    return json.loads(json.dumps(objects(PLANNED)["Job/chat-prewarm"])) | {"status": status}


def decide(job: Any, planned: Any = PLANNED) -> WeightsDecision:
    return weights_decision(planned, job=job, now=A_DAY_LATER)


def test_m5_the_agents_refusal_fails_the_job_at_once() -> None:
    job = objects(PLANNED)["Job/chat-prewarm"]
    rule, evictions = job["spec"]["podFailurePolicy"]["rules"]
    assert rule == {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [Refused.code]}}
    disrupted = [{"type": "DisruptionTarget", "status": "True"}]
    assert evictions == {"action": "Ignore", "onPodConditions": disrupted}
    assert pod_of(job)["restartPolicy"] == "Never"


def test_m5_a_refused_model_is_not_tried_again_but_other_failures_are() -> None:
    refused = decide(failed_job("PodFailurePolicy"))
    assert (refused.state, refused.replaced, refused.retry_after) == (State.FAILED, (), None)
    assert decide(failed_job("BackoffLimitExceeded")).replaced


def test_another_model_or_another_agent_gets_a_new_job() -> None:
    job = failed_job("PodFailurePolicy")
    assert decide(job, plan(service(uri=OCI.replace(DIGEST, "f" * 64)))).replaced
    pod_of(job)["containers"][0]["image"] = "example.com/prewarm:0"
    assert decide(job).replaced


@pytest.mark.parametrize("order", [1, -1])
def test_the_weights_are_on_the_node_of_the_attempt_that_did_not_fail(order: int) -> None:
    pods = [{"spec": {"nodeName": phase}, "status": {"phase": phase}} for phase in ("Failed", "Succeeded")]
    assert prewarm_status({}, pods[::order]).node == "Succeeded"
