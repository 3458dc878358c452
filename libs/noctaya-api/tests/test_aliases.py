"""The aliases of an LLMGateway, as the API server may store them."""

from __future__ import annotations

import pytest
from noctaya_api.aliases import alias_fields, parse_aliases
from noctaya_api.v1alpha1.llmgateway import LLMGatewaySpec
from noctaya_service.text.yaml_documents import YamlError, read_documents


def test_the_field_keeps_names_and_lists_as_they_are_written() -> None:
    written = {"gpt-4o": "qwen", "fast": ["qwen", "phi"]}
    assert LLMGatewaySpec.model_validate({"aliases": written | {"gone": None}}).aliases == written


def test_a_document_has_ranks_only_for_lists_of_several_services() -> None:
    targets = parse_aliases({"gpt-*": "qwen", "one": ["qwen"], "fast": ["phi", "qwen"], "x": "llama"}).targets
    assert alias_fields(targets, "qwen") == {"aliases": ["gpt-*", "one"], "aliasRanks": {"fast": 1}}
    assert alias_fields(targets, "phi") == {"aliasRanks": {"fast": 0}}
    assert alias_fields(targets, "llama") == {"aliases": ["x"]}


@pytest.mark.parametrize(
    ("alias", "value", "problem"),
    [
        ("a", 4, "reads it as a number; put it in quotes"),
        ("a", ["qwen", True], "reads it as true; put it in quotes"),
        ("a", [], "must name 1 to 16 LLMServices, not 0"),
        ("a", [f"s{number}" for number in range(17)], "must name 1 to 16 LLMServices, not 17"),
        ("a", [["qwen"]], "must be the name of an LLMService, or a list"),
        ("a", ["qwen", None], "must be the name of an LLMService, or a list"),
        ("a", {"service": "qwen"}, "must be the name of an LLMService, or a list"),
        ("a", "", "must be the name of an LLMService, or a list"),
        ("a", "q" * 254, "must be the name of an LLMService, or a list"),
        ("a", "qwen, phi", "in brackets"),
        ("a", ["qwen", "phi", "qwen"], "names qwen more than once"),
        (" ", "qwen", "1 to 512 visible characters"),
        ("a\nb", "qwen", "1 to 512 visible characters"),
        ("a" * 513, "qwen", "1 to 512 visible characters"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_an_invalid_alias_has_a_reason_and_leaves_the_others(alias: str, value: object, problem: str) -> None:
    spec = LLMGatewaySpec.model_validate({"aliases": {alias: value, "good": "qwen"}})
    aliases = parse_aliases(spec.aliases)
    assert aliases.targets == {"good": ("qwen",)}
    assert problem in aliases.problems[alias]


@pytest.mark.parametrize("pattern", ["*", "*-mini"])
def test_a_pattern_that_yaml_takes_for_its_own_alias_gets_a_hint(pattern: str) -> None:
    with pytest.raises(YamlError, match="in quotes"):
        list(read_documents(f"aliases:\n  {pattern}: qwen\n"))
