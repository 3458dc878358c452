"""`./dev images load` on k3s, RKE2 and MicroK8s. Scripts stand in for kubectl, sudo and their `ctr`."""

import json
import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import grpc
import pytest
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from noctaya_cluster.containerd import can_pin
from noctaya_cluster.distributions import this_machine
from noctaya_cluster.host.image import write_image
from noctaya_engine import Built, images
from noctaya_kit import Object, until
from noctaya_parts.commands import run
from noctaya_parts.containerd import running_containerd
from noctaya_parts.debian import is_debian
from noctaya_release.images import main

KUBECTL = """\
case "$*" in
  *current-context) echo default ;;
  *"config view"*) echo https://cluster.invalid ;;
  *jsonpath*) ;;
  *"get nodes"*) cat nodes.json ;;
  *) cat workloads.json ;;
esac"""
TARGET = "--address=/run/k3s/containerd/containerd.sock --namespace=k8s.io"
OPERATOR = "noctaya.invalid/noctaya/operator"
GATEWAY = "noctaya.invalid/noctaya/gateway"


def node(*arguments: str, distribution: str = "k3s", **changes: str) -> Object:
    info = {**this_machine(), "kubeletVersion": "v1.34.1", "containerRuntimeVersion": "containerd://2.1.4"}
    metadata: Object = {"name": "tower"}
    if distribution == "microk8s":
        metadata["labels"] = {"microk8s.io/cluster": "true"}
    elif distribution:
        info["kubeletVersion"] += {"k3s": "+k3s1", "rke2": "+rke2r1"}[distribution]
        metadata["annotations"] = {f"{distribution}.io/node-args": json.dumps(["server", *arguments])}
    return {"metadata": metadata, "status": {"nodeInfo": info | changes}}


@dataclass
class Machine:
    folder: Path
    version: str = "1"
    builds: int = 0

    def program(self, name: str, script: str) -> None:
        file = self.folder / "bin" / name
        file.write_text(f"#!/bin/sh\n{script}\n")
        file.chmod(0o755)

    def has(self, kind: str, *items: Object) -> None:
        (self.folder / f"{kind}.json").write_text(json.dumps({"items": items}))

    def build(self, *_: str, **__: object) -> dict[str, Built]:
        """Make small images that differ from those of every earlier build."""
        self.builds += 1
        built = {}
        for name in (OPERATOR, GATEWAY):
            archive = self.folder / f"{Path(name).name}.tar"
            reference = f"{name}:{self.version}"
            write_image({}, archive, names=[reference], entry=[name, str(self.builds)])
            built[name] = Built(name, reference, name, archive, archive)
        return built

    def run_as_root(self) -> list[str]:
        return (self.folder / "log").read_text().replace(f"{self.folder}/", "").splitlines()


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    """An ordinary user's machine, whose sudo only writes the command down."""
    machine = Machine(tmp_path)
    (tmp_path / "bin").mkdir()
    (tmp_path / "log").touch()
    machine.program("kubectl", KUBECTL)
    machine.program("sudo", 'echo "$*" >> log')
    for name in ("k3s", "microk8s", "minikube"):
        machine.program(name, "")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(images, "ensure", machine.build)
    return machine


@pytest.mark.parametrize(
    ("only", "ctr"),
    [
        (node(), f"bin/k3s ctr {TARGET}"),
        (node("--data-dir", "/data", "--rootless", "false"), f"bin/k3s ctr {TARGET}"),
        (node(distribution="rke2"), f"/var/lib/rancher/rke2/bin/ctr {TARGET}"),
        (node("--data-dir", "/data", distribution="rke2"), f"/data/bin/ctr {TARGET}"),
        (node(distribution="microk8s"), "bin/microk8s ctr"),
    ],
)
def test_each_distribution_imports_and_pins_with_its_own_ctr(
    machine: Machine, only: Object, ctr: str
) -> None:
    machine.has("nodes", only)
    assert main(["load"]) == 0
    assert machine.run_as_root().count(f"{ctr} images import -") == 2
    assert f"{ctr} images label {GATEWAY}:1 io.cri-containerd.pinned=pinned" in machine.run_as_root()


@pytest.mark.parametrize(
    ("nodes", "why"),
    [
        ([node(), node(bootID="other")], "default has 2 nodes"),
        ([node(bootID="of a cloned machine")], "runs on tower, which is not this machine"),
        ([node(machineID="of a container")], "runs on tower, which is not this machine"),
        ([node("--docker", containerRuntimeVersion="docker://28.1.1")], "uses docker://28.1.1"),
        ([node("--rootless")], "is rootless"),
        ([node(distribution="")], "is not a cluster of k3s"),
    ],
)
def test_other_clusters_are_refused_before_sudo_and_the_build(
    machine: Machine, nodes: list[Object], why: str, capsys: pytest.CaptureFixture[str]
) -> None:
    machine.has("nodes", *nodes)
    assert main(["load"]) == 1
    said = capsys.readouterr().err
    assert why in said
    assert "./dev images push" in said
    assert (machine.builds, machine.run_as_root()) == (0, [])


@pytest.mark.parametrize(("program", "said"), [("kubectl", "export KUBECONFIG="), ("sudo", "denied")])
def test_missing_permissions_show_before_the_build(
    machine: Machine, program: str, said: str, capsys: pytest.CaptureFixture[str]
) -> None:
    machine.has("nodes", node())
    machine.program(program, "echo permission denied >&2; exit 1")
    assert main(["load"]) == 1
    assert said in capsys.readouterr().err
    assert machine.builds == 0


def test_a_failed_import_leaves_no_earlier_image_without_its_pin(machine: Machine) -> None:
    machine.has("nodes", node())
    machine.program("sudo", 'echo "$*" >> log; [ "$(grep -c "images import" log)" -lt 2 ]')
    assert main(["load"]) == 1
    assert f"images label {OPERATOR}:1 io.cri-containerd.pinned=pinned" in machine.run_as_root()[-2]


@pytest.mark.parametrize("kind", ["deployments", "jobs"])
def test_a_workload_without_pods_keeps_its_version_pinned(machine: Machine, kind: str) -> None:
    machine.has("nodes", node())
    machine.has("workloads")
    machine.has(kind, {"spec": {"template": {"spec": {"initContainers": [{"image": f"{GATEWAY}:used"}]}}}})
    machine.program("kubectl", KUBECTL.replace("  *) ", f"  *{kind}*) cat {kind}.json ;;\n  *) "))
    machine.program("sudo", f'echo "$*" >> log; echo {GATEWAY}:used {GATEWAY}:unused')
    assert main(["load"]) == 0
    unpinned = [line.split()[-2] for line in machine.run_as_root() if line.endswith(".pinned=")]
    assert unpinned == [f"{GATEWAY}:unused"]


def test_two_branches_of_containerd_have_learned_to_pin() -> None:
    versions = ["1.6.20~ds1", "1.6.25", "1.7.9", "1.7.10-k3s1", "2.0.0"]
    assert [can_pin(f"containerd://{each}") for each in versions] == [False, True, False, True, True]


@pytest.fixture
def containerd(part: str) -> Iterator[Path]:
    with running_containerd(part) as folder:
        yield folder


def seen_by_the_kubelet(containerd: Path) -> list[tuple[str, bool]]:
    """Ask the CRI for the tag of each image (field 2), and whether it is pinned (field 8)."""
    with grpc.insecure_channel(f"unix://{containerd}/socket") as channel:
        answer = channel.unary_unary("/runtime.v1.ImageService/ListImages")(b"", timeout=60)
    found = []
    for image in UnknownFieldSet(Empty.FromString(answer)):
        fields = {each.field_number: each.data for each in UnknownFieldSet(Empty.FromString(image.data))}
        found.append((fields.get(2, b"").decode(), bool(fields.get(8))))
    return sorted(found)


def pinned_for_the_kubelet(containerd: Path) -> list[str]:
    return [tag for tag, is_pinned in seen_by_the_kubelet(containerd) if is_pinned]


def labelled(containerd: Path) -> list[str]:
    rows = run(containerd / "ctr", f"--address={containerd}/socket", "--namespace=k8s.io", "images", "list")
    return sorted(row.split()[0] for row in rows.splitlines() if "io.cri-containerd.pinned=pinned" in row)


ABLE_TO_PIN = "containerd-1.7" if is_debian() else "containerd"
"""Bookworm's containerd only stores the label, and a newer one takes long to download."""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("part", "pinned"),
    [("containerd", labelled), pytest.param(ABLE_TO_PIN, pinned_for_the_kubelet, marks=pytest.mark.release)],
)
@pytest.mark.timeout(600)
def test_a_real_containerd_pins_the_newest_build_and_the_version_in_use(
    containerd: Path, machine: Machine, pinned: Callable[[Path], list[str]]
) -> None:
    endpoint = f"unix://{containerd}/socket"
    machine.has("nodes", node("--container-runtime-endpoint", endpoint, "--snapshotter", "native"))
    machine.program("sudo", 'exec "$@"')
    machine.program("k3s", f'shift; exec {containerd}/ctr "$@"')

    def load_pins(*versions: str) -> None:
        assert main(["load"]) == 0
        expected = [f"{name}:{version}" for name in (GATEWAY, OPERATOR) for version in versions]
        until(lambda: pinned(containerd) == expected, seen=lambda: pinned(containerd))

    load_pins("1")
    load_pins("1")  # the replaced build has lost its pin

    machine.version = "10"
    load_pins("1", "10")  # kubectl can't list the workloads

    machine.has("workloads", {"spec": {"containers": [{"image": f"{OPERATOR}:1"}]}})
    load_pins("1", "10")

    machine.has("workloads", {"spec": {"containers": [{"image": f"{OPERATOR}:10"}]}})
    load_pins("10")
