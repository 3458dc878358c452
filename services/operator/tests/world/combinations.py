"""Tests for all combinations of some choices, of which CI runs a few."""

from __future__ import annotations

from itertools import product

import pytest


def cases(names: str, *choices: list[str], usual: list[str]) -> pytest.MarkDecorator:
    """Parametrize with all combinations. Only a release runs those that are not `usual`."""
    combinations = {" ".join(values): values for values in product(*choices)}
    assert set(usual) <= combinations.keys()
    marked = [
        pytest.param(*values, marks=() if text in usual else pytest.mark.release)
        for text, values in combinations.items()
    ]
    return pytest.mark.parametrize(names, marked)
