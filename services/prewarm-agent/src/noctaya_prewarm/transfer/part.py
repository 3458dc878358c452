"""One file on its way: what of it is written, what of that is hashed, and what is missing.

Several threads write ranges of the file. The hash needs the bytes in order: who writes just where the hash
stands hashes the bytes in hand; what others wrote ahead is read back once the hash gets there, as is what an
earlier run left. So a file that one connection fetches is never read again.

A journal says which bytes of the part were written, and is readable after a kill at any moment. One line of
JSON says what file the part is of; then one line `start end` for each range that was written before the line
was. A line that was torn by a kill is ignored, and so is a journal whose first line is not the expected one.
After a crash of the whole machine the journal may know more than the disk does; the file's digest tells in
the end.
"""

import json
import os
import threading
from bisect import bisect_left
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from noctaya_prewarm.cache.digest import Digest, new_hasher
from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.cache.tree import Tree
from noctaya_prewarm.process.run import Run

_MAX_JOURNAL_BYTES = 16 * 2**20

_JOURNAL_EVERY = 2 * 2**20
_BLOCK = 2**20


class Intervals:
    """Which bytes of a file are there: a set of integers kept as sorted intervals `[start, end)`."""

    def __init__(self) -> None:
        self._starts: list[int] = []
        self._ends: list[int] = []

    def __iter__(self) -> Iterator[tuple[int, int]]:
        return iter(list(zip(self._starts, self._ends, strict=True)))

    @property
    def total(self) -> int:
        """How many integers are in the set."""
        return sum(self._ends) - sum(self._starts)

    def add(self, start: int, end: int) -> int:
        """Add `[start, end)`, of which nothing, some or all may be there.

        Returns:
            How many of them are new.
        """
        if start >= end:
            return 0
        # From the first interval that ends at or after start to the last that starts at or before end.
        first = bisect_left(self._ends, start)
        last = first
        known = 0
        low, high = start, end
        while last < len(self._starts) and self._starts[last] <= end:
            known += max(0, min(end, self._ends[last]) - max(start, self._starts[last]))
            low, high = min(low, self._starts[last]), max(high, self._ends[last])
            last += 1
        self._starts[first:last] = [low]
        self._ends[first:last] = [high]
        return end - start - known

    def end_of_run(self, start: int) -> int:
        """The end of the unbroken run that holds `start`; `start` itself when it isn't there."""
        found = bisect_left(self._ends, start + 1)
        if found < len(self._starts) and self._starts[found] <= start:
            return self._ends[found]
        return start

    def gaps(self, size: int) -> list[tuple[int, int]]:
        """What is missing of `[0, size)`."""
        found = []
        position = 0
        for start, end in zip(self._starts, self._ends, strict=True):
            if position < min(start, size):
                found.append((position, min(start, size)))
            position = max(position, end)
        if position < size:
            found.append((position, size))
        return found

    def clear(self) -> None:
        """Empty the set."""
        self._starts.clear()
        self._ends.clear()


def header(path: str, *, size: int, digest: Digest | None, pin: str) -> bytes:
    """The first line: what identifies the content. `pin` is the source's own mark of a version, which
    counts only without a digest: the same content of another revision is still the same."""
    known = f"pin {pin}" if digest is None else str(digest)
    return json.dumps({"path": path, "size": size, "content": known}).encode() + b"\n"


def read_journal(content: bytes, *, first: bytes, size: int, on_disk: int) -> Intervals:
    """The ranges that a journal lists.

    Args:
        content: the whole journal.
        first: the header it must begin with; another one means that the part is of another version.
        size: bytes of the whole file; `on_disk`: bytes of the part. Ranges beyond either are nonsense and
            end the reading.
        on_disk: see `size`.
    """
    found = Intervals()
    if not content.startswith(first):
        return found
    lines = content[len(first) :].split(b"\n")
    for line in lines[:-1]:
        words = line.split(b" ")
        if len(words) != 2 or not all(word.isdigit() and len(word) < 20 for word in words):
            break
        start, end = int(words[0]), int(words[1])
        if not start < end <= min(size, on_disk):
            break
        found.add(start, end)
    return found


class JournalWriter:
    """Appends to a journal that is open for appending."""

    def __init__(self, handle: int) -> None:
        self._handle = handle

    def restart(self, first: bytes, known: Intervals) -> None:
        """Begin anew with `first` and what is known."""
        os.ftruncate(self._handle, 0)
        os.write(self._handle, first + b"".join(b"%d %d\n" % span for span in known))

    def add(self, start: int, end: int) -> None:
        """`[start, end)` has been written."""
        os.write(self._handle, b"%d %d\n" % (start, end))


def load(handle: int) -> bytes:
    """The journal's content; one of absurd length counts as empty."""
    size = os.fstat(handle).st_size
    return os.pread(handle, size, 0) if size <= _MAX_JOURNAL_BYTES else b""


class Part:
    """The part of one file. Opening takes up what an earlier run left of the same version.

    Args:
        run: ends long hashing when it ends.
        tree: the directory of the parts.
        name: the part's file name; the journal lies beside it.
        file: what it is to become.
    """

    def __init__(self, run: Run, tree: Tree, name: str, file: RemoteFile) -> None:
        self._run = run
        self._tree = tree
        self.file = file
        self.path = PurePosixPath(f"{name}.part")
        self._journal_path = PurePosixPath(f"{name}.journal")
        self._lock = threading.Lock()
        self._hash_lock = threading.Lock()
        flags = os.O_RDWR | os.O_CREAT
        self._handle = tree.open_file(self.path, flags, create_parents=True)
        try:
            self._journal_handle = tree.open_file(self._journal_path, flags | os.O_APPEND)
        except BaseException:
            os.close(self._handle)
            raise
        self._journal = JournalWriter(self._journal_handle)
        first = header(str(file.path), size=file.size, digest=file.digest, pin=file.pin)
        on_disk = os.fstat(self._handle).st_size
        content = load(self._journal_handle)
        self._known = read_journal(content, first=first, size=file.size, on_disk=on_disk)
        self._journal.restart(first, self._known)
        self._first = first
        self._hasher = new_hasher(file.digest, size=file.size)
        self._hashed = 0

    @property
    def root(self) -> Path:
        """The directory that the part lies in, for messages."""
        return self._tree.root

    @property
    def present(self) -> int:
        """Bytes that are written."""
        with self._lock:
            return self._known.total

    def end_of_run(self, start: int) -> int:
        """The end of what is written without a gap from `start` on."""
        with self._lock:
            return self._known.end_of_run(start)

    def gaps(self) -> list[tuple[int, int]]:
        """What is missing, as half-open ranges in order."""
        with self._lock:
            return self._known.gaps(self.file.size)

    def writer(self) -> "PartWriter":
        """A writer for one thread."""
        return PartWriter(self)

    def put(self, offset: int, data: bytes) -> int:
        """Write bytes at `offset`. Returns how many of them are new. Raises OSError, e.g. on a full disk."""
        written = os.pwrite(self._handle, data, offset)
        while written < len(data):
            written += os.pwrite(self._handle, memoryview(data)[written:], offset + written)
        with self._lock:
            new = self._known.add(offset, offset + len(data))
        if self._hash_lock.acquire(blocking=False):
            try:
                if offset == self._hashed:
                    self._hasher.update(data)
                    self._hashed += len(data)
            finally:
                self._hash_lock.release()
        return new

    def record(self, start: int, end: int) -> None:
        """Note in the journal that `[start, end)` is written."""
        with self._lock:
            self._journal.add(start, end)

    def catch_up(self, *, wait: bool = False) -> None:
        """Hash what is written up to the first gap. While another thread does, return at once or `wait`."""
        if not self._hash_lock.acquire(blocking=wait):
            return
        try:
            while True:
                with self._lock:
                    end = self._known.end_of_run(self._hashed)
                if end == self._hashed:
                    return
                self._hash_until(end)
        finally:
            self._hash_lock.release()

    def digest(self) -> Digest:
        """The digest of the file, which must be whole."""
        self.catch_up(wait=True)
        assert self._hashed == self.file.size
        return self._hasher.digest()

    def discard(self) -> int:
        """Forget all content. Returns how many bytes that were."""
        with self._hash_lock, self._lock:
            lost = self._known.total
            self._known.clear()
            self._journal.restart(self._first, self._known)
            os.ftruncate(self._handle, 0)
            self._hasher = new_hasher(self.file.digest, size=self.file.size)
            self._hashed = 0
        return lost

    def sync(self) -> os.stat_result:
        """Make the content durable. Returns the file's state."""
        os.fsync(self._handle)
        return os.fstat(self._handle)

    def drop_journal(self) -> None:
        """Remove the journal of a part that was moved to its place."""
        self._tree.remove(self._journal_path)

    def close(self) -> None:
        """Close the files; what is written stays."""
        os.close(self._handle)
        os.close(self._journal_handle)

    def _hash_until(self, end: int) -> None:
        buffer = memoryview(bytearray(_BLOCK))
        while self._hashed < end:
            self._run.check()
            got = os.preadv(self._handle, [buffer[: end - self._hashed]], self._hashed)
            if got == 0:
                raise OSError(f"{self.file.path}: the part became shorter while it was read")
            self._hasher.update(buffer[:got])
            self._hashed += got


class PartWriter:
    """Writes one range after another and journals them in large steps. For one thread; use as a context."""

    def __init__(self, part: Part) -> None:
        self._part = part
        self._start = 0
        self._end = 0

    def __enter__(self) -> "PartWriter":
        return self

    def __exit__(self, *_: object) -> None:
        self._flush()

    def put(self, offset: int, data: bytes) -> int:
        """Write bytes at `offset`. Returns how many are new. Raises OSError."""
        if offset != self._end:
            self._flush()
            self._start = offset
        new = self._part.put(offset, data)
        self._end = offset + len(data)
        if self._end - self._start >= _JOURNAL_EVERY:
            self._flush()
        return new

    def _flush(self) -> None:
        if self._start < self._end:
            self._part.record(self._start, self._end)
            self._start = self._end
