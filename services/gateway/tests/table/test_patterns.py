from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.catalogue import patterns
from noctaya_gateway.catalogue.patterns import LONGEST_NAME, Patterns
from noctaya_gateway.routing.names import Names

from .described import service

PATTERNS = st.lists(st.text("ab?*", min_size=1, max_size=6).filter(lambda text: "*" in text), max_size=6)


@given(PATTERNS, st.text("ab?*\n", min_size=1, max_size=8))
def test_g14_the_match_with_most_literal_characters_wins(written: list[str], name: str) -> None:
    def literal(pattern: str) -> int:
        return len(pattern.replace("*", ""))

    matching = [
        pattern
        for pattern in sorted(written)
        if re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), name, re.DOTALL)
    ]
    assert Patterns(written).match(name) == max(matching, key=literal, default=None)


def test_g14_a_pattern_that_would_make_a_regular_expression_backtrack_is_answered() -> None:
    hard = Patterns(["*a" * 200 + "b"])
    assert hard.match("a" * LONGEST_NAME) is None
    assert hard.match("a" * 300 + "b") is not None


@pytest.mark.parametrize("name", ["", "a" * (LONGEST_NAME + 1)])
def test_g14_what_is_no_name_matches_no_pattern(name: str) -> None:
    assert Patterns(["*"]).match(name) is None


def test_g14_few_names_are_cached() -> None:
    everything = Patterns(["*"])
    assert all(everything.match(str(number)) for number in range(2000))
    assert len(everything._cache) <= patterns._CACHED_NAMES


def test_g14_configured_names_come_before_learned_ones_and_those_before_patterns() -> None:
    names = Names()
    names.put(
        [
            service("wide", hour=1, aliases=("claude-*", "*")),
            service("engine", hour=2),
            service("narrow", hour=3, aliases=("claude-haiku-*", "claude-x", "taken")),
        ]
    )
    names.learn("default/engine", ("taken:latest", "claude-x", "claude-lora"))
    expected = {
        "claude-opus": "wide",
        "claude-haiku-4": "narrow",
        "claude-x": "narrow",
        "taken:latest": "narrow",
        "claude-lora": "engine",
        "anything": "wide",
    }
    assert {name: names.find(name) for name in expected} == {
        name: f"default/{owner}" for name, owner in expected.items()
    }
    names.remove("default/engine")
    names.put([service("narrow", hour=3)])
    assert {names.find(name) for name in expected} == {"default/wide"}
    names.remove("default/wide")
    assert {names.find(name) for name in expected} == {None}


def test_g14_the_targets_of_a_list_are_ordered_by_rank() -> None:
    names = Names()
    names.put(
        [
            service("a", hour=1, alias_ranks=(("fast", 1), ("f-*", 0))),
            service("b", hour=2, alias_ranks=(("fast", 0), ("f-*", 1))),
            service("c", hour=3, aliases=("fast",)),
        ]
    )
    assert names.owners("fast") == ("default/b", "default/a")
    assert names.owners("f-1") == ("default/a", "default/b")
    assert [list(names.unreachable(f"default/{name}")) for name in "abc"] == [[], [], ["fast"]]
    assert names.has_lists
    names.remove("default/b")
    assert (names.owners("fast"), names.has_lists) == (("default/a",), False)
