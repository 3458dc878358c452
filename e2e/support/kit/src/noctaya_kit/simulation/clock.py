"""Virtual time: an event loop that skips all waiting."""

import asyncio
from collections.abc import Callable, Coroutine
from functools import wraps
from typing import Any, ParamSpec, TypeVar

import looptime

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


def now() -> float:
    return asyncio.get_running_loop().time()


def virtual_time(job: Callable[Arguments, Coroutine[Any, Any, Result]]) -> Callable[Arguments, Result]:
    """Run a coroutine function on a clock of its own, which begins at 0."""

    @wraps(job)
    def run(*args: Arguments.args, **options: Arguments.kwargs) -> Result:
        with asyncio.Runner(loop_factory=lambda: looptime.new_event_loop(start=0, noop_cycles=0)) as runner:
            return runner.run(job(*args, **options))

    return run
