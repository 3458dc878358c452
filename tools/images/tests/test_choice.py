"""Which of a machine's programs builds the images. Scripts stand in for them."""

import os
from pathlib import Path

import pytest
from noctaya_engine.engine import VARIABLE, opened

WITH_BUILDX = "echo github.com/docker/buildx v0.13.1"
WITHOUT_BUILDX = '[ "$1" = version ] && echo Client: 28.2.2'
WITHOUT_DAEMON = f'[ "$1" = buildx ] && {WITH_BUILDX}'
PODMAN_AS_DOCKER = "echo buildah 1.33.2"


@pytest.mark.parametrize(
    ("programs", "named", "chosen"),
    [
        ({"docker": WITH_BUILDX, "podman": ""}, "", "docker"),
        ({"docker": WITHOUT_BUILDX, "podman": "", "buildah": ""}, "", "podman"),
        ({"docker": WITHOUT_BUILDX, "buildah": ""}, "", "buildah"),
        ({"docker": WITHOUT_BUILDX}, "", "docker"),
        ({"docker": WITHOUT_BUILDX, "podman": ""}, "docker", "docker"),
        ({"docker": WITHOUT_DAEMON, "podman": ""}, "", "podman"),
        ({"docker": PODMAN_AS_DOCKER, "podman": ""}, "", "podman"),
    ],
)
def test_docker_comes_first_only_with_buildx(
    programs: dict[str, str], named: str, chosen: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv(VARIABLE, named)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    with opened(report=print) as engine:
        assert engine.program == chosen
