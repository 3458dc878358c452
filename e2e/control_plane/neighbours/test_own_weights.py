"""The guide to your own weights, with a real registry, ORAS, agent and llama-server.

The operator renders the Pods, and their containers run here as processes.
"""

from __future__ import annotations

import json
import re
import shlex
import socket
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest
import trustme
import yaml
from noctaya_api import names
from noctaya_apiserver.control_plane import RUNNING_CONTROLLERS
from noctaya_apiserver.keda_stand_in import scale
from noctaya_apiserver.noctaya import OPERATOR, new_namespace, noctaya_plane
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import World, stand_ins
from noctaya_kit import ApiClient, Child, Handler, LocalServer, Object, beside, free_ports, path_of, until
from noctaya_model_hub import Hub, running_hub
from noctaya_operator.plan.download import last_report
from noctaya_pages.commands import REPOSITORY, fences, printed_commands
from noctaya_parts import ensure
from noctaya_parts.registry import PASSWORD, USER, running_registry
from noctaya_small_models.random_models import write_adapter, write_shallow_model
from noctaya_wake.service_proxy import ServiceProxy

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

GUIDE = "docs/guides/own-weights.md"
HOST = "registry.example.com"
HERE = "0.0.0.0"
"""Replaces HOST in the containers. It leads to loopback, but Go doesn't exempt it from the proxy."""
JOBS = "batch/v1/jobs"
DEPLOYMENTS = "apps/v1/deployments"
CLAIMS = "v1/persistentvolumeclaims"


@dataclass(frozen=True)
class Registry:
    proxy: str
    ca_file: Path
    behind_proxy: str
    """An address that only the proxy reaches."""
    direct: str
    """An address that the proxy refuses."""

    def push(self, tag: str, what: str, cwd: Path) -> None:
        command = next(each for each in printed_commands(GUIDE) if each.startswith("oras push"))
        _, *args = shlex.split(command.replace(":v1", f":{tag}").replace("weights/", what))
        env = {"HOME": str(cwd), "HTTPS_PROXY": self.proxy, "SSL_CERT_FILE": str(self.ca_file)}
        login = ["--username", USER, "--password", PASSWORD]
        subprocess.run([ensure("oras")["oras"], *args, *login], cwd=cwd, env=env, check=True)

    def secret(self) -> dict[str, str]:
        login = {"auths": {HOST: {"username": USER, "password": PASSWORD}}}
        return {".dockerconfigjson": json.dumps(login), "ca.crt": self.ca_file.read_text()}


@pytest.fixture(scope="module")
def registry(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Registry]:
    folder = tmp_path_factory.mktemp("registry")
    authority = trustme.CA()
    authority.cert_pem.write_to_path(folder / "ca.crt")
    authority.issue_cert(HOST, HERE).private_key_and_cert_chain_pem.write_to_path(folder / "server.pem")
    with (
        running_registry(folder, private=True, certificate=folder / "server.pem") as address,
        socket.socket() as closed,
    ):
        closed.bind(("127.0.0.1", 0))
        hidden = f"{HERE}:{closed.getsockname()[1]}"
        routes = dict.fromkeys((f"{HOST}:443", hidden), address)
        with ServiceProxy(lambda host, port: routes.get(f"{host}:{port}")) as proxy:
            yield Registry(proxy.url, folder / "ca.crt", hidden, address.replace("127.0.0.1", HERE))


@pytest.fixture(scope="module")
def api(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ApiClient]:
    folder = tmp_path_factory.mktemp("plane")
    of_claims = ("ephemeral-volume-controller", "persistentvolumeclaim-protection-controller")
    agent = {
        "name": "prewarm",
        "env": [{"name": "SSL_CERT_FILE", "value": "/company/ca.crt"}],
        "volumeMounts": [{"name": "company", "mountPath": "/company"}],
    }
    template = {"containers": [agent], "volumes": [{"name": "company", "configMap": {"name": "company"}}]}
    flag = f"--prewarm-pod-template={json.dumps({'spec': template})}"
    with noctaya_plane(folder, controllers={*RUNNING_CONTROLLERS, *of_claims}) as plane, stand_ins(plane):
        operator = OperatorProcess(plane.kubeconfig(OPERATOR), folder, flag).start()
        yield plane.client()
        operator.stop()


@pytest.fixture
def world(api: ApiClient) -> World:
    return World(api, new_namespace(api))


@pytest.fixture
def weights(tmp_path: Path) -> Path:
    folder = tmp_path / "weights"
    folder.mkdir()
    write_shallow_model(folder / "chat.gguf")
    return folder


def spec_in_guide(name: str) -> Object:
    services = (yaml.safe_load(fence.content) for fence in fences(GUIDE) if fence.info == "yaml")
    return next(each["spec"] for each in services if each["metadata"]["name"] == name)


def apply(world: World, spec: Object, **env: str) -> None:
    """Create a service with a copy of the guide's runtime, which has further variables."""
    runtime = yaml.safe_load((REPOSITORY / "examples/engines/llamacpp/runtime.yaml").read_text())
    runtime["metadata"]["name"] = spec["runtime"]["name"] = world.namespace
    runtime["spec"]["container"]["env"] += [{"name": name, "value": value} for name, value in env.items()]
    world.api.create(runtime)
    world.api.create(world.service() | {"spec": spec})


def on_this_machine(container: Object, volumes: Path, metadata: Object) -> tuple[list[str], dict[str, str]]:
    """Return arguments and variables, with a folder below `volumes` for each of the container's mounts."""
    mounts = {each["mountPath"]: volumes / each["name"] for each in container["volumeMounts"]}
    pattern = re.compile(rf"(?<![^:=])({'|'.join(map(re.escape, mounts))})(?=$|[/:])")

    def moved(text: str) -> str:
        return pattern.sub(lambda found: str(mounts[found[1]]), text)

    env: dict[str, str] = {}
    for each in container.get("env", ()):
        if "value" in each:
            value = re.sub(r"\$\((\w+)\)", lambda found: env.get(found[1], found[0]), each["value"])
        else:
            key = each["valueFrom"]["fieldRef"]["fieldPath"].split("'")[1]
            value = metadata.get("annotations", {}).get(key, "")
        env[each["name"]] = moved(value)
    return [moved(word) for word in container["args"]], env


def run_pod(obj: Object, volumes: Path, secret: dict[str, str], address: str) -> str:
    """Run a download's containers in order, with the registry at `address`. Return the agent's report."""
    pod = json.loads(json.dumps(obj["spec"]).replace(f"{HOST}/models", f"{address}/models"))
    secret = {key: text.replace(HOST, address) for key, text in secret.items()}
    for volume in pod["volumes"]:
        (volumes / volume["name"]).mkdir(exist_ok=True)
        for item in volume.get("secret", {}).get("items", ()):
            if item["key"] in secret:
                (volumes / volume["name"] / item["path"]).write_text(secret[item["key"]])
    report = volumes / "report"
    report.touch()
    own = {"NOCTAYA_PREWARM_LISTEN_ADDR": "127.0.0.1:0", "NOCTAYA_PREWARM_TERMINATION_LOG": str(report)}
    for container in (*pod.get("initContainers", ()), *pod["containers"]):
        if container["name"] in {names.CONTAINER_RESERVE, names.CONTAINER_PULL_PROGRESS}:
            continue  # these download nothing
        args, env = on_this_machine(container, volumes, obj["metadata"])
        # Checked first, so that a fault never sends a request beyond this machine.
        assert "HTTPS_PROXY" in env or args[0] == "registry-auth"
        is_agent = "command" in container
        program = (
            Path(sys.executable).with_name(*container["command"]) if is_agent else ensure("oras")["oras"]
        )
        subprocess.run([program, *args], env=env | own, check=True, timeout=120)
    return report.read_text()


def run_job(world: World, registry: Registry, volumes: Path, secret: dict[str, str]) -> None:
    """Run the download behind the proxy, and give its Pod the agent's report."""
    template = world.await_object(JOBS, "chat-prewarm")["spec"]["template"]
    report = run_pod(template, volumes, secret, registry.behind_proxy)

    def finished() -> Object | None:
        pods = world.api.get(f"/api/v1/namespaces/{world.namespace}/pods")["items"]
        of_job = (each for each in pods if each["metadata"]["name"].startswith("chat-prewarm-"))
        return next((each for each in of_job if each["status"]["phase"] == "Succeeded"), None)

    done = until(finished, what="the Job's Pod") | {"apiVersion": "v1", "kind": "Pod"}
    done["status"]["containerStatuses"][0]["state"]["terminated"]["message"] = report
    world.api.merge(f"{path_of(done)}/status", {"status": done["status"]})
    world.await_phase("ScaledToZero")


def confidences(world: World, volumes: Path, *requests: Object) -> list[float]:
    """Run the engine, and return the log probability of its first token for each request."""
    (engine,) = world.await_object(DEPLOYMENTS, "chat")["spec"]["template"]["spec"]["containers"]
    args, env = on_this_machine(engine, volumes, {})
    (port,) = free_ports(1)
    args = [{"0.0.0.0": "127.0.0.1", "8000": str(port)}.get(word, word) for word in args]
    command = [ensure("llama-server")["llama-server"], *args, "--ctx-size", "512", "--threads", "1"]
    server = Child("llama-server", command, log=volumes / "engine.log", env=env)
    prompt = {"prompt": "hello", "n_predict": 1, "n_probs": 1, "temperature": 0, "cache_prompt": False}
    try:
        with httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=60, trust_env=False) as client:
            server.await_ready(lambda: client.get("/health"))
            answers = [client.post("/completion", json=prompt | each).json() for each in requests]
    finally:
        server.kill()
    return [answer["completion_probabilities"][0]["logprob"] for answer in answers]


@pytest.mark.parametrize(
    ("pushed", "named"), [("weights/", "chat.gguf"), (".", "chat.gguf"), ("weights/", "weights/chat.gguf")]
)
def test_a_pushed_folder_is_pulled_through_the_proxy_and_served(
    world: World, registry: Registry, weights: Path, tmp_path: Path, pushed: str, named: str
) -> None:
    registry.push("v1", pushed, weights if pushed == "." else tmp_path)
    spec = json.loads(json.dumps(spec_in_guide("chat")).replace("chat.gguf", named))
    apply(world, spec, HTTPS_PROXY=registry.proxy)
    run_job(world, registry, tmp_path, registry.secret())
    # The check of the manifest ends well even if it can't reach the registry.
    assert (tmp_path / "oci-staging/.noctaya-manifest.json").exists()
    assert confidences(world, tmp_path, {})[0] < 0


def test_the_ca_may_come_from_the_charts_template(
    world: World, registry: Registry, weights: Path, tmp_path: Path
) -> None:
    registry.push("v1", "chat.gguf", weights)
    secret = registry.secret()
    (tmp_path / "company").mkdir()
    (tmp_path / "company/ca.crt").write_text(secret.pop("ca.crt"))
    apply(world, spec_in_guide("chat"), HTTPS_PROXY=registry.proxy)
    run_job(world, registry, tmp_path, secret)
    assert (tmp_path / "oci-staging/.noctaya-manifest.json").exists()


def test_a_pull_that_the_proxy_refuses_is_repeated_without_it(
    world: World,
    registry: Registry,
    weights: Path,
    capfd: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def waiting() -> list[Object]:
        pods = world.api.items(f"/api/v1/namespaces/{world.namespace}/pods?labelSelector=job-name")
        return [pod for pod in pods if pod["status"]["phase"] == "Pending" and "podIP" in pod["status"]]

    def rerouted() -> list[Object]:
        return [pod for pod in waiting() if names.ANNOTATION_NO_PROXY in pod["metadata"]["annotations"]]

    monkeypatch.setattr("noctaya_apiserver.nodes.fate_of", lambda _: "initializing")
    volumes = weights.parent
    registry.push("v1", ".", weights)
    apply(world, spec_in_guide("chat"), HTTPS_PROXY=registry.proxy, NO_PROXY=".svc")
    first = until(waiting, what="the Job's Pod")[0] | {"apiVersion": "v1", "kind": "Pod"}
    with pytest.raises(subprocess.CalledProcessError) as failure:
        run_pod(first, volumes, registry.secret(), registry.direct)
    assert (volumes / "oci-staging/.noctaya-manifest.json").exists(), "the agent falls back by itself"

    ended = {"exitCode": failure.value.returncode, "message": capfd.readouterr().err}
    pull = {"name": names.CONTAINER_PULL_OCI_MODEL, "state": {"terminated": ended}}
    failed = {"status": {"phase": "Failed", "initContainerStatuses": [pull]}}
    report = last_report([failed])
    assert report is not None
    assert report.message.endswith("add that host to NO_PROXY")
    world.api.merge(f"{path_of(first)}/status", failed)

    (second,) = until(rerouted, within=90, what="the next Pod's annotation")
    run_pod(second, volumes, registry.secret(), registry.direct)
    assert list((volumes / "model-cache").rglob("chat.gguf"))


def test_a_registry_in_no_proxy_is_reached_at_once(
    world: World, registry: Registry, weights: Path, tmp_path: Path
) -> None:
    registry.push("v1", ".", weights)
    apply(world, spec_in_guide("chat"), HTTPS_PROXY=registry.proxy, no_proxy=HERE)
    template = world.await_object(JOBS, "chat-prewarm")["spec"]["template"]
    run_pod(template, tmp_path, registry.secret(), registry.direct)
    assert list((tmp_path / "model-cache").rglob("chat.gguf"))


def test_an_adapter_changes_the_answer(
    world: World, registry: Registry, weights: Path, tmp_path: Path
) -> None:
    write_adapter(weights / "adapter.gguf")
    registry.push("v2", "weights/", tmp_path)
    apply(world, spec_in_guide("tuned"), HTTPS_PROXY=registry.proxy)
    run_job(world, registry, tmp_path, registry.secret())
    tuned, again, plain = confidences(world, tmp_path, {}, {}, {"lora": [{"id": 0, "scale": 0}]})
    assert tuned == again != plain


@pytest.fixture
def mirror(weights: Path) -> Iterator[str]:
    """A mirror of ModelScope that answers only below the guide's path."""
    path = urlsplit(spec_in_guide("qwen")["model"]["source"]["endpoint"]).path
    hub = Hub()
    hub.create("Qwen/Qwen3-0.6B-GGUF", {"Qwen3-0.6B-Q8_0.gguf": (weights / "chat.gguf").read_bytes()})
    with beside(running_hub(hub)) as served:

        class Front(Handler):
            def do_GET(self) -> None:
                self.send_response(307 if self.path.startswith(path) else 404)
                self.send_header("Location", served.url + self.path.removeprefix(path))
                self.send_header("Content-Length", "0")
                self.end_headers()

        with LocalServer(Front) as front:
            yield front.url + path


@pytest.mark.parametrize("named_by", ["service", "runtime"])
def test_a_modelscope_mirror_with_a_path_is_used(
    world: World, registry: Registry, mirror: str, tmp_path: Path, named_by: str
) -> None:
    spec = spec_in_guide("qwen")
    spec["model"]["source"]["endpoint"] = mirror
    env = {"HTTPS_PROXY": registry.proxy}  # it refuses the public hub
    if named_by == "runtime":
        env["MODELSCOPE_ENDPOINT"] = spec["model"]["source"].pop("endpoint")
    apply(world, spec, **env)
    run_job(world, registry, tmp_path, {})
    assert confidences(world, tmp_path, {})[0] < 0


def test_a_replicas_restored_claim_is_deleted_and_its_present_one_stays(
    world: World, registry: Registry, weights: Path, tmp_path: Path
) -> None:
    registry.push("v1", ".", weights)
    cache = {"strategy": "PerReplica", "storageClassName": "fast", "size": "2Gi"}
    apply(world, spec_in_guide("chat") | {"cache": cache}, HTTPS_PROXY=registry.proxy)
    run_job(world, registry, tmp_path, registry.secret())
    scale(world.api, namespace=world.namespace, deployment="chat", replicas=1)
    path = f"/api/v1/namespaces/{world.namespace}/persistentvolumeclaims"
    present = until(lambda: world.api.get(path)["items"], what="the replica's claim")[0]
    name = "chat-5d8f7c9b6d-x7k2p-model-cache"
    metadata = {"name": name, "namespace": world.namespace, "labels": present["metadata"]["labels"]}
    world.api.create(present | {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata})
    world.await_gone(CLAIMS, name)
    assert "deletionTimestamp" not in world.await_object(CLAIMS, present["metadata"]["name"])["metadata"]
