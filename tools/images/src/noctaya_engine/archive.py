"""Reads the archives of `docker save`."""

import json
import tarfile
from pathlib import Path
from typing import IO

from noctaya_kit import Object
from noctaya_parts import ToolError

BILL = "opt/noctaya/bill.cdx.json"


def member(tar: tarfile.TarFile, name: str) -> IO[bytes]:
    file = tar.extractfile(name)
    assert file, f"{name} is not a file"
    return file


def read_image(tar: tarfile.TarFile) -> tuple[Object, list[str]]:
    """The image's configuration and the file names of its layers."""
    (image,) = json.load(member(tar, "manifest.json"))
    return json.load(member(tar, image["Config"])), image["Layers"]


def architecture_of(archive: Path) -> str:
    """Read which kind of processor an image is for."""
    with tarfile.open(archive) as tar:
        return str(read_image(tar)[0]["architecture"])


def bill_in(archive: Path) -> bytes:
    """The image's bill of materials. buildah has no containers to copy it from."""
    with tarfile.open(archive) as tar:
        for name in reversed(read_image(tar)[1]):
            with tarfile.open(fileobj=member(tar, name)) as layer:
                if BILL in layer.getnames():
                    return member(layer, BILL).read()
    raise ToolError(f"the image has no /{BILL}")
