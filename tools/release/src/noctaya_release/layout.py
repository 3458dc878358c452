"""Converts `docker save` archives, one per architecture, to an OCI layout that oras can push."""

import gzip
import hashlib
import json
import tarfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from noctaya_engine.archive import member, read_image
from noctaya_kit import Object

INDEX: Final = "application/vnd.oci.image.index.v1+json"
MANIFEST: Final = "application/vnd.oci.image.manifest.v1+json"
CONFIG: Final = "application/vnd.oci.image.config.v1+json"
LAYER: Final = "application/vnd.oci.image.layer.v1.tar+gzip"
REFERENCE: Final = "org.opencontainers.image.ref.name"
COMPRESSED: Final = b"\x1f\x8b"
QUICK: Final = 4
"""Compression level: half the time of the default for a twentieth more."""


class Layout:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._layers: dict[str, Object] = {}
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

    def _manifest(self, archive: Path, labels: Mapping[str, str]) -> Object:
        with tarfile.open(archive) as tar:
            config, names = read_image(tar)
            digests = config["rootfs"]["diff_ids"]
            layers = [self._layer(tar, name, digest) for name, digest in zip(names, digests, strict=True)]
        config["config"]["Labels"] = {**(config["config"].get("Labels") or {}), **labels}
        content = {"schemaVersion": 2, "config": self._json(CONFIG, config), "layers": layers}
        platform = {name: config[name] for name in ("architecture", "os", "variant") if config.get(name)}
        return {**self._json(MANIFEST, {"mediaType": MANIFEST, **content}), "platform": platform}

    def _layer(self, tar: tarfile.TarFile, name: str, digest: str) -> Object:
        """A layer, compressed once however many images have it."""
        if digest not in self._layers:
            content = member(tar, name).read()
            if not content.startswith(COMPRESSED):
                content = gzip.compress(content, QUICK, mtime=0)  # a time would change the digest
            self._layers[digest] = self._blob(LAYER, content)
        return self._layers[digest]

    def _json(self, media_type: str, content: Object) -> Object:
        return self._blob(media_type, json.dumps(content, separators=(",", ":")).encode())

    def _blob(self, media_type: str, content: bytes) -> Object:
        digest = hashlib.sha256(content).hexdigest()
        (self.folder / "blobs" / "sha256" / digest).write_bytes(content)
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}
