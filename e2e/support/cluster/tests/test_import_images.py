"""What is read from an archive, and what containerd gets of it. Each start of a cluster does the rest."""

import hashlib
import io
import json
import tarfile
from pathlib import Path

from noctaya_cluster.host.image import write_image
from noctaya_cluster.host.import_images import read_image, without_layers

NAMES = ["example.com/first:1", "example.com/second:2"]


def test_each_name_gets_a_manifest_with_the_digest_and_size_of_the_absent_layer(tmp_path: Path) -> None:
    (program := tmp_path / "program").write_bytes(b"program")
    write_image({"program": program}, archive := tmp_path / "image.tar", names=NAMES, entry=["/program"])
    image = read_image(archive)
    assert image

    packed = files_in(without_layers([image]))

    index = json.loads(packed["index.json"])["manifests"]
    assert [entry["annotations"]["io.containerd.image.name"] for entry in index] == NAMES
    manifest = json.loads(packed[f"blobs/{index[0]['digest'].replace(':', '/')}"])
    (layer,) = (content for name, content in files_in(archive.read_bytes()).items() if name.endswith(".tar"))
    described = [(each["digest"], each["size"]) for each in manifest["layers"]]
    assert described == [(f"sha256:{hashlib.sha256(layer).hexdigest()}", len(layer))]
    assert layer not in packed.values()


def test_other_files_are_left_to_ctr(tmp_path: Path) -> None:
    (text := tmp_path / "text").write_text("no archive")
    with tarfile.open(other := tmp_path / "other.tar", "w") as tar:
        tar.add(text, "index.json")
    assert (read_image(text), read_image(other)) == (None, None)


def files_in(archive: bytes) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return {entry.name: file.read() for entry in tar if (file := tar.extractfile(entry))}
