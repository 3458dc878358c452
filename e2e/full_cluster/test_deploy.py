"""`noctaya deploy` from a gated model's URI, then from files, to answers of llama.cpp."""

import base64
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
import yaml
from noctaya_api import names
from noctaya_kit import Child, free_ports
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, Scene
from noctaya_small_models import weights
from noctaya_small_models.catalogue import EMBEDDER, GGUF, RERANKER, ensure_model
from noctaya_small_models.random_models import write_shallow_model

# Both scenarios create and delete the same runtime, and the first begins with a cluster that lacks it.
pytestmark = [pytest.mark.long, pytest.mark.release, pytest.mark.xdist_group("deploy")]

IMAGE = "noctaya.invalid/noctaya/llamacpp-server:0.13.0"
MODEL, NAME = "hf://org/SmolLM2-135M-GGUF:Q8_0", "smollm2-135m-q8-0"
HUB_NAME = "org/SmolLM2-135M-GGUF"
TOKEN, KEY = "hf_token_of_the_test", "the-api-key-of-the-test"
RUNTIMES = f"/apis/{names.API_VERSION}/inferenceruntimes"


@pytest.fixture
def deployer(lab: Lab, scene: Scene, tmp_path: Path) -> Iterator[Path]:
    """The kubeconfig of an account that has only the example roles for `deploy`."""
    account, binding = f"--serviceaccount={scene.namespace}:deployer", f"{scene.namespace}-planner"
    lab.kubectl("apply", "-k", str(REPOSITORY / "examples/security/roles"))
    scene.kubectl("create", "serviceaccount", "deployer")
    scene.kubectl("create", "rolebinding", "deployer", "--clusterrole=noctaya-deployer", account)
    lab.kubectl("create", "clusterrolebinding", binding, "--clusterrole=noctaya-planner", account)
    config = yaml.safe_load(lab.kubectl("config", "view", "--minify", "--flatten"))
    config["users"][0]["user"] = {"token": scene.kubectl("create", "token", "deployer").strip()}
    (file := tmp_path / "deployer").write_text(yaml.safe_dump(config))
    yield file
    lab.kubectl("delete", "clusterrolebinding", binding)
    for runtime in lab.api.items(RUNTIMES, labelSelector="app.kubernetes.io/created-by=noctaya-deploy"):
        if runtime["spec"]["container"]["image"] == IMAGE:
            lab.api.delete(f"{RUNTIMES}/{runtime['metadata']['name']}")


def ask(lab: Lab, output: str, folder: Path, model: str, key: str = "") -> tuple[int, str]:
    """The status and the text with which a model answers the last two commands of an output."""
    (port,) = free_ports(1)
    lines = (re.sub(r"\b8080(?=:80|/v1)", str(port), line) for line in output.splitlines()[-2:])
    forward, curl = (shlex.split(line.replace("$API_KEY", key)) for line in lines)
    curl[-1] = json.dumps(json.loads(curl[-1]) | {"model": model, "max_tokens": 8})
    with ExitStack() as stack:
        argv = [*lab.cluster.kubectl.prefix, *forward[1:-1]]
        stack.callback(Child("port-forward", argv, log=folder / "forward.log").stop)
        argv = [*curl, "-sS", "-w", "%{http_code}", "--output", str(answer := folder / "answer.json")]
        status = int(subprocess.check_output(argv, timeout=2 * WAKE_SECONDS))
    print(status, answer.read_text())
    choices = json.loads(answer.read_text()).get("choices", ())
    return status, "".join(each["message"]["content"] for each in choices).strip()


def remove_engines(scene: Scene, name: str) -> None:
    """Free a deleted service's claim. Without a shell, its engines would keep it for the whole drain."""

    def is_free() -> bool:
        for pod in scene.pods("backend", name):
            scene.delete_pod(pod["metadata"]["name"], grace=0)
        return scene.get("v1/persistentvolumeclaims", f"{name}-cache") is None

    scene.until(is_free, within=READY_SECONDS, what=f"the claim of {name} to go")


def shorten_drain(scene: Scene, name: str) -> None:
    """Let an engine without a shell stop soon, and wait for the gateways that this edit replaces."""

    def gateways() -> set[str]:
        return {pod["metadata"]["name"] for pod in scene.pods("gateway", name)}

    former = gateways()
    scene.change(name, scaling={"drainTimeout": "2s"})
    scene.until(lambda: gateways().isdisjoint(former), within=READY_SECONDS, what="new gateways")
    scene.await_idle(name)


def test_deploy_leads_to_an_answer_and_refuses_what_is_too_large(
    lab: Lab, scene: Scene, deployer: Path, tmp_path: Path
) -> None:
    def deploy(*words: str, kubeconfig: Path = deployer) -> subprocess.CompletedProcess[str]:
        argv = [
            sys.executable,
            "-m",
            "noctaya_cli",
            "deploy",
            *words,
            f"--image={IMAGE}",
            "-n",
            scene.namespace,
        ]
        variables = {
            **os.environ,
            "KUBECONFIG": str(kubeconfig),
            "HF_ENDPOINT": hub.address,
            "HF_TOKEN": TOKEN,
        }
        done = subprocess.run(argv, env=variables, capture_output=True, text=True, check=False)
        print(f"$ noctaya deploy {shlex.join(words)}\n{done.stderr}{done.stdout}")
        assert not any(secret in done.stdout + done.stderr for secret in (TOKEN, KEY))
        return done

    def written() -> dict[str, object]:
        """What `deploy` may have made in the namespace, with what shows a later change."""
        found = json.loads(scene.kubectl("get", "llmservices,llmgateways,secrets", "--output=json"))["items"]
        return {
            each["metadata"]["name"]: each["metadata"].get("generation")
            or each["metadata"]["resourceVersion"]
            for each in found
            if each["metadata"].get("labels", {}).get("app.kubernetes.io/created-by") == "noctaya-deploy"
        }

    weights.ensure_weights(weights.models_directory())
    gguf = (weights.models_directory() / weights.folder_of(weights.MODEL) / "model.gguf").read_bytes()
    hub = Hub(scene)
    files = {
        "SmolLM2-135M-Q8_0.gguf": {"base64": base64.b64encode(gguf).decode()},
        "SmolLM2-135M-F32.gguf": {"hollow": 4 << 40, "base64": base64.b64encode(gguf[: 4 << 20]).decode()},
    }
    hub.repository(HUB_NAME, files, gated=True, tokens=[TOKEN])

    refused = deploy(MODEL.replace("Q8_0", "F32"))
    assert refused.returncode == 1
    assert "weights take 4096.0 GiB" in refused.stderr
    assert MODEL in refused.stderr.partition("what would work")[2]

    (manifests := tmp_path / "manifests.yaml").write_text(deploy(MODEL, "--dry-run").stdout)
    subprocess.run([sys.executable, "-m", "noctaya_cli", "validate", str(manifests)], check=True)
    scene.kubectl("apply", "--dry-run=server", f"--filename={manifests}")

    unprivileged = deploy(MODEL)
    assert "may not create inferenceruntimes" in unprivileged.stderr
    assert written() == {}

    done = deploy(MODEL, f"--timeout={2 * READY_SECONDS:.0f}s", kubeconfig=lab.cluster.kubeconfig)
    assert done.returncode == 0
    assert ask(lab, done.stdout, tmp_path, HUB_NAME)[1]

    before = written()
    assert before.keys() == {NAME, f"{NAME}-hub-token"}
    again = deploy(MODEL)
    assert (again.returncode, "nothing was changed" in again.stdout) == (0, True)
    assert written() == before

    # The file takes the deployed model over, which saves a download.
    (tmp_path / "keys.txt").write_text(KEY)
    text = f"keys: keys.txt\naliases: {{gpt-*: chat}}\nmodels:\n  chat: {{source: {MODEL}, preload: true}}\n"
    (file := tmp_path / "models.yaml").write_text(
        f"{text}  {NAME}:\n    source: {MODEL}\n    context: 1024\n"
    )
    done = deploy(str(file), f"--timeout={2 * READY_SECONDS + WAKE_SECONDS:.0f}s")
    assert done.returncode == 0
    assert "1024" in scene.api.get(scene.path(NAME))["spec"]["runtime"]["argsOverride"]
    assert "stays warm for 1h" in done.stdout
    assert names.ANNOTATION_KEEP not in scene.api.get(scene.path("chat"))["metadata"]["annotations"]
    assert ask(lab, done.stdout, tmp_path, "chat") == (401, "")
    assert scene.replicas("chat") == 1
    assert all(ask(lab, done.stdout, tmp_path, model, KEY)[1] for model in (HUB_NAME, "gpt-4o"))

    before = written()
    file.write_text(text)
    assert f"{NAME} is no longer in the file" in deploy(str(file)).stdout
    assert written() == before
    assert deploy(str(file), "--prune").returncode == 0
    scene.until(lambda: NAME not in written() or None, within=READY_SECONDS, what="the pruned service to go")
    assert written()["chat"] == before["chat"]

    remove_engines(scene, NAME)
    assert deploy(MODEL, f"--timeout={2 * READY_SECONDS:.0f}s").returncode == 0
    shorten_drain(scene, NAME)
    argv = [sys.executable, "-m", "noctaya_cli", "check", NAME, "--yes", "-o", "markdown"]
    variables = {**os.environ, "KUBECONFIG": str(lab.cluster.kubeconfig), "NOCTAYA_API_KEY": KEY}
    report = subprocess.check_output([*argv, "-n", scene.namespace], env=variables, text=True)
    steps = ("start", "burst", "room", "sleep", "memory free", "second start")
    assert all(f"✔ {step}" in report for step in steps), report
    assert not any(private in report for private in (KEY, TOKEN, *lab.cluster.nodes)), report


@pytest.mark.usefixtures("deployer")  # it removes the runtimes
def test_a_file_serves_all_three_tasks_whose_models_take_turns_for_ram_and_name_a_refused_flag(
    lab: Lab, scene: Scene, tmp_path: Path
) -> None:
    hub, sources = Hub(scene), {"chat": weights.MODEL, "vectors": EMBEDDER, "ranks": RERANKER}
    for name, source in sources.items():
        content = base64.b64encode((ensure_model(source) / GGUF).read_bytes()).decode()
        hub.repository(f"org/{name}", {GGUF: {"base64": content}})
    models = {name: f"hf://org/{name}/{GGUF}" for name in sources}
    (file := tmp_path / "models.yaml").write_text(yaml.safe_dump({"models": models}))
    options = f"--image={IMAGE}", f"--namespace={scene.namespace}", f"--timeout={2 * READY_SECONDS:.0f}s"
    variables = {**os.environ, "KUBECONFIG": str(lab.cluster.kubeconfig), "HF_ENDPOINT": hub.address}
    subprocess.run([sys.executable, "-m", "noctaya_cli", "deploy", file, *options], env=variables, check=True)

    # No node holds two of them, so on two nodes a model that is kept warm has to yield.
    nodes = [scene.api.get(f"/api/v1/nodes/{node}") for node in lab.cluster.nodes]
    kib = min(int(node["status"]["allocatable"]["memory"].removesuffix("Ki")) for node in nodes)
    for name in sources:
        # The image has no shell, so an engine that stops waits for the whole of its drain timeout.
        scene.change(name, resources={"memory": f"{kib * 6 // 10}Ki"}, scaling={"drainTimeout": "5s"})
        scene.await_status(lambda status: status["phase"] == "ScaledToZero", name)
    scene.await_members(sources)
    client = scene.await_reach("models")

    assert client.stream(model="chat", tokens=8).result(WAKE_SECONDS).whole
    embed = partial(client.post, "/v1/embeddings", model="vectors", input=["A cat", "A dog"])
    vectors = embed()
    assert vectors.status == 200, vectors
    assert [len(each["embedding"]) for each in vectors.json()["data"]] == [384, 384]
    documents = ["Bananas are yellow.", "Paris is the capital of France."]
    query = "What is France's capital?"
    rerank = partial(client.post, "/v1/rerank", model="ranks", query=query, documents=documents)
    ranks = rerank()
    assert ranks.status == 200, ranks
    assert ranks.json()["results"][0]["index"] == 1
    assert sum(map(scene.replicas, sources)) <= len(nodes)

    asleep = min(sources, key=scene.replicas)
    scene.change(asleep, updatePolicy="Replace")  # or the former revision would answer
    scene.change(asleep, runtime={"argsOverride": ["--a-private-flag"]}, resources={"memory": "512Mi"})
    scene.await_status(lambda _: True, asleep)
    # A request for another task would get 400 without a start.
    refused = {"chat": partial(client.ask, model="chat"), "vectors": embed, "ranks": rerank}[asleep]()
    assert (refused.status, refused.code) == (503, "activation_failed"), refused
    assert b"the engine refuses an argument" in refused.body
    assert b"a-private-flag" not in refused.body
    print(f"refused after {refused.seconds:.0f} s")


@pytest.mark.usefixtures("deployer")  # it removes the runtimes
def test_new_weights_are_an_update_and_bad_ones_are_rolled_back(
    lab: Lab, scene: Scene, tmp_path: Path
) -> None:
    def deploy(name: str, *words: str) -> subprocess.CompletedProcess[str]:
        argv = [sys.executable, "-m", "noctaya_cli", "deploy", f"hf://org/{name}", "--name=chat", *words]
        argv += ["--preload", f"--image={IMAGE}", "-n", scene.namespace, f"--timeout={READY_SECONDS:.0f}s"]
        variables = {**os.environ, "KUBECONFIG": str(lab.cluster.kubeconfig), "HF_ENDPOINT": hub.address}
        done = subprocess.run(argv, env=variables, capture_output=True, text=True, check=False)
        print(done.stdout, done.stderr)
        return done

    hub = Hub(scene)
    write_shallow_model(tmp_path / GGUF)
    whole = (tmp_path / GGUF).read_bytes()
    broken = whole.replace(b"output_norm", b"output_worm")  # deploy itself would notice a cut file
    for name, content in {"first": whole, "second": whole, "broken": broken}.items():
        hub.repository(f"org/{name}", {f"{name}.gguf": {"base64": base64.b64encode(content).decode()}})
    # Like a service of an earlier release, this one has no record of a good revision.
    assert deploy("first", "--update-policy=Replace").returncode == 0
    scene.change("chat", endpoint={"stallTimeout": "1h"})

    failed = deploy("broken")
    assert failed.returncode == 1
    assert "was rolled back" in failed.stderr
    assert "output_norm" in failed.stderr
    assert scene.await_reach("chat").ask(model="chat").status == 200

    assert deploy("second").returncode == 0
    service = scene.api.get(scene.path("chat"))
    assert service["status"]["update"]["lastGood"]["source"] == "hf://org/second"
    assert service["spec"]["endpoint"]["stallTimeout"] == "1h"
