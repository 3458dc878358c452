"""What is known of a service's adapters. It is kept in the ConfigMap SERVICE-adapters.

The status can't hold it: a backup omits the status, a pass writes it last, and replicas can't mount it.
"""

from __future__ import annotations

import base64
import zlib
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from functools import cache, cached_property, lru_cache
from typing import Final

from noctaya_api import names
from noctaya_api.messages.adapters import GGUF_FILE, NO_TRAITS, AdapterTraits, folder_name
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import AdapterSource
from noctaya_core.adapter_search import Search
from noctaya_core.adapter_verdicts import UNTRIED, Verdict
from noctaya_core.engine.adapters import AdapterVersion, EngineAdapters
from pydantic import TypeAdapter

from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.plan.hashes import short_hash

RECORD_KEY: Final = "record"
_MAX_UNPACKED: Final = 16 * 2**20


class Presence(StrEnum):
    """Whether a new replica would get a version's folder."""

    THERE = "There"
    UNSURE = "Unsure"  # a Job has to find out, and bring it back
    MISSING = "Missing"  # that Job has failed, so replicas start without it


@dataclass(frozen=True, kw_only=True)
class Setback:
    """Why an attempt has failed."""

    message: str
    tries: int = 1
    retry_at: datetime | None = None
    """None if only an edit helps."""
    awaits_wake: bool = False
    """Whether the next try also waits for a replica, so that it rents no node for a sleeping model."""


@dataclass(frozen=True, kw_only=True)
class Version:
    """An adapter that has passed its check, and how to get the same files again."""

    name: str
    digest: str
    rank: int
    source: AdapterSource
    commit: str = ""
    traits: AdapterTraits = NO_TRAITS
    presence: Presence = Presence.THERE
    setback: Setback | None = None
    is_withdrawn: bool = False
    """Whether its variant was removed, so that it stays only because an engine's flags name it."""
    verdict: Verdict = UNTRIED

    @property
    def folder(self) -> str:
        """NAME-DIGEST."""
        return folder_name(self.name, self.digest)

    @property
    def for_engine(self) -> AdapterVersion:
        """What the engine's rules need of it."""
        return AdapterVersion(
            folder=self.folder, digest=self.digest, rank=self.rank, file=GGUF_FILE, traits=self.traits
        )


@dataclass(frozen=True, kw_only=True)
class Check:
    """The last check of a variant's adapter."""

    request: str
    """Identifies what the spec asked for."""
    setback: Setback | None = None


@dataclass(frozen=True, kw_only=True)
class Launch:
    """What a replica is told of adapters at its start. Another one is another revision."""

    base: str
    adapters: EngineAdapters
    is_twin: bool = False
    """Whether another launch differed only in what its engine lacks, so that the ID must show that too."""

    @cached_property
    def id(self) -> str:
        """The name by which Pods and the last good revision refer to it."""
        versions = self.adapters.versions
        folders = None if versions is None else [version.folder for version in versions]
        lacks = [self.adapters.lacks] if self.is_twin else []
        return short_hash([self.base, self.adapters.rank, folders, *lacks])

    def applies(self, version: Version) -> bool:
        """Tell whether such a replica can answer with a version."""
        return self.adapters.applies(version.for_engine)


@dataclass(frozen=True, kw_only=True)
class Base:
    """The adapters of one base model, which have a directory to themselves."""

    family: Family
    model_name: str
    """The engine's model argument, if its adapters must repeat it."""
    cache: str
    """The claim or host path with the folders; empty if each replica fetches its own."""
    volume: str = ""
    """Changes when that cache is replaced or refilled."""
    checks: dict[str, Check] = field(default_factory=dict)
    versions: tuple[Version, ...] = ()
    """Of all variants, newest first."""
    launch: str = ""
    """What new replicas should start with; empty for no adapters."""
    settled: str = ""
    """Identifies the requests that `launch` was chosen for."""
    search: Search = field(default_factory=Search)
    """For the adapters with which the engine can't start."""
    engine: str = ""
    """The revision that this search is about, without its adapters."""
    engine_since: datetime | None = None
    missed_at: datetime | None = None
    """When a replica last failed to get its folders."""
    retired_at: datetime | None = None
    """When the last of the folders that await their deletion went out of use."""


@dataclass(frozen=True, kw_only=True)
class Task:
    """One adapter for a Job: a `request` to check, or a `digest` to bring back."""

    name: str
    source: AdapterSource
    request: str = ""
    digest: str = ""
    commit: str = ""
    is_retry: bool = False


@dataclass(frozen=True, kw_only=True)
class Batch:
    """The work of the Job. One without tasks deletes the folders that are out of use."""

    base: str
    since: datetime
    tasks: tuple[Task, ...] = ()

    @cached_property
    def id(self) -> str:
        """The annotation of its Job."""
        tasks = [(task.name, task.request, task.digest) for task in self.tasks]
        return short_hash([self.base, self.since.timestamp(), tasks])


@dataclass(frozen=True, kw_only=True)
class AdapterRecord:
    """The whole record."""

    bases: dict[str, Base] = field(default_factory=dict)
    launches: dict[str, Launch] = field(default_factory=dict)
    batch: Batch | None = None

    def launch_for(self, base: str, adapters: EngineAdapters) -> Launch:
        """Make a launch that doesn't replace one for other flags, whose replicas may still serve."""
        plain = Launch(base=base, adapters=adapters)
        twin = Launch(base=base, adapters=adapters, is_twin=True)
        is_taken = self.launches.get(plain.id, plain).adapters.lacks_others_than(adapters.lacks)
        return twin if is_taken or twin.id in self.launches else plain

    def versions_of(self, launch: Launch) -> list[Version]:
        """List the folders that such a replica needs, without those that can't be had."""
        versions = filter(launch.applies, self.bases[launch.base].versions)
        usable = [version for version in versions if version.presence is not Presence.MISSING]
        return sorted(usable, key=lambda version: version.folder)

    @cached_property
    def text(self) -> str:
        """The record, compressed."""
        written = _codec().dump_json(self, exclude_defaults=True)
        return base64.b64encode(zlib.compress(written)).decode()


NO_RECORD: Final = AdapterRecord()


def stored_record(config_map: Object | None) -> AdapterRecord:
    """Read the record. If there is none that can be read, all adapters are checked again."""
    text = ((config_map or {}).get("data") or {}).get(RECORD_KEY)
    return decode_record(text) if text else NO_RECORD


def launch_id(pod: Object) -> str:
    """Read which adapters a Pod or a Pod template starts with; empty for none."""
    return annotations_of(pod).get(names.ANNOTATION_ADAPTERS, "")


@lru_cache(maxsize=32)
def decode_record(text: str) -> AdapterRecord:
    """Read what `AdapterRecord.text` has written."""
    try:
        return _codec().validate_json(zlib.decompressobj().decompress(base64.b64decode(text), _MAX_UNPACKED))
    except (ValueError, zlib.error):
        return NO_RECORD


@cache
def _codec() -> TypeAdapter[AdapterRecord]:
    return TypeAdapter(AdapterRecord)
