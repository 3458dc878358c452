"""A `noctaya run` that lasts as long as one check."""

from __future__ import annotations

import asyncio
import os
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ClusterError
from noctaya_cli.local.directory.runs import read_runs
from noctaya_cli.local.replicas.child import GuardedChild, spawn_guarded

INTERVAL: Final = 0.1
STOP_TIMEOUT: Final = 60.0
"""Seconds until a run that does not stop is killed."""
_LAST_LINES: Final = 20


@contextmanager
def own_run(
    arguments: Sequence[str], progress: Callable[[str], None], *, awaited: Sequence[str] = ()
) -> Iterator[LocalControl]:
    """Start `noctaya run` with these arguments, and stop it afterwards. Raises ClusterError.

    It waits for the `awaited` models of a models file to be looked up. Its guard also stops it if this
    process is killed.
    """
    command = [sys.executable, "-m", "noctaya_cli", "run", "--port", "0", *arguments]
    with tempfile.TemporaryDirectory(prefix="noctaya-check-") as folder, asyncio.Runner() as runner:
        log = Path(folder) / "output"
        child = runner.run(spawn_guarded(command, env=os.environ, log=log))
        try:
            control = _serving(runner, child, log, awaited)
            progress(f"started a run of its own; its logs stay in {control.run.directory}")
            for line in log.read_text(errors="replace").splitlines():
                if "warning: " in line:
                    progress(line)
            yield control
        finally:
            try:
                runner.run(_stop(child))
            finally:
                # After a second Ctrl-C, or for a run that hangs.
                child.kill()
                runner.run(child.wait())


def _serving(runner: asyncio.Runner, child: GuardedChild, log: Path, awaited: Sequence[str]) -> LocalControl:
    """The run, once its gateway answers for every service.

    It is no task, because one that a signal leaves behind would go on, and fail when the run is stopped.
    """
    while not runner.run(_ends_within(child, INTERVAL)):
        for run in read_runs():
            services = run.state.services
            if (
                run.live
                and run.state.pid == child.pid
                and (run.state.models or run.state.left_out)
                and all(each.demand is not None for each in services)
                and set(awaited).isdisjoint(run.state.pending)
            ):
                if absent := [name for name in awaited if not run.service(name)]:
                    reason = run.state.left_out.get(absent[0], "it is not in the models file")
                    raise ClusterError(f"{absent[0]} is not served: {reason}")
                return LocalControl(run, among_others=True)
    lines = log.read_text(errors="replace").splitlines()[-_LAST_LINES:]
    said = "\n".join(line.removeprefix("error: ") for line in lines)
    raise ClusterError(said or f"`noctaya run` ended at once: {runner.run(child.wait())}")


async def _stop(child: GuardedChild) -> None:
    child.terminate()
    await _ends_within(child, STOP_TIMEOUT)


async def _ends_within(child: GuardedChild, seconds: float) -> bool:
    try:
        async with asyncio.timeout(seconds):
            await child.wait()
    except TimeoutError:
        return False
    return True
