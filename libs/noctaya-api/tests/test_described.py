"""What a gateway gets of an annotation that is outdated or unreasonable."""

import json

import pytest
from noctaya_api import names
from noctaya_api.messages.model_description import NO_DESCRIPTION, ModelDescription, parse_description
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.described import description_environment
from noctaya_core.engine.settings import CommandLine


def described(annotation: object, *words: str) -> ModelDescription:
    metadata = {"name": "chat", "annotations": {names.ANNOTATION_DESCRIPTION: json.dumps(annotation)}}
    spec = {"model": {"source": {"uri": "hf://org/model"}}, "runtime": {"name": "vllm"}}
    service = LLMService.model_validate({"metadata": metadata, "spec": spec})
    variables = description_environment(service, Family.VLLM, CommandLine(words))
    return parse_description(variables.get(names.ENV_MODEL_DESCRIPTION, ""))


@pytest.mark.parametrize("annotation", [{"size": 2**63}, {"sourceNames": ["$" * 512] * 16}])
def test_an_annotation_that_would_harm_other_services_is_ignored(annotation: object) -> None:
    assert described(annotation) == NO_DESCRIPTION


def test_a_long_template_costs_a_clusters_description_only_its_prompts() -> None:
    assert described({"size": 7, "system": "Arr."}) == ModelDescription(size=7, system="Arr.")
    assert described({"size": 7, "system": "Arr.", "template": "x" * 5000}) == ModelDescription(size=7)


def test_a_model_with_a_digest_says_whether_its_flags_name_adapters() -> None:
    annotation, flags = {"digest": "ab" * 32}, ("--lora-modules", "sql=/sql")
    assert described(annotation, *flags).names_adapters
    assert not described(annotation, "--served-model-name", "a", "b").names_adapters
    assert described({}, *flags) == NO_DESCRIPTION


def test_an_edit_of_the_flags_or_the_runtime_overrules_the_annotation() -> None:
    annotation = {"engine": "vllm", "capabilities": ["completion", "vision"], "size": 7}
    assert described(annotation).capabilities == ("completion", "vision")
    planned = described(annotation, "--tool-call-parser", "hermes")  # also a model without tools gets this
    assert planned.capabilities == ("completion", "vision")
    edited = described(annotation, "--tool-call-parser", "mistral")
    assert (edited.capabilities, edited.flagged) == (None, ("vision", "tools"))
    moved = described(annotation | {"engine": "ollama"})
    assert (moved.engine, moved.capabilities, moved.size) == ("vllm", None, 7)
