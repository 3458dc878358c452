"""Provider `kind`: a control plane and its workers in Docker, with KEDA, fake GPUs and shared volumes."""

import json
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import Final

import yaml
from noctaya_kit import until
from noctaya_parts import ensure
from noctaya_parts.commands import ToolError, probe, run
from noctaya_parts.versions import KEDA, KIND_NODE

from .host import keda
from .kind_node import FILES, KEDA_MANIFESTS, ensure_node_image
from .provider import FAKE_GPUS, Cluster

CHARTS: Final = "https://kedacore.github.io/charts"
NODE_IMAGE: Final = "NOCTAYA_KIND_NODE_IMAGE"
FROM_PACKAGES: Final = "packages"
"""As the value of NODE_IMAGE, it selects the image that is made here, and no registry is asked."""
WORKERS: Final = "NOCTAYA_KIND_WORKERS"
SHARED_FOLDER: Final = "/var/noctaya-shared"
STORAGE: Final = "--namespace=local-path-storage"
PROVISIONER: Final = (STORAGE, "deployment/local-path-provisioner")
KEDA_API: Final = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io"
SECONDS: Final = 900.0


class KindCluster(Cluster):
    """The cluster and the Docker volume of its shared folder are named by `key`. Nothing else is removed."""

    name = "kind"

    def start(self) -> None:
        """Keeps a cluster that was there, and removes one that it could not finish."""
        if self._exists():
            if not self._answers():
                raise ToolError(
                    f"the kind cluster {self.key} does not answer: start its containers, "
                    "or remove it with `./dev cluster down --cluster kind`"
                )
            self._equip()
            return
        try:
            self._create()
            self._equip()
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        if self._exists():
            self._kind("delete", "cluster")
        run("docker", "volume", "rm", "--force", self.key, timeout=SECONDS)
        self.kubeconfig.unlink(missing_ok=True)
        with suppress(OSError):  # the user has named a folder with other files
            self._folder.rmdir()

    def _load_image(self, *archives: Path) -> None:
        for archive in archives:
            run(self._program, "load", "image-archive", f"--name={self.key}", archive, timeout=SECONDS)

    def on_node(self, node: str) -> list[str]:
        return ["docker", "exec", node]

    @contextmanager
    def pause_component(self, name: str) -> Iterator[None]:
        node, _, program = name.rpartition("/")
        signal = [*self.on_node(node or self._control_plane), "pkill", "--exact", program, "--signal"]
        run(*signal, "STOP", timeout=SECONDS)
        try:
            yield
        finally:
            run(*signal, "CONT", timeout=SECONDS)

    @contextmanager
    def pause_api_server(self) -> Iterator[None]:
        # Its kubelet would restart an API server that fails its probes.
        with self.pause_component("kubelet"), self.pause_component("kube-apiserver"):
            yield
        until(lambda: self.kubectl.answers("/readyz"), what="the API server is ready")

    def restart_component(self, name: str) -> None:
        node, _, unit = name.rpartition("/")
        run(*self.on_node(node), "systemctl", "restart", unit, timeout=SECONDS)

    @property
    def _control_plane(self) -> str:
        return f"{self.key}-control-plane"

    @cached_property
    def _program(self) -> Path:
        return ensure("kind", report=self._report)["kind"]

    def _exists(self) -> bool:
        return self.key in run(self._program, "get", "clusters", timeout=SECONDS).split()

    def _answers(self) -> bool:
        try:
            self._kind("export", "kubeconfig")
        except ToolError:  # its containers are stopped
            return False
        return self.kubectl.answers("/readyz")

    def _create(self) -> None:
        roles = ["control-plane", *["worker"] * _workers()]
        image = self._node_image()
        self._report(f"kind: creating the cluster from {image}")
        # Pods write as any user. Docker can remove such files from a volume, and a user without root can't.
        run("docker", "volume", "create", self.key)
        shared = run("docker", "volume", "inspect", "--format={{.Mountpoint}}", self.key).strip()
        mounts = [{"hostPath": shared, "containerPath": SHARED_FOLDER}]
        config = yaml.safe_load((FILES / "cluster.yaml").read_text())
        config["nodes"] = [{"role": role, "extraMounts": mounts} for role in roles]
        self._kind("create", "cluster", f"--image={image}", "--config=-", stdin=json.dumps(config))

    def _equip(self) -> None:
        """Add what a cluster lacks, and wait until it is healthy."""
        self._add_shared_class()
        if not self.kubectl.answers(KEDA_API):
            self._install_keda()
        self.kubectl.run("wait", "--for=condition=Ready", "nodes", "--all", "--timeout=280s")
        self.kubectl.run("rollout", "status", *PROVISIONER, "--timeout=280s")
        until(lambda: not self.faults(), within=300, every=3, what="a healthy cluster", seen=self.faults)
        for node in self.nodes:
            patch = ["--subresource=status", "--type=merge", "--patch", json.dumps(FAKE_GPUS)]
            self.kubectl.run("patch", "node", node, *patch)

    def _node_image(self) -> str:
        named = os.environ.get(NODE_IMAGE)
        if named == FROM_PACKAGES:
            return ensure_node_image(self._report)
        if named:
            return named
        try:
            if not probe("docker", "image", "inspect", KIND_NODE):
                self._report(f"kind: pulling {KIND_NODE}")
                run("docker", "pull", "--quiet", KIND_NODE, label="docker pull")
        except ToolError as error:
            self._report(f"kind: making a node image from packages, after {error}")
            return ensure_node_image(self._report)
        return KIND_NODE

    def _add_shared_class(self) -> None:
        if self.kubectl.answers("/apis/storage.k8s.io/v1/storageclasses/noctaya-shared"):
            return
        patch = FILES / "provisioner.yaml"
        self.kubectl.run("patch", STORAGE, "configmap/local-path-config", f"--patch-file={patch}")
        self.kubectl.run("rollout", "restart", *PROVISIONER)  # it would read the change half a minute later
        self._apply((FILES / "class.yaml").read_text())

    def _install_keda(self) -> None:
        if objects := probe(*self.on_node(self._control_plane), "cat", f"/{KEDA_MANIFESTS}"):
            self._apply_keda(objects, reason="the node image is made for machines without registries")
            return
        helm = [str(ensure("helm", report=self._report)["helm"]), f"--kubeconfig={self.kubeconfig}"]
        chart = ["keda", f"--repo={CHARTS}", f"--version={KEDA}"]
        if not probe(*helm, "show", "chart", *chart):
            objects = keda.objects(Path(self.kubectl.prefix[0]))
            self._apply_keda(objects, reason=f"{CHARTS} does not serve it")
            return
        self._report(f"kind: KEDA {KEDA} from its chart")
        options = ["--namespace=keda", "--create-namespace", "--set=image.pullPolicy=IfNotPresent"]
        run(*helm, "upgrade", "--install", "keda", *chart, *options, timeout=SECONDS)

    def _apply_keda(self, objects: str, *, reason: str) -> None:
        self._report(f"kind: KEDA {KEDA} from its manifests, not its chart: {reason}")
        self._apply(json.dumps({"apiVersion": "v1", "kind": "List", "items": keda.installation(objects)}))

    def _apply(self, manifests: str) -> None:
        options = ["--server-side", "--force-conflicts", "--field-manager=noctaya-cluster"]
        self.kubectl.run("apply", *options, "--filename=-", stdin=manifests)

    def _kind(self, *arguments: str, stdin: str = "") -> None:
        options = [f"--name={self.key}", f"--kubeconfig={self.kubeconfig}"]
        run(self._program, *arguments, *options, stdin=stdin, timeout=SECONDS)


def _workers() -> int:
    value = os.environ.get(WORKERS) or "2"
    if not value.isdecimal():
        raise ToolError(f"{WORKERS} is {value!r}: give a number, such as 0 for a cluster of one node")
    return int(value)
