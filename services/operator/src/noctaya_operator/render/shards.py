"""Where the documents of services are kept: a fixed number of ConfigMaps, each service always in the same.

Each ConfigMap holds `NAME.json` and a few more files for each service, and a revision that gateways report.
"""

from __future__ import annotations

import hashlib
import json
import zlib
from collections.abc import Iterable, Mapping
from typing import Final

from noctaya_api.messages.probe import FILE_SUFFIX
from noctaya_api.messages.variants import DOCUMENT_FIELD, VariantTable

SHARDS: Final = 16
"""ConfigMaps of an LLMGateway; each holds 1 MiB, which is some 500 services."""
_MAX_BYTES: Final = 2**20
DOCUMENT: Final = "json"
FAILURE: Final = "failure"
PREWARMING: Final = "prewarming"
LEAVING_REPLICAS: Final = "leaving"
RUNNING_REPLICAS: Final = "running"
PROBE: Final = RUNNING_REPLICAS + FILE_SUFFIX
LEFT: Final = "left"
"""When the clients of a leaving service were sent elsewhere."""
KEYS: Final = "keys"
"""Which Secrets the service names, one a line as SECRET/KEY; its document may still name the former ones."""
ENDINGS: Final = (DOCUMENT, FAILURE, PREWARMING, LEAVING_REPLICAS, RUNNING_REPLICAS, PROBE, LEFT, KEYS)
URGENT: Final = (FAILURE, LEAVING_REPLICAS, RUNNING_REPLICAS, PROBE)
"""Files that a held request may be waiting for."""
REMOTE: Final = ".remote"
"""Follows a remote model's name in the names of its files, so that no service takes them for its own."""

Files = Mapping[str, str]
"""The files of one service by their endings; empty for a service that is not to be served."""


def shard_of(service: str) -> int:
    """The number of the ConfigMap that has a service's files. A service replaces a remote model of its name
    in one write."""
    return zlib.crc32(service.removesuffix(REMOTE).encode()) % SHARDS


def services_of(data: Mapping[str, str]) -> list[str]:
    """The services that a ConfigMap has a document of."""
    return [name.removesuffix(f".{DOCUMENT}") for name in data if name.endswith(f".{DOCUMENT}")]


def with_changes(shard: int, data: Mapping[str, str], changes: Mapping[str, Files]) -> dict[str, str]:
    """The data of a ConfigMap after its services have the given files."""
    gone = {f"{service}.{ending}" for service in changes for ending in ENDINGS}
    found = {name: text for name, text in data.items() if name not in gone and name != _revision_name(shard)}
    for service, files in changes.items():
        found |= {f"{service}.{ending}": text for ending, text in files.items()}
    if found:
        found[_revision_name(shard)] = _digest(found)
    return found


def without_room(data: Mapping[str, str], changes: Mapping[str, Files]) -> set[str]:
    """Find the services whose variants must wait, since a ConfigMap that overflows would stop all others.

    A document with variants may grow only if it leaves as much room as it takes.
    """
    free = _MAX_BYTES - sum(len(text.encode()) for text in data.values())
    documents = {service: files.get(DOCUMENT, "").encode() for service, files in changes.items()}
    growth = {
        service: len(document) - len(data.get(f"{service}.{DOCUMENT}", "").encode())
        for service, document in documents.items()
    }
    waiting = set()
    for service in sorted(changes, key=growth.__getitem__):
        document = documents[service]
        is_too_large = growth[service] > max(0, free - len(document))
        if is_too_large and DOCUMENT_FIELD in json.loads(document):
            waiting.add(service)
        else:
            free -= growth[service]
    return waiting


def without_growth(files: Files, written: Files) -> Files:
    """Hold back the variants that are new or larger than those written, and all files of a new service.

    No other change waits for room, since it may take away a client's access.
    """
    if DOCUMENT not in written:
        return {}
    document = json.loads(files[DOCUMENT])
    wanted = VariantTable.model_validate(document[DOCUMENT_FIELD])
    former = VariantTable.model_validate(json.loads(written[DOCUMENT]).get(DOCUMENT_FIELD, {}))
    placed = {entry.name: entry for entry in former.variants}
    entries = tuple(
        min(entry, placed[entry.name], key=lambda each: len(each.model_dump_json().encode()))
        for entry in wanted.variants
        if entry.name in placed
    )
    if entries == wanted.variants:
        return files
    # The name of an adapter that is held back must not reach the engine unchecked.
    table = VariantTable(engine=wanted.engine, variants=entries, had_adapters=wanted.has_adapters)
    return {**files, DOCUMENT: document_text(document | {DOCUMENT_FIELD: table.document()})}


def document_text(document: Mapping[str, object]) -> str:
    """Write a document in as few bytes as JSON allows."""
    return json.dumps(document, ensure_ascii=False, separators=(",", ":"))


def revision_of(shard: int, data: Mapping[str, str]) -> str:
    """The revision of a ConfigMap's data, empty without any."""
    return data.get(_revision_name(shard), "")


def digest_of(revisions: Iterable[str]) -> str:
    """One revision for all ConfigMaps together."""
    return _digest({str(shard): revision for shard, revision in enumerate(revisions)})


def _revision_name(shard: int) -> str:
    return f"services-{shard}.revision"


def _digest(texts: Mapping[str, str]) -> str:
    digest = hashlib.sha256()
    for name in sorted(texts):
        digest.update(f"{name}\0{texts[name]}\0".encode())
    return digest.hexdigest()[:16]
