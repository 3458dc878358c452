"""Selectors that are mistyped or far too long."""

from pathlib import Path

import pytest
from noctaya_cli.models.file.reading import parse_models_file
from noctaya_cli.models.settings.selector import parse_selector


def warnings_of(line: str) -> tuple[str, ...]:
    text = f"models:\n  a:\n    source: hf://a/b\n    {line}\n"
    return parse_models_file(text, Path("models.yaml")).warnings


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("nodeSelector: {pool: a, b}", "write pool: [a, b]"),
        ("nodeSelector: {zone: x, pool: a,b, c}", "write pool: [a, b]"),
        ("nodeSelector: [{pool: a, b}]", "write pool: [a, b]"),
        ("labels: {team: a, b}", "only one value"),
        ("env: {NO_PROXY: a,b}", 'write NO_PROXY: "a,b"'),
    ],
)
def test_a_second_value_that_becomes_a_key_gets_a_warning(line: str, advice: str) -> None:
    (warning,) = warnings_of(line)
    assert warning.startswith("models.yaml:4: b is read as a key without a value")
    assert advice in warning


@pytest.mark.parametrize(
    "selector",
    ["{pool: [a, b]}", '{pool: a, b: ""}', "{pool: a, zone=x}", "{pool: a, node-role.kubernetes.io/gpu}"],
)
def test_a_clear_selector_gets_none(selector: str) -> None:
    assert warnings_of(f"nodeSelector: {selector}") == ()


def test_commas_divide_labels_only_outside_of_lists() -> None:
    assert parse_selector("a in (y, x),b=1, c in (z)") == {"a": ["x", "y"], "b": "1", "c": "z"}


@pytest.mark.parametrize(
    ("start", "item", "end", "cause"),
    [
        ("pool in (", "v{},", "v)", "at most 32 values"),
        ("pool in (", "v,", "v)", "at most 32 values"),
        ("pool in (", "v,", "v", "is not a label"),
        ("", "k{}=v,", "k=v", "at most 64 labels"),
        ("", "(", "", "is not a label"),
    ],
)
def test_a_huge_selector_is_refused(start: str, item: str, end: str, cause: str) -> None:
    """In quadratic time, this would outlast the limit of a test."""
    with pytest.raises(ValueError, match=cause):
        parse_selector(start + "".join(map(item.format, range(300_000))) + end)
