"""A fleet with real schedulers, and what a user does with it: deploy a file, and send requests."""

import json
import os
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Final

import httpx
import yaml
from noctaya_api import names
from noctaya_apiserver.control_plane import RUNNING_CONTROLLERS
from noctaya_apiserver.follower import Follower
from noctaya_apiserver.installed import SYSTEM, installed_operator
from noctaya_apiserver.noctaya import REPOSITORY
from noctaya_helm.helm import Helm
from noctaya_kit import Object, beside, free_ports, until
from noctaya_model_hub import Hub, running_hub
from noctaya_model_hub.content import Hollow
from noctaya_parts import ensure

from .fleet import IMAGE, MODELS, Fleet
from .machines import STALL, Kubelets, provision
from .programs import program_path

SMALL, LARGE = "hf://org/small", "hf://org/large"
GIGABYTES: Final = {SMALL: 14, LARGE: 60}
"""The small model fits an L4, and the large model only an H100."""
CONFIG: Final = {
    "architectures": ["LlamaForCausalLM"],
    "model_type": "llama",
    "torch_dtype": "bfloat16",
    "hidden_size": 4096,
    "num_hidden_layers": 32,
    "num_attention_heads": 32,
    "num_key_value_heads": 8,
    "max_position_embeddings": 8192,
    "vocab_size": 32000,
}
RBAC: Final = {"ServiceAccount", "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding"}


class DeployedFleet(Fleet, ABC):
    """The operator has the chart's rights. A subclass brings the nodes and their schedulers."""

    node_type = Kubelets
    controllers: tuple[str, ...] = (*RUNNING_CONTROLLERS, "persistentvolume-binder-controller")

    def __init__(self, folder: Path) -> None:
        super().__init__(folder, gateways={})

    def _start(self) -> None:
        # This closes last: a request ends at the latest with its gateway.
        self._clients = self._stack.enter_context(ThreadPoolExecutor(8))
        super()._start()
        self.node.reachable_gateways = True
        self.api.delete(f"/apis/{names.API_VERSION}/inferenceruntimes")  # `deploy` makes its own
        self._start_nodes()
        disks = Follower(self.plane.client(), "/api/v1/persistentvolumeclaims", partial(provision, self.api))
        disks.start()
        self._stack.callback(disks.stop)
        self._hub_url = self._stack.enter_context(beside(running_hub(_hub()))).url
        self.api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": MODELS}})
        chart = Helm(program=ensure("helm")["helm"], home=self._folder).template(
            REPOSITORY / "charts/operator"
        )
        for obj in chart:
            if obj["kind"] in RBAC:
                self.api.apply(obj | {"metadata": {"namespace": SYSTEM} | obj["metadata"]})
        (self._operations_port,) = free_ports(1)
        self.restart_operator()

    @abstractmethod
    def _start_nodes(self) -> None:
        """Start what provides the nodes of this kind of fleet."""

    def clear(self) -> None:
        """Remove the models of a test."""
        # An engine that still answers would drain for minutes, and keep its cache meanwhile.
        self.api.request("DELETE", f"/api/v1/namespaces/{MODELS}/pods", {"gracePeriodSeconds": 0})
        self._empty(MODELS)

    def restart_operator(self, *flags: str) -> None:
        """Kill the operator if it runs, and start it with further flags."""
        if MODELS in self.operators:
            self.operators[MODELS].kill()
        operator = self.operators[MODELS] = installed_operator(
            self.plane,
            self._folder,
            "--leader-elect=false",
            f"--gateway-operations-port={self._operations_port}",
            *(f"--{part}-image={IMAGE}" for part in ("gateway", "aggregate-scaler", "prewarm")),
            *flags,
        )
        self._stack.callback(operator.kill)
        operator.start()

    def deploy(self, models: Mapping[str, Object], *options: str, code: int = 0) -> str:
        """Run `noctaya deploy` with a file of these models, and don't wait for their downloads."""
        file = self._folder / "models.yaml"
        file.write_text(yaml.safe_dump({"models": dict(models)}))
        return self.noctaya("deploy", str(file), f"--image={IMAGE}", "--no-wait", *options, code=code)

    def noctaya(self, *words: str, code: int = 0) -> str:
        """Run the command as the cluster's administrator, check its exit code, and return its output."""
        argv = [program_path("noctaya"), *words, f"--kubeconfig={self.plane.kubeconfig()}"]
        if words[0] != "doctor":  # which checks the whole cluster
            argv += ["-n", MODELS]
        env = {"PATH": os.defpath, "HOME": str(self._folder), "HF_ENDPOINT": self._hub_url}
        env |= {name: value for name, value in os.environ.items() if name.startswith("PYTHON")}
        done = subprocess.run(argv, env=env, capture_output=True, text=True, check=False)
        output = done.stdout + done.stderr
        print(f"$ noctaya {' '.join(words)}\n{output}")
        assert done.returncode == code, output
        return output

    def ask(self, model: str, *, tokens: int = 3) -> Future[str]:
        """Send a chat request to the shared gateway. The result is the whole stream."""
        body = {
            "model": model,
            "messages": [{"role": "user", "content": "Good morning"}],
            "stream": True,
            "max_tokens": tokens,
        }
        url = f"{self.gateway_serving(model)}/v1/chat/completions"
        return self._clients.submit(lambda: httpx.post(url, json=body, trust_env=False, timeout=None).text)

    def gateway_serving(self, model: str) -> str:
        """Wait until the shared gateway lists a model, and return the gateway's URL."""

        def look() -> str | None:
            for pod in self.node.containers(MODELS, {names.LABEL_GATEWAY: ""}):
                url = f"http://{pod.address(names.GATEWAY_PORT)}"
                listed = httpx.get(f"{url}/v1/models", trust_env=False, verify=False, timeout=60).json()
                if model in {each["id"] for each in listed["data"]}:
                    return url
            return None

        return until(look, what=f"a gateway that serves {model}", every=1)

    def stall(self, model: str, *, stalled: bool = True) -> None:
        """Keep a model's download and its new engines from finishing, or let them finish."""
        annotations = {STALL: "" if stalled else None}
        self.api.merge(self.world().path(model), {"metadata": {"annotations": annotations}})


def _hub() -> Hub:
    hub = Hub()
    for uri, gigabytes in GIGABYTES.items():
        weights = Hollow(size=gigabytes * 10**9)
        hub.create(
            uri.removeprefix("hf://"), {"config.json": json.dumps(CONFIG), "model.safetensors": weights}
        )
    return hub
