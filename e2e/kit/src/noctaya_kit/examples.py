"""How many generated inputs the component tests try. Only `./dev fuzz` tries new inputs in each run."""

import os
from collections.abc import Iterable
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

for name, examples in {"quick": 15, "all": 30, "whole": 60}.items():
    # The machine may be busy, and fixtures are made to be shared by examples.
    settings.register_profile(
        name, max_examples=examples, derandomize=True, deadline=None, suppress_health_check=tuple(HealthCheck)
    )
settings.register_profile(
    "fuzz", settings.get_profile("whole"), max_examples=3000, derandomize=False, print_blob=True
)


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--hypothesis-profile") is None:
        thorough = "whole" if os.environ.get("NOCTAYA_TEST_RELEASE") else "all"
        settings.load_profile("quick" if "not slow" in config.option.markexpr else thorough)


def seed_cases(seeds: Iterable[int]) -> list[Any]:
    """Make a test case of each seed. `./dev test` runs 4 of them, `--all` runs 8 and `--release` runs all."""
    return [
        pytest.param(seed, marks=() if index < 4 else pytest.mark.slow if index < 8 else pytest.mark.release)
        for index, seed in enumerate(seeds)
    ]
