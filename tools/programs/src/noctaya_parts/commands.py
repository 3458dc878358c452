"""Running other programs, and reporting their failures from our own commands."""

import os
import subprocess
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

from noctaya_kit import NotYet, Unavailable

Report = Callable[[str], None]
"""Receives lines of progress."""


class ToolError(Exception):
    """A program, an image build or a cluster failed. The message is written for the user."""

    def __init__(self, message: str, output: str = "") -> None:
        super().__init__(message)
        self.output = output  # all that a command printed before it failed


class ToolMissing(ToolError, Unavailable):
    """This machine lacks a program and can't install it."""


def run(
    *argv: str | Path,
    stdin: str = "",
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
    timeout: float | None = None,
    label: str = "",
) -> str:
    """Return a command's standard output. In errors, `label` replaces a long or secret command line."""
    label = label or " ".join(map(str, argv))
    env = {**os.environ, **(env or {})}
    try:
        result = subprocess.run(
            argv,
            input=stdin,
            env=env,
            cwd=cwd,
            timeout=timeout,
            capture_output=True,
            errors="replace",
            check=False,
        )
    except FileNotFoundError as error:
        raise ToolError(f"{argv[0]} is not installed") from error
    except subprocess.TimeoutExpired as error:
        raise ToolError(f"{label}: no answer within {timeout:g} s") from error
    if result.returncode:
        raise ToolError(f"{label}: {tail(result.stdout + result.stderr)}", result.stdout)
    return result.stdout


def probe(*argv: str | Path, timeout: float = 60.0) -> str:
    """Return a command's stripped output, or nothing if it fails."""
    try:
        return run(*argv, timeout=timeout).strip()
    except (ToolError, OSError):
        return ""


def tail(text: str, lines: int = 25) -> str:
    return "\n".join(text.strip().splitlines()[-lines:])


def say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def exit_code(program: str, command: Callable[[], None]) -> int:
    """Run one of our commands; an expected failure prints a message instead of a traceback."""
    try:
        command()
    except (ToolError, NotYet) as error:
        say(f"{program}: {error}")
        return 1
    except KeyboardInterrupt:
        return 130
    return 0
