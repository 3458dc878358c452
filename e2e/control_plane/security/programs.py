"""Console scripts as processes whose every word is kept: output, arguments, termination message."""

from __future__ import annotations

import json
import os
import signal
import socket
import sys
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from noctaya_kit import Child, until

INHERITED = {"PATH", "PYTHONPYCACHEPREFIX"}
WITHIN = 60.0
"""Seconds on a busy machine."""


@cache
def refusing_address() -> str:
    """Return an address that refuses connections. Its port stays bound until this process ends."""
    bound = socket.socket()
    bound.bind(("127.0.0.1", 0))
    port = bound.getsockname()[1]
    bound.detach()
    return f"127.0.0.1:{port}"


class Program:
    """One process of a script of this Python's environment; a context manager that kills what still runs.

    Args:
        script: its name.
        arguments: its arguments.
        env: its whole environment besides HOME and `INHERITED`.
        folder: for its output.
    """

    def __init__(self, script: str, *arguments: str, env: Mapping[str, str], folder: Path) -> None:
        self.name = script
        self.process = Child(
            script,
            [Path(sys.executable).with_name(script), *arguments],
            log=folder / f"{script}-{len(list(folder.glob(f'{script}-*')))}.log",
            env={**dict.fromkeys(os.environ.keys() - INHERITED), "HOME": str(folder), **env},
        )
        self.arguments = " ".join(arguments)

    def __enter__(self) -> Program:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()

    @property
    def output(self) -> str:
        """What it wrote so far, to both streams."""
        return self.process.output()

    def record(self, message: str, **fields: str) -> dict[str, Any]:
        """The first log record with this message and these fields, waited for."""
        wanted = {"msg": message, **fields}

        def look() -> dict[str, Any] | None:
            for line in self.output.split("\n")[:-1]:  # the last one may be unfinished
                if line.startswith("{") and wanted.items() <= (found := json.loads(line)).items():
                    return dict(found)
            self.process.check_running()
            return None

        return until(look, what=f"{self.name} says {message!r}") or {}

    def end(self, *, stop: bool = False) -> int:
        """Wait for its end, after a SIGTERM if it shall `stop`; returns the exit code."""
        if stop:
            self.process.signal(signal.SIGTERM)
        return self.process.wait(WITHIN)

    def places(self) -> dict[str, str | bytes]:
        """Where its secrets must not be."""
        return {f"output of {self.name}": self.output, f"arguments of {self.name}": self.arguments}
