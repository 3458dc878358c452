"""The real agent's command `adapters`, as a child of the run."""

import asyncio
import threading
from collections.abc import Sequence
from pathlib import Path
from unittest.mock import patch

from noctaya_cli.local.facts.ending import Exit
from noctaya_kit.simulation.fakes import FakeChild
from noctaya_prewarm.adapters import command, files
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.process.settings import AgentSettings

_START_SECONDS = 1
_START_THREAD = threading.Thread.start
"""The real method, since the agent renews its leases in threads."""


class Agent(FakeChild):
    def __init__(self, pid: int, words: Sequence[str]) -> None:
        super().__init__(pid, 0, term_takes=0.1)
        self._paths = {word.partition("=")[0]: Path(word.partition("=")[2]) for word in words}
        self._run = Run(AgentSettings())
        self.order = command.read_order(self._run, self._paths["--order"])

    async def work(self) -> None:
        await asyncio.sleep(_START_SECONDS)
        if not self.running:
            return
        with (
            patch.object(threading.Thread, "start", _START_THREAD),
            patch.object(files, "QUIET_SECONDS", 0),
        ):
            root, report = self._paths["--root"], self._paths["--report"]
            command.bring_adapters(self._run, self.order, root=root, report_file=report)
        self.exit(Exit())
