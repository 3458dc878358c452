"""`./dev images` builds for the processors of the nodes, or says why it can't."""

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import noctaya_parts
import pytest
from noctaya_engine import images
from noctaya_engine.engine import Engine
from noctaya_parts import ToolError
from noctaya_release import images as command
from noctaya_release.platforms import node_architectures

FOREIGN = "arm64" if images.NATIVE == "amd64" else "amd64"
NODES = {"name": "nodes", "singularName": "node", "kind": "Node", "namespaced": False, "verbs": ["list"]}
Cluster = Callable[..., None]


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Cluster]:
    """A function that adds nodes to the cluster of the kubeconfig, which the real kubectl asks."""
    nodes: list[object] = []
    answers = {
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
        "/apis": {"kind": "APIGroupList", "groups": []},
        "/api/v1": {"kind": "APIResourceList", "groupVersion": "v1", "resources": [NODES]},
        "/api/v1/nodes": {"kind": "NodeList", "apiVersion": "v1", "items": nodes},
    }

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(answers.get(self.path.partition("?")[0], {})).encode())

        def log_message(self, *_: object) -> None:
            pass

    def add(*architectures: str, system: str = "linux") -> None:
        infos = ({"architecture": each, "operatingSystem": system} for each in architectures)
        nodes.extend({"status": {"nodeInfo": info}} for info in infos)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        config = {
            "current-context": "kind-dev",
            "contexts": [{"name": "kind-dev", "context": {"cluster": "dev"}}],
            "clusters": [{"name": "dev", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}],
        }
        (tmp_path / "kubeconfig").write_text(json.dumps(config))
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
        monkeypatch.setenv("KUBECACHEDIR", str(tmp_path / "kube"))
        monkeypatch.setenv("PATH", str(noctaya_parts.ensure("kubectl")["kubectl"].parent), prepend=":")
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield add
        server.shutdown()


@pytest.mark.parametrize(
    ("nodes", "options", "built", "said"),
    [
        ([FOREIGN, FOREIGN], [], [FOREIGN], f"nodes are {FOREIGN}"),
        (["arm64", "amd64"], [], ["amd64", "arm64"], "nodes are amd64 and arm64"),
        (["arm64", "amd64"], ["--platform=linux/arm64"], ["arm64"], "won't run on the cluster's amd64 nodes"),
        ([], [], [images.NATIVE], "add --platform"),
    ],
)
def test_a_push_is_for_the_nodes_unless_a_platform_is_named(
    cluster: Cluster,
    nodes: list[str],
    options: list[str],
    built: list[str],
    said: str,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    cluster(*nodes)
    cluster("amd64", system="windows")
    asked: list[str] = []
    monkeypatch.setattr(command, "push", lambda *_, architectures, **__: asked.extend(architectures))
    assert command.main(["push", "registry.example.com", *options]) == 0
    assert asked == built
    assert said in capsys.readouterr().err


def test_images_that_no_node_can_run_are_not_loaded(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster("amd64")
    monkeypatch.setattr(command, "image_loader", lambda _: pytest.fail)
    assert command.main(["load", "--platform=linux/arm64"]) == 1
    assert "the nodes of kind-dev are amd64: leave out --platform" in capsys.readouterr().err


def test_without_a_server_in_the_kubeconfig_nobody_is_asked(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "kubectl").write_text(f'#!/bin/sh\necho "$1" >> {tmp_path}/asked\n')
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert node_architectures() == []
    assert (tmp_path / "asked").read_text() == "config\n"


def test_a_build_without_an_emulator_names_the_remedy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    builder = tmp_path / "builder"
    builder.write_text(
        f'#!/bin/sh\necho "$*" > {tmp_path}/asked\necho "exec /bin/sh: exec format error"\nexit 1\n'
    )
    builder.chmod(0o755)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(images, "opened", lambda **_: nullcontext(Engine(str(builder))))
    with pytest.raises(ToolError, match=f"no emulator, so it can't build images for {FOREIGN}. Install QEMU"):
        images.ensure("gateway", architecture=FOREIGN)
    assert f"--platform=linux/{FOREIGN}" in (tmp_path / "asked").read_text()


def test_a_base_image_that_was_made_here_is_not_looked_up_in_a_registry(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.delenv(images.PYTHON_VARIABLE, raising=False)
    monkeypatch.setattr(images, "ensure_python_image", lambda *_, **__: "localhost/python")
    own = images.base_options(Engine("podman", enter=("nsenter",)), report=print)
    assert own == ["--build-arg=PYTHON_IMAGE=localhost/python"]
    assert images.base_options(Engine("podman"), report=print) == [f"--platform=linux/{images.NATIVE}"]
