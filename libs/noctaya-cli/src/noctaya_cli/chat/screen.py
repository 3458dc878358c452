"""Shows one answer: its text on standard output, and the wait for it on standard error."""

import re
import sys
from typing import Final

import typer
from noctaya_service.text.printable import printable
from rich.console import Console
from rich.progress import Progress, SpinnerColumn, TextColumn, TimeElapsedColumn

from noctaya_cli.chat.stream import Piece

_UNSAFE: Final = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")
"""What would steer a terminal, turn the direction of writing, or can't be encoded."""


class Screen:
    """A context manager. Until the first word, a terminal shows `waiting` with a spinner and the time."""

    def __init__(self, name: str, waiting: str) -> None:
        self._name, self._progress = name, ""
        self._is_thinking = self._is_line_open = False
        console = Console(stderr=True)
        columns = (SpinnerColumn(), TextColumn("{task.description}", markup=False), TimeElapsedColumn())
        self._spinner = Progress(*columns, console=console, transient=True, redirect_stdout=False)
        self._task = self._spinner.add_task(printable(f"{name}: {waiting}"), total=None)

    def __enter__(self) -> "Screen":
        if self._spinner.console.is_interactive:
            self._spinner.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._spinner.live.stop()
        if self._is_line_open:
            typer.echo()

    def show(self, piece: Piece) -> None:
        """Show a piece at once. Only a terminal gets thoughts."""
        if piece.progress and piece.progress != self._progress:
            self._progress, line = piece.progress, printable(f"{self._name}: {piece.progress}")
            self._spinner.update(self._task, description=line)
            if not self._spinner.console.is_interactive:
                typer.echo(line, err=True)
        if piece.thought and sys.stdout.isatty():
            self._write(piece.thought, is_thought=True)
        elif piece.thought:
            self._spinner.update(self._task, description=printable(f"{self._name}: thinking"))
        if piece.text:
            self._write(piece.text, is_thought=False)

    def _write(self, text: str, *, is_thought: bool) -> None:
        self._spinner.live.stop()
        if self._is_thinking and not is_thought:
            text = ("\n\n" if self._is_line_open else "\n") + text
        self._is_thinking, self._is_line_open = is_thought, not text.endswith("\n")
        safe = _UNSAFE.sub(lambda found: ascii(found[0])[1:-1], text.replace("\r", ""))
        typer.echo(typer.style(safe, dim=True) if is_thought else safe, nl=False)
