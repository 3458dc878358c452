"""A machine that has buildah and nothing else builds images too."""

from __future__ import annotations

import os
import tarfile
from pathlib import Path

import pytest
from noctaya_engine.archive import bill_in
from noctaya_engine.engine import VARIABLE, opened
from noctaya_kit import Unavailable
from noctaya_parts import ensure

DOCKERFILE = "FROM scratch\nCOPY bill /opt/noctaya/bill.cdx.json\n"
REFERENCE = "noctaya.invalid/noctaya/trial:1"


def test_buildah_builds_and_saves_what_docker_would(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if os.geteuid() != 0:
        raise Unavailable("run as root: unpacked from its package, buildah can't map users")
    program = ensure("buildah")["buildah"]
    storage = f'[storage]\ndriver = "vfs"\nrunroot = "{tmp_path}/run"\ngraphroot = "{tmp_path}/root"\n'
    (tmp_path / "storage.conf").write_text(storage)
    monkeypatch.setenv("CONTAINERS_STORAGE_CONF", str(tmp_path / "storage.conf"))
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    monkeypatch.setenv(VARIABLE, "buildah")
    (tmp_path / "context").mkdir()
    (tmp_path / "context/bill").write_text("{}")
    (tmp_path / "context/Dockerfile").write_text(DOCKERFILE)
    archive = tmp_path / "image.tar"
    with opened(report=print) as engine:
        engine.build(tmp_path / "context", f"--tag={REFERENCE}")
        engine.save(REFERENCE, archive)
    assert bill_in(archive) == b"{}"
    with tarfile.open(archive) as tar:
        manifest = tar.extractfile("manifest.json")
        assert manifest is not None
        assert REFERENCE.encode() in manifest.read()
