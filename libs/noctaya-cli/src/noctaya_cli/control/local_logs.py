"""`noctaya logs` for a run on this machine, also after it has ended."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from noctaya_api.keep import time_text

from noctaya_cli.errors import ClusterError
from noctaya_cli.local.directory.machine import failed_log, replica_logs
from noctaya_cli.local.directory.runs import Run, read_run
from noctaya_cli.local.replicas.log_tail import LogFollower

INTERVAL: Final = 0.2


class _Log:
    """One replica's file, read bit by bit."""

    def __init__(self, path: Path) -> None:
        self._replica = path.stem
        self._lines: list[str] = []
        self._follower = LogFollower(path, show=self._lines.append)

    def new_lines(self, *, to_the_end: bool) -> Iterator[tuple[str, str]]:
        """What was appended since the last call; `to_the_end` includes a line that is not finished."""
        more = True
        while more:
            if not (more := self._follower.read()) and to_the_end:
                self._follower.flush()
            yield from ((self._replica, line) for line in self._lines)
            self._lines.clear()


def read_logs(
    run: Run, name: str, *, follow: bool, tail: int | None, failed: bool, remark: Callable[[str], None]
) -> Iterator[tuple[str, str]]:
    """Replica and line; see `Control.logs`."""
    if not run.live:
        remark(f"from a `noctaya run` that has ended ({run.directory})")
    try:
        if failed:
            yield from deque(_failed_start(run, name, remark), maxlen=tail)
        else:
            yield from _replicas(run, name, follow=follow and run.live, tail=tail, remark=remark)
    except OSError as error:
        raise ClusterError(f"can't read {error.filename or run.directory}: {error.strerror}") from error


def _failed_start(run: Run, name: str, remark: Callable[[str], None]) -> Iterator[tuple[str, str]]:
    path = failed_log(run.directory, name)
    if not path.exists():
        raise ClusterError(f"no start of {name} has failed in this run")
    replica, *lines = path.read_bytes().decode(errors="replace").removesuffix("\n").split("\n")
    when = time_text(datetime.fromtimestamp(path.stat().st_mtime, UTC))
    remark(f"{replica} failed at {when}" + ("" if lines else ", and printed nothing"))
    return ((replica, line.rstrip("\r")) for line in lines)


def _replicas(
    run: Run, name: str, *, follow: bool, tail: int | None, remark: Callable[[str], None]
) -> Iterator[tuple[str, str]]:
    paths = replica_logs(run.directory, name)
    running = service.replicas if run.live and (service := run.service(name)) else ()
    shown = [path for path in paths.values() if path.stem in running] or list(paths.values())[-1:]
    if not shown:
        remark(f"{name} has not been started" + ("; waiting for a start" if follow else ""))
    elif run.live and not running:
        remark(f"{name} is not running; this is the output of its last start")
    logs = [_Log(path) for path in shown]
    for log in logs:
        lines = log.new_lines(to_the_end=not follow)
        yield from lines if tail is None else deque(lines, maxlen=tail)
    newest = max(paths, default=0)
    while follow:
        time.sleep(INTERVAL)
        follow = (now := read_run(run.directory)) is not None and now.live
        for number, path in replica_logs(run.directory, name).items():
            if number > newest:
                newest = number
                logs.append(_Log(path))
        for log in logs:
            yield from log.new_lines(to_the_end=not follow)
        if not follow:
            remark("the `noctaya run` has ended")
