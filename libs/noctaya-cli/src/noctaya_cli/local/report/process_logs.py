"""Shows the output of a run's processes, for `noctaya run --logs`."""

import asyncio
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Final

from noctaya_service.process.file_events import FileEvents

from noctaya_cli.local.replicas.log_tail import LogFollower

INTERVAL: Final = 0.2
"""Seconds between two looks at the logs while they grow."""


async def follow_logs(
    directory: Path, logs: Callable[[], Mapping[str, Path]], show: Callable[[str, str], None]
) -> None:
    """Show each line with the name of its process, until cancelled.

    `logs` returns the files in `directory` of the processes that run now, by the names of those.
    """
    followers: dict[Path, LogFollower] = {}

    def paths() -> list[Path]:
        """List each log too, since macOS tells a folder of a write only when the file is closed."""
        return [directory, *logs().values()]

    with FileEvents(paths, interval=INTERVAL, counts=_is_log, is_paced=True) as files:
        while True:
            for name, path in logs().items():
                if path not in followers:
                    followers[path] = LogFollower(path, show=partial(show, name))
            had_lines = [follower.read() for follower in followers.values()]
            # A flood leaves time for everything else.
            await (asyncio.sleep(0) if any(had_lines) else files.wait())


def _is_log(name: str) -> bool:
    return name.endswith(".log")
