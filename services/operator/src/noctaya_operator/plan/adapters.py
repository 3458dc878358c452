"""Where a service's adapters lie, and which of them its engine starts with. See docs/decisions/0088."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api import names
from noctaya_api.model_source import ModelSource, ModelSourceError
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import AdapterSource, Variant
from noctaya_core.engine.adapters import AdapterSupport, EngineAdapters
from noctaya_core.manifests.preflight import secret_reference_problem
from noctaya_core.variants import AdapterResult

from noctaya_operator.plan.adapter_record import AdapterRecord, Base, Launch, Presence, Task, Version
from noctaya_operator.plan.cache import Cache
from noctaya_operator.plan.hashes import short_hash

OWN_DIRECTORY: Final = "/var/run/noctaya/adapters"
"""In a volume that goes with its Pod."""


@dataclass(frozen=True, kw_only=True)
class AdapterPlan:
    """The adapters of one revision."""

    record: AdapterRecord
    key: str
    """Identifies the base in the record."""
    base: Base
    """As the pass has found it."""
    engine: str
    """Identifies the engine without its adapters. Another one tries the refused versions again."""
    directory: str
    requests: Mapping[str, Task]
    """The checks that the spec asks for, by the variant's name."""
    requests_id: str
    lacks: tuple[str, ...]
    """The needs of adapters that this revision's engine doesn't meet."""
    launch: Launch | None
    versions: tuple[Version, ...]
    """The folders that a replica needs."""

    @property
    def is_settled(self) -> bool:
        """Whether each adapter has had its first check, so that `launch` is not about to change."""
        if self.launch and self.launch.adapters.lacks_others_than(self.lacks):
            return False
        return not self.requests or self.base.settled == self.requests_id

    @property
    def for_engine(self) -> EngineAdapters | None:
        """What the engine is told. It would not start if its flags named a folder that is lost."""
        if self.launch is None:
            return None
        if self.launch.adapters.versions is None:
            return self.launch.adapters
        versions = tuple(version.for_engine for version in self.versions)
        return replace(self.launch.adapters, versions=versions) if versions else None


def plan_adapters(
    service: LLMService,
    family: Family,
    support: AdapterSupport,
    *,
    engine: Sequence[str],
    cache: str,
    record: AdapterRecord,
    remembered: str | None,
) -> AdapterPlan | None:
    """Plan the adapters; None if there neither are nor were any.

    `engine` is its image and its command line.
    `remembered` is the launch of the last good revision, if that is being planned.
    """
    has_adapters = not support.obstacle and any(variant.adapter for variant in service.spec.variants)
    requests = requests_of(service.spec.variants) if has_adapters else {}
    if not record.bases and not any(variant.adapter for variant in service.spec.variants):
        return None
    weights = service.spec.model.model_dump(mode="json", include={"source": {"uri", "files"}})
    key = short_hash([weights, family, support.base_name, cache])
    base = record.bases.get(key) or Base(family=family, model_name=support.base_name, cache=cache)
    launch = record.launches.get(base.launch) if has_adapters else None
    if remembered == "":
        launch = None
    elif remembered in record.launches and record.launches[remembered].base == key:
        launch = record.launches[remembered]
    return AdapterPlan(
        record=record,
        key=key,
        base=base,
        engine=short_hash(engine),
        directory=directory_of(service.name, key, base),
        requests=requests,
        requests_id=short_hash(
            [support.stated_rank, {name: task.request for name, task in requests.items()}]
        ),
        lacks=tuple(support.lacks),
        launch=launch,
        versions=tuple(record.versions_of(launch)) if launch else (),
    )


def shared_cache(cache: Cache | None, source: ModelSource, *, is_prewarmed: bool) -> str:
    """Name the cache that a Job may write and all replicas read; empty if there is none."""
    if cache is None:
        return ""
    if cache.host_path:
        return cache.host_path if is_prewarmed else ""  # only a download ties the replicas to one node
    return "" if cache.claim_name == source.claim else cache.claim_name


def directory_of(service: str, key: str, base: Base) -> str:
    """Name the directory with the folders of one base, so that no engine finds those of another."""
    return f"{names.CACHE_MOUNT}/adapters/{service}/{key}" if base.cache else OWN_DIRECTORY


def requests_of(variants: Iterable[Variant]) -> dict[str, Task]:
    """Make a check of each adapter whose source is valid."""
    requests = {}
    for variant in variants:
        source = variant.adapter
        if source is not None and not source_problem(source):
            request = short_hash([source.model_dump(mode="json", exclude_defaults=True), variant.version])
            requests[variant.name] = Task(name=variant.name, source=source, request=request)
    return requests


def source_problem(source: AdapterSource) -> str:
    """Say why no Job could read a source; empty if one may."""
    try:
        source.parsed()
    except ModelSourceError as error:
        return str(error)
    if source.secret_ref and secret_reference_problem(source.secret_ref.name, names.MODEL_TOKEN_KEY):
        return "adapter.secretRef.name is not a valid name for a Secret"
    return ""


def versions_by_name(base: Base) -> dict[str, list[Version]]:
    """Group the versions by their variants, without those of removed ones."""
    versions: dict[str, list[Version]] = {}
    for version in base.versions:
        if not version.is_withdrawn:
            versions.setdefault(version.name, []).append(version)
    return versions


def result_with(versions: Sequence[Version]) -> AdapterResult:
    """Make the result of a variant that has these versions."""
    return AdapterResult(
        versions=tuple(each.for_engine for each in versions),
        verdicts={each.folder: each.verdict for each in versions},
    )


def results_of(
    base: Base, variants: Iterable[Variant], requests: Mapping[str, Task]
) -> dict[str, AdapterResult]:
    """Say what the record knows of each adapter in the spec."""
    versions = versions_by_name(base)
    results = {}
    for variant in variants:
        if variant.adapter is None:
            continue
        name = variant.name
        own = versions.get(name, [])
        usable = result_with([each for each in own if each.presence is not Presence.MISSING])
        check = base.checks.get(name)
        if name not in requests:
            results[name] = replace(usable, failure=source_problem(variant.adapter))
        elif check is None or check.request != requests[name].request:
            results[name] = replace(usable, is_pending=True)
        elif setback := check.setback or (own[0].setback if own else None):
            results[name] = replace(usable, failure=setback.message)
        else:
            is_unsure = any(each.presence is Presence.UNSURE for each in own[:1])
            results[name] = replace(usable, is_pending=is_unsure)
    return results
