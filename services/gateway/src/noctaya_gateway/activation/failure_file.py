"""A file in which others say that an activation can't succeed (rule G9).

The watcher of the backend's processes - the operator through a downward-API volume, or `noctaya run` -
writes the reason into NOCTAYA_ACTIVATION_FAILURE_FILE. What stood there before an activation began says
nothing about it: only a file that was written again since, and is not blank, fails it. The file is
looked at four times a second while an activation is pending.

In a volume of Kubernetes every file is written again whenever one of them changes, so there another content
counts. A reason may also name the activations that it is about, and then fails no other:

    {"message": "no such image", "activations": ["4bf92f3577b34da6a3ce929d0e0e4736"]}

There may be two more members. A new `generation` says that the engine was replaced or stopped, which ends the
pause after failed starts; the file is watched during that pause too. `restartAt` is the Unix time until which
a crashed engine waits for its restart. List aliases pass the service over until then, and requests are
refused while that time is far away.
"""

from __future__ import annotations

import json
import logging
import math
import time
from collections.abc import Callable
from pathlib import Path

from noctaya_gateway.activation.lease import LONG_PAUSE, RETRY_AFTER_LIMIT
from noctaya_gateway.activation.volume_files import version_of
from noctaya_gateway.errors import ActivationFailed
from noctaya_gateway.timers import Timer, Timers

log = logging.getLogger("noctaya_gateway.services.failure_file")

INTERVAL = 0.25
"""Seconds between looks, each the `stat` of one file."""
LIMIT = 1000
"""Characters of the reason that are passed on."""

_LATEST = 1e12
"""A later Unix time is no time of a restart."""

_Identity = tuple[int, int, int] | str


class FailureFile:
    """Watches `path`, None for nothing, from `begin` to `end`; calls `on_failure(text)` at most once."""

    def __init__(
        self,
        path: Path | None,
        *,
        timers: Timers,
        on_failure: Callable[[str], None],
        on_generation: Callable[[], None] = lambda: None,
    ) -> None:
        self._on_generation = on_generation
        self._generation: object = None
        self.path = path
        self._timers = timers
        self._on_failure = on_failure
        self._before: _Identity | None = None
        self._timer: Timer | None = None
        self._complained = False
        self._activation = ""
        self._swapped = False
        """Whether the file is in a volume of Kubernetes."""

    def begin(self, activation_id: str = "") -> None:
        """An activation began: remember what the file looks like and watch it."""
        self.end()
        if self.path is not None:
            self._activation = activation_id
            self._swapped = bool(version_of(self.path.parent))
            self._before = self._identity(self.path)
            self._generation = self._member("generation")
            self._schedule()

    def end(self) -> None:
        """The activation ended."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def check_generation(self) -> None:
        """Call `on_generation` if the file has a `generation` that it did not have before."""
        generation = self._member("generation")
        if generation not in (None, self._generation):
            self._generation = generation
            self._on_generation()

    def watch_generation(self, until: float) -> None:
        """Keep checking the generation until this time of the timers, or until `begin` or `end`."""

        def look() -> None:
            self.watch_generation(until)  # first: the check may begin an activation, which takes the timer
            self.check_generation()

        self.end()
        if self.path is not None and self._timers.time() < until:
            self._timer = self._timers.call_at(self._timers.time() + INTERVAL, look)

    def awaits_restart(self) -> bool:
        """Whether the file's `restartAt` is still to come."""
        return self._seconds_to_restart() > 0

    def refuse_in_long_pause(self) -> None:
        """Raise ActivationFailed if the engine's restart is too far away for a request to wait."""
        if (seconds := self._seconds_to_restart()) > LONG_PAUSE:
            why = str(self._member("message") or "its engine has ended")[:LIMIT]
            raise ActivationFailed(
                f"The model could not be started: {why}. The next attempt is in {seconds} seconds.",
                retry_seconds=min(seconds, RETRY_AFTER_LIMIT),
            )

    def _seconds_to_restart(self) -> int:
        restart_at = self._member("restartAt")
        if isinstance(restart_at, int | float) and 0 < restart_at < _LATEST:
            return math.ceil(restart_at - time.time())
        return 0

    def _member(self, name: str) -> object:
        return None if self.path is None else _members(self._read(self.path)).get(name)

    def _look(self) -> None:
        self._timer = None
        path = self.path
        if path is None:
            return
        identity = self._identity(path)
        if identity is not None and identity != self._before:
            self._before = identity
            self.check_generation()
            text = self._about_this(self._read(path).strip())
            if text:
                self._on_failure(text[:LIMIT])
                return
        self._schedule()

    def _schedule(self) -> None:
        self._timer = self._timers.call_at(self._timers.time() + INTERVAL, self._look)

    def _identity(self, path: Path) -> _Identity | None:
        if self._swapped:
            return self._read(path)
        try:
            stat = path.stat()
        except FileNotFoundError:
            return None
        except OSError as error:
            self._complain(path, error)
            return None
        return (stat.st_ino, stat.st_mtime_ns, stat.st_size)

    def _read(self, path: Path) -> str:
        try:
            return path.read_text("utf-8", "replace")
        except FileNotFoundError:
            return ""
        except OSError as error:
            self._complain(path, error)
            return ""

    def _about_this(self, text: str) -> str:
        """The reason why the activation that goes on can't succeed; empty when others are meant."""
        values = _members(text)
        if not isinstance(message := values.get("message"), str):
            return text
        meant = values.get("activations")
        return message.strip() if not isinstance(meant, list) or self._activation in meant else ""

    def _complain(self, path: Path, error: OSError) -> None:
        if not self._complained:
            self._complained = True
            log.warning(
                "activation failure file can't be read", extra={"path": str(path), "error": str(error)}
            )


def _members(text: str) -> dict[str, object]:
    """The members of a JSON object; none for any other text."""
    try:
        values = json.loads(text)
    except (ValueError, RecursionError):
        return {}
    return values if isinstance(values, dict) else {}
