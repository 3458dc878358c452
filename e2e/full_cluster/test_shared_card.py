"""`noctaya deploy` puts three models of llama-server on a card in slices, whose node declares its memory."""

import base64
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml
from gguf import GGUFReader
from noctaya_api import names
from noctaya_api.quantity import parse_quantity
from noctaya_core.cluster.cards import GPU_MEMORY
from noctaya_kit import Object
from noctaya_kit.repetition import repeating
from noctaya_scenarios import faults
from noctaya_scenarios.chat import Client
from noctaya_scenarios.delivery import DELIVERY_SECONDS
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import Lab
from noctaya_scenarios.newcomer import LLAMACPP_CUDA_IMAGE
from noctaya_scenarios.scarcity import ANSWER_SECONDS, gives
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, Scene
from noctaya_scenarios.shared_card import GPU, SharedCard, load_llama_server, shared_card
from noctaya_scenarios.traffic import Traffic
from noctaya_scenarios.turns import Turns
from noctaya_scenarios.updates import GATEWAY
from noctaya_small_models import weights
from noctaya_small_models.catalogue import GGUF, ensure_model
from noctaya_small_models.random_models import keep_to_ascii, write_shallow_model

pytestmark = [pytest.mark.alone, pytest.mark.long, pytest.mark.release]

LARGE = ("chat", "coder")
SMALL = "small"
RUNTIMES = f"/apis/{names.API_VERSION}/inferenceruntimes"


class ModelsFile:
    """Two models of SmolLM2, and one with one layer and a short context. The file has only sources."""

    def __init__(self, lab: Lab, scene: Scene, folder: Path) -> None:
        self._lab = lab
        self._scene = scene
        self._path = folder / "models.yaml"
        self._hub = Hub(scene)
        write_shallow_model(small := folder / GGUF)
        keep_to_ascii(small)
        GGUFReader(small, "r+").fields["llama.context_length"].parts[-1][0] = 1024
        for name, file in {"large": ensure_model(weights.MODEL) / GGUF, "small": small}.items():
            self._hub.repository(
                f"org/{name}", {GGUF: {"base64": base64.b64encode(file.read_bytes()).decode()}}
            )
        self.models: Object = {name: {"source": f"hf://org/large/{GGUF}"} for name in LARGE}
        self.models[SMALL] = {"source": f"hf://org/small/{GGUF}"}

    def deploy(self, *options: str) -> subprocess.CompletedProcess[str]:
        self._path.write_text(yaml.safe_dump({"models": self.models}))
        command = [sys.executable, "-m", "noctaya_cli", "deploy", str(self._path), *options]
        command += [f"--namespace={self._scene.namespace}", f"--timeout={DELIVERY_SECONDS:.0f}s"]
        variables = {"KUBECONFIG": str(self._lab.cluster.kubeconfig), "HF_ENDPOINT": self._hub.address}
        done = subprocess.run(
            command, env=os.environ | variables, capture_output=True, text=True, check=False
        )
        print(done.stderr, "" if "--dry-run" in options else done.stdout)
        return done

    def planned_fractions(self) -> dict[str, int]:
        objects = yaml.safe_load_all(self.deploy("--dry-run").stdout)
        return {
            each["metadata"]["name"]: int(parse_quantity(each["spec"]["resources"]["fraction"]["memory"]))
            for each in objects
            if each["kind"] == "LLMService"
        }


@pytest.fixture
def file(lab: Lab, scene: Scene, tmp_path: Path) -> Iterator[ModelsFile]:
    if lab.cluster.name != "host":
        pytest.skip("only the nodes of the provider host can run a program of this machine")
    load_llama_server(lab, tmp_path)
    yield ModelsFile(lab, scene, tmp_path)
    for runtime in lab.api.items(RUNTIMES, labelSelector="app.kubernetes.io/created-by=noctaya-deploy"):
        if runtime["spec"]["container"]["image"] == LLAMACPP_CUDA_IMAGE:
            lab.api.delete(f"{RUNTIMES}/{runtime['metadata']['name']}")


def test_two_large_models_take_turns_on_a_shared_card_beside_a_small_one(
    lab: Lab, scene: Scene, turns: Turns, file: ModelsFile
) -> None:
    with turns.alone(), shared_card(scene) as card:
        declared = declare_room_for_one_large_model(card, file)
        transcoder = card.take_slice("transcoder")
        assert file.deploy().returncode == 0
        scene.await_members(file.models)
        client = scene.await_reach(GATEWAY)
        assert_answers(client, SMALL)
        small = scene.replica(SMALL)

        traffic = Traffic(client, clients=1, pause=2, model=SMALL)
        with never_together(scene, declared), traffic:
            assert_answers(client, "chat", "coder", "chat")
            assert "unchanged: chat, coder, small" in file.deploy().stdout
            a_bad_edit_is_rolled_back(scene, file, client)
            the_sum_holds_without_the_operator(lab, scene, client)
            traffic.stop_and_check(at_least=10)
        print(f"the small model: {dict(traffic.outcomes)}, the slowest in {traffic.slowest:.1f} s")

        assert scene.replica(SMALL) == small
        assert scene.await_object("v1/pods", "transcoder")["metadata"]["uid"] == transcoder["metadata"]["uid"]
        explain_names_a_resource_of_0(lab, card, client)


def declare_room_for_one_large_model(card: SharedCard, file: ModelsFile) -> int:
    card.declare("20Gi")
    fractions = file.planned_fractions()
    declared = fractions["chat"] + fractions[SMALL]
    assert declared < fractions["chat"] + fractions["coder"], fractions
    card.declare(f"{declared >> 20}Mi")
    return declared


def assert_answers(client: Client, *models: str) -> None:
    for model in models:
        answer = client.ask(model=model, tokens=4, within=ANSWER_SECONDS)
        assert answer.status == 200, answer


@contextmanager
def never_together(scene: Scene, declared: int) -> Iterator[None]:
    """Assert that at most one large engine has the node, also while it stops, and that the sum holds."""

    def look() -> None:
        pods = scene.api.items(
            f"/api/v1/namespaces/{scene.namespace}/pods", labelSelector=names.LABEL_RUNTIME
        )
        placed = [pod for pod in pods if pod["spec"].get("nodeName")]
        holders = [pod for pod in placed if pod["status"]["phase"] not in {"Succeeded", "Failed"}]
        models = [pod["metadata"]["labels"][names.LABEL_LLMSERVICE] for pod in holders]
        limits = [pod["spec"]["containers"][0]["resources"]["limits"] for pod in holders]
        assert sum(model in LARGE for model in models) <= 1, models
        assert sum(parse_quantity(each[GPU_MEMORY]) for each in limits) <= declared, limits
        assert all(each[GPU] == "1" for each in limits), limits

    with repeating(look, pause=0.25):
        yield


def a_bad_edit_is_rolled_back(scene: Scene, file: ModelsFile, client: Client) -> None:
    scene.await_status(lambda status: status["update"]["state"] == "Verified")
    file.models["chat"]["args"] = ["--no-such-flag"]
    with Traffic(client, clients=1, pause=2, model="chat", within=ANSWER_SECONDS) as traffic:
        failed = file.deploy()
        assert failed.returncode == 1
        assert "was rolled back" in failed.stderr
        assert_answers(client, "chat")
        traffic.stop_and_check(at_least=2, within=ANSWER_SECONDS)
    print(f"the edited model: {dict(traffic.outcomes)}, the slowest in {traffic.slowest:.1f} s")
    assert "created InferenceRuntime" not in failed.stdout, "an edit keeps the model on its runtime"
    assert "--no-such-flag" in scene.status("chat")["update"]["failure"]["message"]


def the_sum_holds_without_the_operator(lab: Lab, scene: Scene, client: Client) -> None:
    def is_refused() -> bool:
        conditions = (each for pod in scene.pods("backend", "coder") for each in pod["status"]["conditions"])
        return any(f"Insufficient {GPU_MEMORY}" in each.get("message", "") for each in conditions)

    scene.until(lambda: not gives(scene, "coder"), within=READY_SECONDS, what="the end of the last turn")
    with faults.stopped(scene.reach, *lab.operators()):
        waiting = client.stream(model="coder", tokens=4)
        scene.until(is_refused, within=WAKE_SECONDS, what="the scheduler refuses the second large model")
        assert_answers(client, "chat")
    assert waiting.result(ANSWER_SECONDS).whole, waiting
    lab.await_operators()


def explain_names_a_resource_of_0(lab: Lab, card: SharedCard, client: Client) -> None:
    scene = card.scene
    card.declare("0")
    waiting = client.stream(model="chat", tokens=4)
    scene.await_status(lambda status: status["podWait"]["cause"] == "GpuMemoryUndeclared")
    _, report = lab.noctaya("explain", "chat", f"--namespace={scene.namespace}")
    assert f"kubectl patch node {card.node}" in str(report), report
    card.declare("20Gi")
    assert waiting.result(ANSWER_SECONDS).whole, waiting
