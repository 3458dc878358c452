"""A release up to its upload: what is installed from the registry that got it finds its images there."""

from __future__ import annotations

import hashlib
import json
import re
import subprocess
import sys
import tarfile
import urllib.request
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import noctaya_parts
import pytest
from noctaya_cluster.host.image import write_image
from noctaya_engine import Built, images
from noctaya_engine.archive import member
from noctaya_engine.catalogue import IMAGES, VERSION
from noctaya_parts.registry import running_registry
from noctaya_release.__main__ import main
from noctaya_release.destination import OURS, short_name
from noctaya_release.repository import Repository

INDEX = "application/vnd.oci.image.index.v1+json"
MANIFEST = "application/vnd.oci.image.manifest.v1+json"


@pytest.fixture
def registry(tmp_path: Path) -> Iterator[str]:
    """An empty registry; its host."""
    (tmp_path / "registry").mkdir()
    with running_registry(tmp_path / "registry") as host:
        yield host


@pytest.fixture
def small_images(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Images that take no time, in place of ours."""
    (tmp_path / "program").write_text("a program")

    def ensure(*names: str, **_: object) -> dict[str, Built]:
        found = {}
        for name in names:
            archive = tmp_path / f"{name}.tar"
            write_image({name: tmp_path / "program"}, archive, names=[IMAGES[name].reference], entry=[name])
            found[name] = Built(name, IMAGES[name].reference, name, archive, tmp_path / "program")
        return found

    monkeypatch.setattr(images, "ensure", ensure)


def manifest(reference: str) -> Any:
    """What a registry has under an image's full name."""
    host, _, path = reference.partition("/")
    name, _, tag = path.rpartition(":")
    request = urllib.request.Request(f"http://{host}/v2/{name}/manifests/{tag}")
    request.add_header("Accept", f"{INDEX}, {MANIFEST}")
    with urllib.request.urlopen(request, timeout=60) as answer:
        return json.load(answer)


def check_install_without_an_index(bundle: Path, folder: Path) -> None:
    """Install the command from the bundle alone into an empty environment, and start it."""
    subprocess.run(["tar", "xzf", bundle, "-C", folder], check=True)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder / "venv"], check=True)
    pip = [
        sys.executable,
        "-m",
        "pip",
        "--isolated",
        f"--python={folder / 'venv'}",
        "install",
        "--no-compile",
    ]
    words = ["--no-index", "--find-links=wheels", f"./noctaya-{VERSION}-py3-none-any.whl"]
    subprocess.run([*pip, *words], cwd=folder / f"noctaya-{VERSION}", env={}, check=True)
    subprocess.run([folder / "venv/bin/noctaya", "deploy", "--help"], env={}, check=True)


@pytest.mark.slow
@pytest.mark.timeout(1800)  # it downloads the wheels of eight platforms
@pytest.mark.usefixtures("small_images")
@pytest.mark.release
def test_a_release_installs_from_the_registry_it_was_pushed_to(
    registry: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("GITHUB_REPOSITORY", "Somebody/Fork")
    dist, where = tmp_path / "dist", [f"--registry={registry}/somebody"]
    assert main([str(dist), *where]) == 0, capsys.readouterr().err
    for line in (dist / "SHA256SUMS").read_text().splitlines():
        digest, name = line.split("  ")
        assert hashlib.sha256((dist / name).read_bytes()).hexdigest() == digest
    files = {file.name for file in dist.iterdir() if file.is_file()}
    charts = {"noctaya", "noctaya-gateway", "noctaya-aggregate-scaler", "noctaya-prewarm-agent"}
    assert {f"{chart}-{VERSION}.tgz" for chart in charts} <= files
    assert len([name for name in files if name.endswith(".cdx.json")]) == len(OURS)
    with zipfile.ZipFile(next(dist.glob("noctaya-*.whl"))) as wheel:
        values = next(name for name in wheel.namelist() if name.endswith("charts/operator/values.yaml"))
        assert f"registry: {registry}/somebody\n" in wheel.read(values).decode()
    with zipfile.ZipFile(next(dist.glob("noctaya_operator-*.whl"))) as wheel:
        assert f'"{registry}/somebody/noctaya-gateway:' in wheel.read("noctaya_operator/defaults.py").decode()
    with tarfile.open(dist / "noctaya-bundle.tar.gz") as bundle:
        inside = {name.removeprefix(f"noctaya-{VERSION}/") for name in bundle.getnames()}
        assert {f"noctaya-{VERSION}-py3-none-any.whl", "examples/security/roles"} <= inside
        chart_values = member(bundle, f"noctaya-{VERSION}/charts/operator/values.yaml").read().decode()
        assert f"registry: {registry}/somebody\n" in chart_values
    check_install_without_an_index(dist / "noctaya-bundle.tar.gz", tmp_path)

    assert main([str(dist), "--upload", *where]) == 0, capsys.readouterr().err
    pushed = dict(reversed(line.split("  ")) for line in (dist / "IMAGES.sha256").read_text().splitlines())
    helm = [noctaya_parts.ensure("helm")["helm"], "template", "noctaya", "--plain-http"]
    chart = [f"oci://{registry}/somebody/charts/noctaya", f"--version={VERSION}"]
    assert " ".join(chart) in capsys.readouterr().out.splitlines()
    rendered = subprocess.run([*helm, *chart], capture_output=True, text=True, check=True).stdout
    named = {name for name in re.findall(r"[\w.:-]+/[\w./-]+:[\w.]+", rendered) if name.startswith(registry)}
    assert named == {f"{registry}/somebody/{short_name(name)}:{VERSION}" for name in OURS}
    for name in named:
        (one,) = manifest(name)["manifests"]
        assert one["platform"]["os"] == "linux"
        assert name.rpartition(":")[0] in pushed


def test_names_are_those_of_the_repository_that_it_runs_in() -> None:
    workflow = {"GITHUB_SERVER_URL": "https://github.com", "GITHUB_REPOSITORY": "Some-Body/models"}
    assert Repository.of(workflow, remote="git@github.com:other/x.git").url.endswith("/Some-Body/models")
    assert str(Repository.of(workflow).registry) == "ghcr.io/some-body"
    for remote in ("https://github.com/team/fork", "git@github.com:team/fork.git"):
        assert Repository.of({}, remote=remote) == Repository.of({"GITHUB_REPOSITORY": "team/fork"})
    elsewhere = Repository.of({}, remote="/srv/git/noctaya")
    assert (elsewhere.url, elsewhere.registry.host) == ("", "noctaya.invalid")


def test_a_clone_from_elsewhere_uploads_only_to_a_registry_that_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delenv("GITHUB_REPOSITORY", raising=False)
    monkeypatch.setattr("noctaya_release.__main__.probe", lambda *_: "/srv/git/noctaya")
    assert main([str(tmp_path), "--upload"]) == 1
    assert "it has no registry: add --registry=" in capsys.readouterr().err


def test_a_tag_of_another_version_ends_before_anything_is_made(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("GITHUB_REF_TYPE", "tag")
    monkeypatch.setenv("GITHUB_REF_NAME", "v99.0.0")
    assert main([str(tmp_path / "dist")]) == 1
    assert f"the tag is v99.0.0, the packages are {VERSION}" in capsys.readouterr().err
    assert not (tmp_path / "dist").exists()


def test_an_upload_of_nothing_says_what_makes_it(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([str(tmp_path), "--upload", "--registry=127.0.0.1:1"]) == 1
    assert f"there is no image operator in {tmp_path}: `./dev release {tmp_path}`" in capsys.readouterr().err
