"""Runs an engine's program for a question such as `--help`, and remembers what it printed."""

import contextlib
import hashlib
import json
import math
import re
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from noctaya_cli.devices.tools import MAX_OUTPUT, printable, run_until
from noctaya_cli.weights.weights_cache import cache_directory

TIMEOUT: Final = 4.0
"""Seconds for all questions to one program."""
PAUSE: Final = 30.0
"""Seconds for which a program that ran out of time is not asked again, and others get less time."""
_DECIDING: Final = ("LD_", "DYLD_", "GGML_", "VK_", "CUDA_", "HIP_", "ROCR_", "HSA_", "ONEAPI_", "ZE_")
"""The beginnings of the variables that choose a program's libraries and devices."""
DRIVER_LISTS: Final = tuple(map(Path, ("/etc/ld.so.cache", "/etc/vulkan/icd.d", "/usr/share/vulkan/icd.d")))
"""These change when a driver or a library is installed or removed, which can add or renumber devices."""
_CRASHES: Final = (signal.SIGSEGV, signal.SIGILL, signal.SIGBUS)
_NOT_STARTED: Final = (126, 127)
"""The exit codes of a shell or a loader that could not start a program."""
_LOADER_ERROR: Final = re.compile(r"version `[\w.]+' not found|Library not loaded")
"""A loader's errors that come with other exit codes."""

_timeouts: dict[str, float] = {}
"""When each program last ran out of time."""
_remembered: dict[str, str] = {}
"""The answers that this process has got, by fingerprint."""


class Questions:
    """The questions to one program, which share one deadline."""

    def __init__(self, command: Sequence[str], environment: Mapping[str, str]) -> None:
        self._command = tuple(command)
        # Settings for a server could make the program fail, or connect to other machines.
        self._environment = {
            name: value for name, value in environment.items() if not name.startswith("LLAMA_")
        }
        now = time.monotonic()
        others_hang = any(now - when < PAUSE for when in _timeouts.values())
        self._deadline = now + (TIMEOUT / 4 if others_hang else TIMEOUT)
        self.crash = ""
        """How the program ended, if a question has shown that it can't run at all."""

    @property
    def is_paused(self) -> bool:
        """Tell whether the program has run out of time a moment ago."""
        return time.monotonic() - _timeouts.get(self._command[0], -math.inf) < PAUSE

    def ask(self, flag: str) -> str:
        """Run the program now. Its output is empty if it fails, hangs or floods."""
        if self.is_paused:
            return ""
        try:
            code, text = run_until(
                lambda: time.monotonic() >= self._deadline,
                [*self._command, flag],
                self._environment,
                with_log=True,
            )
        except subprocess.TimeoutExpired:
            _timeouts[self._command[0]] = time.monotonic()
        except OSError as error:
            self.crash = f"`{self._command[0]}` could not be started ({error.strerror})"
        else:
            if how := _crash(code, text):
                self.crash = f"`{' '.join((*self._command, flag))}` {how}"
            return text if code == 0 and len(text) < MAX_OUTPUT else ""
        return ""

    def recall(self, flag: str, *, given: str = "", lasts: Callable[[str], bool] = bool) -> str:
        """Return the program's earlier answer, or ask it.

        Args:
            flag: the question.
            given: whatever else the answer depends on.
            lasts: tells whether an answer may be kept. A failure is never kept on disk.
        """
        program = Path(self._command[0])
        variables = sorted(each for each in self._environment.items() if each[0].startswith(_DECIDING))
        fingerprint = _digest(self._command, flag, given, variables, program_files(program))
        if fingerprint in _remembered:
            return _remembered[fingerprint]
        # One file for each question, so that an update of the program leaves nothing behind.
        file = cache_directory().with_name("engines") / _digest(self._command, flag)
        on_disk = not is_wrapper(program)
        if not (on_disk and (text := _read(file, fingerprint))):
            text = self.ask(flag)
            if not lasts(text):
                return text
            if on_disk and text:
                _write(file, fingerprint, text)
        _remembered[fingerprint] = text
        return text


def _crash(code: int, text: str) -> str:
    """Say how a program crashed; empty if it worked, or only refused its arguments."""
    lines = text.strip().splitlines() or [""]
    loaders = next(filter(_LOADER_ERROR.search, lines), "") if code else ""
    # A shell reports its child's signal as 128 plus the signal's number.
    fatal = next((each for each in _CRASHES if code in {-each, 128 + each}), None)
    if not (fatal or loaders or code in _NOT_STARTED):
        return ""
    # The loader's line begins with the program's path, which may be long.
    line = printable(re.sub(r"^/\S+: ", "", loaders or lines[-1]))
    how = f"was ended by {fatal.name}" if fatal else f"ended with exit code {code}"
    return f"{how} ({line})" if line else how


def is_wrapper(program: Path) -> bool:
    """Tell whether a program is a script or a shim, which stays the same when the engine is updated."""
    try:
        with program.open("rb") as file:
            return file.read(2) == b"#!" or program.resolve().name != program.name
    except OSError:
        return True


def program_files(program: Path) -> list[tuple[str, int, int]]:
    """List the path, size and time of a program, of its own libraries, and of the lists of drivers."""
    return [*own_files(program), *_stamps(DRIVER_LISTS)]


def own_files(program: Path) -> tuple[tuple[str, int, int], ...]:
    """List the path, size and time of the file behind a program's links, and of its own libraries."""
    real = program.resolve()
    folders = (real.parent, real.parent.parent / "lib")
    libraries = (file for each in folders for name in ("libllama*", "libggml*") for file in each.glob(name))
    return tuple(_stamps((real, *sorted(libraries))))


def _stamps(files: Sequence[Path]) -> list[tuple[str, int, int]]:
    found = []
    for file in files:
        with contextlib.suppress(OSError):
            status = file.stat()
            found.append((str(file), status.st_size, status.st_mtime_ns))
    return found


def _digest(*parts: object) -> str:
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:32]


def _read(file: Path, fingerprint: str) -> str:
    try:
        stored, _, text = file.read_text(encoding="utf-8").partition("\n")
    except (OSError, ValueError):
        return ""
    return text if stored == _digest(fingerprint, text) else ""


def _write(file: Path, fingerprint: str, text: str) -> None:
    """Store an answer if the cache can be written. The digest exposes a file that is written in part."""
    with contextlib.suppress(OSError):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"{_digest(fingerprint, text)}\n{text}", encoding="utf-8")
