"""Starts our programs by forking a process that has imported them, which takes a tenth of the CPU time."""

import importlib
import multiprocessing
import os
import sys
from collections.abc import Mapping
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from typing import IO, BinaryIO

from .bound_exec import die_with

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
    output = Connection(descriptor, readable=False)
    process = _CONTEXT.Process(target=_become, args=(main, dict(environment), output, theirs), daemon=True)
    with ours, theirs, output:
        process.start()
        return process, os.fdopen(os.dup(ours.fileno()), "rb", buffering=0)


def _become(main: str, environment: dict[str, str], output: Connection, errors: Connection) -> None:
    die_with(importlib.import_module(_BOUND).SERVER)
    os.environ.clear()
    os.environ.update(environment)
    os.dup2(output.fileno(), 1)
    os.dup2(errors.fileno(), 2)
    output.close()
    errors.close()
    module, _, function = main.partition(":")
    sys.argv = [module]
    getattr(importlib.import_module(module), function)()
