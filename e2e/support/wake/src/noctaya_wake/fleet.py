"""A real API server, KEDA and the operator on loopback. Each Pod runs as a process."""

import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final, Self

import httpx
from noctaya_api import names
from noctaya_apiserver.control_plane import RUNNING_CONTROLLERS, ControlPlane
from noctaya_apiserver.noctaya import OPERATOR, noctaya_plane
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import World, runtime
from noctaya_kit import Refused, free_ports, until
from noctaya_parts import ensure

from . import hurried
from .container import Container
from .keda import Keda
from .node import Node

MODELS: Final = "models"
PAIRS: Final = "pairs"
"""Namespace whose services have two gateways and an aggregate scaler."""
GATEWAYS: Final = {MODELS: 1, PAIRS: 2}
IMAGE: Final = "example.com/slow:1"
"""Its Pods are ready when the process behind them is."""
CONTROLLERS: Final = (*RUNNING_CONTROLLERS, "endpoints-controller")
"""Prometheus discovers Pods through Endpoints."""
START_SECONDS: Final = 240.0
"""For the gateways of a service, while a busy machine starts a dozen others."""
HEALTH: Final = {"httpGet": {"path": "/health", "port": 8000}}
DRAINS: Final = {"preStopDrain": True, "engineDrains": True}
"""KEDA may stop an idle engine just as a request reaches it. An engine that does not drain would cut it."""
DESCRIBED: Final = (f"/apis/{names.API_VERSION}/llmservices", "/apis/keda.sh/v1alpha1/scaledobjects")


def have_programs(*others: str) -> None:
    """Install what a fleet needs, or skip the test with the reason. In CI the test fails instead."""
    ensure("etcd", "kube-apiserver", "kube-controller-manager", "keda-operator", *others)


class Fleet:
    """Runs one operator per namespace in `gateways`. `launcher` prefixes Noctaya's commands."""

    node_type: type[Node] = Node
    controllers: tuple[str, ...] = CONTROLLERS

    def __init__(
        self, folder: Path, *, gateways: Mapping[str, int] = GATEWAYS, launcher: Sequence[str] = ()
    ) -> None:
        self._launcher = list(launcher)
        self._folder = folder
        self._gateways = dict(gateways)
        self._stack = ExitStack()
        self.operators: dict[str, OperatorProcess] = {}
        self.plane: ControlPlane = noctaya_plane(folder / "plane", controllers=self.controllers)

    def __enter__(self) -> Self:
        try:
            self._start()
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _start(self) -> None:
        self._stack.enter_context(self.plane)
        self.node = self.node_type(self.plane.client(), self._folder / "node", self._launcher)
        self._stack.enter_context(self.node.running())
        self.keda = Keda(self.plane.kubeconfig(), self._folder / "keda", self.node.resolve)
        self._stack.callback(self.keda.close)
        self.keda.start()
        # Each client keeps its connection until the plane ends, so polls must share one.
        api = self.api = self.plane.client()
        api.apply(runtime(image=IMAGE, health={"readiness": HEALTH}, lifecycle=DRAINS))
        api.apply(runtime("missing", image="example.com/missing:1"))
        for namespace in self._gateways:
            self._start_operator(namespace, self._launcher)

    def _start_operator(self, namespace: str, launcher: list[str]) -> None:
        self.api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        flags = {
            "namespaces": namespace,
            "gateway-replicas": self._gateways[namespace],
            **dict.fromkeys(("gateway-image", "aggregate-scaler-image", "prewarm-image"), IMAGE),
        }
        if self.node.reachable_gateways:
            (flags["gateway-operations-port"],) = free_ports(1)
        operator = self.operators[namespace] = OperatorProcess(
            self.plane.kubeconfig(OPERATOR),
            self._folder,
            *(f"--{name}={value}" for name, value in flags.items()),
            name=f"operator-{namespace}",
        )
        self._stack.callback(operator.kill)
        operator.launcher = launcher
        operator.start()

    @contextmanager
    def borrowed(self, *, gateways: int, reachable: bool = False) -> Iterator[Self]:
        """Run a hurried operator in MODELS for one test, and then remove what the test made.

        The operator gets answers from gateways only with `reachable`, which needs two gateways or more.
        """
        self._gateways[MODELS] = gateways
        self.node.reachable_gateways = reachable
        self.node.refresh_seconds = hurried.SECONDS / 3
        self.node.extra.clear()
        self.keda.scalers_reachable = True
        self._start_operator(MODELS, [*self._launcher, sys.executable, "-P", hurried.__file__])
        try:
            yield self
            self._empty(MODELS)
        finally:
            self.operators[MODELS].kill()

    def _empty(self, namespace: str) -> None:
        pods, world = f"/api/v1/namespaces/{namespace}/pods", self.world(namespace)
        for plural in ("llmservices", "llmgateways"):
            self.api.delete(f"/apis/{names.API_VERSION}/namespaces/{namespace}/{plural}")

        def left() -> list[str]:
            ours = [item for path in DESCRIBED for item in self.api.items(path)]
            return [*world.objects(), *(item["metadata"]["name"] for item in ours)]

        until(lambda: not left(), what=f"nothing left in {namespace}", seen=left, every=0.5)

        def pods_are_gone() -> bool:
            self.api.request("DELETE", pods, {"gracePeriodSeconds": 0})
            return not self.api.items(pods) and not list(self.node.containers(namespace, {}))

        until(pods_are_gone, what=f"no Pod left in {namespace}", every=0.5)

    def world(self, namespace: str = MODELS) -> World:
        return World(self.api, namespace)

    def create(self, name: str, namespace: str = MODELS, **spec: Any) -> None:
        """Make a service that goes back to zero soon."""
        scaling = {"scaleDownStabilization": "2s", "drainTimeout": "2s", **spec.pop("scaling", {})}
        self.world(namespace).create(name, cache={"strategy": "None"}, scaling=scaling, **spec)

    def gateways(self, name: str, namespace: str = MODELS) -> list[str]:
        """URLs of a service's gateways, once all are ready."""
        labels = {names.LABEL_GATEWAY: name}

        def look() -> list[str] | None:
            ready = [pod.address(names.GATEWAY_PORT) for pod in self.node.containers(namespace, labels)]
            return ready if len(ready) == self._gateways[namespace] else None

        found = until(look, within=START_SECONDS, what=f"gateways of {name}")
        return [f"http://{address}" for address in found]

    def engines(self, name: str, namespace: str = MODELS) -> list[Container]:
        """The ready engines of a service."""
        return list(self.node.containers(namespace, {names.LABEL_LLMSERVICE: name}))

    def replicas(self, name: str, namespace: str = MODELS) -> int:
        """The replicas that a service's Deployment asks for, once the operator has made it."""
        return int(self.world(namespace).await_object("apps/v1/deployments", name)["spec"]["replicas"])

    def describe(self, lines: int = 8) -> str:
        """The state of the services and their ScaledObjects, and the end of each process's output."""
        found = []
        try:
            for item in (item for path in DESCRIBED for item in self.api.items(path)):
                status, metadata = item.get("status", {}), item["metadata"]
                conditions = [
                    f"{each['type']}={each['status']}/{each.get('reason')}"
                    for each in status.get("conditions", ())
                ]
                state = json.dumps([conditions, status.get("turn"), metadata.get("annotations")])
                found.append(f"{item['kind']} {metadata['name']}: {state}")
        except (Refused, httpx.HTTPError) as error:
            found.append(repr(error))
        for log in (log for part in (".", "keda", "node") for log in (self._folder / part).glob("*.log")):
            tail = log.read_text(errors="replace").splitlines()[-lines:]
            found += [f"{log.stem}: {line:.300}" for line in tail]
        return "\n".join(found)
