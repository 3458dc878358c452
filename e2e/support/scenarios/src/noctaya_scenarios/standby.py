"""Models with standby on one fake accelerator, which records what their engines do."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from noctaya_api import names
from noctaya_api.gateway_services import parse_service_list
from noctaya_cluster import ClusterError
from noctaya_kit import Object

from noctaya_scenarios import manifests
from noctaya_scenarios.chat import Client, Stream
from noctaya_scenarios.scarcity import offered
from noctaya_scenarios.scene import WAKE_SECONDS, Scene

ON_DEVICE: Final = """
import json, pathlib, sys
from noctaya_model_stub.device import Device
device = Device(pathlib.Path("/device"))
print(json.dumps(eval(sys.argv[1]), default=vars))
"""
CONTROL: Final = """
import sys, urllib.request
urllib.request.urlopen("http://127.0.0.1:8000/control", sys.argv[1].encode())
"""
SCALING: Final = {"standby": "1h", "scaleDownStabilization": "30m", "activationTimeout": "5m"}
"""Within a scenario, such a model sleeps only for another one."""
LABELS: Final = {"gateway": "models"}
GATEWAY_PODS: Final = ""
"""The name under which a scene finds an LLMGateway's gateways and scaler: their labels name no service."""


@dataclass(frozen=True)
class SharedDevice:
    """An accelerator that its node offers several times, and the runtime whose engines use it."""

    scene: Scene
    node: str
    runtime: str

    def spec(self, scaling: Object | None = None, **changes: Any) -> Object:
        """The spec of a service with standby on this device."""
        own = manifests.merged(SCALING, scaling or {})
        return manifests.service_spec(self.runtime, scaling=own, resources={"memory": "256Mi"}, **changes)

    def behind_one_url(self, scaling: Mapping[str, Object], *, replicas: int = 1, **gateway: Any) -> Client:
        """Create services, each with its `scaling`, behind the LLMGateway `models`. They start at zero."""
        spec = {"serviceSelector": {"matchLabels": LABELS}, "drainTimeout": "5s", **gateway}
        spec["replicas"] = replicas
        self.scene.apply(names.API_VERSION, names.LLMGATEWAY_KIND, "models", spec=spec)
        for name, own in scaling.items():
            service = self.scene.service(name, **self.spec(own))
            self.scene.api.create(manifests.merged(service, {"metadata": {"labels": LABELS}}))
        for name in scaling:
            self.scene.await_condition("Ready", "True", "ScaledToZero", name)
        self.scene.until(
            lambda: len(self.scene.ready_pods("gateway", GATEWAY_PODS)) == replicas,
            within=120,
            what="gateways",
        )
        return self.scene.await_reach("models")

    def evaluate(self, expression: str) -> Any:
        """The value of an expression in which `device` is the stub's `Device`."""
        return json.loads(self.scene.python("visitor", ON_DEVICE, expression))

    def awake(self) -> list[str]:
        return list(self.evaluate("device.awake()"))

    def count(self, kind: str) -> int:
        """How often the engines did this: `start`, `sleep` or `wake`."""
        return len(self.evaluate(f"device.events({kind!r})"))

    @contextmanager
    def held(self, model: str, step: str) -> Iterator[None]:
        """The model's engine can't finish its `start`, `sleep`, `wake` or `stream` during the block."""
        self.evaluate(f"device.hold({model!r}, {step!r})")
        yield
        self.evaluate(f"device.release({model!r}, {step!r})")

    def control(self, model: str, **behaviour: Any) -> None:
        """Change a stub's behaviour from inside its Pod, since its NetworkPolicy admits only gateways."""
        self.scene.python(self.scene.replica(model), CONTROL, json.dumps(behaviour))

    def await_state(self, client: Client, model: str, state: str) -> None:
        """Wait until a gateway lists this state of the model's supervisor."""

        def listed() -> bool:
            services = parse_service_list(client.get(names.PATH_SERVICES).body).services
            (found,) = (service.standby for service in services if service.name == model)
            assert found and found.state == state, found
            return True

        self.scene.until(listed, within=WAKE_SECONDS, what=f"{model} {state}")

    def kubelet_answers(self) -> bool:
        try:
            self.awake()
        except ClusterError:
            return False
        return True


@contextmanager
def shared_device(scene: Scene, *, shares: int, **environment: str) -> Iterator[SharedDevice]:
    """Fails after the block if two engines were awake at once, or a sleep met a request.

    Its Pod `visitor` is also a neighbour of the engines, in their namespace and on their node.
    """
    resource = f"noctaya.io/{scene.namespace}.shared"
    with offered(scene, resource, shares) as node:
        values = {"namespace": scene.namespace, "node": node, "image": manifests.STUB_IMAGE}
        claim, pod, runtime = manifests.render(
            "device", resource=resource, container=names.CONTAINER_SERVING, **values
        )
        scene.api.apply(claim)
        scene.run_pod("visitor", pod)
        device = SharedDevice(scene, node, scene.runtime("standby", vllm=True, spec=runtime, **environment))
        device.evaluate("device.write_nvidia_smi(device.folder)")
        yield device
        violations = device.evaluate("device.violations()")
        assert not violations, violations


def swap(client: Client, *models: str) -> list[Stream]:
    """Ask the models one after another. Asserts that each answer is whole."""
    streams = []
    for model in models:
        stream = client.stream(model=model, tokens=3).result(WAKE_SECONDS)
        assert stream.whole, (model, stream)
        streams.append(stream)
    return streams
