"""A finished download runs again when the engine comes to need a file that it may have left out (M7)."""

from __future__ import annotations

import json
from datetime import UTC, datetime
from typing import Any

import pytest
from noctaya_api.v1alpha1 import LLMService
from noctaya_operator.plan.chosen_files import LEFT_OUT
from noctaya_operator.plan.service import ServicePlan
from samples import objects, plan, raw_service, runtime, weights_decision


def planned(*files: str) -> ServicePlan:
    """The plan of a service whose engine loads `files`."""
    raw = raw_service(cache={"prewarm": True})
    raw["spec"]["runtime"]["argsOverride"] = [f"{{{{ .Model.Path }}}}/{file}" for file in files]
    return plan(LLMService.model_validate(raw), on=runtime(family="llamacpp"))


def job_of(made_for: ServicePlan, condition: str) -> Any:
    status = {"conditions": [{"type": condition, "status": "True"}]}
    return json.loads(json.dumps(objects(made_for)["Job/chat-prewarm"])) | {"status": status}


def is_replaced(job: Any, wanted: ServicePlan) -> bool:
    return bool(weights_decision(wanted, job=job, now=datetime(2026, 12, 1, tzinfo=UTC)).replaced)


@pytest.mark.parametrize(("before", "noted"), [(("m-Q4_K_M.gguf",), {}), ((), {LEFT_OUT: "true"})])
def test_m7_another_file_gets_one_new_job(before: tuple[str, ...], noted: dict[str, str]) -> None:
    wanted = planned("m-Q8_0.gguf")
    job = job_of(planned(*before), "Complete")
    job["metadata"]["annotations"] |= noted
    assert is_replaced(job, wanted)
    assert not is_replaced(job_of(wanted, "Complete"), wanted)


def test_the_job_of_a_release_that_took_every_file_stays() -> None:
    assert not is_replaced(job_of(planned(), "Complete"), planned("m-Q8_0.gguf"))


def test_a_job_stays_while_it_runs_or_when_fewer_files_are_needed() -> None:
    assert not is_replaced(job_of(planned("a.gguf"), "Other"), planned("b.gguf"))
    assert not is_replaced(job_of(planned("a.gguf", "b.gguf"), "Complete"), planned("b.gguf"))


def test_other_weights_still_need_cache_replace() -> None:
    job = job_of(planned("a.gguf"), "Complete")
    other = raw_service(uri="hf://org/other", cache={"prewarm": True})
    other["spec"]["runtime"]["argsOverride"] = ["{{ .Model.Path }}/b.gguf"]
    assert not is_replaced(job, plan(LLMService.model_validate(other), on=runtime(family="llamacpp")))
