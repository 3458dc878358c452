"""An image on its way to a registry: what a node pulls is what was built, for its own kind of processor."""

from __future__ import annotations

import gzip
import io
import json
import subprocess
import tarfile
from pathlib import Path
from typing import Any

import noctaya_parts
import pytest
from noctaya_cluster.host.image import write_image
from noctaya_release.layout import Layout


def blob(layout: Layout, digest: str) -> bytes:
    return (layout.folder / "blobs/sha256" / digest.removeprefix("sha256:")).read_bytes()


def read(layout: Layout, digest: str) -> Any:
    return json.loads(blob(layout, digest))


@pytest.fixture
def archive(tmp_path: Path) -> Path:
    """An image with one file."""
    (tmp_path / "program").write_text("a program")
    target = tmp_path / "image.tar"
    write_image({"bin/program": tmp_path / "program"}, target, names=["trial:1"], entry=["/bin/program"])
    return target


def for_others(archive: Path) -> Path:
    """The same image for another kind of processor."""
    target = archive.with_name("other.tar")
    with tarfile.open(archive) as source, tarfile.open(target, "w") as changed:
        for member in source:
            file = source.extractfile(member)
            assert file is not None
            content = file.read()
            if member.name == "config.json":
                content = json.dumps({**json.loads(content), "architecture": "riscv64"}).encode()
            member.size = len(content)
            changed.addfile(member, io.BytesIO(content))
    return target


def test_an_image_has_one_name_for_all_kinds_of_processors(archive: Path, tmp_path: Path) -> None:
    layout = Layout(tmp_path / "layout")
    digest = layout.add("trial", [archive, for_others(archive)])
    manifests = read(layout, digest)["manifests"]
    assert manifests[0]["platform"]["architecture"] in {"amd64", "arm64"}
    assert manifests[1]["platform"] == {"architecture": "riscv64", "os": "linux"}
    first, second = (read(layout, each["digest"]) for each in manifests)
    assert first["layers"] == second["layers"], "what is the same is there once"
    with tarfile.open(archive) as tar:
        (name,) = (each for each in tar.getnames() if each.endswith(".tar"))
        layer = tar.extractfile(name)
        assert layer is not None
        assert gzip.decompress(blob(layout, first["layers"][0]["digest"])) == layer.read()


def test_the_same_image_has_the_same_digest_and_one_with_another_label_another(
    archive: Path, tmp_path: Path
) -> None:
    digests = [Layout(tmp_path / name).add("trial", [archive]) for name in ("one", "two")]
    assert digests[0] == digests[1]
    labels = {"org.opencontainers.image.source": "https://example.com/fork"}
    layout = Layout(tmp_path / "labelled")
    changed = layout.add("trial", [archive], labels=labels)
    assert changed != digests[0]
    (manifest,) = read(layout, changed)["manifests"]
    config = read(layout, read(layout, manifest["digest"])["config"]["digest"])
    assert config["config"]["Labels"] == labels


def test_an_image_added_again_takes_the_place_of_the_former(archive: Path, tmp_path: Path) -> None:
    layout = Layout(tmp_path / "layout")
    layout.add("trial", [archive])
    layout.add("other", [archive])
    layout.add("trial", [archive], labels={"a": "b"})
    names = [
        each["annotations"]["org.opencontainers.image.ref.name"]
        for each in json.loads((layout.folder / "index.json").read_text())["manifests"]
    ]
    assert names == ["other", "trial"]


def test_others_read_it(archive: Path, tmp_path: Path) -> None:
    layout = Layout(tmp_path / "layout")
    digest = layout.add("trial", [archive])
    oras = noctaya_parts.ensure("oras")["oras"]
    command = [oras, "resolve", "--oci-layout", f"{layout.folder}:trial"]
    assert subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip() == digest
