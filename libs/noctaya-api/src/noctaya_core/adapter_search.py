"""Finds the adapters with which an engine can't start, so that it starts without them.

1. An adapter that the engine's error names is at fault.
2. After another error that adapters may cause, those with which this engine has never started wait.
3. They return once it has started without them. So a failure with another cause fails no adapter.
4. If it then fails again, half of them wait, and so on. The last one is at fault.

What the last good revision has is never left out, since a rollback serves it. A fault that may be a
coincidence gets further tries. One search is about one engine with its settings and its weights.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final

from noctaya_api.messages.adapters import MAX_MESSAGE
from noctaya_api.v1alpha1.llmservice_variants import Variant

from noctaya_core.adapter_verdicts import Verdict
from noctaya_core.engine.adapters import AdapterSupport, AdapterVersion, EngineAdapters
from noctaya_core.engine.errors import known_cause
from noctaya_core.update.states import GROWING_PAUSES
from noctaya_core.variants import AdapterResult

SERVING_TIME: Final = timedelta(seconds=30)
"""From a start to the next try, so that the requests that have waited get their answers."""
MAX_FAILURES: Final = 20
"""Enough to find one adapter among 500. After that, the remaining suspects fail together."""
_REFUSAL: Final = "the engine can't start with this adapter"
_LACK_OF_MEMORY: Final = frozenset({"AcceleratorMemory", "ContextTooLarge", "HostMemory"})
_FAILED_LOAD: Final = re.compile(r"failed to (?:load|apply) lora adapter.*", re.IGNORECASE)
"""llama.cpp goes on with the adapter's path, and SGLang with its name."""
_ABOUT_LORA: Final = re.compile(r"(?<!\S)(?:LoRA(?![\w/-])|--enable-lora\b)")
"""A word of its own, since a model's path may contain it too."""
_LORA_FLAG: Final = re.compile(r"(?<!\S)--[\w-]*lora")

Results = Mapping[str, AdapterResult]


@dataclass(frozen=True, kw_only=True)
class Fault:
    """Why one version is left out."""

    error: str
    """The engine's own line."""
    version: str
    """The variant's `version`. Another one asks for another try, also of the same files."""
    retry_at: datetime | None = None
    """None if the fault is sure."""


@dataclass(frozen=True, kw_only=True)
class Search:
    """What the starts of one engine have shown. Versions are named by their folders."""

    started_with: EngineAdapters | None = None
    """Of the last start that has succeeded."""
    faults: dict[str, Fault] = field(default_factory=dict)
    waiting: tuple[str, ...] = ()
    resume_at: datetime | None = None
    """When those that wait return."""
    starts_without: bool = False
    """Whether the engine has started without the suspects, since it first failed with them."""
    has_failed_empty: bool = False
    """Whether it has failed with slots that no adapter needed."""
    failures: int = 0
    retries: int = 0

    @property
    def left_out(self) -> set[str]:
        """The versions that the next start doesn't get."""
        return {*self.faults, *self.waiting}

    @property
    def may_keep_slots(self) -> bool:
        """Whether the engine may get more room than its adapters need, to save a later restart."""
        return not (self.left_out or self.has_failed_empty)

    def starts_like(self, other: "Search") -> bool:
        """Tell whether both give the engine the same adapters."""
        return (self.left_out, self.may_keep_slots) == (other.left_out, other.may_keep_slots)

    def for_status(self, results: Results) -> Results:
        """Mark the versions that are at fault as refused."""
        verdicts = {
            folder: Verdict(refusal=_REFUSAL, engine_error=fault.error)
            for folder, fault in self.faults.items()
        }
        return _with_verdicts(results, verdicts)

    def for_start(self, results: Results) -> Results:
        """Mark all that are left out as refused, so that the engine gets their previous versions."""
        return _with_verdicts(results, dict.fromkeys(self.left_out, Verdict(refusal=_REFUSAL)))

    def next_look(self, now: datetime) -> datetime | None:
        """Find when time alone may change the result of `resumed`."""
        times = (self.resume_at, *(fault.retry_at for fault in self.faults.values()))
        return min((time for time in times if time is not None and time > now), default=None)


@dataclass(frozen=True, kw_only=True)
class FailedStart:
    """An engine that has ended before it was ready."""

    adapters: EngineAdapters | None
    support: AdapterSupport
    error: str
    log: str = ""
    way_back: EngineAdapters | None = None
    """The adapters of the revision that a rollback would start."""


def resumed(
    search: Search, variants: Sequence[Variant], results: Results, *, serves: bool, now: datetime
) -> Search:
    """Bring back the versions that are due. A retry of a fault doesn't stop a replica that `serves`."""
    if search.resume_at is not None and search.resume_at <= now:
        search = replace(search, waiting=(), resume_at=None)
    if not search.faults:
        return search
    faults = _faults_in_force(search, variants, results)
    due = {folder for folder, fault in faults.items() if fault.retry_at and fault.retry_at <= now}
    if serves or not due:
        return replace(search, faults=faults)
    faults = {folder: fault for folder, fault in faults.items() if folder not in due}
    return replace(search, faults=faults, starts_without=True, retries=search.retries + 1)


def after_start(search: Search, adapters: EngineAdapters | None, now: datetime) -> Search:
    """Note that an engine with these adapters is ready."""
    if not search.waiting:
        retries = search.retries if search.faults else 0
        return replace(search, started_with=adapters, starts_without=False, failures=0, retries=retries)
    resume_at = search.resume_at or now + SERVING_TIME
    return replace(search, started_with=adapters, starts_without=True, resume_at=resume_at)


def after_failure(
    search: Search, start: FailedStart, variants: Sequence[Variant], results: Results, now: datetime
) -> Search:
    """Leave out what may have ended the engine. If that is nothing, a rollback or a repair goes ahead."""
    tried = _tried(start, variants, search.for_start(results))
    suspects = [each for each in tried if not _has_had(search.started_with, each, start.support)]
    retry_at = now + GROWING_PAUSES[min(search.retries, len(GROWING_PAUSES) - 1)]

    def blame(versions: Sequence[AdapterVersion], *, is_sure: bool) -> dict[str, Fault]:
        fault = Fault(error=start.error[:MAX_MESSAGE], version="", retry_at=None if is_sure else retry_at)
        return search.faults | {each.folder: replace(fault, version=tried[each]) for each in versions}

    if named := _named(start, suspects):
        proven = {result.proven for result in results.values()}
        return replace(search, faults=blame(named, is_sure=proven.isdisjoint(named)))
    if named := _named(start, list(tried)):
        return replace(search, faults=blame(named, is_sure=False))  # it has loaded them before
    if start.adapters and not (tried or start.way_back):
        search = replace(search, has_failed_empty=True)
    if not suspects:
        return _with_doubted_faults(search)
    if not _may_be_of_adapters(start.error):
        return search

    search = replace(search, failures=search.failures + 1, resume_at=None)
    to_wait = _second_half(suspects, start.support) if search.starts_without else suspects
    if search.starts_without and (not to_wait or search.failures >= MAX_FAILURES):
        return replace(search, faults=blame(suspects, is_sure=False))
    return replace(search, waiting=(*search.waiting, *(each.folder for each in to_wait)))


def _with_verdicts(results: Results, verdicts: Mapping[str, Verdict]) -> Results:
    if not verdicts:
        return results
    marked = dict(results)
    for name, result in results.items():
        if own := {each.folder: verdicts[each.folder] for each in result.versions if each.folder in verdicts}:
            marked[name] = replace(result, verdicts={**result.verdicts, **own})
    return marked


def _faults_in_force(search: Search, variants: Sequence[Variant], results: Results) -> dict[str, Fault]:
    """Drop those whose versions have gone, or were asked for again."""
    faults = {}
    for variant in variants:
        result = results.get(variant.name, AdapterResult())
        is_checked = not (result.is_pending or result.failure)
        for each in result.versions:
            if (fault := search.faults.get(each.folder)) is None:
                continue
            is_asked_for = is_checked and each == result.versions[0]
            if not is_asked_for or fault.version == (variant.version or ""):
                faults[each.folder] = fault
    return faults


def _tried(start: FailedStart, variants: Sequence[Variant], results: Results) -> dict[AdapterVersion, str]:
    """List the versions of a start that may be left out, each with its variant's `version`."""
    return {
        each: variant.version or ""
        for variant in variants
        for each in results.get(variant.name, AdapterResult()).candidates
        if _has_had(start.adapters, each, start.support) and not _has_had(start.way_back, each, start.support)
    }


def _has_had(adapters: EngineAdapters | None, version: AdapterVersion, support: AdapterSupport) -> bool:
    """Tell whether a start has done all that a version asks of one. vLLM only makes room for its rank."""
    if adapters is None:
        return False
    return version.rank <= adapters.rank if support.loads_on_demand else version.folder in adapters.folders


def _named(start: FailedStart, versions: Sequence[AdapterVersion]) -> Sequence[AdapterVersion]:
    """Select the versions that the engine blames. A lack of memory or a lost folder is not their fault."""
    cause = known_cause(start.error)
    if cause is not None and cause.name in {*_LACK_OF_MEMORY, "MissingWeights"}:
        return []
    if start.support.loads_on_demand:
        return versions if _ABOUT_LORA.search(start.error) else []
    failed_loads = " ".join(_FAILED_LOAD.findall(start.log))
    words = set(re.split(r"[^\w.-]", failed_loads))
    return [each for each in versions if each.folder in words]


def _may_be_of_adapters(error: str) -> bool:
    cause = known_cause(error)
    return cause is None or cause.name in _LACK_OF_MEMORY or _LORA_FLAG.search(error) is not None


def _second_half(suspects: Sequence[AdapterVersion], support: AdapterSupport) -> Sequence[AdapterVersion]:
    """Split the suspects. The result is empty if no start could tell them apart."""
    if not support.loads_on_demand:
        return suspects[(len(suspects) + 1) // 2 :]
    smallest = support.slot_rank(min(each.rank for each in suspects))
    return [each for each in suspects if each.rank > smallest]


def _with_doubted_faults(search: Search) -> Search:
    """Take back the blame that isn't sure, since the engine fails without those versions too."""
    sure = {folder: fault for folder, fault in search.faults.items() if fault.retry_at is None}
    if sure != search.faults:
        if search.failures >= MAX_FAILURES:
            return search  # each crash may also spoil the start after it
        search = replace(search, failures=search.failures + 1)
    waiting = tuple(sorted(search.left_out - sure.keys()))
    return replace(search, faults=sure, waiting=waiting, resume_at=None, starts_without=False)
