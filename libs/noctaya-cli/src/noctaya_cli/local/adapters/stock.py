"""Keeps the checked adapters of one base in step with their sources."""

import asyncio
import math
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Final

from noctaya_api.messages import adapters as agent
from noctaya_core.adapter_verdicts import UNTRIED, Verdict
from noctaya_core.engine.adapters import AdapterVersion
from noctaya_core.variants import AdapterResult
from noctaya_service.process.file_events import FileEvents
from noctaya_service.process.threads import in_daemon_thread

from noctaya_cli.local.adapters.agent import Results, bring_adapters
from noctaya_cli.local.adapters.folders import Folders, variant_of
from noctaya_cli.local.adapters.sources import note_sources
from noctaya_cli.local.adapters.verdicts import Judged, VerdictFile
from noctaya_cli.local.observe.file_watch import SETTLE_TIME
from noctaya_cli.local.plan.service_plan import AdapterBase, ServicePlan
from noctaya_cli.models.on_disk.model_files import AdapterFiles, adapter_places, read_adapter_files
from noctaya_cli.models.on_disk.mounts import PLAN_SECONDS, MountHangs, hung_paths
from noctaya_cli.planner.spec import short_digest

INTERVAL: Final = 1.0
"""The fewest seconds between two looks at the sources."""
PATHS_PER_SECOND: Final = 100
"""The most that are looked at. With more adapters, the looks are further apart."""
MAX_WAIT: Final = 10.0
"""Seconds for which a start, and the adapters that have passed, wait for slower adapters."""
FIRST_RETRY: Final = 5.0
LONGEST_RETRY: Final = 300.0
_UNCHECKED: Final = AdapterResult(is_pending=True)


def _now() -> float:
    return asyncio.get_running_loop().time()


@dataclass(eq=False)
class _Adapter:
    """One source of a variant, for one version of the base."""

    wanted: agent.WantedAdapter
    result: AdapterResult = _UNCHECKED
    due: float = -math.inf
    """When the agent is to look at it."""
    pause: float = FIRST_RETRY
    files: AdapterFiles | None = None
    path: Path | None = field(init=False)

    def __post_init__(self) -> None:
        uri = self.wanted.source.uri
        self.path = Path(uri) if uri.startswith("/") else None

    def see(self, files: AdapterFiles) -> None:
        if self.files not in (None, files):
            self.due = _now() + SETTLE_TIME
        self.files = files

    def keep_only(self, folders: Collection[str]) -> None:
        """Forget the versions whose folders have gone, and bring the newest again."""
        before = self.result.versions
        versions = tuple(each for each in before if each.folder in folders)
        if versions[:1] != before[:1]:
            self.result, self.due = _UNCHECKED, -math.inf
        elif versions != before:
            self.result = replace(self.result, versions=versions)

    def take(self, found: agent.AdapterResult) -> None:
        versions = self.result.versions
        if good := (found.previous if found.cause else found):
            new = AdapterVersion(folder=good.folder, digest=good.digest, rank=good.rank, traits=good.traits)
            versions = (new, *(each for each in versions if each.folder != new.folder))
        self.result = AdapterResult(
            versions=versions,
            is_pending=found.cause is agent.Cause.CHANGING,
            failure=found.message if found.cause else "",
        )
        is_watched = self.path is not None and found.cause is agent.Cause.NOT_FOUND
        if found.cause is None:
            self.pause = FIRST_RETRY
        elif found.cause.may_pass and not is_watched:
            self.due = min(self.due, _now() + self.pause)
            self.pause = min(2 * self.pause, LONGEST_RETRY)


class Stock:
    """The adapters in one entry of the cache; `want` them, and `run` until cancelled.

    Args:
        changed: called when `results` or `is_awaited` may have changed.
        in_use: returns the folders that an engine may know.
    """

    def __init__(
        self, base: AdapterBase, *, changed: Callable[[], None], in_use: Callable[[], Collection[str]]
    ) -> None:
        self.results: Mapping[str, AdapterResult] = {}
        self.remarks: dict[str, str] = {}
        """What the agent has said of the adapters that passed."""
        self.is_paused = False
        """Whether no check begins."""
        self.is_swept = False
        """Whether it has had its chance to delete the folders of the variants that have gone."""
        self._base = base
        self._changed = changed
        self._in_use = in_use
        self._folders = Folders(base.directory)
        self._verdicts = VerdictFile(base.directory)
        self._engine = ""
        """Identifies its build and its command line."""
        self._listed = set[str]()
        self._hung = set[Path]()
        self._places = set[Path]()
        """The files and folders whose changes may bring another version."""
        self._base_version = ""
        self._sources: Mapping[str, agent.WantedAdapter] = {}
        self._noted: Mapping[str, agent.WantedAdapter] = self._sources
        """The sources that the cache knows of."""
        self._removed = set[str]()
        """The variants that have gone since those were noted."""
        self._adapters: dict[str, _Adapter] = {}
        self._checks: dict[asyncio.Task[None], set[_Adapter]] = {}
        self._awaited_until: float | None = None
        self._woken = asyncio.Event()

    @property
    def is_awaited(self) -> bool:
        """Whether the first check against this base goes on, so that a start now would soon be repeated."""
        return self._awaited_until is not None

    def want(self, plan: ServicePlan, sources: Mapping[str, agent.WantedAdapter]) -> None:
        """Have these adapters checked against the base of a plan. Each edit tries the failed ones again."""
        assert plan.adapter_base is not None
        self._base = plan.adapter_base
        line = (*plan.container.command, *plan.container.arguments)
        self._engine = short_digest([self._base.version, plan.engine_version, line], 16)
        if (version := _version_of(plan, self._base)) != self._base_version:
            self._base_version, self._adapters = version, {}
            self._awaited_until = _now() + MAX_WAIT
        elif sources is self._sources:
            return
        self._set_sources(sources)

    def want_none(self) -> None:
        """Give all adapters up, since the model no longer has any."""
        if self._sources:
            self._set_sources({})

    def judge(self, news: Mapping[str, Verdict]) -> None:
        """Take the engine's word on some folders. `results` follow once it is saved."""
        changes = {}
        for name, result in self.results.items():
            for version in (each for each in result.versions if each.folder in news):
                before = result.verdict(version)
                verdict = before.after(news[version.folder], self._attempt(self._adapters[name]))
                if verdict != before:
                    changes[version.folder] = Judged(
                        version=version, verdict=verdict, base=self._base_version
                    )
        if changes:
            self._verdicts.change(changes)
            self._woken.set()

    def _attempt(self, adapter: _Adapter) -> str:
        return f"{self._engine} {adapter.wanted.version}"

    def _judged_results(self) -> dict[str, AdapterResult]:
        by_name = defaultdict[str, list[Judged]](list)
        for folder, entry in reversed(self._verdicts.entries.items()):
            if entry.base == self._base_version:
                by_name[variant_of(folder)].append(entry)
        return {
            name: _with_verdicts(each.result, by_name[name], self._attempt(each))
            for name, each in self._adapters.items()
        }

    def _set_sources(self, sources: Mapping[str, agent.WantedAdapter]) -> None:
        # A later variant with the same name must not go back to these versions.
        removed = self._sources.keys() - sources.keys()
        self._verdicts.keep_only([each for each in self._verdicts.entries if variant_of(each) not in removed])
        self._removed |= removed
        self._sources = sources
        self._adapters = {name: self._after_edit(each) for name, each in sources.items()}
        for task, batch in self._checks.items():
            if batch and batch.isdisjoint(self._adapters.values()):
                task.cancel()
        self.results = self._judged_results()
        self._woken.set()

    def _after_edit(self, wanted: agent.WantedAdapter) -> _Adapter:
        known = self._adapters.get(wanted.name)
        if known is None:
            return _Adapter(wanted)
        if known.wanted != wanted:
            return _Adapter(wanted, replace(_UNCHECKED, versions=known.result.versions))
        if known.result.failure:
            known.due = -math.inf
        return known

    async def run(self) -> None:
        """Watch the sources and the cache. The agents are gone when this ends."""
        files = FileEvents(lambda: self._places | {self._base.directory}, interval=INTERVAL, is_paced=True)
        with closing(self._folders), files:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._wake_on(files))
                while True:
                    self._woken.clear()
                    places = self._places
                    await self._look_at_cache()
                    if not self.is_paused:
                        await self._check_what_is_due(group)
                    self._publish()
                    files.interval = max(INTERVAL, len(self._adapters) / PATHS_PER_SECOND)
                    if self._places != places or not self._is_settled:
                        files.wake()
                    await self._woken.wait()

    async def _wake_on(self, files: FileEvents) -> None:
        while True:
            await files.wait()
            self._woken.set()

    @property
    def _is_settled(self) -> bool:
        """Whether there is nothing to do until a file changes."""
        if self._checks or self._hung or self.is_awaited or self.is_paused or not self._adapters:
            return False
        kept = {folder for result in self.results.values() for folder in result.kept}
        return self._listed <= kept and all(each.due == math.inf for each in self._adapters.values())

    def _publish(self) -> None:
        before = self.results, self.is_awaited
        self.results = self._judged_results()
        if self._awaited_until is not None:
            is_done = _UNCHECKED not in self.results.values()
            if is_done or _now() >= self._awaited_until:
                self._awaited_until = None
        if (self.results, self.is_awaited) != before:
            self._changed()

    async def _note_sources(self) -> None:
        def note() -> None:
            self._folders.open()
            note_sources(self._base, sources, kept=kept, removed=removed)

        sources = self._sources
        removed = self._removed
        kept = self._noted.keys() - removed
        self._removed = set()
        with suppress(OSError):  # the agent reports a cache that can't be written
            await in_daemon_thread(note)
        self._noted = sources

    async def _look_at_cache(self) -> None:
        def list_folders() -> set[str]:
            self._folders.open()
            return self._folders.names()

        if self._noted is not self._sources or self._removed:
            await self._note_sources()
        await self._verdicts.sync()
        is_changing = bool(self._checks)
        try:
            listed = await in_daemon_thread(list_folders)
        except OSError:  # the agent reports a cache that can't be written
            self.is_swept = True
            return
        if is_changing:
            return
        known = {version.folder for each in self._adapters.values() for version in each.result.versions}
        for folder in listed - self._listed - known:  # `noctaya add` or another run has brought it
            if adapter := self._adapters.get(variant_of(folder)):
                adapter.due = min(adapter.due, _now() + SETTLE_TIME)
        self._listed = listed
        self._verdicts.keep_only(listed)
        for adapter in self._adapters.values():
            adapter.keep_only(listed)
        self._remember_reserves()
        await self._sweep(listed)

    def _remember_reserves(self) -> None:
        """The agent tells the next run only of each variant's newest version."""
        reserves = filter(None, (result.reserve for result in self._judged_results().values()))
        changes = {
            version.folder: Judged(version=version, verdict=UNTRIED, base=self._base_version)
            for version in reserves
            if version.folder not in self._verdicts.entries
        }
        self._verdicts.change(changes)

    async def _sweep(self, listed: set[str]) -> None:
        in_use = listed.intersection(self._in_use())
        is_last = not (in_use or self._adapters)
        kept = {folder for result in self._judged_results().values() for folder in result.kept}
        if spare := list(filter(self._is_spare, listed - in_use - kept)):
            await in_daemon_thread(partial(self._folders.delete, spare))
        was_swept, self.is_swept = self.is_swept, is_last
        if is_last and not was_swept:
            self._changed()

    def _is_spare(self, folder: str) -> bool:
        """Until the agent has named a variant's last good version, any of its folders may be that."""
        adapter = self._adapters.get(variant_of(folder))
        if adapter is None:
            return True
        return adapter.due == math.inf and bool(adapter.result.versions)

    async def _check_what_is_due(self, group: asyncio.TaskGroup) -> None:
        adapters = self._adapters
        files = await self._read_files({each.path for each in adapters.values() if each.path})
        if adapters is not self._adapters or self._noted is not self._sources:  # an edit has come meanwhile
            return
        busy, batch = set[_Adapter]().union(*self._checks.values()), set[_Adapter]()
        for adapter in adapters.values():
            if adapter.path is not None:
                adapter.see(files.get(adapter.path, {}))
            if adapter.path in self._hung:
                failure = str(MountHangs(adapter.path))
                adapter.result = AdapterResult(versions=adapter.result.versions, failure=failure)
            elif adapter.due <= _now() and adapter not in busy:
                adapter.due = math.inf
                batch.add(adapter)
        if batch:
            task = group.create_task(self._check(batch))
            self._checks[task] = batch
            task.add_done_callback(self._checks.pop)

    async def _read_files(self, paths: set[Path]) -> Mapping[Path, AdapterFiles]:
        """Look at the paths in one thread. Each gets its own only to find out whose mount hangs."""
        suspects = self._hung & paths
        while True:
            self._hung = await in_daemon_thread(partial(hung_paths, suspects)) if suspects else set()
            reading = in_daemon_thread(partial(_read_sources, paths - self._hung))
            with suppress(TimeoutError):
                async with asyncio.timeout(None if suspects is paths else PLAN_SECONDS):
                    files, self._places = await reading
                    return files
            suspects = paths

    async def _check(self, batch: set[_Adapter]) -> None:
        """Take each result out of the batch. Where each would restart the engine, they come together."""
        first_delivery = (self._awaited_until or _now() + MAX_WAIT) - INTERVAL

        def deliver(results: Results) -> None:
            for adapter in [each for each in batch if each.wanted.name in results]:
                batch.remove(adapter)
                adapter.take(found := results[adapter.wanted.name])
                self.remarks[found.name] = "" if found.cause else found.message
            self._publish()

        def progress(results: Results) -> None:
            nonlocal first_delivery
            if self._base.support.loads_on_demand or (results and _now() >= first_delivery):
                first_delivery = math.inf
                deliver(results)

        # What is in the cache or on this machine must not queue behind a download.
        cached = set(map(variant_of, self._listed))
        queue = sorted(
            batch, key=lambda each: (each.wanted.name not in cached, not each.path, each.wanted.name)
        )
        deliver(await bring_adapters(self._base, [each.wanted for each in queue], progress=progress))


def _read_sources(paths: set[Path]) -> tuple[Mapping[Path, AdapterFiles], set[Path]]:
    """Read the adapters' files, and list what is to be watched for them. A file may be a link."""
    files = read_adapter_files(paths)
    return files, adapter_places(paths) | {Path(file) for found in files.values() for file in found}


def _with_verdicts(checked: AdapterResult, entries: Sequence[Judged], attempt: str) -> AdapterResult:
    """Add the engine's word, and the versions that other runs have kept in reserve."""
    if not (checked.versions and entries):
        return checked
    verdicts = {each.version.folder: each.verdict for each in entries}
    newest = checked.versions[0].folder
    if newest in verdicts and not (checked.is_pending or checked.failure):
        verdicts[newest] = verdicts[newest].after(UNTRIED, attempt)
    known = {version.folder for version in checked.versions}
    earlier = [each.version for each in entries if not (each.verdict.refusal or each.version.folder in known)]
    return replace(checked, versions=(*checked.versions, *earlier), verdicts=verdicts)


def _version_of(plan: ServicePlan, base: AdapterBase) -> str:
    """Return what tells apart the contents of a base's path."""
    path = Path(base.location.uri)
    files = [stamps for each, stamps in plan.files.items() if path.is_relative_to(each)]
    stamps = sorted((str(file), stamp) for each in files for file, stamp in each.items())
    return short_digest([stamps, plan.weights and plan.weights.revision], 16)
