"""How commands print, and how they end on an error."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterable

import typer
from noctaya_api._shared.text.printable import printable

from noctaya_cli.cluster.access import ClusterError, NotAllowed
from noctaya_cli.commands.complaint import complain, fail
from noctaya_cli.commands.ending import OrderlyEnd
from noctaya_cli.shipped import shipped

MIN_WIDTH = 36
"""Columns; what is narrower is wrapped by the terminal."""
OBSERVER = "noctaya-observer"
INTERRUPTED = 130
"""Exit code of Ctrl-C, as shells have it."""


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
    """Prints a ClusterError as one line and exits with 1; after Ctrl-C it exits silently with 130.

    `role` of examples/security/roles is named where it would have helped.
    """

    def __init__(self, *, role: str = "") -> None:
        self._role = role
        self._signals = OrderlyEnd()

    def __enter__(self) -> None:
        self._signals.__enter__()

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        self._signals.__exit__()
        if isinstance(error, ClusterError):
            helps = self._role and isinstance(error, NotAllowed)
            roles = shipped("examples/security/roles")
            fail(f"{error}; the role {self._role} grants this ({roles})" if helps else str(error))
        if isinstance(error, KeyboardInterrupt):
            raise typer.Exit(INTERRUPTED) from error
