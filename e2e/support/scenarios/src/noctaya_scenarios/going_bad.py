"""Runtimes whose engines go bad on demand, and a client that gives up as people do."""

import re
import shlex
import subprocess
from pathlib import Path
from typing import Final

import noctaya_parts
import yaml
from noctaya_api import names
from noctaya_kit import Object
from noctaya_small_models.random_checkpoint import write_random_checkpoint
from noctaya_small_models.random_models import write_shallow_model

from noctaya_scenarios.chat import Client
from noctaya_scenarios.delivery import prewarmed
from noctaya_scenarios.manifests import ACCELERATOR, STUB_IMAGE, merged
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scene import READY_SECONDS, Scene, holds

CLIENT_TIMEOUT: Final = 30.0
"""Seconds after which a client leaves."""
RECOVERY_SECONDS: Final = 420.0
SUSPEND_CORE: Final = """
import os, pathlib, signal
(core,) = (name for name in pathlib.Path("/proc").glob("[0-9]*/comm") if "EngineCor" in name.read_text())
os.kill(int(core.parent.name), signal.SIGSTOP)
"""


def readme_service(scene: Scene) -> Object:
    """Apply the README's runtime with the stub as vLLM. Returns the spec of the README's service."""
    runtime, service = _readme_specs()
    runtime["container"]["env"] = [{"name": "STUB_FAMILY", "value": "vllm"}]
    name = scene.runtime()
    scene.api.apply(
        {
            "apiVersion": names.API_VERSION,
            "kind": "InferenceRuntime",
            "metadata": {"name": name},
            "spec": runtime,
        }
    )
    return service | {"runtime": {"name": name}, "model": prewarmed(scene, name)["model"]}


def real_llama_server(scene: Scene, folder: Path, variables: dict[str, str]) -> str:
    """Apply a runtime of this machine's llama-server, with tiny weights."""
    weights = folder / "model.gguf"
    write_shallow_model(weights)
    arguments = ["--model", str(weights), "--alias", "chat", "--threads", "1"]
    spec = _mounted("llama-server", folder, arguments, variables)
    return scene.runtime("llama", spec=spec | {"family": "llamacpp"})


def real_vllm(scene: Scene, folder: Path) -> str:
    """Apply a runtime of this machine's vLLM, with random weights."""
    weights = write_random_checkpoint(folder / "model")
    arguments = ["serve", str(weights), "--served-model-name=chat", "--dtype=float32", "--enforce-eager"]
    arguments += ["--max-model-len=256", "--kv-cache-memory-bytes=100000000"]
    _write_lscpu(folder / "lscpu")
    variables = {"TORCHDYNAMO_DISABLE": "1", "HOME": "/tmp", "PATH": f"{folder}:/usr/local/bin:/usr/bin:/bin"}
    spec = _mounted("vllm", folder, arguments, variables)
    return scene.runtime("vllm", spec=spec | {"family": "vllm"})


def await_answer_of(scene: Scene, client: Client, service: str = "chat") -> None:
    """Ask for `chat` until this service answers. Each request is given up after `CLIENT_TIMEOUT`."""

    def is_answered() -> bool:
        try:
            answer = client.ask(model="chat", within=CLIENT_TIMEOUT, temperature=0)
        except TimeoutError:
            return False
        return answer.status == 200 and answer.json()["model"] == service

    scene.until(is_answered, within=RECOVERY_SECONDS, what=f"an answer of {service}")


def assert_replaced(scene: Scene, pod: str, reason: str) -> Object:
    """Assert that the status is green again and tells of the replacement. Returns that record."""

    def is_repaired(status: Object) -> bool:
        return status["repair"]["state"] == "Repaired" and not holds(status, "Degraded")

    replaced: Object = scene.await_status(is_repaired)["repair"]["replaced"]
    assert (replaced["pod"], replaced["reason"]) == (pod, reason), replaced
    scene.await_event("EngineReplaced")
    scene.until(lambda: pod not in scene.running_pods("backend"), within=READY_SECONDS, what="its end")
    return replaced


def _write_lscpu(script: Path) -> None:
    """Give vLLM this machine's answer of a program that the stub's image lacks."""
    cores = subprocess.check_output(["lscpu", "--json", "--extended=CPU,CORE,NODE", "--online"], text=True)
    script.write_text(f"#!/bin/sh\necho {shlex.quote(cores)}\n")
    script.chmod(0o755)


def _readme_specs() -> tuple[Object, Object]:
    blocks = re.findall(r"```yaml\n(.*?)```", (REPOSITORY / "README.md").read_text(), re.DOTALL)
    (manifest,) = (block for block in blocks if "kind: InferenceRuntime" in block)
    runtime, service = yaml.safe_load_all(manifest)
    stand_ins = {"container": {"image": STUB_IMAGE}, "accelerator": {"resourceName": ACCELERATOR}}
    return merged(runtime["spec"], stand_ins), service["spec"]


def _mounted(program: str, folder: Path, arguments: list[str], variables: dict[str, str]) -> Object:
    """Describe a container that has a program of this machine and `folder`, each under its own path."""
    path = noctaya_parts.ensure(program)[program].resolve()
    places = {"program": str(path.parents[1]), "files": str(folder)}
    serving = {
        "name": names.CONTAINER_SERVING,
        "securityContext": {"runAsUser": 0},
        "volumeMounts": [{"name": name, "mountPath": at, "readOnly": True} for name, at in places.items()],
    }
    volumes = [{"name": name, "hostPath": {"path": at}} for name, at in places.items()]
    liveness = {"httpGet": {"path": "/health", "port": "http"}, "timeoutSeconds": 10, "failureThreshold": 6}
    return {
        "container": {
            "command": [str(path)],
            "args": [*arguments, "--host", "0.0.0.0", "--port", "8000"],
            "env": [{"name": name, "value": value} for name, value in variables.items()],
        },
        "health": {"startup": {"failureThreshold": 600}, "liveness": liveness},
        "podTemplate": {"spec": {"volumes": volumes, "containers": [serving]}},
    }
