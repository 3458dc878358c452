"""Loads `docker save` archives into a node: `python import_images.py ROOT SOCKET ARCHIVE...`.

ROOT and SOCKET are containerd's. `ctr images import` sends every layer through the socket and hashes it at
both ends, even a layer that the node has. That takes twice the CPU of unpacking. So this program imports only
the manifests, and copies the missing layers into containerd's folder. Unpacking still checks their digests.

It runs in the node's namespaces, and imports nothing of ours so that it starts quickly.
"""

import hashlib
import io
import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Any, Final, NamedTuple

BLOBS: Final = "io.containerd.content.v1.content/blobs/sha256"
MANIFEST: Final = "application/vnd.docker.distribution.manifest.v2+json"
CONFIG: Final = "application/vnd.docker.container.image.v1+json"
LAYER: Final = "application/vnd.docker.image.rootfs.diff.tar"


class Image(NamedTuple):
    archive: Path
    names: list[str]
    config: bytes
    layers: list[tuple[str, tarfile.TarInfo]]
    """The digest and the file of each layer."""


def main(root: Path, socket: str, archives: Sequence[Path]) -> None:
    ctr = ["ctr", f"--address={socket}", "--namespace=k8s.io"]
    images = []
    for archive in archives:
        if image := read_image(archive):
            images.append(image)
        else:
            subprocess.run([*ctr, "images", "import", archive], check=True)
    if not images:
        return
    manifests = without_layers(images)
    # The manifests come first, since containerd deletes a layer that no manifest names.
    subprocess.run([*ctr, "images", "import", "--no-unpack", "-"], input=manifests, check=True)
    present = set(subprocess.check_output([*ctr, "content", "ls", "--quiet"], text=True).split())
    for image in images:
        for digest, layer in image.layers:
            if digest not in present:
                add_layer(ctr, root, image.archive, digest, layer)
                present.add(digest)
    subprocess.run([*ctr, "images", "import", "-"], input=manifests, check=True)


def read_image(archive: Path) -> Image | None:
    """Read an archive of one image whose layers are named by their digests, as Podman's are."""
    try:
        with tarfile.open(archive, "r:") as tar:
            (entry,) = json.load(_member(tar, "manifest.json"))
            config = _member(tar, entry["Config"]).read()
            digests = json.loads(config)["rootfs"]["diff_ids"]
            layers = [(digest, tar.getmember(f"{digest.removeprefix('sha256:')}.tar")) for digest in digests]
    except (tarfile.ReadError, KeyError, ValueError):
        return None
    return Image(archive, entry["RepoTags"], config, layers) if entry.get("RepoTags") else None


def without_layers(images: Sequence[Image]) -> bytes:
    """Pack the images' names, manifests and configurations as an OCI archive."""
    files = {"oci-layout": b'{"imageLayoutVersion": "1.0.0"}'}

    def blob(media_type: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        files[f"blobs/sha256/{digest}"] = content
        return {"mediaType": media_type, "digest": f"sha256:{digest}", "size": len(content)}

    index = []
    for image in images:
        layers = [{"mediaType": LAYER, "digest": digest, "size": file.size} for digest, file in image.layers]
        parts = {"config": blob(CONFIG, image.config), "layers": layers}
        manifest = blob(MANIFEST, json.dumps({"schemaVersion": 2, "mediaType": MANIFEST, **parts}).encode())
        index += [{**manifest, "annotations": {"io.containerd.image.name": name}} for name in image.names]
    files["index.json"] = json.dumps({"schemaVersion": 2, "manifests": index}).encode()

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def add_layer(ctr: Sequence[str], root: Path, archive: Path, digest: str, layer: tarfile.TarInfo) -> None:
    """Copy a layer to its place and announce it. containerd reads the input only if it finds no such file."""
    (root / BLOBS).mkdir(parents=True, exist_ok=True)
    with tarfile.open(archive) as tar, tempfile.NamedTemporaryFile(dir=root) as copy:
        shutil.copyfileobj(_member(tar, layer.name), copy, 1 << 20)
        copy.flush()
        with suppress(FileExistsError):
            os.link(copy.name, root / BLOBS / digest.removeprefix("sha256:"))
        expected = f"--expected-digest={digest}", f"--expected-size={layer.size}"
        with Path(copy.name).open("rb") as content:
            subprocess.run([*ctr, "content", "ingest", *expected, copy.name], stdin=content, check=True)


def _member(tar: tarfile.TarFile, name: str) -> IO[bytes]:
    if not (file := tar.extractfile(name)):
        raise KeyError(name)
    return file


if __name__ == "__main__":
    try:
        main(Path(sys.argv[1]), sys.argv[2], [Path(name) for name in sys.argv[3:]])
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)  # ctr has said why
