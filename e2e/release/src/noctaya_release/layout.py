"""Images as an OCI layout, made of the archives that builders save: one for each kind of processor.

A layout is a folder of content by its digest, which any registry takes as it is. So what is pushed is known
before there is a registry, and does not depend on who built the image.
"""

from __future__ import annotations

import gzip
import hashlib
import json
import shutil
import tarfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import IO, Any, Final

INDEX: Final = "application/vnd.oci.image.index.v1+json"
MANIFEST: Final = "application/vnd.oci.image.manifest.v1+json"
CONFIG: Final = "application/vnd.oci.image.config.v1+json"
LAYER: Final = "application/vnd.oci.image.layer.v1.tar+gzip"
REFERENCE: Final = "org.opencontainers.image.ref.name"
COMPRESSED: Final = b"\x1f\x8b"
QUICK: Final = 4
"""Compression level: half the time of the default for a twentieth more."""

Json = dict[str, Any]


class Layout:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._layers: dict[str, Json] = {}
        (folder / "blobs" / "sha256").mkdir(parents=True, exist_ok=True)
        (folder / "oci-layout").write_text(json.dumps({"imageLayoutVersion": "1.0.0"}))

    def add(self, name: str, archives: Iterable[Path], *, labels: Mapping[str, str] | None = None) -> str:
        """Add or replace an image, from one `docker save` archive per architecture; returns its digest."""
        manifests = [self._manifest(archive, labels or {}) for archive in archives]
        index = self._json(INDEX, {"schemaVersion": 2, "mediaType": INDEX, "manifests": manifests})
        file = self.folder / "index.json"
        listed = json.loads(file.read_text())["manifests"] if file.exists() else []
        listed = [image for image in listed if image["annotations"][REFERENCE] != name]
        listed.append({**index, "annotations": {REFERENCE: name}})
        file.write_text(json.dumps({"schemaVersion": 2, "mediaType": INDEX, "manifests": listed}))
        return str(index["digest"])

    def _manifest(self, archive: Path, labels: Mapping[str, str]) -> Json:
        with tarfile.open(archive) as tar:
            config, names = read_image(tar)
            digests = config["rootfs"]["diff_ids"]
            layers = [self._layer(tar, name, digest) for name, digest in zip(names, digests, strict=True)]
        config["config"]["Labels"] = {**(config["config"].get("Labels") or {}), **labels}
        content = {
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": self._json(CONFIG, config),
            "layers": layers,
        }
        platform = {name: config[name] for name in ("architecture", "os", "variant") if config.get(name)}
        return {**self._json(MANIFEST, content), "platform": platform}

    def _layer(self, tar: tarfile.TarFile, name: str, digest: str) -> Json:
        """A layer, compressed once however many images have it."""
        if digest not in self._layers:
            partial = self.folder / f"{digest.removeprefix('sha256:')}.partial"
            with _member(tar, name) as source, partial.open("wb") as target:
                compressed = source.read(len(COMPRESSED)) == COMPRESSED
                source.seek(0)
                if compressed:
                    shutil.copyfileobj(source, target)
                else:
                    # Without a name and a time, so that the same layer is the same file.
                    with gzip.GzipFile("", "wb", QUICK, target, mtime=0) as packed:
                        shutil.copyfileobj(source, packed, 1 << 20)
            with partial.open("rb") as packed_file:
                found = hashlib.file_digest(packed_file, "sha256").hexdigest()
            partial.replace(self._blob(found))
            size = self._blob(found).stat().st_size
            self._layers[digest] = {"mediaType": LAYER, "digest": f"sha256:{found}", "size": size}
        return self._layers[digest]

    def _json(self, kind: str, content: Json) -> Json:
        text = json.dumps(content, separators=(",", ":")).encode()
        digest = hashlib.sha256(text).hexdigest()
        self._blob(digest).write_bytes(text)
        return {"mediaType": kind, "digest": f"sha256:{digest}", "size": len(text)}

    def _blob(self, digest: str) -> Path:
        return self.folder / "blobs" / "sha256" / digest


def _member(tar: tarfile.TarFile, name: str) -> IO[bytes]:
    file = tar.extractfile(name)
    if file is None:
        raise ValueError(f"{tar.name!s}: {name} is no file")
    return file


def read_image(tar: tarfile.TarFile) -> tuple[Json, list[str]]:
    """The configuration of the archive's image, and the files of its layers."""
    (image,) = json.load(_member(tar, "manifest.json"))
    return json.load(_member(tar, image["Config"])), image["Layers"]
