"""Scheduler, kubelet and name server for Pods whose containers are plain processes on loopback.

Each turn looks at all Pods and does for each the next step: start it, say that it is ready, end it, start it
again when it ended by itself.
"""

from __future__ import annotations

import signal
import threading
from collections import defaultdict
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import httpx
from noctaya_api import names
from noctaya_apiserver.follower import PASSING
from noctaya_apiserver.nodes import NODE, FakeNode, fate_of
from noctaya_kit import ApiClient, NotYet, Object, Refused

from .container import PROGRAMS, Container, replace_file

TURN: Final = 0.1
"""Seconds between two looks at all Pods."""


class Node(FakeNode):
    """Runs Pods on a thread of its own from `start` to `stop`.

    Args:
        api: for this alone.
        folder: for logs and what Pods have mounted.
    """

    def __init__(self, api: ApiClient, folder: Path) -> None:
        super().__init__(api.request)
        self.extra: defaultdict[str, dict[str, str]] = defaultdict(dict)
        """Variables for the next engines of a service, or Pods of an LLMGateway, over what is rendered."""
        self.accelerators: int | None = None
        """How many the node has; None: enough for all."""
        self.job_address = ""
        """That of Pods of Jobs, whose processes are up to the test."""
        self.launcher: list[str] = []
        """What precedes the command of each container, such as another Python."""
        self._api = api
        self._folder = folder
        self._pods: dict[str, Object] = {}
        self._containers: dict[str, Container] = {}
        self._stopping = threading.Event()
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._run, name="node")

    def start(self) -> None:
        """Begin."""
        self._folder.mkdir(parents=True)
        self.register()
        self._thread.start()

    def stop(self) -> None:
        """End every container; raises what ended the node before."""
        self._stopping.set()
        self._thread.join()
        if self._error is not None:
            raise self._error

    def address(self, pod: Object) -> str:
        """As of every stand-in, but for Jobs where they have an address of their own."""
        owners = pod["metadata"].get("ownerReferences") or [{}]
        if self.job_address and owners[0].get("kind") == "Job":
            return self.job_address
        return super().address(pod)

    def containers(self, namespace: str, labels: dict[str, str]) -> Iterator[Container]:
        """The ready containers of Pods with these labels that are not on their way out."""
        for uid, pod in self._pods.items():
            metadata = pod["metadata"]
            container = self._containers.get(uid)
            if metadata["namespace"] != namespace or "deletionTimestamp" in metadata or container is None:
                continue
            if container.ready and labels.items() <= metadata["labels"].items():
                yield container

    def resolve(self, host: str, port: int) -> str | None:
        """Where a port is, of a Pod by its address or of a Service by its name; None when nobody listens."""
        for uid, pod in self._pods.items():
            if pod["status"].get("podIP") == host:
                return self._containers[uid].address(port) if uid in self._containers else None
        name, namespace, *_ = host.split(".")
        service = self._api.find(f"/api/v1/namespaces/{namespace}/services/{name}")
        if service is None:
            return None
        target = next(each["targetPort"] for each in service["spec"]["ports"] if each["port"] == port)
        behind = self.containers(namespace, service["spec"]["selector"])
        return next((container.address(target) for container in behind), None)

    def _run(self) -> None:
        try:
            with httpx.Client(trust_env=False) as http:
                while not self._stopping.wait(TURN):
                    self._turn(http)
        except Exception as error:  # noqa: BLE001  it belongs to the thread that stops us
            self._error = error
        finally:
            for container in self._containers.values():
                container.child.kill()

    def _turn(self, http: httpx.Client) -> None:
        try:
            pods = {pod["metadata"]["uid"]: pod for pod in self._api.items("/api/v1/pods")}
        except httpx.TransportError:  # the API server restarts
            return
        for uid in self._containers.keys() - pods.keys():
            self._containers.pop(uid).child.kill()
        self._pods = pods
        for uid, pod in pods.items():
            try:
                self._step(uid, pod, http)
            except Refused as error:
                if error.status not in PASSING:
                    raise
            except (NotYet, httpx.TransportError):
                continue
        self._write_backends()

    def _step(self, uid: str, pod: Object, http: httpx.Client) -> None:
        metadata, container = pod["metadata"], self._containers.get(uid)
        if "deletionTimestamp" in metadata:
            if container is not None and container.child.running:
                late = datetime.now(UTC) >= datetime.fromisoformat(metadata["deletionTimestamp"])
                container.child.signal(signal.SIGKILL if late else signal.SIGTERM)
            else:
                self.seen(pod)
        elif not pod["spec"].get("nodeName") and (lacking := self._lacking(pod)):
            if not pod["status"].get("conditions"):
                self.find_no_node(pod, f"0/1 nodes are available: 1 Insufficient {lacking}.")
        elif "podIP" not in pod["status"]:
            self.seen(pod)
            pod["spec"]["nodeName"] = NODE  # the next one that is looked at finds less
        elif pod["spec"]["containers"][0]["name"] in PROGRAMS and fate_of(pod) == "slow":
            if container is None or not container.child.running:
                self._containers[uid] = self._started(pod)
            elif not container.ready and container.answers(http):
                self.loaded(pod)
                container.ready = True
            else:
                container.update(pod)

    def _lacking(self, pod: Object) -> str:
        """The accelerator of which the node has too few for a Pod; empty when it has enough."""
        wanted = _accelerators(pod)
        if self.accelerators is None or not wanted:
            return ""
        taken = (_accelerators(other) for other in self._pods.values() if other["spec"].get("nodeName"))
        total = sum(sum(each.values()) for each in taken)
        return "" if total + sum(wanted.values()) <= self.accelerators else next(iter(wanted))

    def _started(self, pod: Object) -> Container:
        metadata = pod["metadata"]
        namespace, service = metadata["namespace"], _service(pod)
        is_engine = pod["spec"]["containers"][0]["name"] == names.CONTAINER_SERVING
        return Container(
            pod,
            self._folder,
            secret=lambda name: self._api.find(f"/api/v1/namespaces/{namespace}/secrets/{name}"),
            config_map=lambda name: self._api.find(f"/api/v1/namespaces/{namespace}/configmaps/{name}"),
            resolve=self.resolve,
            launcher=self.launcher,
            backends=self._backends(namespace, service),
            extra=self.extra[service if is_engine else metadata["labels"].get(names.LABEL_LLMGATEWAY, "")],
        )

    def _backends(self, namespace: str, service: str) -> Path:
        return self._folder / f"{namespace}.{service}.backends"

    def _write_backends(self) -> None:
        """What DNS says of the headless Services of engines, as gateways read it from a file."""
        found: dict[Path, list[str]] = {}
        for uid, pod in self._pods.items():
            container = self._containers.get(uid)
            if container is None:
                continue
            addresses = found.setdefault(self._backends(pod["metadata"]["namespace"], _service(pod)), [])
            is_engine = pod["spec"]["containers"][0]["name"] == names.CONTAINER_SERVING
            if is_engine and container.ready and "deletionTimestamp" not in pod["metadata"]:
                addresses += [container.address(port) for port in container.ports]
        for file, addresses in found.items():
            replace_file(file, "\n".join(addresses).encode())


def _accelerators(pod: Object) -> dict[str, int]:
    limits = pod["spec"]["containers"][0].get("resources", {}).get("limits", {})
    return {name: int(amount) for name, amount in limits.items() if "/" in name}


def _service(pod: Object) -> str:
    labels = pod["metadata"]["labels"]
    keys = (names.LABEL_LLMSERVICE, names.LABEL_GATEWAY, names.LABEL_SCALER)
    return next(str(labels[key]) for key in keys if key in labels)
