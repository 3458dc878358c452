"""The file in which all runs of a user remember whose port is whose.

A run must start without it, so each failure becomes a warning.
"""

import fcntl
import json
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from pydantic import TypeAdapter

from noctaya_cli.local.directory.machine import write_atomically
from noctaya_cli.local.plan.port_owners import LAST_PORT, Ownership
from noctaya_cli.state import how_to_move

NAME: Final = "ports.json"
LOCK_SECONDS: Final = 3.0
"""A run holds the lock for milliseconds, unless it was suspended."""
_LOCK_INTERVAL: Final = 0.01
_RISK: Final = "so a model's own address may change, and its former one may lead to another model"
_CONTENT: Final = TypeAdapter(list[Ownership])


class PortFile:
    """The file in the state `folder`. `warn` gets a sentence."""

    def __init__(self, folder: Path, *, warn: Callable[[str], None]) -> None:
        self._path = folder / NAME
        self._warn = warn

    @contextmanager
    def editing(self, known: Sequence[Ownership]) -> Iterator[list[Ownership]]:
        """Yield the content, and store it as the block leaves it. Other runs wait meanwhile.

        `known` is what this run has seen last. It fills in for a file that is lost, or was not written.
        """
        with ExitStack() as stack:
            try:
                stack.enter_context(self._locked())
                stored = self._read()
            except OSError as error:
                self._warn_of(error, "use")
                stored = self.read_unlocked()
                may_write = False
            else:
                may_write = True
            stored_ports = {each.port for each in stored}
            content = [*stored, *(each for each in known if each.port not in stored_ports)]
            yield content
            if may_write:
                self._write(content)

    def read_unlocked(self) -> list[Ownership]:
        """Read the content, or nothing. The file is replaced as a whole, so a writer does no harm."""
        try:
            return _parse(self._path.read_bytes())
        except (OSError, ValueError, RecursionError):
            return []

    @contextmanager
    def _locked(self) -> Iterator[None]:
        deadline = time.monotonic() + LOCK_SECONDS
        with self._path.with_suffix(".lock").open("a") as lock:
            while True:
                with suppress(BlockingIOError):
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                if time.monotonic() >= deadline:
                    raise TimeoutError("another run keeps it locked")
                time.sleep(_LOCK_INTERVAL)
            yield

    def _read(self) -> list[Ownership]:
        """Raises OSError. A damaged file is set aside."""
        try:
            return _parse(self._path.read_bytes())
        except FileNotFoundError:
            return []
        except (ValueError, RecursionError):
            aside = self._path.replace(self._path.with_suffix(".damaged"))
            self._warn(f"{self._path} is damaged, {_RISK}. It is now {aside.name}; check your clients' ports")
            return []

    def _write(self, content: list[Ownership]) -> None:
        try:
            write_atomically(self._path, json.dumps(_CONTENT.dump_python(content)) + "\n")
        except OSError as error:
            self._warn_of(error, "write")

    def _warn_of(self, error: OSError, verb: str) -> None:
        remedy = "" if isinstance(error, TimeoutError) else f"; {how_to_move('XDG_STATE_HOME')}"
        self._warn(f"can't {verb} {self._path} ({error.strerror or error}), {_RISK}{remedy}")


def _parse(text: bytes) -> list[Ownership]:
    """Raises ValueError and RecursionError."""
    content = _CONTENT.validate_python(json.loads(text))  # pydantic's parser refuses a path that is not UTF-8
    if not all(0 < each.port <= LAST_PORT for each in content):
        raise ValueError("there is no such port")
    return content
