"""One virtual clock for all processes, which skips their polling while nothing happens.

Noctaya's programs look at files and at each other many times a second. The longer the world has
been quiet, the later their short timers fire, as on a busy machine. Any event makes them prompt again.
Long timers, and those of the world and of the test, are always exact.
"""

from __future__ import annotations

import asyncio
import heapq
import selectors
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from contextvars import Context, ContextVar
from functools import wraps
from itertools import count
from typing import Any, ParamSpec, TypeVar
from unittest.mock import patch

P = ParamSpec("P")
T = TypeVar("T")

LONGEST_POLL = 30.5
"""Seconds. A longer timer is taken for a deadline."""
SHORTEST_STRIDE = 0.5
LONGEST_STRIDE = 600.0
LONGEST_STRIDE_WITH_CLIENTS = 20.0

_process: ContextVar[Process | None] = ContextVar("process", default=None)


class Process:
    """The tasks and timers of one program. Its timers of up to `prompt` seconds are pauses, not polls."""

    def __init__(self, *, prompt: float = 0.0) -> None:
        self.prompt = prompt
        self.is_alive = True
        self.tasks: dict[asyncio.Task[Any], None] = {}
        self.context = Context()
        self.context.run(_process.set, self)

    def start(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        return asyncio.create_task(work, context=self.context.copy())

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Let another process call this one's code. The timers that it sets meanwhile are this one's."""
        token = _process.set(self)
        try:
            yield
        finally:
            _process.reset(token)

    def kill(self) -> None:
        self.is_alive = False
        for task in list(self.tasks):
            task.cancel()


class Clock:
    """Takes over the timers of the running loop. If it is `exact`, no timer is late."""

    def __init__(self, *, exact: bool) -> None:
        self.clients = 0
        """The requests that are under way."""
        self.on_stir: Callable[[], None] = lambda: None
        self.longest_stride = LONGEST_STRIDE
        """A test that looks at times lowers it."""
        self._exact = exact
        self._loop = asyncio.get_running_loop()
        self._call_exactly_at = self._loop.call_at
        self._polls: list[tuple[float, int, asyncio.TimerHandle, Process]] = []
        self._numbers = count()
        self._last_event = self._loop.time()
        self._next_tick: asyncio.TimerHandle | None = None
        self._tasks: dict[asyncio.Task[Any], Process] = {}

    @contextmanager
    def installed(self) -> Iterator[None]:
        self._loop.set_task_factory(self._new_task)
        self.stir()
        try:
            with patch.object(self._loop, "call_at", self._call_at):
                yield
        finally:
            self._loop.set_task_factory(None)
            if self._next_tick is not None:
                self._next_tick.cancel()

    async def end_processes(self) -> None:
        while self._tasks:
            for process in set(self._tasks.values()):
                process.kill()
            await asyncio.sleep(0)

    @property
    def stride(self) -> float:
        """The seconds by which a poll may be late now."""
        longest = LONGEST_STRIDE_WITH_CLIENTS if self.clients else LONGEST_STRIDE
        return min(max(self._loop.time() - self._last_event, SHORTEST_STRIDE), longest, self.longest_stride)

    def stir(self) -> None:
        """Something has happened that a process may be polling for."""
        self._last_event = self._loop.time()
        self.on_stir()
        soon = self._last_event + SHORTEST_STRIDE
        if self._next_tick is None or self._next_tick.when() > soon:
            self._tick_at(soon)

    def _new_task(self, loop: Any, work: Any, **options: Any) -> asyncio.Task[Any]:
        task = asyncio.Task(work, loop=loop, **options)
        if process := _process_of(options.get("context")):
            process.tasks[task] = None
            self._tasks[task] = process
            task.add_done_callback(self._forget)
        return task

    def _forget(self, task: asyncio.Task[Any]) -> None:
        del self._tasks.pop(task).tasks[task]

    def _call_at(self, when: float, callback: Any, *args: Any, context: Context | None = None) -> Any:
        process = _process_of(context)
        if process is None:
            return self._call_exactly_at(when, callback, *args, context=context)
        is_poll = process.prompt < when - self._loop.time() <= LONGEST_POLL
        if self._exact or not is_poll:
            return self._call_exactly_at(when, _if_alive, process, callback, args, context=context)
        timer = asyncio.TimerHandle(when, callback, args, self._loop, context)
        heapq.heappush(self._polls, (when, next(self._numbers), timer, process))
        return timer

    def _tick_at(self, when: float) -> None:
        if self._next_tick is not None:
            self._next_tick.cancel()
        self._next_tick = self._call_exactly_at(when, self._tick, context=Context())

    def _tick(self) -> None:
        now = self._loop.time()
        self._tick_at(now + self.stride)
        while self._polls and self._polls[0][0] <= now:
            _, _, timer, process = heapq.heappop(self._polls)
            if process.is_alive and not timer.cancelled():
                timer._run()


def _process_of(context: Context | None) -> Process | None:
    return _process.get() if context is None else context.get(_process)


def _if_alive(process: Process, callback: Callable[..., object], args: tuple[object, ...]) -> None:
    if process.is_alive:
        callback(*args)


class _Skipper(selectors.SelectSelector):
    now = 0.0

    def select(self, timeout: float | None = None) -> list[Any]:
        if timeout is None:
            raise RuntimeError("all tasks wait, and no timer is left")
        self.now += timeout + 1e-7  # no two turns of a real loop have the same time
        return []


class _Loop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        self._skipper = _Skipper()
        super().__init__(self._skipper)

    def time(self) -> float:
        return self._skipper.now


def simulated(function: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, T]:
    """Run an async function, such as a test, in a loop that skips all waiting."""

    @wraps(function)
    def run(*args: P.args, **kwargs: P.kwargs) -> T:
        with asyncio.Runner(loop_factory=_Loop) as runner:
            return runner.run(function(*args, **kwargs))

    return run
