"""The manifest of an OCI artifact, read as strictly as something foreign deserves.

Whoever pins a digest pins these bytes, and with them the digest and size of every layer. Everything here is
pure: bytes in, a manifest or an error out.

An image index leads to the one manifest in it that is the model. The choice does not depend on the node: a
cache is named after the digest of the index, and may be shared by nodes of several architectures.
"""

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from noctaya_prewarm.cache.safe_path import shown
from noctaya_prewarm.errors import IntegrityFault, Refused

MAX_MANIFEST: Final = 4 << 20
"""Bytes; the distribution specification asks registries to take manifests of at least that size."""
MAX_LAYERS: Final = 4096
"""Far above any model (the largest have some hundred files), far below what would only serve an attack."""
ANNOTATION_TITLE: Final = "org.opencontainers.image.title"
ANNOTATION_UNPACK: Final = "io.deis.oras.content.unpack"
ANNOTATION_TAR_DIGEST: Final = "io.deis.oras.content.digest"
ANNOTATION_FILEPATH: Final = "org.cncf.model.filepath"

MANIFEST_TYPES: Final = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
_DIGEST: Final = re.compile(r"sha256:([0-9a-f]{64})")
_ALGORITHM: Final = re.compile(r"[a-z0-9]+(?:[+._-][a-z0-9]+)*")
_MAX_SIZE: Final = 1 << 50

INDEX_TYPES: Final = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
_MAX_DEPTH: Final = 3
_SHOWN: Final = 4
_ATTESTATION: Final = "vnd.docker.reference.type"


@dataclass(frozen=True, kw_only=True)
class Layer:
    """One blob of an artifact.

    Attributes:
        number: position in the manifest, from 1.
        digest: SHA-256, 64 hexadecimal characters.
        size: bytes.
    """

    number: int
    media_type: str
    digest: str
    size: int
    annotations: Mapping[str, str]

    def __str__(self) -> str:
        title = self.annotations.get(ANNOTATION_TITLE)
        return f"layer {self.number}" + (f" ({shown(title)})" if title else "")


@dataclass(frozen=True, kw_only=True)
class Manifest:
    """What an artifact or an image consists of."""

    layers: tuple[Layer, ...]
    config_type: str = ""
    """Media type of its configuration, which tells an image from an artifact."""


def parse_manifest(content: bytes) -> Manifest:
    """Read a manifest whose digest has been checked.

    Raises:
        Refused: it is another kind of document, or not what the specification says.
    """
    document = parse_object(content, "the manifest")
    media_type = document.get("mediaType") or ""
    if not isinstance(media_type, str):
        raise Refused("the manifest's mediaType is no text")
    if media_type not in {*MANIFEST_TYPES, ""}:
        raise Refused(f"the digest is that of a {shown(media_type)}, not of an OCI image manifest")
    if document.get("schemaVersion") != 2 or isinstance(document["schemaVersion"], bool):
        raise Refused("the manifest's schemaVersion is not 2")
    layers = document.get("layers")
    if not isinstance(layers, list):
        raise Refused("the manifest has no list of layers")
    if len(layers) > MAX_LAYERS:
        raise Refused(f"the manifest has {len(layers)} layers; more than {MAX_LAYERS} are refused")
    config = document.get("config")
    return Manifest(
        layers=tuple(_parse_layer(number, one) for number, one in enumerate(layers, 1)),
        config_type=str(config.get("mediaType", "")) if isinstance(config, dict) else "",
    )


def parse_object(content: bytes, what: str) -> dict[str, Any]:
    """A JSON object in which no name appears twice, since two readers might take different ones.

    Raises:
        Refused: it is something else.
    """
    try:
        document = json.loads(content, object_pairs_hook=_unique, parse_constant=_no_constant)
    except (ValueError, RecursionError) as error:
        detail = str(error) if isinstance(error, _Odd) else "it can't be read"
        raise Refused(f"{what} is not acceptable JSON: {detail}") from None
    if not isinstance(document, dict):
        raise Refused(f"{what} is not a JSON object")
    return document


def parse_digest(value: Any, what: str) -> str:
    """The hexadecimal part of a SHA-256 digest.

    Raises:
        Refused: it is malformed or of another algorithm.
    """
    text = value if isinstance(value, str) else ""
    found = _DIGEST.fullmatch(text)
    if found is not None:
        return found[1]
    algorithm, colon, _ = text.partition(":")
    if colon and algorithm != "sha256" and _ALGORITHM.fullmatch(algorithm):
        raise Refused(f"{what} has a digest of the algorithm {shown(algorithm)}; only sha256 is verified")
    raise Refused(f"{what} has the malformed digest {shown(str(value))}")


def check_digest(actual: str, expected: str, what: str) -> None:
    """Compare two digests.

    Raises:
        IntegrityFault: they differ.
    """
    if actual != expected:
        raise IntegrityFault(
            f"{what} has the digest sha256:{actual}, not sha256:{expected}; it was damaged on the way or the "
            "registry does not serve what it announces"
        )


class _Odd(ValueError):
    """JSON that is legal, and refused all the same."""


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    made = dict(pairs)
    if len(made) != len(pairs):
        raise _Odd("a name appears twice in one object")
    return made


def _no_constant(name: str) -> Any:
    raise _Odd(f"{name} is no number")


def _parse_layer(number: int, value: Any) -> Layer:
    what = f"layer {number}"
    if not isinstance(value, dict):
        raise Refused(f"{what} of the manifest is not an object")
    media_type = value.get("mediaType")
    if not isinstance(media_type, str) or not media_type:
        raise Refused(f"{what} has no media type")
    annotations = value.get("annotations") or {}
    texts = isinstance(annotations, dict) and all(isinstance(text, str) for text in annotations.values())
    if not texts:
        raise Refused(f"the annotations of {what} are not texts")
    return Layer(
        number=number,
        media_type=media_type,
        digest=parse_digest(value.get("digest"), what),
        size=parse_size(value.get("size"), what),
        annotations=annotations,
    )


def parse_size(value: Any, what: str) -> int:
    """Bytes.

    Raises:
        Refused: it is no whole number from 0 to a pebibyte.
    """
    if not isinstance(value, int) or isinstance(value, bool) or not 0 <= value <= _MAX_SIZE:
        raise Refused(f"{what} has the impossible size {shown(str(value)[:40])}")
    return value


@dataclass(frozen=True, kw_only=True)
class Resolved:
    """The manifest that a digest or tag leads to.

    Attributes:
        content: the manifest's bytes.
        unused: digests of the other entries of the indexes on the way.
    """

    manifest: Manifest
    content: bytes
    unused: frozenset[str]


def resolve(content: bytes, read: Callable[[str], bytes]) -> Resolved:
    """Follow indexes to a manifest.

    Args:
        content: a manifest or an index.
        read: returns the verified document of a digest.

    Raises:
        Refused: a document is malformed, or an index has no model or several that can't be told apart.
    """
    listed: set[str] = set()
    chosen: set[str] = set()
    for _ in range(_MAX_DEPTH + 1):
        document = parse_object(content, "the manifest")
        if document.get("mediaType") not in INDEX_TYPES and (
            "layers" in document or "manifests" not in document
        ):
            return Resolved(
                manifest=parse_manifest(content), content=content, unused=frozenset(listed - chosen)
            )
        entries = _entries(document)
        digest = _choose(entries)
        listed.update(entries)
        chosen.add(digest)
        content = read(digest)
    raise Refused(f"more than {_MAX_DEPTH} indexes lead to one another; pin the digest of a manifest")


def _entries(index: Mapping[str, Any]) -> dict[str, Mapping[str, Any]]:
    entries = index.get("manifests")
    if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
        raise Refused("the index has no list of manifests")
    if len(entries) > MAX_LAYERS:
        raise Refused(f"the index has {len(entries)} entries; more than {MAX_LAYERS} are refused")
    found: dict[str, Mapping[str, Any]] = {}
    for entry in entries:
        found.setdefault(parse_digest(entry.get("digest"), "an entry of the index"), entry)
    return found


def _choose(entries: Mapping[str, Mapping[str, Any]]) -> str:
    """Images of several platforms hold the same model. Entries without a platform may each be another."""
    platforms = {
        digest: _object(entry, "platform")
        for digest, entry in entries.items()
        if _ATTESTATION not in _object(entry, "annotations")
    }
    linux = [digest for digest, platform in platforms.items() if platform.get("os") == "linux"]
    if linux:
        return min(linux, key=lambda digest: platforms[digest].get("architecture") != "amd64")
    candidates = [digest for digest, one in platforms.items() if one.get("os") != "unknown"] or [*platforms]
    if not candidates:
        raise Refused("the index lists no image or artifact")
    if len(candidates) > 1:
        listed = ", ".join(f"sha256:{digest}" for digest in candidates[:_SHOWN])
        more = ", …" if len(candidates) > _SHOWN else ""
        raise Refused(f"the index lists {len(candidates)} artifacts; pin one of them: {listed}{more}")
    return candidates[0]


def _object(entry: Mapping[str, Any], field: str) -> Mapping[str, Any]:
    value = entry.get(field)
    return value if isinstance(value, dict) else {}
