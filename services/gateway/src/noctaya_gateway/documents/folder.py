"""A folder of documents that describe services, followed while the gateway runs.

What is new, changed or deleted takes effect within a second. A file counts once it has stood still for a
moment, since editors and copies write it piece by piece, and one that has gone may be on its way back. While
the folder as a whole is away nothing changes.

A volume of Kubernetes is written as a whole and then swapped: its files count at once. All of them are new
then, so each is read, but only what has another content than before is taken up.

A thousand files are looked at in four milliseconds. That is done when the system tells of a change, and
every ten seconds for the changes that it doesn't tell of.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import hashlib
import logging
import math
import os
import stat
from collections.abc import Awaitable, Callable, Iterable, Mapping
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

from noctaya_service.process.file_events import SWAPPED, FileEvents

from noctaya_gateway.activation.volume_files import lacks_links, version_of
from noctaya_gateway.documents.contents import Change, Contents, Removed
from noctaya_gateway.documents.document import Problem
from noctaya_gateway.documents.reader import LARGEST_FILE, may_ask_for_keys, read_services
from noctaya_gateway.services.settings import ServiceSettings

log = logging.getLogger(__name__)

SUFFIXES: Final = (".yaml", ".yml", ".json")
REVISION: Final = ".revision"
"""Ending of files whose text says which documents are there."""
TICK: Final = 0.4
"""Seconds between two looks while the system gives no watch."""
STILL: Final = 0.25
"""Seconds for which a file must not have changed before it is read."""
GONE: Final = 0.4
"""Seconds for which a file must have been away before its services go."""
PAUSE: Final = 0.1
"""Seconds between looks at files that are still to be read."""
AGAIN: Final = 5.0
"""Seconds until a file is read again that could not be, or that names another which could not be."""
KEY_LAG: Final = 2.0
"""Seconds for which the changes of a volume wait for a remote model's key, which comes in another volume."""
_AT_A_TIME: Final = 200
"""Files that are looked at before others have their turn."""
_READ_AT_A_TIME: Final = 20
"""Files that are read before other tasks have their turn."""
_LONGEST_REVISION: Final = 1000
_LARGE: Final = 16 * 1024
"""Bytes of a file above which it is read in a thread: YAML takes up to seven milliseconds a kilobyte."""

_LOCKING_NOTHING: Final = (errno.EINVAL, errno.EMFILE, errno.ENFILE, errno.ENOMEM)
"""Errors that lock no service: what is no file has no document, and a flood can cause a shortage."""

T = TypeVar("T")


_Stamp = tuple[int, ...]
"""Of a file: changes whenever it is written or replaced."""


async def _nothing() -> None:
    pass


class _Unread(NamedTuple):
    """A file that is not as it was when it was read."""

    stamp: _Stamp | None
    since: float


class ServiceFolder:
    """Follows a folder.

    Args:
        path: the folder; files in folders below it do not count, nor such with a dot in front.
        defaults: settings that documents leave out.
    """

    def __init__(self, path: Path, *, defaults: ServiceSettings) -> None:
        self._path = path
        self._defaults = defaults
        self._contents = Contents()
        self._links: list[Path] = []
        """The documents that are symbolic links, whose targets change without an event in the folder."""
        self._stamps: dict[str, _Stamp] = {}
        self._unread: dict[str, _Unread] = {}
        self._digests: dict[str, bytes] = {}
        """Of the files' contents when they were taken up."""
        self._tried = -math.inf
        self._away: Problem | None = None
        self._reported: frozenset[str] = frozenset()
        self._version = ""
        self._linking = False
        """True from a volume's swap until its new files have their links."""
        self.revisions: Mapping[str, str] = {}
        """The text of each file `NAME.revision`, by its NAME, when the documents in force were read."""

    @property
    def problems(self) -> tuple[str, ...]:
        """Everything that is wrong now, each with its file and line."""
        away = () if self._away is None else (self._away,)
        return tuple(map(str, (*away, *self._contents.problems)))

    async def read(self) -> tuple[Change, ...]:
        """Everything there is, at once; for the start."""
        return await self._look(patient=False)

    async def follow(
        self,
        on_changes: Callable[[tuple[Change, ...]], None],
        on_swap: Callable[[], Awaitable[None]] = _nothing,
    ) -> None:
        """Call `on_changes` with whatever changes, until cancelled, and `on_swap` when the folder is a volume
        and any of its files may have changed."""
        with FileEvents(lambda: (self._path, *self._links), interval=TICK, counts=_matters) as events:
            while True:
                await self._rest(events)
                version = version_of(self._path)
                if changes := await self._look():
                    on_changes(changes)
                if version != self._version:
                    self._version = "" if self._linking else version
                    await on_swap()

    async def _rest(self, events: FileEvents) -> None:
        """Wait until there is a reason to look at the files."""
        if self._linking or self._unread:
            await asyncio.sleep(PAUSE)
        else:
            await events.wait(AGAIN if self._contents.passing else math.inf)

    async def _look(self, *, patient: bool = True) -> tuple[Change, ...]:
        """Read what has changed; `patient` leaves alone what may still be changing."""
        now = asyncio.get_running_loop().time()
        try:
            names = self._list()
            if (revisions := self._read_revisions(names)) != self.revisions:
                names = self._list()  # a revision may be newer than the listing
        except OSError as error:
            self._unread.clear()
            self._linking = False
            reason = error.strerror or str(error)
            self._away = Problem(place=str(self._path), message=f"{reason}; the services stay as they are")
            self._report()
            return ()
        self._away = None
        self._linking = lacks_links(self._path, names)
        for index, name in enumerate(await self._news(names, now, patient=patient), 1):
            await self._read(name)
            if index % _READ_AT_A_TIME == 0:
                await asyncio.sleep(0)
        if now - self._tried >= AGAIN:
            self._tried = now
            for name in self._contents.passing:
                await self._read(name)
        changes = self._contents.changes()
        if patient and changes and version_of(self._path):
            await _await_remote_keys(changes)
        if not self._unread and not self._linking:
            self.revisions = revisions
        self._report()
        return changes

    def _list(self) -> list[str]:
        """Names of all that is there."""
        if _stamp(self._path) is None:
            raise FileNotFoundError(errno.ENOENT, "the folder is not there")
        with os.scandir(self._path) as found:
            entries = list(found)
        # All files of a volume are links, and the swap of one other link tells of them.
        own = () if version_of(self._path) else entries
        self._links = [Path(entry) for entry in own if entry.is_symlink() and _counts(entry.name)]
        return [entry.name for entry in entries]

    def _read_revisions(self, names: Iterable[str]) -> dict[str, str]:
        found = {}
        for name in names:
            if name.endswith(REVISION):
                with contextlib.suppress(OSError):
                    text = _content(f"{self._path}/{name}")[:_LONGEST_REVISION].decode("utf-8", "replace")
                    found[name.removesuffix(REVISION)] = text.strip()
        return found

    async def _news(self, names: Iterable[str], now: float, *, patient: bool) -> list[str]:
        """The files to read, in order: those that are not as they were, and have been so for long enough."""
        found = []
        stamps, unread = self._stamps, self._unread
        folder = f"{self._path}/"
        still = 0.0 if version_of(self._path) else STILL
        for index, name in enumerate({*filter(_counts, names), *stamps, *unread}, 1):
            if index % _AT_A_TIME == 0:
                await asyncio.sleep(0)
            try:
                stamp = _stamp(folder + name)
            except OSError as error:  # it is unknown whether anything has changed
                if name not in stamps:
                    self._unreadable(name, error)
                continue
            if stamp == stamps.get(name):
                unread.pop(name, None)
                continue
            if name not in unread or unread[name].stamp != stamp:
                unread[name] = _Unread(stamp, now)
            if not patient or now - unread[name].since >= (GONE if stamp is None else still):
                found.append(name)
        return sorted(found)

    async def _read(self, name: str) -> None:
        """Take up what a file says now, with a turn for others after each document."""
        unread = self._unread.pop(name, None)
        if unread is not None and unread.stamp is None:
            self._stamps.pop(name, None)
            self._digests.pop(name, None)
            self._contents.remove(name)
            return
        if unread is not None and unread.stamp is not None:
            self._stamps[name] = unread.stamp
        file = f"{self._path}/{name}"
        try:
            content = _content(file)
        except FileNotFoundError:  # the next look notices
            return
        except OSError as error:
            self._unreadable(name, error)
            return
        digest = hashlib.blake2b(content, digest_size=16).digest()
        if digest == self._digests.get(name):
            return
        self._digests[name] = digest
        items = read_services(content, file=file, defaults=self._defaults)
        found = await (asyncio.to_thread(list, items) if len(content) > _LARGE else _turns(items))
        if any(isinstance(item, Problem) for item in found):
            self._contents.put(name, found, may_ask_for_keys(content))
        else:
            self._contents.put(name, found)

    def _unreadable(self, name: str, error: OSError) -> None:
        self._digests.pop(name, None)
        message = f"can't be read: {error.strerror}"
        problem = Problem(place=str(self._path / name), message=message, passing=True)
        self._contents.put(name, (problem,), lambda service: error.errno not in _LOCKING_NOTHING)

    def _report(self) -> None:
        """Log each problem once, for as long as it lasts."""
        problems = self.problems
        for problem in problems:
            if problem not in self._reported:
                log.warning("a service can't be taken up as its file has it", extra={"problem": problem})
        self._reported = frozenset(problems)


async def _await_remote_keys(changes: Iterable[Change]) -> None:
    """Wait for the key files of new and changed remote models, but no longer than KEY_LAG."""
    settings = (change.document.settings for change in changes if not isinstance(change, Removed))
    files = [each.engine_api_key_file for each in settings if each.remote_url and each.engine_api_key_file]
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(KEY_LAG):
            while not all(map(os.path.exists, files)):  # noqa: ASYNC110  no event tells of that volume
                await asyncio.sleep(PAUSE)


def _matters(name: str) -> bool:
    return _counts(name) or name == SWAPPED or name.endswith(REVISION)


def _counts(name: str) -> bool:
    return not name.startswith(".") and name.lower().endswith(SUFFIXES)


def _content(file: str) -> bytes:
    """The beginning of a file, enough to see that it is too large. Raises OSError, also for a pipe, which
    would have to be waited for."""
    opened = os.open(file, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        if not stat.S_ISREG(os.fstat(opened).st_mode):
            raise OSError(errno.EINVAL, "it is no file")
        content = os.read(opened, _LARGE)
        return content if len(content) < _LARGE else content + os.read(opened, LARGEST_FILE + 1 - _LARGE)
    finally:
        os.close(opened)


async def _turns(items: Iterable[T]) -> list[T]:
    """The items, with a turn for others after each."""
    found = []
    for item in items:
        found.append(item)
        await asyncio.sleep(0)
    return found


def _stamp(path: str | Path) -> _Stamp | None:
    """None when nothing is there."""
    try:
        found = os.stat(path)  # noqa: PTH116  a thousand paths would take twice as long
    except (FileNotFoundError, NotADirectoryError):
        return None
    return found.st_ino, found.st_mtime_ns, found.st_ctime_ns, found.st_size
