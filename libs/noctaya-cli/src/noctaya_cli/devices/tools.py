"""Runs the vendors' command-line tools and other programs, which may be missing, fail or hang."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping
from typing import Final

TIMEOUT: Final = 20.0
"""Seconds; a broken driver makes these tools hang."""
_POLL: Final = 0.005
MAX_OUTPUT: Final = 1 << 20
WSL_PROGRAMS: Final = "/usr/lib/wsl/lib"
"""WSL has nvidia-smi here, and adds the folder to the PATH of its own shells only."""


class Tools:
    """The tools in the PATH of an environment. `problems` has the last failure of each."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self.environment = environment
        self.problems: dict[str, str] = {}
        self.hung: set[str] = set()
        self._is_closed = False

    def close(self) -> None:
        """From another thread: give up the tool that runs, and start no other."""
        self._is_closed = True

    def output(self, command: str) -> str:
        """What the command prints; empty if its program is missing, fails or hangs."""
        tool, *arguments = command.split()
        path = self.environment.get("PATH", "")
        program = shutil.which(tool, path=path) or shutil.which(tool, path=WSL_PROGRAMS)
        if program is None or tool in self.hung or self._is_closed:
            return ""
        try:
            code, text = self._run([program, *arguments])
        except subprocess.TimeoutExpired:
            self.hung.add(tool)
            self.problems[tool] = f"gave no answer in {TIMEOUT:g} s"
        except OSError as error:
            self.problems[tool] = f"could not be started ({error.strerror})"
        else:
            if code == 0:
                return text
            first = printable(text.strip().partition("\n")[0])
            self.problems[tool] = f"failed with exit code {code}" + (f" ({first})" if first else "")
        return ""

    def output_of(self, words: list[str]) -> str:
        """Run a program that is no vendor's tool. Its failure gives an empty text, and is no problem."""
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            return self._run(words)[1]
        return ""

    def devices_in(self, text: str, pattern: str, *, command: str) -> list[str]:
        """The matches of a pattern for one device in a command's output, each once."""
        tool = command.split(maxsplit=1)[0]
        found = list(dict.fromkeys(re.findall(pattern, text, re.MULTILINE | re.ASCII)))
        if found:
            self.problems.pop(tool, None)
        elif text.strip():
            self.problems[tool] = "lists no device"
        return found

    def _run(self, words: list[str]) -> tuple[int, str]:
        deadline = time.monotonic() + TIMEOUT
        return run_until(lambda: self._is_closed or time.monotonic() >= deadline, words, self.environment)


def run_until(
    is_over: Callable[[], bool], words: list[str], environment: Mapping[str, str], *, with_log: bool = False
) -> tuple[int, str]:
    """Run a program, and return its exit code and output. Raises OSError and subprocess.TimeoutExpired.

    A program that prints more than MAX_OUTPUT is killed, and none of its children outlives it.
    """
    # A file and not a pipe: the end of a pipe would wait for the program's children too.
    with tempfile.TemporaryFile() as output:
        process = subprocess.Popen(  # noqa: S603 - fixed arguments
            words,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output if with_log else subprocess.DEVNULL,
            start_new_session=True,
        )
        try:
            while process.poll() is None and os.fstat(output.fileno()).st_size <= MAX_OUTPUT:
                if is_over():
                    raise subprocess.TimeoutExpired(words, TIMEOUT)
                time.sleep(_POLL)
        finally:
            with contextlib.suppress(OSError):
                os.killpg(process.pid, signal.SIGKILL)
            # A process that is stuck in the driver outlives even SIGKILL.
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(0.5)
        output.seek(0)
        code = -signal.SIGKILL if process.returncode is None else process.returncode
        return code, output.read(MAX_OUTPUT).decode(errors="replace")


def printable(text: str) -> str:
    """A tool's text for a message: short, and without control characters."""
    return "".join(filter(str.isprintable, text[:120])).strip()


def number(text: str) -> int:
    """The whole number at the start of a value such as `24564 MB`; 0 for `[N/A]` and the like."""
    found = re.match(r"\s*([0-9]{1,15})(\s|$)", text)
    return int(found[1]) if found else 0
