"""How many generated inputs the component tests try. Only `./dev fuzz` tries new inputs in each run."""

import gzip
import json
import os
from collections.abc import Iterable
from typing import Any

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.charmap import charmap_file
from hypothesis.internal.conjecture import providers

UTF_8_RANGES = ((0, 0xD7FF), (0xE000, 0x10FFFF))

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
        # Hypothesis would parse our imported modules for constants to try. That takes seconds, and makes a
        # test's inputs depend on what the tests before it have imported.
        vars(providers)["is_local_module_file"] = lambda _: False


def pytest_collection_finish() -> None:
    """Give Hypothesis its table of the characters that UTF-8 encodes: all but the surrogates.

    In a fresh clone, each worker would spend 4 s of CPU to try every character. Hypothesis makes the table
    itself if it can't read this file.
    """
    file = charmap_file("codec-v2-utf-8")
    if not file.exists():
        file.parent.mkdir(parents=True, exist_ok=True)
        draft = file.with_suffix(f".{os.getpid()}")
        draft.write_bytes(gzip.compress(json.dumps([UTF_8_RANGES, []]).encode()))
        draft.replace(file)


def seed_cases(seeds: Iterable[int], *, in_all: int = 4) -> list[Any]:
    """Make a test case of each seed. `./dev test` runs 2, `--all` runs `in_all` and `--release` runs all."""
    return [
        pytest.param(
            seed, marks=() if index < 2 else pytest.mark.slow if index < in_all else pytest.mark.release
        )
        for index, seed in enumerate(seeds)
    ]
