"""Waits until files may have changed, so that a process which follows files can be still.

The gateway and `noctaya run` look at their files, wait here, and look again. An event is only a reason to
look: what has changed is for the caller to find out. The events come from libuv, the library below uvloop.

A file system may send no events, as one of another machine does, so each wait ends after `SLOW_POLL`. If the
system gives no watch, or a folder is too busy to listen to, each wait ends after the caller's `interval`.
"""

from __future__ import annotations

import asyncio
import errno
import math
import os
import threading
from collections.abc import Callable, Collection, Iterable, Iterator
from concurrent.futures import Future
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple, Protocol, Self

SLOW_POLL: Final = 10.0
"""Seconds after which a change is noticed for which no event has come."""
MOST_EVENTS: Final = 500
"""After so many, polling is cheaper until the next slow poll. A download sends one for each write."""
SWAPPED: Final = "..data"
"""The link through which all files of a Kubernetes volume are reached. The kubelet replaces it."""
_THREAD_TIMEOUT: Final = 1.0
"""Seconds after which the thread that listens is taken to hang on a mount. Its callers then poll."""


class Order(NamedTuple):
    """What a listener shall listen to, and whom it tells."""

    paths: Collection[Path]
    counts: Callable[[str], bool]
    """Whether a name matters in a folder that is among the `paths`."""
    on_entry: Callable[[str], object]
    """Gets such a name."""
    on_path: Callable[[], object]
    """Is called when one of the `paths` has changed itself, or may lead elsewhere."""
    on_flood: Callable[[], object]
    """Is called when the listener has given up its watches after `MOST_EVENTS`."""


class Listener(Protocol):
    """A source of events."""

    async def listen(self, order: Order) -> bool:
        """Follow this order in place of the one before. Return whether the system watches all its paths."""

    def close(self) -> None:
        """Give back all watches."""


class LoopListener:
    """Listens in the running event loop. Only uvloop can do that, so another loop hears nothing."""

    def __init__(self) -> None:
        self._watches: list[asyncio.Handle] = []
        self._events = 0

    async def listen(self, order: Order) -> bool:
        """See Listener."""
        return self.watch(order)

    def watch(self, order: Order) -> bool:
        """Do as `listen` does, from a callback of the loop."""
        self.close()
        self._events = 0
        # uvloop has no public name for libuv's watches.
        monitor = getattr(asyncio.get_running_loop(), "_monitor_fs", None)
        if monitor is None:
            return False
        try:
            places = _places_of(order.paths)
        except (OSError, ValueError):  # the working directory is gone, or a path is none
            return False
        is_complete = True
        for path, place in places.items():
            try:
                self._watches.append(monitor(path, partial(self._pass_on, order, place)))
            except (OSError, ValueError):  # no watch is free, or the place can't be read
                is_complete = False
        if _places_of(order.paths) != places:  # it has changed before its watch began
            order.on_path()
        return is_complete

    def close(self) -> None:
        """See Listener."""
        while self._watches:
            self._watches.pop().cancel()

    def _pass_on(self, order: Order, place: _Place, file: bytes | None, _kind: Any) -> None:
        name = os.fsdecode(file or b"")
        self._events += 1
        if not name or name in place.steps:
            self.close()  # the caller sets new watches, and a file that grows would only repeat itself
            order.on_path()
        elif self._events >= MOST_EVENTS:
            self.close()
            order.on_flood()
        elif place.is_target and order.counts(name):
            order.on_entry(name)


class _ThreadListener:
    """Listens in `loop`, a uvloop of another thread."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._listener = LoopListener()
        self._loop = loop

    async def listen(self, order: Order) -> bool:
        caller = asyncio.get_running_loop()
        relayed = order._replace(
            on_entry=partial(_call_in, caller, order.on_entry),
            on_path=partial(_call_in, caller, order.on_path),
            on_flood=partial(_call_in, caller, order.on_flood),
        )
        listening: Future[bool] = Future()
        listening.set_running_or_notify_cancel()
        # A callback and no task, so that a later `close` can't overtake it.
        _call_in(self._loop, lambda: listening.set_result(self._listener.watch(relayed)))
        try:
            async with asyncio.timeout(_THREAD_TIMEOUT):
                return await asyncio.wrap_future(listening)
        except TimeoutError:
            return False

    def close(self) -> None:
        _call_in(self._loop, self._listener.close)


LISTENER: ContextVar[Callable[[], Listener]] = ContextVar("listener", default=LoopListener)
"""Makes the listeners of this process."""


@contextmanager
def listening_in_thread() -> Iterator[None]:
    """Let a process that runs asyncio's own loop hear events too, from one thread with a uvloop."""
    import uvloop  # noqa: PLC0415  a process that has no use for it need not load it

    loop = uvloop.new_event_loop()

    def run() -> None:
        with closing(loop):
            loop.run_forever()

    threading.Thread(target=run, name="file-events", daemon=True).start()
    token = LISTENER.set(partial(_ThreadListener, loop))
    try:
        yield
    finally:
        LISTENER.reset(token)
        loop.call_soon_threadsafe(loop.stop)


class FileEvents:
    """Follows files and folders through links and renames, whether they exist or not. Use it with `with`.

    Args:
        paths: returns them; it is asked at each wait.
        interval: seconds between two looks while the system gives no watch.
        counts: whether a name in one of the folders matters. It may be called in another thread.
        is_paced: whether `interval` also lies between two looks for events, so that a flood costs little.
    """

    def __init__(
        self,
        paths: Callable[[], Iterable[Path]],
        *,
        interval: float,
        counts: Callable[[str], bool] = lambda name: True,
        is_paced: bool = False,
    ) -> None:
        self.interval = interval
        self._paths = paths
        self._counts = counts
        self._is_paced = is_paced
        self._listener = LISTENER.get()()
        self._followed: frozenset[Path] | None = None
        self._watches_all = False
        """Whether every path has a watch. If not, it polls at `interval`."""
        self._renew_at = -math.inf
        self._names: set[str] = set()
        self._woken = asyncio.Event()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._listener.close()

    def wake(self) -> None:
        """End the present wait, or else the next one."""
        self._woken.set()

    async def wait(self, seconds: float = math.inf) -> set[str]:
        """Wait at most `seconds` for a reason to look. The first wait ends as soon as the watches are set.

        Return the names that have changed in the folders, or none if anything may have changed.
        """
        clock = asyncio.get_running_loop().time
        paths = frozenset(self._paths())
        if paths == self._followed:
            await self._pause(until=clock() + seconds)
        self._woken.clear()
        names, self._names = self._names, set()
        if paths == self._followed and clock() < self._renew_at:
            return names if self._watches_all else set()
        # A watch stays with its inode, while a path may lead to another one by now.
        self._renew_at = clock() + SLOW_POLL
        self._followed = None
        self._watches_all = True  # set first, because `_flooded` may clear it before `listen` returns
        order = Order(paths, self._counts, self._entry_changed, self._path_changed, self._flooded)
        if not await self._listener.listen(order):
            self._watches_all = False
        self._followed = paths
        return set()

    async def _pause(self, *, until: float) -> None:
        clock = asyncio.get_running_loop().time
        next_look = clock() + self.interval
        if self._is_paced:
            await asyncio.sleep(self.interval)
        due = min(until, self._renew_at if self._watches_all else next_look)
        with suppress(TimeoutError):
            async with asyncio.timeout_at(due):
                await self._woken.wait()

    def _entry_changed(self, name: str) -> None:
        self._names.add(name)
        self._woken.set()

    def _path_changed(self) -> None:
        self._renew_at = -math.inf
        self._woken.set()

    def _flooded(self) -> None:
        self._watches_all = False
        self._woken.set()


class _Place(NamedTuple):
    """A file or folder that gets a watch."""

    steps: set[str]
    """The names in it that decide where a path leads, and its own name, which stands for itself."""
    is_target: bool


def _places_of(paths: Iterable[Path]) -> dict[str, _Place]:
    """Find what to watch: where each path ends, and the folders that hold that end and the links to it."""
    resolver = _Resolver()
    ends = {resolver.resolve(os.fspath(path.absolute())) for path in paths}
    targets = {end.path for end in ends if end.exists}
    steps: dict[str, set[str]] = {target: set() for target in targets}
    for step in (*resolver.links, *(end.path for end in ends)):
        folder, name = os.path.split(step)
        steps.setdefault(folder, set()).add(name)
    return {
        place: _Place({*names, os.path.split(place)[1]}, place in targets) for place, names in steps.items()
    }


class _End(NamedTuple):
    """Where a path leads, or else its first part that is missing."""

    path: str
    exists: bool


class _Resolver:
    """Resolves absolute paths, and collects the `links` on their ways. A thousand share a few folders."""

    def __init__(self) -> None:
        self.links: set[str] = set()
        self._known: dict[str, _End] = {}

    def resolve(self, path: str) -> _End:
        if path not in self._known:
            self._known[path] = self._follow(path)
        return self._known[path]

    def _follow(self, path: str) -> _End:
        parent, name = os.path.split(path)
        if parent == path:
            return _End(os.sep, exists=True)
        folder = self.resolve(parent)
        if not folder.exists:
            return folder
        step = os.path.normpath(os.path.join(folder.path, name))  # noqa: PTH118  a `Path` takes far longer
        if step != path:
            return self.resolve(step)
        try:
            target = os.readlink(step)  # noqa: PTH115
        except OSError as error:
            return _End(step, exists=error.errno == errno.EINVAL)
        self.links.add(step)
        self._known[step] = _End(step, exists=False)  # where a circle of links ends
        return self.resolve(os.path.join(folder.path, target))  # noqa: PTH118


def _call_in(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *arguments: object) -> None:
    with suppress(RuntimeError):  # the loop has ended
        loop.call_soon_threadsafe(callback, *arguments)
