"""What the `noctaya` commands ask of a cluster is just what the roles of examples/security/roles allow."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
from noctaya_apiserver import ControlPlane
from noctaya_apiserver.keda_stand_in import scale
from noctaya_apiserver.noctaya import REPOSITORY
from noctaya_apiserver.users import User, write_kubeconfig
from noctaya_apiserver.world import World, runtime
from noctaya_cli.main import app
from noctaya_kit import ApiClient, Object, beside, load_objects
from noctaya_model_hub import Hub, running_hub
from typer.testing import CliRunner

pytestmark = pytest.mark.slow

ROLES: Final = {
    each["metadata"]["name"]: each for each in load_objects(REPOSITORY / "examples/security/roles/roles.yaml")
}
PROXY: Final = ("", "pods/proxy", "get")
"""Refused here whatever the rights: behind these Pods is nothing that could be asked."""
FORWARD: Final = ("", "pods/portforward", "get")
"""Asked for where the proxy fails, and granted only by noctaya-port-forwarder."""
SECRET: Final = ("", "secrets", "get")
"""Asked for, and not granted, where another test's service has certificates."""
Right = tuple[str, str, str]


class Person:
    """A ServiceAccount with roles, and the `noctaya` command with its kubeconfig."""

    def __init__(self, plane: ControlPlane, world: World, folder: Path, roles: tuple[str, ...]) -> None:
        self._plane = plane
        api, namespace = world.api, world.namespace
        metadata = {"name": "person", "namespace": namespace}
        api.create({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata})
        subject = {"kind": "ServiceAccount", **metadata}
        for role in roles:
            api.apply(ROLES[role])
            api.create(
                {
                    "apiVersion": "rbac.authorization.k8s.io/v1",
                    "kind": "ClusterRoleBinding",
                    "metadata": {"name": f"{namespace}-{role}"},
                    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
                    "subjects": [subject],
                }
            )
        review: Object = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
        path = f"/api/v1/namespaces/{namespace}/serviceaccounts/person/token"
        token = api.request("POST", path, review)["status"]["token"]
        self.name = f"system:serviceaccount:{namespace}:person"
        for role in roles:
            rule = ROLES[role]["rules"][0]
            world.await_right(self.name, rule["verbs"][0], rule["apiGroups"][0], rule["resources"][0])
        self.kubeconfig = folder / "kubeconfig"
        write_kubeconfig(
            User(self.name, token=token), self.kubeconfig, server=plane.server, ca_file=plane.ca_file
        )

    def run(self, *command: str) -> int:
        """Run a command in this process, which saves its start. Return its exit code."""
        line = [*command, "--kubeconfig", str(self.kubeconfig)]
        done = CliRunner().invoke(app, line, catch_exceptions=False)
        print(done.output)
        return done.exit_code

    def asked(self, *, refused: bool = False) -> set[Right]:
        """Rights that it used, or was `refused`."""
        return {
            each.right
            for each in self._plane.requests()
            if each.user == self.name and each.resource and (each.code == 403 or not refused)
        }


def granted(*roles: str) -> set[Right]:
    return {
        (rule["apiGroups"][0], resource, verb)
        for role in roles
        for rule in ROLES[role]["rules"]
        for resource in rule["resources"]
        for verb in rule["verbs"]
    }


@pytest.fixture
def deployed(api: ApiClient) -> Iterator[None]:
    """What doctor finds of an installed operator and of cluster DNS, as far as it leads to more questions."""
    labels = {"app.kubernetes.io/component": "controller-manager", "app.kubernetes.io/name": "noctaya"}
    container = {"name": "operator", "image": "example.com/operator:1", "args": ["--leader-elect"]}
    operator: Object = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "noctaya", "namespace": "noctaya-system", "labels": labels},
        "spec": {
            "replicas": 0,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": {"containers": [container]}},
        },
    }
    dns: Object = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "kube-dns", "namespace": "kube-system", "labels": {"k8s-app": "kube-dns"}},
        "spec": {"ports": [{"port": 53}]},
    }
    for obj in (operator, dns):
        api.apply(obj)
    yield
    api.delete("/apis/apps/v1/namespaces/noctaya-system/deployments/noctaya")
    api.delete("/api/v1/namespaces/kube-system/services/kube-dns")


def test_an_observer_sees_services_and_why_they_are_slow(
    plane: ControlPlane, world: World, tmp_path: Path
) -> None:
    world.create()
    world.await_phase("ScaledToZero")
    person = Person(plane, world, tmp_path, ("noctaya-observer",))
    assert person.run("status", "-A") == 0
    assert person.run("explain", "chat", "-n", world.namespace) == 0
    assert person.run("usage", "-A") == 0
    scale(world.api, namespace=world.namespace, deployment="chat", replicas=1)
    world.await_phase("Ready")
    assert person.run("logs", "chat", "-n", world.namespace) == 1, "it is allowed, but there is no kubelet"
    assert person.asked() - {FORWARD} == granted("noctaya-observer")
    assert person.asked(refused=True) <= {PROXY, FORWARD}
    assert person.run("wake", "chat", "-n", world.namespace) == 1
    assert person.asked(refused=True) - {PROXY, FORWARD} == {("serving.noctaya.io", "llmservices", "patch")}


def test_a_keeper_wakes_pins_and_puts_to_sleep(plane: ControlPlane, world: World, tmp_path: Path) -> None:
    world.create()
    world.await_phase("ScaledToZero")
    person = Person(plane, world, tmp_path, ("noctaya-keeper",))
    for command in ("wake", "pin", "unpin", "sleep"):
        assert person.run(command, "chat", "-n", world.namespace) == 0, command
    assert person.asked() == granted("noctaya-keeper")
    assert not person.asked(refused=True)


def test_a_doctor_examines_the_whole_cluster(
    plane: ControlPlane, world: World, tmp_path: Path, deployed: None
) -> None:
    world.create(endpoint={"authentication": {"secretRef": {"name": "keys", "key": "api-key"}}})
    world.await_phase("ScaledToZero")
    sleeper = runtime(f"{world.namespace}-sleeper", image="vllm/vllm-openai:v0.35.0", family="vllm")
    sleeper["spec"] |= {"vendor": "nvidia", "accelerator": {"resourceName": "nvidia.com/gpu.shared"}}
    world.api.apply(sleeper)
    engine = {"name": sleeper["metadata"]["name"], "argsOverride": ["--gpu-memory-utilization", "0.8"]}
    world.create("coder", runtime=engine, resources={"memory": "1Gi"}, scaling={"standby": "8h"})
    world.await_phase("ScaledToZero", "coder")
    claiming = runtime(f"{world.namespace}-claiming")
    claiming["spec"] |= {"vendor": "nvidia", "accelerator": {"deviceClassName": "gpu.nvidia.com"}}
    world.api.apply(claiming)
    world.create("claiming", runtime={"name": claiming["metadata"]["name"]})
    world.await_phase("ScaledToZero", "claiming")
    queued = runtime(f"{world.namespace}-queued")
    accelerator = {"resourceName": "nvidia.com/gpu", "scheduler": {"name": "volcano", "queue": "night"}}
    queued["spec"] |= {"vendor": "nvidia", "accelerator": accelerator}
    world.api.apply(queued)
    world.create("queued", runtime={"name": queued["metadata"]["name"]})
    world.await_phase("Degraded", "queued")  # its queue does not exist
    person = Person(plane, world, tmp_path, ("noctaya-observer", "noctaya-doctor"))
    assert person.run("doctor") == 1, "that operator has no Pod"
    assert person.asked(refused=True) <= {PROXY, FORWARD, SECRET}
    both = granted("noctaya-doctor", "noctaya-observer")
    # Templates are read only where a driver publishes devices that it would share unasked.
    templates = ("resource.k8s.io", "resourceclaimtemplates", "list")
    budgets = ("policy", "poddisruptionbudgets", "list")  # only where an autoscaler has added a node
    assert granted("noctaya-doctor") - {templates, budgets} <= person.asked() <= both | {FORWARD, SECRET}


def test_a_deployer_deploys_a_model_and_a_file_and_prunes(
    plane: ControlPlane, world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def deploy(*words: str) -> set[str]:
        """Run the command, and return the namespace's services."""
        assert person.run("deploy", *words, "--runtime=engine", "--timeout=240s", "-n", world.namespace) == 0
        return {each["metadata"]["name"] for each in world.api.items(world.path("").rstrip("/"))}

    person = Person(plane, world, tmp_path, ("noctaya-deployer", "noctaya-planner"))
    hub = Hub()
    hub.create("org/model", {"config.json": "{}", "model.safetensors": "0"}, gated=True, tokens=["token"])
    (tmp_path / "keys.txt").write_text("the-api-key-of-the-test")
    file = tmp_path / "models.yaml"
    with beside(running_hub(hub)) as served:
        monkeypatch.setenv("HF_ENDPOINT", served.url)
        monkeypatch.setenv("HF_TOKEN", "token")
        assert deploy("hf://org/model", "--name=chat") == {"chat"}
        file.write_text("keys: keys.txt\nmodels: {chat: 'hf://org/model', other: 'hf://org/model'}")
        assert deploy(str(file), "--no-wait") == {"chat", "other"}
        file.write_text("keys: keys.txt\nmodels: {chat: 'hf://org/model'}")
        assert deploy(str(file), "--no-wait", "--prune") == {"chat"}
        before = world.api.get(world.path("chat"))
        hub.create("org/next", {"config.json": "{}", "model.safetensors": "1"})
        file.write_text("keys: keys.txt\nmodels: {chat: 'hf://org/next'}")
        # It has never served, so no revision keeps its weights, and their loss needs consent.
        assert person.run("deploy", str(file), "--no-wait", "--runtime=engine", "-n", world.namespace) != 0
        assert world.api.get(world.path("chat"))["spec"] == before["spec"]
        deploy(str(file), "--no-wait", "--prune")
    after = world.api.get(world.path("chat"))
    assert after["metadata"]["uid"] == before["metadata"]["uid"]
    assert after["spec"]["model"]["source"]["uri"] == "hf://org/next"
    assert not person.asked(refused=True)
