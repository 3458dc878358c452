"""A run's side of the files that it exchanges with its gateway; see `noctaya_api.messages.prompt_cache`."""

import asyncio
import os
import secrets
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from noctaya_api.messages.prompt_cache import RECORD_SUFFIX, SAVING_SUFFIX, UNSAVED_SUFFIX, EngineRecord
from noctaya_service.process.threads import in_daemon_thread

from noctaya_cli.local.directory.machine import write_atomically
from noctaya_cli.local.journal.changes import Changes
from noctaya_cli.local.plan.disk_cache import SAVE_PATH
from noctaya_cli.local.plan.gateway_plan import exchange_folder
from noctaya_cli.local.plan.service_plan import ContainerPlan, DiskCache, ServicePlan
from noctaya_cli.local.prompt_cache import folders
from noctaya_cli.local.prompt_cache.fingerprint import Fingerprint, UnknownBuild, take_fingerprint

LOOK_SECONDS: Final = 10.0
"""The deadline for a look at an engine's files."""
SAVE_INTERVAL: Final = 0.02
EDIT_INTERVAL: Final = 1.0
SWEEP_INTERVAL: Final = 300.0


@dataclass
class _Process:
    record: EngineRecord
    fingerprint: Fingerprint
    lock: int


@dataclass
class Exchange:
    """The `SlotSaver` of one service. `directory` is the run's."""

    service: str
    directory: Path
    cache: DiskCache
    gateway_pid: Callable[[], int | None]
    note: Callable[[str], None]
    _processes: dict[int, _Process] = field(default_factory=dict)

    def update(self, cache: DiskCache) -> None:
        """Give running engines another budget, or end their saving."""
        self.cache = cache
        for port, process in list(self._processes.items()):
            if not cache.is_used:
                self.forget(port)
            # The gateway deletes the record of an engine that must not save any more.
            elif cache.budget != process.record.budget and self._file(port, RECORD_SUFFIX).exists():
                process.record = process.record.model_copy(update={"budget": cache.budget})
                try:
                    self._write(port)
                except OSError as error:
                    self._give_up(port, error)

    async def prepare(self, port: int, plan: ContainerPlan, base: Mapping[str, str]) -> Sequence[str]:
        """See SlotSaver."""
        words, environment = plan.command_line(port=port), plan.process_environment(port=port, base=base)
        owner, earlier = self.cache.owner, self.cache.former_owners
        try:
            async with asyncio.timeout(LOOK_SECONDS):
                found = await in_daemon_thread(
                    lambda: take_fingerprint(words, environment, dict(plan.environment))
                )
                folder = await in_daemon_thread(
                    lambda: folders.create(self.service, found.digest, owner, found.former_digests(), earlier)
                )
                lock = await in_daemon_thread(lambda: folders.lock(folder))
            self.forget(port)
            if not self.cache.is_used:
                os.close(lock)
                return ()
            record = EngineRecord(
                process=secrets.token_hex(8),
                folder=folder,
                budget=self.cache.budget,
                token_bytes=self.cache.token_bytes,
                host_cache=self.cache.host_cache,
            )
            self._processes[port] = _Process(record, found, lock)
            self._write(port)
        except (OSError, ValueError, UnknownBuild) as error:
            self._give_up(port, error)
            return ()
        return SAVE_PATH.flags[0], str(folder)

    async def confirm(self, port: int) -> None:
        """See SlotSaver."""
        if (process := self._processes.get(port)) is None:
            return
        try:
            async with asyncio.timeout(LOOK_SECONDS):
                is_current = await in_daemon_thread(process.fingerprint.is_current)
            if not is_current:
                self._give_up(port, "a file of the model or the engine changed during the start")
        except TimeoutError as error:
            self._give_up(port, error)

    async def save(self, port: int) -> None:
        """See SlotSaver."""
        saving, gateway = self._file(port, SAVING_SUFFIX), self.gateway_pid()
        with suppress(OSError):  # nothing is unsaved
            self._file(port, UNSAVED_SUFFIX).rename(saving)
        while port in self._processes and gateway is not None and self.gateway_pid() == gateway:
            if not saving.exists():
                return
            await asyncio.sleep(SAVE_INTERVAL)

    def forget(self, port: int) -> None:
        """See SlotSaver."""
        for suffix in (RECORD_SUFFIX, UNSAVED_SUFFIX, SAVING_SUFFIX):
            with suppress(OSError):
                self._file(port, suffix).unlink()
        if process := self._processes.pop(port, None):
            os.close(process.lock)

    def _give_up(self, port: int, cause: Exception | str) -> None:
        self.forget(port)
        if isinstance(cause, TimeoutError):
            cause = f"the disk did not answer within {LOOK_SECONDS:g} s"
        elif isinstance(cause, OSError):
            cause = f"{cause.filename or self.directory}: {cause.strerror}"
        self.note(f"no conversations are saved or restored until its next start: {cause}")

    def _write(self, port: int) -> None:
        file = self._file(port, RECORD_SUFFIX)
        file.parent.mkdir(mode=0o700, exist_ok=True)
        write_atomically(file, self._processes[port].record.model_dump_json())

    def _file(self, port: int, suffix: str) -> Path:
        return exchange_folder(self.directory, self.service) / f"{port}{suffix}"


async def sweep_regularly(plans: Callable[[], Sequence[ServicePlan]], changes: Changes) -> None:
    """Sweep the cache now, after each edit and from time to time, until cancelled."""
    clock, before = asyncio.get_running_loop().time, dict[tuple[str, str], int]()
    while True:
        swept, due = plans(), clock() + SWEEP_INTERVAL
        caches = {plan.name: plan.prompt_cache for plan in swept}
        budgets = {
            (name, owner): cache.budget
            for name, cache in caches.items()
            for owner in (cache.owner, *cache.former_owners)
            if owner
        }
        # A model without the setting loses its files only once, since later files are another run's.
        applied = {key: budget for key, budget in budgets.items() if budget or before.get(key) != 0}
        await in_daemon_thread(partial(folders.sweep, applied))
        before = budgets
        while plans() is swept and clock() < due:
            await changes.wait(at_least=EDIT_INTERVAL, at_most=due - clock())
