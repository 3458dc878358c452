"""Notices that a model's own files are no longer those of its plan, and waits until they are complete.

A model that sleeps is not polled. Each start looks once, with a `stat` for each file.
`stat` can't tell a `touch` from a write, so both replace the engine. Its answers are cut only if samples of
the weights have changed too.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from noctaya_service.process.threads import in_daemon_thread

from noctaya_cli.local.facts.facts import AWAITS_FILES
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.models.on_disk.model_files import (
    ModelFiles,
    is_mapped,
    overwritten_weights,
    read_model_files,
    sample_digests,
    what_is_lacking,
)
from noctaya_cli.models.on_disk.mounts import BRIEF_SECONDS, await_files

INTERVAL: Final = 0.1
SLOW_INTERVAL: Final = 0.5
"""Seconds between two looks while no engine could read the files."""
SETTLE_TIME: Final = 2.0
"""Seconds for which new files must be unchanged before they are read."""
MAX_WAIT: Final = 15.0
"""Seconds without a write after which requests no longer wait for incomplete files."""


class FileWatch:
    """Follows the files of one service.

    Args:
        plan: returns its plan.
        replicas: returns those that are not gone.
        changed: called when `holds`, `awaits_adapters` or `problem` has changed.
        completed: called when there are new `complete` files.
    """

    def __init__(
        self,
        plan: Callable[[], ServicePlan],
        replicas: Callable[[], Sequence[Replica]],
        *,
        changed: Callable[[], None],
        completed: Callable[[], None],
    ) -> None:
        self.holds = False
        """Whether no replica may run."""
        self.awaits_adapters = False
        """Whether no replica may start yet, since it would lack the adapters that are being checked."""
        self.problem = ""
        """Why requests should not wait for the end of that hold."""
        self.complete: ModelFiles = {}
        """New files that can be served."""
        self._plan = plan
        self._replicas = replicas
        self._changed = changed
        self._completed = completed
        self._seen: ModelFiles = {}
        self._seen_at = self._checked_at = 0.0
        self._lack: str | None = None
        self._sampled: ModelFiles = {}
        self._digests: dict[Path, bytes] = {}
        """Of the mapped weights, as they were in the version `_sampled`."""

    def await_adapters(self, *, are_coming: bool) -> None:
        """Delay a start while they are coming. No replica is stopped for that."""
        awaits = are_coming and not self._replicas()
        if awaits != self.awaits_adapters:
            self.awaits_adapters = awaits
            self._changed()

    async def run(self) -> None:
        """Look until cancelled."""
        while True:
            is_in_use = self._plan().files and self._replicas()
            await asyncio.sleep(INTERVAL if is_in_use else SLOW_INTERVAL)
            if self._plan().files:
                await self.look()

    async def before_start(self, words: list[str], is_stopping: Callable[[], bool]) -> None:
        """Wait until a process would find the files of its plan. Raises OSError."""
        await await_files(words, is_stopping)
        with suppress(TimeoutError):  # `run` catches up with a slow disk
            while planned := self._plan().files:
                async with asyncio.timeout(BRIEF_SECONDS):
                    found = await self._read(planned)
                if found == planned:
                    return
                if is_stopping():
                    raise OSError(AWAITS_FILES)
                await asyncio.sleep(INTERVAL)

    async def look(self) -> None:
        """Compare the files with the plan once."""
        planned = self._plan().files
        found = await self._read(planned)
        now = asyncio.get_running_loop().time()
        if found != self._seen:
            self._seen, self._seen_at = found, now
            self._lack, self.complete = None, {}
        if found == planned:
            self._set(holds=False, problem="")
            return
        overwritten = overwritten_weights(planned, found)
        mapped = list(filter(is_mapped, overwritten))
        if mapped and self._replicas() and not await self._seem_intact(mapped):
            for replica in self._replicas():
                replica.stop(drain=0)
                replica.kill()  # it would finish its answers with nonsense
        elif overwritten:
            for replica in self._replicas():
                replica.stop(drain=self._plan().endpoint.drain_timeout)
        serves = any(each.phase is ReplicaPhase.READY for each in self._replicas())
        holds = bool(overwritten) or not serves
        is_overdue = holds and now >= self._seen_at + MAX_WAIT
        self._set(holds=holds, problem=(self._lack or "") if is_overdue else "")
        if mapped and self._replicas():
            return  # new files end this watch, and a write may still come while the answers finish
        if now >= self._seen_at + SETTLE_TIME and not self.complete:
            await self._check(planned, found)

    async def _read(self, planned: ModelFiles) -> ModelFiles:
        """Look at the files, and sample the weights the first time that they are those of the plan."""
        found = await in_daemon_thread(partial(read_model_files, planned))
        if found == planned and self._sampled != planned:
            mapped = [file for stamps in planned.values() for file in stamps if is_mapped(file)]
            self._digests = await in_daemon_thread(partial(sample_digests, mapped))
            self._sampled = planned
        return found

    async def _seem_intact(self, weights: Sequence[Path]) -> bool:
        digests = await in_daemon_thread(partial(sample_digests, weights))
        return all(file in digests and digests[file] == self._digests.get(file) for file in weights)

    async def _check(self, planned: ModelFiles, found: ModelFiles) -> None:
        """Read the headers; again at times, since a `chmod` may be all that they lack."""
        now = asyncio.get_running_loop().time()
        if self._lack is not None and now < self._checked_at + MAX_WAIT:
            return
        self._checked_at = now
        self._lack = await in_daemon_thread(partial(what_is_lacking, planned, found))
        if not self._lack:
            self.complete = found
            self._completed()

    def _set(self, *, holds: bool, problem: str) -> None:
        if (holds, problem) != (self.holds, self.problem):
            self.holds, self.problem = holds, problem
            self._changed()
