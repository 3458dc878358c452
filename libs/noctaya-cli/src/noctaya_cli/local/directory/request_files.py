"""What commands ask of a service in a running `noctaya run`: files in the run's private directory.

`NAME.keep` stands for the annotation `keep`. `NAME.stop` asks for a stop, and the run removes it when the
replicas are gone. A lock on `NAME.whole` asks for whole devices, and so ends with the command that holds it.
"""

from __future__ import annotations

import contextlib
import fcntl
import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from noctaya_api.keep import Keep, parse_keep

from noctaya_cli.local.directory.machine import write_atomically

DRAIN: Final = "drain"
NOW: Final = "now"
UNLOAD: Final = ""
"""The gateway's stop for a client of Ollama, which waits for every answer however long that takes."""
_SUFFIXES: Final = (".keep", ".stop", ".whole")


class RequestFiles:
    """The files of one service."""

    def __init__(self, directory: Path, service: str) -> None:
        self._keep = directory / f"{service}.keep"
        self._stop = directory / f"{service}.stop"
        self._whole = directory / f"{service}.whole"

    def are_waiting(self) -> bool:
        """Return whether a command asks for a stop, or may ask for whole devices."""
        return any(map(os.path.exists, (self._stop, self._whole)))

    def keep(self, manifest: Keep | None) -> Keep | None:
        """What the last command asked for, or else the annotation of the manifest.

        As with `kubectl apply`, a change of that annotation overrules the commands before it.
        """
        try:
            asked = json.loads(self._keep.read_bytes())
            if asked["manifest"] == _text(manifest):
                return None if asked["keep"] is None else parse_keep(str(asked["keep"]))
        except (OSError, ValueError, KeyError, TypeError):  # nothing was asked, or not by `noctaya`
            pass
        return manifest

    def ask_keep(self, keep: Keep | None, *, manifest: Keep | None) -> None:
        """Ask for `keep` in place of the manifest's. Raises OSError."""
        write_atomically(self._keep, json.dumps({"keep": _text(keep), "manifest": _text(manifest)}) + "\n")

    def forget_keep(self) -> None:
        """Let the manifest decide again."""
        with contextlib.suppress(OSError):
            self._keep.unlink()

    def stop(self) -> str | None:
        """`DRAIN`, `NOW` or `UNLOAD` while a stop is asked for."""
        try:
            asked = self._stop.read_bytes().strip().decode(errors="replace")
        except OSError:
            return None
        return asked if asked in {NOW, UNLOAD} else DRAIN

    def ask_stop(self, *, drain: bool) -> None:
        """Ask for a stop. Raises OSError."""
        write_atomically(self._stop, f"{DRAIN if drain else NOW}\n")

    def forget_stop(self) -> None:
        """The stop is carried out."""
        with contextlib.suppress(OSError):
            self._stop.unlink()

    def wants_whole_device(self) -> bool:
        """Whether a command is within `ask_whole_device`."""
        try:
            with self._whole.open("r+b") as file:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    @contextlib.contextmanager
    def ask_whole_device(self) -> Iterator[None]:
        """Ask that the service is awake only alone on its device. Raises OSError."""
        with self._whole.open("a+b") as file:
            fcntl.flock(file, fcntl.LOCK_SH)
            yield


def asked_services(directory: Path) -> set[str]:
    """Find the services for which a command has left a file in a run's directory."""
    try:
        names = os.listdir(directory)  # noqa: PTH208 - thousands of paths would take longer
    except OSError:
        return set()
    return set(map(service_of, filter(is_request, names)))


def is_request(file: str) -> bool:
    """Tell by its name whether a file of a run's directory is a command's."""
    return file.endswith(_SUFFIXES)


def service_of(file: str) -> str:
    """Name the service that such a file is for."""
    return file.rpartition(".")[0]


def _text(keep: Keep | None) -> str | None:
    return None if keep is None else keep.text
