"""What an image consists of, read from its file without starting anything."""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Any


@dataclass(frozen=True)
class Contents:
    """An image.

    Attributes:
        files: by path, those of later layers in place of earlier ones.
        layers: their digests.
        config: user, entry point, labels.
        references: its names.
    """

    files: dict[str, tarfile.TarInfo]
    layers: list[str]
    config: dict[str, Any]
    references: list[str]
    _places: dict[str, tarfile.TarFile]

    def bytes_of(self, name: str) -> bytes:
        """The content of a file."""
        file = self._places[name].extractfile(self.files[name])
        assert file is not None, name
        with file:
            return file.read()


def identity_of(image: Path) -> str:
    """What an engine calls it: the digest of its configuration."""
    with tarfile.open(image) as archive:
        return PurePosixPath(_json(archive, "manifest.json")[0]["Config"]).stem


@contextmanager
def read(image: Path) -> Iterator[Contents]:
    """Open a docker-archive. Our images have no layer that removes a file."""
    with ExitStack() as opened:
        archive = opened.enter_context(tarfile.open(image))
        (manifest,) = _json(archive, "manifest.json")
        config = _json(archive, manifest["Config"])
        files: dict[str, tarfile.TarInfo] = {}
        places: dict[str, tarfile.TarFile] = {}
        for name in manifest["Layers"]:
            layer = opened.enter_context(tarfile.open(fileobj=archive.extractfile(name)))
            for info in layer:
                path = info.name.removeprefix("./").rstrip("/")
                files[path], places[path] = info, layer
        yield Contents(files, config["rootfs"]["diff_ids"], config["config"], manifest["RepoTags"], places)


def _json(archive: tarfile.TarFile, name: str) -> Any:
    file = archive.extractfile(name)
    assert file is not None, name
    with file:
        return json.load(file)
