"""Models of real llama.cpp that share one accelerator, and the edits that break them."""

import base64
import re
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from noctaya_api import names
from noctaya_kit import Object, load_objects
from noctaya_kit.health import Health, argo_health, kstatus
from noctaya_small_models.random_models import write_shallow_model

from noctaya_scenarios.chat import Client
from noctaya_scenarios.delivery import CACHE, DELIVERY_SECONDS
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.manifests import MISSING_IMAGE, merged, service_spec
from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scarcity import offered
from noctaya_scenarios.scene import READY_SECONDS, Scene

GATEWAY: Final = "models"
SCALING: Final = {"activationTimeout": "5m", "drainTimeout": "30s", "minRunTime": "0s"}
LIST_WEIGHTS: Final = """
import os, sys
for folder in sys.argv[1:]:
    for _, _, files in os.walk(folder):  # unlike rglob, it survives a folder that is being deleted
        print(*(file.removesuffix(".gguf") for file in files if file.endswith(".gguf")))
"""


class Models:
    """Each model has a runtime of its own, and begins with the weights `first`.

    The hub also has the weights `second`, which work, and `cut`, which lack half of their tensors.
    """

    def __init__(self, scene: Scene, accelerator: str, spec: Object, *, has_one_url: bool) -> None:
        self.scene = scene
        self._accelerator = accelerator
        self._spec = spec
        self._has_one_url = has_one_url
        self._hub = Hub(scene)
        whole = tiny_weights()
        for name, content in {"first": whole, "second": whole, "cut": whole[: len(whole) // 2]}.items():
            file = {"base64": base64.b64encode(content).decode()}
            self._hub.repository(f"org/{name}", {f"{name}.gguf": file})

    def apply(self, name: str, *, weights: str = "first", image: str = "", **changes: Any) -> None:
        """Apply whole manifests, as GitOps does. So each call undoes the changes of the call before it."""
        (example,) = load_objects(REPOSITORY / "examples/quickstart/runtime.yaml")
        engine = merged(example["spec"], {"vendor": "nvidia"})
        engine["accelerator"] = {"resourceName": self._accelerator}
        if image:
            engine["container"]["image"] = image
        runtime = self.scene.runtime(name, spec=engine)
        source = {"uri": f"hf://org/{weights}", "endpoint": self._hub.endpoint}
        spec = service_spec(runtime, model={"source": source}, cache=CACHE, scaling=SCALING)
        if weights != "first":
            spec = merged(spec, {"cache": {"replace": True}})
        spec = merged(merged(spec, self._spec), changes)
        self.scene.apply(names.API_VERSION, "LLMService", name, spec=spec)

    def client(self, name: str) -> Client:
        return self.scene.await_reach(GATEWAY if self._has_one_url else name)

    def assert_answers(self, name: str) -> None:
        """Send one request, and no second one if it fails."""
        answer = self.client(name).ask(model=name)
        assert answer.status == 200, (answer, self.scene.status(name))

    def await_state(self, name: str, *states: str) -> Object:
        """Wait for one of these states, and return `status.update`."""
        status = self.scene.await_status(lambda found: found.get("update", {}).get("state") in states, name)
        return dict(status["update"])

    def assert_rolled_back(self, name: str, edit: "BadEdit") -> None:
        """Assert that the status names the edit's cause, and that GitOps sees a failure."""
        update = self.await_state(name, "RolledBack")
        said = f"{update['reason']}: {update['message']} {update.get('failure', {}).get('message')}"
        assert re.search(edit.cause, said), update
        assert update["message"].endswith(". The previous revision answers instead."), update
        assert update["lastGood"]["revision"] != update["revision"]
        self.scene.await_condition("Degraded", "True", "UpdateFailed", name)
        service = self.scene.api.get(self.scene.path(name))
        assert kstatus(service) == Health.FAILED
        assert argo_health(service) == "Degraded"

    def loaded(self, name: str) -> str:
        """The weights of the only replica, by the engine's own log."""
        log = self.scene.kubectl("logs", self.scene.replica(name))
        return str(re.findall(r"loading (\w+)\.gguf", log)[0])

    def cached(self, name: str) -> set[str]:
        """The weights on the volumes of the only replica."""
        return cached_weights(self.scene, self.scene.replica(name))


@dataclass(frozen=True)
class BadEdit:
    changes: Object
    """The arguments of `Models.apply`."""
    cause: str
    """A pattern for what the status must say."""


BAD_FLAG: Final = BadEdit({"runtime": {"argsOverride": ["--no-such-flag"]}}, "unrecognized.*--no-such-flag")
NO_IMAGE: Final = BadEdit({"image": MISSING_IMAGE}, "ImagePullFailed.*no-such-image")
NO_SOURCE: Final = BadEdit({"weights": "mistyped"}, "org/mistyped")
BAD_WEIGHTS: Final = BadEdit({"weights": "cut"}, "not within the file bounds")


@contextmanager
def served_models(
    scene: Scene, members: Sequence[str], *, has_one_url: bool, **spec: Any
) -> Iterator[Models]:
    """Create models with these fields of the spec, and let each of them answer once."""
    accelerator = f"noctaya.io/{scene.namespace}"
    with offered(scene, accelerator, 1):
        if has_one_url:
            create_llmgateway(scene)
        models = Models(scene, accelerator, spec, has_one_url=has_one_url)
        for name in members:
            models.apply(name)
        for name in members:
            scene.await_condition("Ready", "True", "ScaledToZero", name, within=DELIVERY_SECONDS)
        if has_one_url:
            scene.await_members(members)
        for name in members:
            scene.await_cold(models.client(name))
        for name in members:
            models.assert_answers(name)
            scene.await_status(_has_started, name)  # before the next model takes the accelerator
        yield models


def create_llmgateway(scene: Scene) -> None:
    spec = {"drainTimeout": "30s", "replicas": scene.gateways}
    scene.apply(names.API_VERSION, names.LLMGATEWAY_KIND, GATEWAY, spec=spec)


def await_untried(scene: Scene, name: str) -> None:
    """Wait until a request would start the new revision.

    After a download, the status changes one pass before the Deployment. A request between the two
    starts the last good revision, and the change stays untried.
    """
    status = scene.await_status(lambda found: found["update"]["state"] == "Untried", name)
    revision = status["update"]["revision"]

    def has_revision() -> bool:
        template = scene.await_object("apps/v1/deployments", name)["spec"]["template"]
        return bool(template["metadata"]["annotations"][names.ANNOTATION_REVISION] == revision)

    scene.until(has_revision, within=READY_SECONDS, what=f"the new Pod template of {name}")


def cached_weights(scene: Scene, replica: str) -> set[str]:
    (engine,) = scene.await_object("v1/pods", replica)["spec"]["containers"]
    folders = [mount["mountPath"] for mount in engine["volumeMounts"]]
    return set(scene.python(replica, LIST_WEIGHTS, *folders).split())


def _has_started(status: Object) -> bool:
    return bool(status["lastActivation"]["outcome"] == "Succeeded")


def tiny_weights() -> bytes:
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "model.gguf")
        write_shallow_model(file)
        return file.read_bytes()
