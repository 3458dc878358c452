"""How commands print and ask, and how they end on an error."""

from __future__ import annotations

import errno
import os
import shutil
import signal
import sys
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, Final, NoReturn

import typer
from noctaya_service.text.printable import printable

from noctaya_cli.errors import ClusterError, NotAllowed, OptionError
from noctaya_cli.shipped import shipped

MIN_WIDTH = 36
"""Columns; what is narrower is wrapped by the terminal."""
OBSERVER = "noctaya-observer"
INTERRUPTED = 130
"""Exit code of Ctrl-C, as shells have it."""
SIGNALS: Final = (signal.SIGTERM, signal.SIGHUP)


def note(text: str) -> None:
    """Print a remark beside a command's output."""
    complain(text, level="note")


def terminal_width() -> int | None:
    """Columns of the terminal; None when the output goes elsewhere."""
    if not sys.stdout.isatty():
        return None
    return max(MIN_WIDTH, shutil.get_terminal_size().columns)


def show(lines: Iterable[str], *, err: bool = False) -> None:
    """Print lines of untrusted text, with control characters escaped."""
    for line in lines:
        typer.echo(printable(line), err=err)


def show_json(value: object) -> None:
    """Print a value as JSON."""
    from noctaya_cli.text.terminal import json_text  # noqa: PLC0415

    typer.echo(json_text(value))


class exit_on_error:  # noqa: N801 - a context manager, like contextlib.suppress
    """Prints a ClusterError or OptionError and exits with 1; after Ctrl-C it exits silently with 130.

    `role` of examples/security/roles is named where it would have helped.
    """

    def __init__(self, *, role: str = "") -> None:
        self._role = role
        self._signals = OrderlyEnd()

    def __enter__(self) -> None:
        self._signals.__enter__()

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        self._signals.__exit__()
        if isinstance(error, ClusterError | OptionError):
            helps = self._role and isinstance(error, NotAllowed)
            roles = shipped("examples/security/roles")
            fail(f"{error}; the role {self._role} grants this ({roles})" if helps else str(error))
        if isinstance(error, KeyboardInterrupt):
            raise typer.Exit(INTERRUPTED) from error


@contextmanager
def exit_on_full_disk() -> Iterator[None]:
    """Print that a disk or a quota is full and exit with 1, wherever a command has not caught that."""
    try:
        yield
    except OSError as error:
        if error.errno not in {errno.ENOSPC, errno.EDQUOT}:
            raise
        place = f"{error.filename}: " if error.filename else ""
        try:
            sys.stdout.flush()
        except OSError:
            abandon_standard_output()
            place = "standard output: "
        complain(f"{place}{error.strerror}")
        sys.exit(1)


def abandon_standard_output() -> None:
    """Discard what is still buffered, or Python would fail once more at its end and exit with 120."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def fail(message: str) -> NoReturn:
    """Print what is wrong and end with exit code 1."""
    complain(message)
    raise typer.Exit(1)


def complain(message: str, *, level: str = "error") -> None:
    """Print what is wrong, which may quote any text of a file."""
    for line in message.splitlines():
        print(f"{level}: {printable(line)}", file=sys.stderr)


def can_ask() -> bool:
    """Whether a person is at a terminal to read a question and answer it."""
    return sys.stdin is not None and sys.stdin.isatty() and sys.stderr.isatty()


def confirm(question: str) -> None:
    """In a terminal, ask, and end with exit code 1 unless the answer is yes. Scripts are not asked."""
    if can_ask() and not typer.confirm(question, err=True):
        typer.echo("nothing was changed", err=True)
        raise typer.Exit(1)


class OrderlyEnd:
    """A context manager in which SIGTERM and SIGHUP raise SystemExit, with the exit code shells give them.

    The Kubernetes client keeps a kubeconfig's certificate and private key in files that it removes at exit,
    and a closed terminal would leave them behind. A signal that is ignored, as under nohup, stays ignored.
    """

    def __init__(self) -> None:
        self._before: dict[signal.Signals, Any] = {}

    def __enter__(self) -> None:
        if threading.current_thread() is not threading.main_thread():
            return  # no other one may
        for number in SIGNALS:
            if signal.getsignal(number) is signal.SIG_DFL:
                self._before[number] = signal.signal(number, _end)

    def __exit__(self, *_: object) -> None:
        for number, handler in self._before.items():
            signal.signal(number, handler)


def _end(number: int, _frame: FrameType | None) -> NoReturn:
    raise SystemExit(128 + number)
