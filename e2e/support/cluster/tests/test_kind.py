"""The provider `kind`: which image and which KEDA it takes, and a real cluster from `up` to `down`."""

import json
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest
from noctaya_cluster import kind
from noctaya_cluster.docker import own_docker
from noctaya_cluster.kind_node import ROUTES_IMAGE, node_root
from noctaya_kit import until
from noctaya_parts import ToolError, ensure, go_source
from noctaya_parts.commands import run
from noctaya_parts.debian import is_debian
from noctaya_parts.versions import KIND, KIND_MODULE, KIND_NODE

CLAIM = """
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: shared}
spec:
  storageClassName: noctaya-shared
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Gi}}
"""
KUBELET_SETTINGS = ("kernel/panic", "kernel/panic_on_oops", "kernel/pid_max", "vm/overcommit_memory")


def fake_programs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failing: str) -> Path:
    """Let every command succeed unless it has the words `failing`. Returns the file that lists them."""
    calls = tmp_path / "calls"
    program = tmp_path / "docker"  # also serves as kind, kubectl and helm
    program.write_text(f"""#!/bin/sh
        echo "$*" >>{calls}
        case " $* " in
        *" {failing} "* | *" image inspect "* | *" --raw /apis/"*) exit 1 ;;
        " get clusters ") sed -n 's/^create cluster.*--name=\\([^ ]*\\).*/\\1/p' {calls} ;;
        *keda.json*) grep -q made-here {calls} && echo [] ;;
        *) echo '{{"items": []}}' ;;
        esac
    """)
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.delenv(kind.NODE_IMAGE, raising=False)
    for module in ("kind", "provider"):
        monkeypatch.setattr(f"noctaya_cluster.{module}.ensure", lambda name, report: {name: program})
    monkeypatch.setattr(kind, "ensure_node_image", lambda report: "made-here")
    monkeypatch.setattr(kind.keda, "objects", lambda kubectl: "[]")
    monkeypatch.setattr(kind.KindCluster, "faults", lambda cluster: [])
    return calls


@pytest.mark.parametrize(
    ("unreachable", "image", "source"),
    [
        ("nothing", KIND_NODE, "from its chart"),
        ("show chart", KIND_NODE, "from its manifests, not its chart"),
        ("pull", "made-here", "from its manifests, not its chart"),
    ],
)
def test_it_takes_the_official_parts_that_it_can_get(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, unreachable: str, image: str, source: str
) -> None:
    calls = fake_programs(tmp_path, monkeypatch, unreachable)
    said: list[str] = []

    kind.KindCluster(tmp_path / "state", report=said.append).start()

    assert f"create cluster --image={image} " in calls.read_text()
    assert source in said[-1]
    assert ("upgrade --install keda" in calls.read_text()) == (source == "from its chart")


def test_a_failed_start_removes_the_new_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    calls = fake_programs(tmp_path, monkeypatch, "upgrade")

    with pytest.raises(ToolError, match="upgrade --install keda"):
        kind.KindCluster(tmp_path / "state").start()

    assert "delete cluster" in calls.read_text()
    assert "volume rm" in calls.read_text()


@pytest.mark.parametrize("failing", ["export kubeconfig", "/readyz"])
def test_a_cluster_that_does_not_answer_is_kept(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, failing: str
) -> None:
    calls = fake_programs(tmp_path, monkeypatch, failing)
    cluster = kind.KindCluster(tmp_path / "state")
    cluster.start()

    with pytest.raises(ToolError, match="does not answer: start its containers"):
        cluster.start()

    assert "delete cluster" not in calls.read_text()


@pytest.mark.release
def test_the_official_image_is_the_default_of_our_kind() -> None:
    assert (
        f'"{KIND_NODE}"' in (go_source(KIND_MODULE, KIND) / "pkg/apis/config/defaults/image.go").read_text()
    )


def run_with_claim(kubectl: Callable[..., str], node: str, script: str) -> str:
    """Run a script in the claim's folder, as a user without root, and return its output."""
    container = {
        "name": "user",
        "image": ROUTES_IMAGE,
        "command": ["sh", "-c", f"cd /shared && {script}; true"],
        "volumeMounts": [{"name": "shared", "mountPath": "/shared"}],
    }
    spec = {
        "containers": [container],
        "nodeSelector": {"kubernetes.io/hostname": node},
        "tolerations": [{"operator": "Exists"}],
        "restartPolicy": "Never",
        "securityContext": {"runAsUser": 65532, "runAsGroup": 65532},
        "volumes": [{"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}}],
    }
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "user"}, "spec": spec}
    kubectl("apply", "--filename=-", stdin=f"{CLAIM}---\n{json.dumps(pod)}")
    kubectl("wait", "pod/user", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=240s")
    output = kubectl("logs", "user")
    kubectl("delete", "pod/user")
    return output.strip()


def settings() -> list[str]:
    return [Path("/proc/sys", name).read_text() for name in KUBELET_SETTINGS]


@pytest.mark.slow
@pytest.mark.release
@pytest.mark.timeout(2400)
@pytest.mark.xdist_group("docker")
@pytest.mark.skipif(not is_debian(), reason="needs Debian, whose packages make the Docker engine")
def test_nodes_share_volumes_and_down_removes_only_what_up_has_made(tmp_path: Path) -> None:
    node_root()
    ensure("kind")
    before = settings()
    (tmp_path / "notes.txt").touch()
    env = {
        "NOCTAYA_E2E_CLUSTER": "kind",
        "NOCTAYA_CLUSTER_STATE": str(tmp_path),
        kind.NODE_IMAGE: kind.FROM_PACKAGES,
    }
    with own_docker() as docker:

        def cluster(*arguments: str, stdin: str = "", workers: str = "1") -> str:
            command = [*docker.enter, sys.executable, "-m", "noctaya_cluster", *arguments]
            return run(*command, stdin=stdin, env=docker.env | env | {kind.WORKERS: workers})

        kubectl = partial(cluster, "kubectl")
        docker("volume", "create", "the-users")
        with pytest.raises(ToolError, match="NOCTAYA_KIND_WORKERS is 'two': give a number"):
            cluster("up", workers="two")
        cluster("up")
        first, second = docker("ps", "--format={{.Names}}").split()

        assert run_with_claim(kubectl, first, "mkdir model && echo weights >model/file") == ""
        cluster("up")  # keeps a running cluster
        assert run_with_claim(kubectl, second, "cat model/file") == "weights"
        kubectl("delete", "persistentvolumeclaim/shared")
        until(lambda: not kubectl("get", "pv"), within=240, every=3, what="the used volume goes")
        assert run_with_claim(kubectl, second, "touch new && ls") == "new"

        image = docker("inspect", "--format={{.Image}}", first)
        neighbour = docker("create", "--pull=never", "--label=io.x-k8s.kind.cluster=kind", image)
        cluster("down")
        assert docker("ps", "--all", "--quiet", "--no-trunc") == neighbour
        assert docker("volume", "ls", "--quiet") == "the-users"
    assert [file.name for file in tmp_path.iterdir()] == ["notes.txt"]
    assert settings() == before
