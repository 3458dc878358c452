"""Noctaya's life on a cluster that has never seen its images: installed, used under strict rules, removed,
and then installed and used as the manual prints it.

These scenarios change or examine what holds for a whole cluster, so they share one of their own.
"""

from __future__ import annotations

import json
import os
import re
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from noctaya_cluster import ClusterError
from noctaya_cluster.choice import STATE
from noctaya_cluster.host.cluster import HostCluster
from noctaya_cluster.host.requirements import cache_folder, check_rights
from noctaya_engine.images import ensure
from noctaya_kit import Child, Unavailable, until
from noctaya_pages.commands import commands_of, printed_commands
from noctaya_pages.stage import Shell
from noctaya_parts.registry import PASSWORD, USER, running_registry
from noctaya_release import images
from noctaya_release.destination import Destination
from noctaya_scenarios.delivery import assert_engine_has, model, prewarmed
from noctaya_scenarios.hub import Hub, pull_secret
from noctaya_scenarios.lab import Lab, open_lab
from noctaya_scenarios.manifests import merged, service_spec
from noctaya_scenarios.newcomer import LLAMACPP_CUDA_IMAGE, Newcomer, simulated_gpu
from noctaya_scenarios.release import CHART, NAMESPACE, RELEASE
from noctaya_scenarios.scene import READY_SECONDS, Scene

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("new-cluster")]

START = "docs/cluster.md"
GPU_MACHINE = "docs/guides/gpu-machine.md"
SECRET = "registry"
RANDOM_USER = 1000680000
RANDOM_USERS = Path(__file__).with_name("random_users.yaml")
ON_THE_TAINTED_NODE = {
    "nodeSelector": {"kubernetes.io/hostname": "node-2"},
    "tolerations": [{"key": "accelerator", "operator": "Exists"}],
}
DEMO_SECONDS = 900
"""The demo's own story until it stays up; 50 s on an idle machine, 210 s beside ten others."""
END_SECONDS = 180
ANSWER = re.compile(r'"content": ?"[^"]')


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """A cluster beside that of the other scenarios. Its nodes have only the stub engine and the hub."""
    try:
        check_rights()
    except ClusterError as error:
        raise Unavailable(str(error)) from error
    state = Path(os.environ.get(STATE) or cache_folder() / "state")
    cluster = HostCluster(state.with_name(f"{state.name}.new"))
    cluster.stop()
    try:
        cluster.start()
        cluster.load_image(*(image.tar for image in ensure("model-stub", "model-hub").values()))
        with open_lab(cluster, gateways=1, as_installed=True) as lab:
            cluster.kubectl.run("apply", "-f", str(RANDOM_USERS))
            yield lab
    finally:
        cluster.stop()


@pytest.fixture(scope="module")
def registry(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The host of a registry that has our images and asks for a login."""
    folder = tmp_path_factory.mktemp("registry")
    assert isinstance(lab.cluster, HostCluster)
    with running_registry(folder, private=True, address=lab.cluster.outside) as host:
        lab.cluster.trust_registry(host)
        (folder / "config.json").write_text(pull_secret(host, user=USER, password=PASSWORD))
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("DOCKER_CONFIG", str(folder))
            images.push(Destination.parse(f"{host}/team"), plain_http=True)
        yield host


def install(lab: Lab, registry: str, *, login: bool = True) -> str:
    options = [f"--namespace={NAMESPACE}", f"--set=image.registry={registry}/team"]
    options.append("--set=global.compatibility.openshift.adaptSecurityContext=force")
    if login:
        give_login(lab, NAMESPACE, registry)
        options += [f"--set=global.imagePullSecrets={{{SECRET}}}", "--wait", "--timeout=240s"]
    return lab.release.helm("upgrade", "--install", RELEASE, str(CHART), *options)


def give_login(lab: Lab, namespace: str, registry: str) -> None:
    content = pull_secret(registry, user=USER, password=PASSWORD)
    metadata = {"name": SECRET, "namespace": namespace}
    secret = {"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": content}}
    lab.api.apply({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, **secret})


@pytest.mark.release
def test_the_chart_says_what_its_images_need_and_a_model_answers_once_they_have_it(
    lab: Lab, scene: Scene, registry: str
) -> None:
    assert f"{registry}/team" in install(lab, registry, login=False)

    def remedies() -> str:
        return " ".join(finding.get("remedy") or "" for finding in lab.noctaya("doctor")[1])

    scene.until(
        lambda: "global.imagePullSecrets" in remedies(), within=READY_SECONDS, what="doctor names the value"
    )
    install(lab, registry)
    scene.create(**service_spec(scene.runtime()))
    scene.await_status(lambda status: "access is denied" in json.dumps(status.get("conditions")))
    give_login(lab, scene.namespace, registry)
    scene.await_idle()
    assert scene.client().ask().status == 200


@pytest.mark.release
def test_pods_obey_random_users_and_taints_and_a_removal_leaves_what_the_page_says(
    lab: Lab, scene: Scene, registry: str, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    def run(beginning: str, service: str = "") -> str:
        command = next(line for line in commands_of("docs/operate/install.md") if line.startswith(beginning))
        names = {"SERVICE": service, "NAMESPACE": scene.namespace, "kubectl": f"kubectl -n {scene.namespace}"}
        return Shell(tmp_path, kubeconfig=lab.cluster.kubeconfig, names=names).run(command)

    def await_left(name: str, *objects: str) -> None:
        scene.until(
            lambda: {path for path in scene.objects() if f"/{name}" in path} == set(objects),
            within=READY_SECONDS,
            what=f"of {name} only {objects} left",
        )

    install(lab, registry)
    give_login(lab, scene.namespace, registry)
    lab.kubectl("taint", "node", "node-2", "accelerator=yes:NoSchedule")
    request.addfinalizer(lambda: lab.kubectl("taint", "node", "node-2", "accelerator-"))
    spec = prewarmed(scene, scene.runtime(spec={"accelerator": ON_THE_TAINTED_NODE}))
    for name in ("chat", "other"):
        scene.create(name, **spec)
    for name in ("chat", "other"):
        scene.await_idle(name)
    run("kubectl patch llmservice SERVICE", "chat")
    scene.until(lambda: "true" in run("kubectl get pvc", "chat"), within=60, what="the claim is retained")
    run("kubectl delete llmservice SERVICE", "chat")
    await_left("chat", "persistentvolumeclaims/chat-cache")
    scene.await_answer("other")
    assert_random_users(lab, scene, "other")
    parts = (scene.pods(part, "other") for part in ("download", "backend", "gateway"))
    nodes = [{pod["spec"]["nodeName"] for pod in pods} for pods in parts]
    assert nodes == [{"node-2"}, {"node-2"}, {"node-1"}], (
        "only the download and the engine tolerate the taint"
    )

    hub = Hub(scene)
    downloads = hub.requests("cdn")
    scene.create(**merged(spec, {"cache": {"retain": True}}))
    scene.await_idle()
    scene.await_answer()
    assert_engine_has(scene, model(1024))
    assert hub.requests("cdn") == downloads != [], "the retained weights are not downloaded again"

    for beginning in ("kubectl delete llmservices,", "helm uninstall noctaya", "kubectl delete crd"):
        run(beginning)
    await_left("other")
    await_left("chat", "persistentvolumeclaims/chat-cache")
    assert scene.get("v1/secrets", SECRET)
    assert "noctaya" not in lab.kubectl("get", "crd,clusterroles,clusterrolebindings", "--output=name")
    assert lab.api.items("/apis/apps/v1/namespaces/keda/deployments")


def assert_random_users(lab: Lab, scene: Scene, name: str) -> None:
    """Assert that the operators and a service's Pods run as the user that the platform gives them."""
    assert scene.python(scene.replica(name), "import os; print(os.getuid())") == str(RANDOM_USER)
    operators = lab.api.items(f"/api/v1/namespaces/{NAMESPACE}/pods")
    for pod in [*operators, *scene.pods("gateway", name), *scene.pods("download", name)]:
        assert users_of(pod) == {RANDOM_USER}, pod["metadata"]["name"]


def users_of(pod: dict[str, Any]) -> set[int]:
    spec = pod["spec"]
    owners = [spec, *spec["containers"], *spec.get("initContainers", [])]
    contexts = [owner.get("securityContext", {}) for owner in owners]
    return {context[key] for context in contexts for key in ("runAsUser", "fsGroup") if key in context}


@pytest.fixture(scope="module")
def newcomer(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Newcomer:
    """A reader who has run the first page's commands up to `doctor`, on a cluster without special rules."""
    lab.release.uninstall()
    lab.kubectl("delete", "mutatingadmissionpolicybinding", "random-users")
    newcomer = Newcomer(lab, tmp_path_factory.mktemp("newcomer"))
    *installing, doctor = commands_between("helm install keda ", "noctaya doctor")
    newcomer.follow(installing)
    lab.await_operators()  # a ready operator may not have taken the Lease yet
    newcomer.run(doctor)
    assert json.loads(lab.release.helm("get", "values", RELEASE, "-n", NAMESPACE, "--output=json")) is None
    return newcomer


def commands_between(first: str, last: str, page: str = START) -> list[str]:
    """List a page's commands from one beginning to another, with both."""
    commands = printed_commands(page)
    start, end = (
        next(index for index, command in enumerate(commands) if command.startswith(beginning))
        for beginning in (first, last)
    )
    return commands[start : end + 1]


@pytest.mark.usefixtures("turns")  # for the report of a failure
@pytest.mark.release
def test_the_demo_works_as_printed(newcomer: Newcomer, tmp_path: Path) -> None:
    """The demo runs in one terminal, and the page's other commands in another."""
    start, *commands = commands_between("./dev demo --cluster", "noctaya explain smollm2")
    options = start.replace("--cluster", "--cluster host").replace("8080", str(newcomer.port)).split()[2:]
    # A run that was started in the background ignores Ctrl-C, and what it starts would too.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    argv = [sys.executable, "-m", "noctaya_demo", *options]
    demo = Child("demo", argv, log=tmp_path / "demo.log", env=newcomer.dev_environment)
    try:

        def stays_up() -> bool:
            demo.check_running()
            return "#token=" in demo.output().partition("It stays up")[2]

        until(stays_up, within=DEMO_SECONDS, every=1, what="the demo stays up and prints the page's address")
        assert "data: [DONE]" in newcomer.follow(commands)
    except AssertionError as error:
        error.add_note(newcomer.last_logs())  # the demo deletes its Pods before the report is written
        raise
    finally:
        newcomer.run("kubectl config set-context --current --namespace default")
        demo.signal(signal.SIGINT)
        code = demo.wait(END_SECONDS)
    assert code == 0, demo.last_words(20)


def test_the_first_page_and_the_guide_to_many_models_work_as_printed(
    newcomer: Newcomer, scene: Scene
) -> None:
    newcomer.use_hub(Hub(scene))
    deploy, *asking, delete = commands_between("noctaya deploy hf://", "kubectl delete llmservice ")
    deployed = newcomer.run(deploy)
    printed = newcomer.follow(asking)
    assert ANSWER.search(printed)
    phases = re.compile(r"^ +load ", re.MULTILINE)
    until(  # the operator records a start some time after its first answer
        lambda: phases.search(printed) or phases.search(newcomer.run("noctaya explain smol")),
        every=5,
        what="explain shows the phases of the start",
    )
    ask(newcomer, deployed)
    if os.environ.get("NOCTAYA_TEST_RELEASE"):  # a test of its own would have to deploy the model again
        follow_the_guide_to_many_models(newcomer, deploy)
    newcomer.run(delete)


@pytest.mark.release
def test_the_page_for_a_gpu_machine_works_as_printed(lab: Lab, newcomer: Newcomer, scene: Scene) -> None:
    newcomer.use_hub(Hub(scene))
    newcomer.run("kubectl delete llmservices,llmgateways,inferenceruntimes --all --cascade=foreground")
    commands = commands_between("helm upgrade --install noctaya ", "kubectl create ingress ", GPU_MACHINE)
    install, doctor, deploy, chat, curl, *exposing = commands
    curl = f"no_proxy='*' {curl}"
    with simulated_gpu(scene):
        newcomer.run(install)
        until(lambda: lab.noctaya("doctor")[0] == 0, within=READY_SECONDS, every=5, what="the operator leads")
        assert "1 accelerator node" in newcomer.run(doctor)
        newcomer.follow([deploy, chat])
        assert LLAMACPP_CUDA_IMAGE in newcomer.run("kubectl get deployment smol --output=wide")
        assert ANSWER.search(newcomer.run(curl))
        newcomer.follow(exposing)
        assert newcomer.run(f"{curl} -w '%{{http_code}}'").endswith("401")
        newcomer.run("kubectl delete llmservice/smol ingress/smol secret/smol-keys")


def follow_the_guide_to_many_models(newcomer: Newcomer, deploy: str) -> None:
    printed = newcomer.follow(printed_commands("docs/guides/many-models.md", cluster=True))
    assert ANSWER.search(printed)
    assert "x-noctaya-service: default/qwen3" in printed
    assert newcomer.run("noctaya chat claude-x 'What is the capital of France?' 2>/dev/null").strip()
    until(  # the other two models may still be on their way
        lambda: "nothing wrong was found" in newcomer.run("noctaya doctor"), every=5, what="a clean doctor"
    )

    joined = newcomer.run(f"{deploy} --gateway models")
    assert " is at http://models.default.svc/v1" in joined
    ask(newcomer, joined)
    left = newcomer.run(deploy)
    assert "drops --gateway models" in left
    assert " is at http://smol.default.svc/v1" in left
    ask(newcomer, left)


def ask(newcomer: Newcomer, printed: str) -> None:
    """Run the two commands with which the output of `deploy` ends."""
    forward, curl = printed.splitlines()[-2:]
    assert ANSWER.search(newcomer.run(f"{forward}\ntrap 'kill $!; wait' EXIT\n{curl}"))
