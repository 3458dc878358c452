"""Which provider is taken, and which networks and tools."""

from __future__ import annotations

from pathlib import Path

import pytest
from noctaya_cluster import choose_provider
from noctaya_cluster.host.cluster import mounts_below
from noctaya_cluster.host.network import BLOCKS, free_blocks
from noctaya_parts import ToolError


@pytest.fixture
def commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A PATH with nothing but a docker that answers; another user than root."""
    say(tmp_path / "docker", "echo 28.0")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.delenv("NOCTAYA_E2E_CLUSTER", raising=False)
    monkeypatch.setattr("os.geteuid", lambda: 1000)
    return tmp_path


def say(program: Path, script: str) -> None:
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)


def test_kind_where_docker_answers(commands: Path) -> None:
    assert choose_provider().name == "kind"


@pytest.mark.parametrize("docker", ["echo 'Cannot connect to the Docker daemon' >&2; exit 1", "exit 0"])
def test_where_nothing_can_work_the_error_says_what_each_lacks(commands: Path, docker: str) -> None:
    say(commands / "docker", docker)

    with pytest.raises(ToolError, match=r"kind lacks a Docker that answers; host lacks .*(root|Linux)"):
        choose_provider()


def test_the_one_asked_for_beats_the_environment_which_beats_detection(
    commands: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NOCTAYA_E2E_CLUSTER", "existing")

    assert choose_provider("host").name == "host"
    assert choose_provider().name == "existing"
    with pytest.raises(ToolError, match="there is no provider 'minikube'; there are kind, host, existing"):
        choose_provider("minikube")


def test_the_cluster_of_a_kubeconfig_is_taken_only_when_that_is_confirmed(commands: Path) -> None:
    with pytest.raises(ToolError, match="say --yes-use-this-cluster if that is what you want"):
        choose_provider("existing").start()


@pytest.mark.parametrize(
    ("route", "block"),
    [
        ("192.0.2.0/24", 0),
        (f"10.{BLOCKS[0]}.0.0/24", 1),
        (f"10.{BLOCKS[0] + 2}.0.9", 1),
        ("10.200.0.0/13", 2),
        ("10.0.0.0/8", None),
    ],
)
def test_a_network_that_this_machine_has_a_route_to_is_left_alone(route: str, block: int | None) -> None:
    found = free_blocks(["default", route])

    assert found[:1] == ([] if block is None else [BLOCKS[block]])


def test_what_is_mounted_in_a_folder_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    table = "\n".join(
        f"36 35 98:0 / {point} rw,noatime shared:1 - ext4 /dev/root rw"
        for point in ("/", "/s", "/s/with\\040space/dev", "/s-other", "/dev")
    )
    monkeypatch.setattr(Path, "read_text", lambda path: table)

    assert mounts_below(Path("/s")) == ["/s", "/s/with space/dev"]
