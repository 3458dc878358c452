"""A model that has served, and the damage that its cache can take while it sleeps."""

import base64
import json
from typing import Any, Final

import noctaya_parts
from noctaya_kit import Object, load_objects

from noctaya_scenarios.chat import Answer
from noctaya_scenarios.delivery import CACHE, DELIVERY_SECONDS, HASH_FILES
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.manifests import STUB_IMAGE, merged, service_spec
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scarcity import ANSWER_SECONDS
from noctaya_scenarios.scene import READY_SECONDS, Scene, holds
from noctaya_scenarios.updates import create_llmgateway, tiny_weights

CLAIM: Final = "chat-cache"
SCALING: Final = {"activationTimeout": "5m", "drainTimeout": "1s"}
_VISITOR: Final = "disk"
_EMPTY: Final = """
import pathlib, shutil
for path in pathlib.Path("/disk").iterdir():
    shutil.rmtree(path) if path.is_dir() else path.unlink()
"""
_CUT: Final = """
import os, pathlib, sys
(file,) = pathlib.Path("/disk").glob(sys.argv[1])
os.truncate(file, file.stat().st_size // 2)
"""


class Disk:
    """The cache of `chat`, reached through a Pod that mounts its claim."""

    def __init__(self, scene: Scene) -> None:
        self._scene = scene

    def empty(self) -> None:
        self._run(_EMPTY)

    def cut(self, pattern: str = "*/hf-*/model.gguf") -> None:
        """Cut off the second half of the one file that matches."""
        self._run(_CUT, pattern)

    def touch(self, name: str) -> None:
        self._run("import sys; open(sys.argv[1], 'w').close()", f"/disk/{name}")

    def remove(self, name: str) -> None:
        self._run("import os, sys; os.remove(sys.argv[1])", f"/disk/{name}")

    def weights(self) -> set[str]:
        """The digests of the GGUF files, wherever they are."""
        digests = json.loads(self._run(HASH_FILES, "/disk"))
        return {digest for path, digest in digests.items() if ".gguf" in path}

    def lose(self) -> None:
        """Delete the claim, and the Pods that hold it back. The Job stays."""
        scene = self._scene
        path = f"/api/v1/namespaces/{scene.namespace}/persistentvolumeclaims/{CLAIM}"
        uid = scene.api.get(path)["metadata"]["uid"]
        for pod in scene.api.items(f"/api/v1/namespaces/{scene.namespace}/pods"):
            if CLAIM in json.dumps(pod["spec"].get("volumes")):
                scene.delete_pod(pod["metadata"]["name"], grace=0)
        scene.api.delete(path)

        def is_gone() -> bool:
            claim = scene.api.find(path)
            return claim is None or claim["metadata"]["uid"] != uid

        scene.until(is_gone, within=READY_SECONDS, what="the claim is gone")

    def _run(self, script: str, *arguments: str) -> str:
        if self._scene.get("v1/pods", _VISITOR) is None:
            container = {
                "name": "disk",
                "image": STUB_IMAGE,
                "command": ["sleep", "3600"],
                "securityContext": {"runAsUser": 0},
                "volumeMounts": [{"name": "disk", "mountPath": "/disk"}],
            }
            volume = {"name": "disk", "persistentVolumeClaim": {"claimName": CLAIM}}
            self._scene.run_pod(_VISITOR, {"containers": [container], "volumes": [volume]})
        return self._scene.python(_VISITOR, script, *arguments)


class ServedModel:
    """The service `chat`, which has answered once. Its hub has got a commit since that doesn't load."""

    def __init__(self, scene: Scene, runtime: str, **changes: Any) -> None:
        scene.gateways = 1
        self.scene = scene
        self.disk = Disk(scene)
        self.hub = Hub(scene)
        weights = tiny_weights()
        self.commit = self._push(weights)

        create_llmgateway(scene)
        source = {"uri": "hf://org/model", "endpoint": self.hub.endpoint}
        spec = service_spec(runtime, model={"source": source}, cache=CACHE, scaling=SCALING)
        scene.create(updatePolicy="Rollback", **merged(spec, changes))
        scene.await_condition("Ready", "True", "ScaledToZero", within=DELIVERY_SECONDS)
        scene.await_members(["chat"])
        self.client = scene.await_reach()
        scene.await_cold(self.client)
        self._ask()
        scene.await_status(lambda status: status["update"]["state"] == "Verified")

        self._push(weights[: len(weights) // 2])
        self._last_repair = ""

    def assert_answers(self) -> Answer:
        """Send one request, and assert that the commit that has served answers it."""
        answer = self._ask()
        self.scene.await_status(lambda status: not holds(status, "Degraded"))
        assert self.scene.status()["model"]["revision"] == self.commit
        return answer

    def assert_repaired(self, step: str) -> str:
        """Assert that a new repair has ended with this step, and has an Event. Returns their message."""
        scene = self.scene

        def is_repaired(status: Object) -> bool:
            repair = status["repair"]
            return bool(repair["state"] == "Repaired" and repair["since"] != self._last_repair)

        def events() -> list[str]:
            return [event["note"] for event in scene.events() if event["reason"] == "Repaired"]

        repair = scene.await_status(is_repaired)["repair"]
        self._last_repair = repair["since"]
        assert repair["steps"][-1] == step, repair
        scene.until(lambda: repair["message"] in events(), within=READY_SECONDS, what="the repair's Event")
        return str(repair["message"])

    def _ask(self) -> Answer:
        answer = self.client.ask(model="chat", tokens=8, temperature=0, within=ANSWER_SECONDS)
        assert answer.status == 200, (answer, self.scene.status())
        return answer

    def _push(self, weights: bytes) -> str:
        file = {"base64": base64.b64encode(weights).decode()}
        return self.hub.repository("org/model", {"model.gguf": file}, commit=True)


def llama_cpp(scene: Scene, *, is_upstream: bool = False, **changes: Any) -> str:
    """Apply the quickstart's runtime with an accelerator. `is_upstream` mounts llama.cpp's own program."""
    (example,) = load_objects(REPOSITORY / "examples/quickstart/runtime.yaml")
    spec = example["spec"] | {"vendor": "nvidia"} | changes
    return scene.runtime(spec=merged(spec, _mounted_llama_server()) if is_upstream else spec)


def _mounted_llama_server() -> Object:
    program = noctaya_parts.ensure("llama-server")["llama-server"].resolve()
    mount = {"name": "program", "mountPath": "/llama", "readOnly": True}
    pod = {
        "volumes": [{"name": "program", "hostPath": {"path": str(program.parents[1])}}],
        "containers": [{"name": "serving", "volumeMounts": [mount]}],
    }
    arguments = ["--model", "{{ .Model.Path }}/model.gguf", "--alias", "{{ .Service.Name }}"]
    arguments += ["--host", "0.0.0.0", "--port", "8000", "--threads", "1"]
    return {
        "container": {"command": ["/llama/bin/llama-server"], "args": arguments},
        "podTemplate": {"spec": pod},
        "podSecurity": None,
        "lifecycle": {"engineDrains": None},
    }
