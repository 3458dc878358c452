"""The manual's first steps on one node of kind. The demo makes a cluster, and the others share a second."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
import yaml
from noctaya_cluster import kind_node
from noctaya_cluster.docker import Docker
from noctaya_cluster.kind import NODE_IMAGE
from noctaya_pages.commands import Example

from .stand_ins import EXAMPLE, LLAMA_CPP
from .user import User, await_output, examples_of

pytestmark = pytest.mark.timeout(5400)

PAGE: Final = "docs/cluster.md"
KEDA, IMAGES, OPERATOR, COMMAND, DOCTOR, *FIRST_STEPS = examples_of(PAGE, cluster=False)
ANSWER: Final = re.compile(r'"content": ?"[^"]')


@pytest.fixture(scope="module")
def user(user: User, docker: Docker | None) -> Iterator[User]:
    """Has installed the `noctaya` command."""
    if docker:
        user.env[NODE_IMAGE] = kind_node.ensure_node_image(print)
    user.run(f"PIP_QUIET=1 {COMMAND.command}")
    yield user
    user.run("./dev cluster down --cluster kind")


@pytest.fixture(scope="module")
def installed(user: User, hub: str | None) -> User:
    """Has a cluster with Noctaya."""
    assert KEDA.command.startswith("helm install keda ")
    printed = user.run("./dev cluster up --cluster kind")  # it installs KEDA too
    if hub is None:  # the registries can be reached
        assert "from its chart" in printed
        assert "manifests" not in printed
    user.follow([IMAGES, OPERATOR, DOCTOR])
    if hub:
        name = user.run("kubectl config current-context").strip().removeprefix("kind-")
        user.run(f"kind load docker-image --name={name} {LLAMA_CPP}")
    return user


def test_the_demo_makes_a_cluster_wakes_the_real_model_and_removes_the_cluster(user: User) -> None:
    start, *second_terminal = examples_of(PAGE, cluster=True)
    clusters = user.run("kind get clusters")

    with user.terminal(start.command) as demo:
        await_output(demo, "#token=")
        assert "as it is, on kind" in demo.output()
        assert f"export KUBECONFIG={user.env['KUBECONFIG']}\n" in demo.output()
        printed = user.follow(second_terminal)

    assert ANSWER.search(printed)
    assert "data: [DONE]" in printed
    assert demo.exit_code == 0
    assert user.run("kind get clusters") == clusters


def test_a_failed_demo_shows_the_cause_and_keeps_the_logs(installed: User) -> None:
    installed.run("cp -r examples/quickstart ../broken")
    runtime = installed.home / "broken/runtime.yaml"
    runtime.write_text(runtime.read_text().replace("{{ .Model.Path }}", "/no-such-model.gguf"))

    printed = installed.run("./dev demo --cluster --manifests ../broken", code=1)

    assert "no-such-model.gguf" in printed
    (folder,) = re.findall(r"The logs are in (\S+)", printed)
    assert "no-such-model.gguf" in Path(folder, "engine.log").read_text()
    assert "smollm2" in Path(folder, "events.txt").read_text()
    assert "noctaya-demo" not in installed.run("kubectl get namespaces")


def test_the_first_page_works_as_printed(
    installed: User, hub: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    if hub:
        monkeypatch.setitem(installed.env, "HF_ENDPOINT", hub)

    printed = installed.follow(FIRST_STEPS)

    assert "smol is at http://smol.default.svc/v1" in printed
    assert ANSWER.search(printed)


def test_the_example_of_many_models_runs_on_one_node(installed: User, hub: str | None) -> None:
    if hub:
        download_from(hub, installed.clone / EXAMPLE / "kustomization.yaml")
    apply, wait, *asking = examples_of("examples/many-models/README.md")
    downloaded = Example(wait.command, shown="… ScaledToZero …\n" * 3)

    printed = installed.follow([apply, downloaded, *asking])

    assert ANSWER.search(printed)
    assert "data: [DONE]" in printed
    guide = examples_of("docs/guides/many-models.md")
    installed.await_report(next(each for each in guide if each.command == "noctaya status"))


def download_from(hub: str, kustomization: Path) -> None:
    patch = [{"op": "add", "path": "/spec/model/source/endpoint", "value": hub}]
    settings = yaml.safe_load(kustomization.read_text())
    settings["patches"] = [{"target": {"kind": "LLMService"}, "patch": json.dumps(patch)}]
    kustomization.write_text(yaml.safe_dump(settings))
