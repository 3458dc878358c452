"""The control plane itself: it starts beside others, restarts, and ends with the command that started it."""

from __future__ import annotations

import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from noctaya_apiserver import ControlPlane, User, control_plane
from noctaya_kit import ApiClient, ChildFailed, Object, Refused, free_ports
from noctaya_parts.versions import KUBERNETES

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def api_only(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """Start a bare API, without controllers. The first ports that etcd and the API server try are taken."""
    plane = ControlPlane(tmp_path_factory.mktemp("api"), controllers=(), users=[User("nobody")])
    with socket.create_server(("127.0.0.1", 0)) as taken, pytest.MonkeyPatch.context() as patch:
        port = taken.getsockname()[1]
        answers = iter([[port, *free_ports(1)], None, [port]])
        patch.setattr(control_plane, "free_ports", lambda count: next(answers, None) or free_ports(count))
        plane.start()
    yield plane
    plane.stop()


def alive(pid: int) -> bool:
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except FileNotFoundError:
        return False
    return state != "Z"


def config_map(name: str) -> Object:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}}


def test_it_says_its_version_and_users_have_the_rights_they_were_given(api_only: ControlPlane) -> None:
    assert api_only.client().get("/version")["gitVersion"].startswith(f"v{KUBERNETES}.")
    with pytest.raises(Refused, match="cannot list"):
        api_only.client("nobody").get("/api/v1/secrets")
    assert api_only.kubeconfig().stat().st_mode & 0o077 == 0


@pytest.mark.release
def test_the_api_server_alone_restarts_with_its_data_at_its_address(api_only: ControlPlane) -> None:
    api, address, pids = api_only.client(), api_only.server, api_only.pids
    api.create(config_map("kept"))
    api_only.stop_apiserver()
    assert not alive(pids["kube-apiserver"])
    assert alive(pids["etcd"])
    api_only.start_apiserver()
    assert api_only.server == address
    assert api_only.client().find("/api/v1/namespaces/default/configmaps/kept") is not None


def test_a_port_that_is_taken_is_answered_with_another(api_only: ControlPlane) -> None:
    assert api_only.client().get("/readyz") == "ok"
    for program in ("etcd", "kube-apiserver"):
        assert "address already in use" in (api_only.folder / f"{program}.log").read_text()


def test_a_process_that_ends_by_itself_is_named_with_its_last_words(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(control_plane, "POLICY", tmp_path / "missing.yaml")
    with pytest.raises(ChildFailed, match=r"(?s)kube-apiserver ended with 1: .*loading audit policy file"):
        ControlPlane(tmp_path, controllers=()).start()
    assert "audit" in (tmp_path / "kube-apiserver.log").read_text()


def test_the_command_prints_a_kubeconfig_that_works_and_ends_on_sigterm(tmp_path: Path) -> None:
    folder = tmp_path / "kept"
    command = [sys.executable, "-m", "noctaya_apiserver", f"--keep={folder}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            assert process.stdout.readline() == f"export KUBECONFIG={folder}/admin.kubeconfig\n"
            pids = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
            assert len(pids) == 3
            api = ApiClient.of_kubeconfig(folder / "admin.kubeconfig")
            assert api.get("/apis/serving.noctaya.io/v1alpha1/llmservices")["items"] == []
            assert api.get("/apis/keda.sh/v1alpha1/scaledobjects")["items"] == []
            api.close()
            process.terminate()
            assert process.wait(30) == 0
        finally:
            process.kill()
    assert not any(alive(int(pid)) for pid in pids)
