"""The bundle lists the images that an installation pulls, and its script mirrors them."""

import os
import re
import subprocess
import tarfile
from pathlib import Path

import noctaya_parts
import pytest
from noctaya_cluster.host import keda
from noctaya_engine.archive import member
from noctaya_engine.catalogue import ROOT, VERSION
from noctaya_parts.commands import run
from noctaya_parts.registry import running_registry
from noctaya_parts.versions import KEDA
from noctaya_release.bundle import BUNDLE, MIRROR, engine_images, write_bundle


def test_the_list_has_the_images_of_the_chart_and_of_keda(tmp_path: Path) -> None:
    (tmp_path / f"noctaya-{VERSION}-py3-none-any.whl").touch()
    write_bundle(tmp_path, ROOT, platforms=())
    with tarfile.open(tmp_path / BUNDLE) as bundle:
        listed = member(bundle, f"noctaya-{VERSION}/images.txt").read().decode().split()
    helm = noctaya_parts.ensure("helm")["helm"]
    rendered = run(helm, "template", ROOT / "charts/operator", "--set=global.imageRegistry=mirror.test")
    pulled = {*re.findall(r"mirror\.test/[\w./:-]+", rendered), *keda.IMAGES.values()}
    assert {each.partition("/")[2] for each in listed} == {each.partition("/")[2] for each in pulled}


def test_each_engines_image_names_its_host() -> None:
    assert {line.partition("/")[0] for line in engine_images()} == {"docker.io", "ghcr.io"}


@pytest.mark.skipif("NOCTAYA_KEDA" in os.environ, reason="the guide names the default version")
def test_the_guide_takes_the_chart_of_the_listed_keda() -> None:
    guide = (ROOT / "docs/guides/offline.md").read_text()
    assert re.findall(r"(?:--version |keda-)(\d+\.\d+\.\d+)", guide) == [KEDA, KEDA]


def test_the_script_carries_images_through_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    oras = Path(noctaya_parts.ensure("oras")["oras"])
    monkeypatch.setenv("PATH", str(oras.parent), prepend=os.pathsep)
    monkeypatch.chdir(tmp_path)
    for name in ("outside", "inside"):
        Path(name).mkdir()
    digests = {}
    with running_registry(tmp_path / "outside") as host:
        for path in ("team/engine:cpu", "team/engine:cuda"):
            Path("layer").write_text(path)
            run(oras, "push", "--plain-http", f"{host}/{path}", "layer")
            digests[path] = run(oras, "resolve", "--plain-http", f"{host}/{path}")
        Path("images.txt").write_text(f"# mine\n{host}/team/engine:cpu # cpu\n\n{host}/team/engine:cuda")
        run("sh", MIRROR, "save", "--from-plain-http")
    with running_registry(tmp_path / "inside") as host:
        run("sh", MIRROR, "push", f"{host}/mirror/", "--to-plain-http")
        for path, digest in digests.items():
            assert run(oras, "resolve", "--plain-http", f"{host}/mirror/{path}") == digest


@pytest.mark.parametrize("words", ["", "push", "push --to-plain-http", "save folder", "load"])
def test_the_script_explains_its_arguments(tmp_path: Path, words: str) -> None:
    done = subprocess.run(["sh", MIRROR, *words.split()], cwd=tmp_path, capture_output=True, check=False)
    assert (done.returncode, done.stderr[:6]) == (2, b"usage:")
