"""One table of accepted and refused objects, judged by the models here, and in e2e by a real API server."""

from collections.abc import Iterator
from typing import Any

import pytest
from noctaya_api.crd import RESOURCES, render_crd
from noctaya_api.v1alpha1 import InferenceRuntime, LLMGateway, LLMService
from pydantic import ValidationError

MODELS: dict[str, type[LLMService] | type[InferenceRuntime] | type[LLMGateway]] = {
    "LLMService": LLMService,
    "LLMGateway": LLMGateway,
    "InferenceRuntime": InferenceRuntime,
}


def test_the_models_accept_and_refuse_what_the_table_says(case: Any) -> None:
    if case.accepted:
        MODELS[case.kind].model_validate(case.object)
        return
    with pytest.raises(ValidationError) as refused:
        MODELS[case.kind].model_validate(case.object)
    assert all(dotted(error["loc"]).startswith(case.at) for error in refused.value.errors())


def test_every_rule_of_the_schemas_is_broken_by_some_case(all_cases: Any) -> None:
    """A rule that nothing in the table breaks might hold for everything."""
    broken = {message for case in all_cases for message in broken_rules(case)}
    assert set(rule_messages()) <= broken


def broken_rules(case: Any) -> list[str]:
    try:
        MODELS[case.kind].model_validate(case.object)
    except ValidationError as refused:
        return [error["msg"].removeprefix("Value error, ") for error in refused.errors()]
    return []


def rule_messages() -> Iterator[str]:
    """Messages of the CEL rules of all CRDs."""
    pending: list[Any] = [render_crd(resource) for resource in RESOURCES]
    while pending:
        node = pending.pop()
        if isinstance(node, dict):
            yield from (rule["message"] for rule in node.get("x-kubernetes-validations", []))
            pending += node.values()
        elif isinstance(node, list):
            pending += node


def dotted(path: tuple[Any, ...]) -> str:
    return "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path).removeprefix(".")
