"""The entry of the cache that holds one model's adapters. Several runs may use it at once."""

import fcntl
import os
import re
import shutil
import tempfile
import threading
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import DIGEST_LENGTH

from noctaya_cli.weights.weights_cache import hold_again

_FOLDER: Final = re.compile(rf"[^.].*-[0-9a-f]{{{DIGEST_LENGTH}}}")
_USERS: Final = ".users"
_DISCARDED: Final = ".discarded-"


def variant_of(folder: str) -> str:
    """Return the NAME of NAME-DIGEST."""
    return folder.rpartition("-")[0]


def replace_file(path: Path, content: bytes) -> None:
    """Write a file so that no reader sees a part of it. Raises OSError."""
    draft = path.with_suffix(f".{os.getpid()}-{threading.get_ident()}")
    draft.write_bytes(content)
    draft.replace(path)


class Folders:
    """One process's use of an entry, from `open` to `close`.

    A run doesn't know what the engines of another have loaded, so only a sole user deletes folders.
    The lock is `lockf`'s, since `flock` drops a shared lock when it fails to make it exclusive.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._lock: int | None = None

    def open(self) -> None:
        """Become a user, also again after the entry was deleted by hand. Raises OSError."""
        if self._lock is not None and os.fstat(self._lock).st_nlink:
            return
        self.close()
        hold_again(self._directory)
        self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._lock = os.open(self._directory / _USERS, os.O_RDWR | os.O_CREAT, 0o600)
        fcntl.lockf(self._lock, fcntl.LOCK_SH)

    def close(self) -> None:
        """Let other processes delete what this one has used."""
        lock, self._lock = self._lock, None
        if lock is not None:
            os.close(lock)

    def names(self) -> set[str]:
        """List the folders NAME-DIGEST. Raises OSError."""
        return set(filter(_FOLDER.fullmatch, os.listdir(self._directory)))  # noqa: PTH208 - a poll

    def delete(self, names: Collection[str]) -> None:
        """Delete folders, unless another process uses the entry. None is ever seen half deleted."""
        if (lock := self._lock) is None:
            return
        with suppress(OSError):
            fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            try:
                discarded = Path(tempfile.mkdtemp(prefix=_DISCARDED, dir=self._directory))
                for name in names:
                    (self._directory / name).rename(discarded / name)
            finally:
                fcntl.lockf(lock, fcntl.LOCK_SH)
        for folder in self._directory.glob(f"{_DISCARDED}*"):
            shutil.rmtree(folder, ignore_errors=True)
