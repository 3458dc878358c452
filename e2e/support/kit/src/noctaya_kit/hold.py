"""Delays the start of a program for as long as a test needs."""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Hold:
    """A script that begins with `shell_wait` waits for as long as `file` exists."""

    file: Path

    @property
    def shell_wait(self) -> str:
        return f"while [ -e {shlex.quote(str(self.file))} ]; do sleep 0.1; done"

    def release(self) -> None:
        self.file.unlink(missing_ok=True)

    @contextmanager
    def held(self) -> Iterator[None]:
        """Make the scripts wait until the block ends, or until `release` is called."""
        self.file.touch()
        try:
            yield
        finally:
            self.release()
