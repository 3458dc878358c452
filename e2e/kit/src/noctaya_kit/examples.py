"""Hypothesis profiles for the component tests. Only `./dev fuzz` tries new inputs in each run."""

import pytest
from hypothesis import HealthCheck, settings

for name, examples in {"quick": 15, "whole": 60}.items():
    # The machine may be busy, and fixtures are made to be shared by examples.
    settings.register_profile(
        name, max_examples=examples, derandomize=True, deadline=None, suppress_health_check=tuple(HealthCheck)
    )
settings.register_profile(
    "fuzz", settings.get_profile("whole"), max_examples=3000, derandomize=False, print_blob=True
)


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("--hypothesis-profile") is None:
        settings.load_profile("quick" if "not slow" in config.option.markexpr else "whole")
