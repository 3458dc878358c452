"""Starts our programs by forking a process that has imported them, which takes a tenth of the CPU time."""

import gc
import importlib
import multiprocessing
import os
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import IO, BinaryIO

from .bound_exec import die_with
from .child import ChildFailed, Process
from .waiting import NotYet, until

_BOUND = "noctaya_kit.bound_forkserver"
_CONTEXT = multiprocessing.get_context("forkserver")
_CONTEXT.set_forkserver_preload([_BOUND])


def preload(*modules: str) -> None:
    """Choose the modules that the fork server imports. Call this before the first `start`."""
    _CONTEXT.set_forkserver_preload([_BOUND, *modules])


def start(
    main: str, environment: Mapping[str, str], *, stdout: IO[bytes] | None = None
) -> tuple[BaseProcess, BinaryIO]:
    """Start `module:function` with exactly this environment; returns its process and its standard error."""
    ours, theirs = _CONTEXT.Pipe(duplex=False)
    descriptor = os.open(os.devnull, os.O_WRONLY) if stdout is None else os.dup(stdout.fileno())
    with ours, theirs, Connection(descriptor, readable=False) as output:
        process = _fork(main, (), environment, output, theirs)
        return process, os.fdopen(os.dup(ours.fileno()), "rb", buffering=0)


class ForkedChild(Process):
    """Runs `module:function` with arguments and appends its output to `log`, as `Child` does for a command.

    `env` overrides this process's variables. Variables that Python reads when it starts have no effect.
    """

    def __init__(self, main: str, arguments: Sequence[str], *, log: Path, env: Mapping[str, str]) -> None:
        super().__init__(main, log)
        self._reading_exit = threading.Lock()
        descriptor = os.open(log, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o666)
        with Connection(descriptor, readable=False) as output:
            self._process = _fork(main, arguments, {**os.environ, **env}, output, None)
        assert self._process.pid is not None
        self.pid = self._process.pid

    @property
    def exit_code(self) -> int | None:
        with self._reading_exit:  # the fork server sends the exit code once, and a second reader gets 255
            return self._process.exitcode

    def signal(self, number: int) -> None:
        if self.running:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def wait(self, within: float) -> int:
        try:
            until(lambda: not self.running, within=within, what=f"{self.name} has ended", every=0.02)
        except NotYet as error:
            raise ChildFailed(f"{error}: {self.last_words()}") from error
        assert self._process.exitcode is not None
        return self._process.exitcode


def _fork(
    main: str,
    arguments: Sequence[str],
    environment: Mapping[str, str],
    output: Connection,
    errors: Connection | None,
) -> BaseProcess:
    given = (main, list(arguments), dict(environment), output, errors)
    process = _CONTEXT.Process(target=_become, args=given, daemon=True)
    process.start()
    return process


def _become(
    main: str,
    arguments: list[str],
    environment: dict[str, str],
    output: Connection,
    errors: Connection | None,
) -> None:
    gc.freeze()  # a collection would copy all of the fork server's memory
    die_with(importlib.import_module(_BOUND).SERVER)
    os.setsid()  # a Ctrl-C is for the tests, which end their children in order
    os.environ.clear()
    os.environ.update(environment)
    with output, errors or output as errors_or_output:
        os.dup2(output.fileno(), 1)
        os.dup2(errors_or_output.fileno(), 2)
    module, _, function = main.partition(":")
    sys.argv = [module, *arguments]
    getattr(importlib.import_module(module), function)()
