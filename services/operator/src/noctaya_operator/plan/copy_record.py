"""What is known of the copies of a cache. See docs/decisions/0091.

The record is an annotation of the backend's Service, which a pass writes before it acts. A service has one
only while it has, or gets, a further claim. Copies have numbers, and the first is SERVICE-cache.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Annotated, Final

from noctaya_api import names
from noctaya_api.names import MAX_COPIES
from noctaya_core.manifests.readable import mapping
from pydantic import AwareDatetime, Field, TypeAdapter, ValidationError

from noctaya_operator.kube.objects import Object, annotations_of, labels_of, uid_of
from noctaya_operator.kube.pods import template_of
from noctaya_operator.object_names import ObjectNames, ObjectRef

RECORD: Final = f"{names.GROUP}/cache-copies"
FIRST: Final = 1
NUMBERS: Final = range(FIRST, MAX_COPIES + 2)
"""One more than the limit, because a claim makes way only once its successor is complete."""
_Number = Annotated[int, Field(ge=FIRST, le=NUMBERS[-1])]


@dataclass(frozen=True, kw_only=True)
class Copy:
    """One claim."""

    uid: str
    content: str = ""
    """Identifies the weights and adapters that it has while it isn't mounted; empty if they are unknown."""
    last_used: AwareDatetime | None = None
    is_new: bool = False
    """Whether it was made for a Job that has not succeeded, so that nothing is lost with it."""


@dataclass(frozen=True, kw_only=True)
class Fill:
    """The work of the Job SERVICE-copy."""

    number: _Number
    content: str
    since: AwareDatetime
    hosts: tuple[str, ...] = ()
    """The hostname labels of the nodes that it may run on. Without any, an autoscaler has to add a node."""
    avoided_zones: tuple[str, ...] = ()
    reserves: bool = False
    """Whether it asks for the engine's resources."""

    @property
    def id(self) -> str:
        """The annotation of its Job."""
        return f"{self.number} {self.content} {self.since.timestamp():.0f}"


@dataclass(frozen=True, kw_only=True)
class FailedFill:
    """The last Job, if it has failed."""

    number: _Number
    message: str
    nodes: tuple[str, ...]
    """Where it and the failures before it ran."""
    tries: int
    retry_at: AwareDatetime
    generation: int
    """Of the service. An edit ends the pause."""


@dataclass(frozen=True, kw_only=True)
class Mount:
    """A change to a complete copy. What Jobs have done for the former claim holds for this one too."""

    uid: str
    since: AwareDatetime
    adapter_base: str = ""
    adapter_volume: str = ""
    """The claim's UID under which the record of adapters knows the folders of that base."""


@dataclass(frozen=True, kw_only=True)
class CopyRecord:
    """The whole record."""

    mounted: _Number = FIRST
    mount: Mount | None = None
    copies: dict[_Number, Copy] = field(default_factory=dict)
    fill: Fill | None = None
    failure: FailedFill | None = None
    first_deleted_at: AwareDatetime | None = None
    """When somebody deleted SERVICE-cache."""
    starts_over: bool = False
    """Whether the download's Job was deleted with it, which asks for the newest commit."""

    def text(self) -> str:
        """Write the annotation."""
        return _codec().dump_json(self, exclude_defaults=True).decode()


def stored_copies(named: ObjectNames, objects: Mapping[ObjectRef, Object]) -> CopyRecord | None:
    """Read the record. If it is lost, the Deployment still shows which claim is mounted."""
    text = annotations_of(objects.get(named.backend_service, {})).get(RECORD)
    number = copy_of(template_of(objects.get(named.backend)))
    if text is None:
        return None if number == FIRST else CopyRecord(mounted=number)
    try:
        return _codec().validate_json(text)
    except ValidationError:
        return CopyRecord(mounted=number)


def copy_of(pod: Object) -> int:
    """Read the number of the copy that a Pod or a Pod template uses."""
    label = labels_of(pod).get(names.LABEL_CACHE_COPY)
    return int(label) if label and label in map(str, NUMBERS) else FIRST


def copy_limit(service: Object) -> int:
    """Read `cache.maxCopies` as it is now, whichever revision runs."""
    limit = mapping(mapping(service.get("spec")).get("cache")).get("maxCopies")
    return limit if isinstance(limit, int) else 1


def mount_of(record: CopyRecord | None, claim: Object) -> Mount | None:
    """Find the change by which this very claim was mounted."""
    return record.mount if record and record.mount and record.mount.uid == uid_of(claim) else None


def adapter_volume(record: CopyRecord | None, claim: Object, base: str) -> str:
    """Identify the volume with the adapters of a base. A complete copy counts as the same volume."""
    mount = mount_of(record, claim)
    return mount.adapter_volume if mount and mount.adapter_base == base else uid_of(claim)


@cache
def _codec() -> TypeAdapter[CopyRecord]:
    return TypeAdapter(CopyRecord)
