"""One API server for all tests: each says what its reader has."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from noctaya_pages.stage import Stage


def pytest_configure() -> None:
    """The programs of Kubernetes get more memory and spend less CPU on garbage."""
    os.environ.setdefault("GOGC", "400")


@pytest.hookimpl(tryfirst=True)  # xdist reads the marks in the same hook
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Tests of one API server run in one process."""
    for item in items:
        if "stage" in getattr(item, "fixturenames", ()):
            item.add_marker(pytest.mark.xdist_group("stage"))


@pytest.fixture(scope="session")
def stage(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    with ExitStack() as cleanup:
        yield Stage(tmp_path_factory.mktemp("stage"), cleanup)
