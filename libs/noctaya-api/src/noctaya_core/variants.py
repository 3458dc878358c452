"""From a service's variants and the checks of their adapters to the gateway's table and the status."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from noctaya_api.messages.variants import AdapterEntry, VariantEntry, VariantTable
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import Variant, VariantState, VariantStatus

from noctaya_core.adapter_verdicts import UNTRIED, Verdict
from noctaya_core.engine._adapter_flags import adapter_support
from noctaya_core.engine.adapters import AdapterSupport, AdapterVersion, EngineAdapters
from noctaya_core.engine.description import Format
from noctaya_core.engine.settings import CommandLine


@dataclass(frozen=True, kw_only=True)
class AdapterResult:
    """What the checks of one variant's adapter have given, for the base that answers."""

    versions: tuple[AdapterVersion, ...] = ()
    """Those that passed and still have their folders, newest first."""
    is_pending: bool = False
    """Whether the adapter that the spec names has not been checked yet."""
    failure: str = ""
    """Why the last attempt failed."""
    verdicts: Mapping[str, Verdict] = field(default_factory=dict, hash=False)
    """The engine's word on the versions, by folder."""

    def verdict(self, version: AdapterVersion) -> Verdict:
        """Look up the engine's word on a version."""
        return self.verdicts.get(version.folder, UNTRIED)

    @property
    def candidates(self) -> list[AdapterVersion]:
        """The versions that the engine has not refused, newest first."""
        return [version for version in self.versions if not self.verdict(version).refusal]

    @property
    def proven(self) -> AdapterVersion | None:
        """The newest version that has answered."""
        return next((version for version in self.versions if self.verdict(version).has_answered), None)

    @property
    def reserve(self) -> AdapterVersion | None:
        """The version to go back to. Without a proven one it is the oldest, which may have served unseen."""
        return self.proven or next(reversed(self.candidates), None)

    @property
    def kept(self) -> set[str]:
        """The folders that stay on the disk even if no engine knows them."""
        versions = (*self.versions[:1], *self.candidates[:1], self.reserve)
        return {version.folder for version in versions if version}


@dataclass(frozen=True, kw_only=True)
class Engines:
    """The engines of a service, as far as they concern adapters."""

    family: Family
    support: AdapterSupport
    serving: EngineAdapters | None
    """Of the oldest replica that takes requests; without one, of the engine that a wake starts."""
    wanted: EngineAdapters | None
    """The result of `wanted_adapters`."""
    failure: str = ""
    """Why the update to `wanted` was rolled back or can't begin."""


@dataclass(frozen=True)
class VariantsReport:
    """The state that the gateway and the user see."""

    table: VariantTable
    statuses: tuple[VariantStatus, ...]


def adapter_format(family: Family) -> Format | None:
    """Name the format of the adapters that a family applies; None if it applies none."""
    support = adapter_support(family, CommandLine(()), "")
    return None if support.obstacle else support.format


def wanted_adapters(
    variants: Sequence[Variant],
    results: Mapping[str, AdapterResult],
    support: AdapterSupport,
    directory: str,
    *,
    rank: int = 0,
    is_shared: bool = True,
) -> EngineAdapters | None:
    """Choose what the engine should start with. `AdapterSupport.for_engine` explains the last arguments."""
    names = [variant.name for variant in variants if variant.adapter]
    if not names:
        return None
    newest: list[AdapterVersion] = []
    for name in results.keys() & names:
        usable = [version for version in results[name].candidates if not support.refusal(version)]
        newest += usable[:1]
    return support.for_engine(newest, directory, rank=rank, is_shared=is_shared)


def report_variants(
    variants: Sequence[Variant], results: Mapping[str, AdapterResult], engines: Engines
) -> VariantsReport:
    """Say of each variant what answers under its name. An adapter without a result is pending."""
    entries, statuses = [], []
    for variant in variants:
        name = variant.name
        adapter = None
        status = VariantStatus(name=name, state=VariantState.READY)
        if variant.adapter:
            adapter, status = _report_adapter(name, results.get(name, AdapterResult()), engines)
        entry = VariantEntry(
            name=name, adapter=adapter, defaults=variant.defaults, overrides=variant.overrides
        )
        entries.append(entry)
        statuses.append(status)
    has_adapters = any(variant.adapter for variant in variants)
    had_adapters = engines.serving is not None and not has_adapters
    table = VariantTable(engine=str(engines.family), variants=tuple(entries), had_adapters=had_adapters)
    return VariantsReport(table, tuple(statuses))


def _report_adapter(name: str, result: AdapterResult, engines: Engines) -> tuple[AdapterEntry, VariantStatus]:
    serving = _newest_in(engines.serving, result)
    state, message = _state(result, serving, engines)
    offered = [serving]
    # An engine that loads on demand would find the new folder also while its slots are too small for it.
    if engines.wanted and engines.wanted.versions and not engines.failure:
        offered.insert(0, _newest_in(engines.wanted, result))
    if result.proven and engines.serving and engines.serving.applies(result.proven):
        offered.append(result.proven)  # it answers the request at which the engine refuses a newer one
    folders = {version.folder: version.traits.end_tokens for version in offered if version}
    entry = AdapterEntry(
        folders=tuple(folders),
        coming=state is VariantState.PENDING,
        message=message,
        end_tokens={folder: tokens for folder, tokens in folders.items() if tokens},
    )
    caveat = serving.traits.caveat if serving else ""
    return entry, VariantStatus(
        name=name,
        state=state,
        digest=serving.digest if serving else None,
        rank=serving.rank if serving else None,
        message=message or caveat or None,
        engine_error=_engine_error(result, state) or None,
    )


def _engine_error(result: AdapterResult, state: VariantState) -> str:
    has_failed_after_check = state is VariantState.FAILED and result.versions and not result.failure
    return result.verdict(result.versions[0]).engine_error if has_failed_after_check else ""


def _newest_in(engine: EngineAdapters | None, result: AdapterResult) -> AdapterVersion | None:
    return next(filter(engine.applies, result.candidates), None) if engine else None


def _state(
    result: AdapterResult, serving: AdapterVersion | None, engines: Engines
) -> tuple[VariantState, str]:
    """Judge the adapter that the spec names. The first reason that holds decides."""
    if engines.support.obstacle:
        return VariantState.FAILED, engines.support.obstacle
    if result.failure:
        return VariantState.PENDING if result.is_pending else VariantState.FAILED, result.failure
    if result.is_pending or not result.versions:
        return VariantState.PENDING, "its adapter is being fetched and checked"
    newest = result.versions[0]
    if newest == serving:
        return VariantState.READY, ""
    if cause := engines.support.refusal(newest) or result.verdict(newest).refusal or engines.failure:
        return VariantState.FAILED, cause
    return VariantState.PENDING, "its adapter waits for an update of the engine"
