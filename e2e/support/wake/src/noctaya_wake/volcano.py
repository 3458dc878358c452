"""A fleet under Volcano's scheduler, controllers and webhook, as Volcano's installer configures them."""

import ssl
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import httpx
import trustme
from noctaya_kit import Child, Object, free_ports, load_objects, until
from noctaya_parts import ensure, go_source
from noctaya_parts.versions import VOLCANO, VOLCANO_MODULE

from .deployed import DeployedFleet
from .fleet import have_programs

API: Final = "scheduling.volcano.sh/v1beta1"
QUEUES: Final = f"/apis/{API}/queues"
GPU: Final = "nvidia.com/gpu"
NODE: Final = "/api/v1/nodes/gpus"


class VolcanoFleet(DeployedFleet):
    """Has one node. kube-scheduler places the Pods that name no scheduler, such as the gateway's."""

    def offer(self, *, gpus: int) -> None:
        """Give the node so many GPUs."""
        amounts = {GPU: str(gpus), "cpu": "64", "memory": "512Gi", "ephemeral-storage": "1Ti", "pods": "110"}
        self.api.merge(f"{NODE}/status", {"status": {"capacity": amounts, "allocatable": amounts}})

    def add_queue(self, name: str, *, gpus: int) -> None:
        """Make a queue, and wait until Volcano has opened it."""
        spec = {"capability": {GPU: gpus}}
        self.api.apply({"apiVersion": API, "kind": "Queue", "metadata": {"name": name}, "spec": spec})
        self.await_queue(name, "Open")

    def operate_queue(self, name: str, action: str) -> None:
        """Send Volcano the command OpenQueue or CloseQueue, as `vcctl queue operate` does."""
        uid = self.api.get(f"{QUEUES}/{name}")["metadata"]["uid"]
        command = {
            "apiVersion": "bus.volcano.sh/v1alpha1",
            "kind": "Command",
            "metadata": {"name": f"{name}-{action.lower()}", "namespace": "default"},
            "action": action,
            "target": {"apiVersion": API, "kind": "Queue", "name": name, "uid": uid},
        }
        self.api.create(command)

    def queue_status(self, name: str) -> Object:
        """Read what Volcano says of a queue; empty before it has said anything."""
        queue = self.api.find(f"{QUEUES}/{name}") or {}
        return dict(queue.get("status", {}))

    def await_queue(self, name: str, state: str) -> None:
        until(lambda: self.queue_status(name).get("state") == state, what=f"{name} is {state}", every=0.5)

    def _start(self) -> None:
        have_programs("kube-scheduler", "helm", "vc-scheduler", "vc-controller-manager", "vc-webhook-manager")
        super()._start()

    def _start_nodes(self) -> None:
        for obj in load_objects(Path(__file__).with_suffix(".yaml")):
            self.api.create(obj)
        self.api.merge(NODE, {"spec": {"taints": []}})  # the API server taints a new node as not ready
        self.offer(gpus=8)
        installer = load_objects(go_source(VOLCANO_MODULE, VOLCANO) / "installer/volcano-development.yaml")
        self.api.install(each for each in installer if each["kind"] == "CustomResourceDefinition")
        self._start_webhook([each for each in installer if each["kind"].endswith("WebhookConfiguration")])
        self._run("kube-scheduler", "--leader-elect=false", "--secure-port=0")
        self._run("vc-controller-manager", "--leader-elect=false")
        (settings,) = (
            each for each in installer if each["metadata"]["name"] == "volcano-scheduler-configmap"
        )
        # The scheduler reloads this file after any change in its folder.
        file = self._folder / "scheduler" / "volcano-scheduler.conf"
        file.parent.mkdir()
        file.write_text(settings["data"][file.name])
        self._run("vc-scheduler", "--leader-elect=false", f"--scheduler-conf={file}")
        self.await_queue("default", "Open")

    def _start_webhook(self, configurations: list[Object]) -> None:
        authority = trustme.CA()
        ca_file = self._folder / "webhook-ca.pem"
        authority.cert_pem.write_to_path(ca_file)
        pair = self._folder / "webhook.pem"
        authority.issue_cert("127.0.0.1").private_key_and_cert_chain_pem.write_to_path(pair)
        (port,) = free_ports(1)
        url = f"https://127.0.0.1:{port}"
        paths = []
        for configuration in configurations:
            for webhook in configuration["webhooks"]:
                path = webhook["clientConfig"]["service"]["path"]
                webhook["clientConfig"] = {"url": url + path}  # Volcano adds its CA itself
                paths.append(path)
            self.api.apply(configuration)
        child = self._run(
            "vc-webhook-manager",
            f"--enabled-admission={','.join(paths)}",
            "--listen-address=127.0.0.1",
            f"--port={port}",
            f"--webhook-url={url}",
            f"--ca-cert-file={ca_file}",
            f"--tls-cert-file={pair}",
            f"--tls-private-key-file={pair}",
        )
        context = ssl.create_default_context(cafile=ca_file)
        child.await_ready(lambda: httpx.get(url + paths[0], verify=context, trust_env=False))

    def _run(self, name: str, *flags: str) -> Child:
        # pytest's folders have paths that are too long for a socket.
        sockets = self._stack.enter_context(TemporaryDirectory())
        argv = [str(ensure(name)[name]), f"--kubeconfig={self.plane.kubeconfig()}", *flags]
        env = self.plane.env | {"DEBUG_SOCKET_DIR": sockets}
        child = Child(name, argv, log=self._folder / f"{name}.log", env=env)
        self._stack.callback(child.kill)
        return child
