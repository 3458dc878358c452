"""The pytest plugin of every suite; pyproject.toml loads it."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Generator

import pytest

from .unavailable import Unavailable, in_ci


def pytest_configure() -> None:
    """looptime asks for the current loop before every test, which would make one that nobody closes."""
    asyncio.set_event_loop(None)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector away from imported modules: they live to the end of the run."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_itemcollected(item: pytest.Item) -> None:
    """Virtual time jumps as soon as the loop is idle; by default looptime turns it 42 more times first."""
    if item.get_closest_marker("looptime"):
        item.add_marker(pytest.mark.looptime(noop_cycles=0))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None]:
    """Skip a test that raises Unavailable, or whose fixture does."""
    try:
        yield
    except Unavailable as error:
        if in_ci():
            raise
        pytest.skip(str(error))


pytest_runtest_setup = pytest_runtest_call
