"""A world in which small models share accelerators, and times can be compared to the second."""

from __future__ import annotations

import asyncio
import json
from dataclasses import dataclass
from typing import Any

from cluster import NAMESPACE
from noctaya_api import names
from noctaya_api.messages.turns import TurnNotice
from noctaya_kit.simulation.processes import LONGEST_POLL
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import DEPLOYMENTS
from noctaya_operator.observe.poller import Unanswered
from samples import merged, raw_service, standby_spec
from world import GPU, Node, Pod, Weights, World
from world.machine import monotonic

START = 6.5
"""Seconds from the creation of an engine's Pod until a gateway has found it."""
STOP = 3.5
"""Seconds from a gateway's order to drain until an idle engine's Pod has gone."""


class Request:
    """A client's request, whose answer takes `seconds` to write."""

    def __init__(self, world: World, key: Key, seconds: float) -> None:
        self._world = world
        self._user = f"client-{next(world.state.numbers)}"
        self.asked = monotonic()
        self.task = world.ask(key.name, namespace=key.namespace, seconds=seconds, user=self._user)

    @property
    def began(self) -> float | None:
        """When it reached an engine."""
        return next((each.at for each in self._world.received if each.body.get("user") == self._user), None)

    @property
    def ended(self) -> float:
        return self.asked + self.task.result().seconds

    @property
    def outcome(self) -> str:
        """`whole`, or the error that the client got; empty while it waits."""
        if not self.task.done():
            return ""
        answer = self.task.result()
        return "whole" if answer.ok else answer.text


@dataclass(frozen=True)
class Model:
    world: World
    key: Key

    def ask(self, seconds: float = 1) -> Request:
        return Request(self.world, self.key, seconds)

    async def ask_and_leave(self) -> None:
        """Begin a start, which then goes on without a client."""
        await self.world.ask(self.key.name, patience=0.01)

    async def reaches_zero(self) -> None:
        await self.world.until(
            lambda: not self.world.state.get(DEPLOYMENTS, *self.key)["spec"]["replicas"], 200
        )

    @property
    def status(self) -> Object:
        return self.world.state.get(LLM_SERVICES, *self.key)["status"]

    @property
    def scaled_object(self) -> Object:
        return self.world.state.get(SCALED_OBJECTS, *self.key)

    @property
    def notice(self) -> TurnNotice | None:
        pods = self.world.state.pods.values()
        *_, gateway = (pod for pod in pods if pod.labels.get(names.LABEL_GATEWAY) == self.key.name)
        text = gateway.annotations.get(names.ANNOTATION_PREWARMING, "{}")
        return TurnNotice.model_validate_json(text) if json.loads(text).get("state") == "turn" else None

    @property
    def engines(self) -> list[Pod]:
        return self.world.replicas(self.key.name)

    @property
    def placed(self) -> list[Pod]:
        return [pod for pod in self.engines if pod.node and pod.is_active]

    @property
    def stops(self) -> list[str]:
        """The nodes of the engines that were stopped."""
        pods = self.world.replicas(self.key.name, ever=True)
        return [pod.node.name for pod in pods if pod.node and not pod.is_active]


class Sharing(World):
    """`gpus` are by node. Gateways have a small node of their own, and are `reachable` for the operator."""

    def __init__(
        self,
        gpus: dict[str, int] | None = None,
        *,
        reachable: bool = True,
        resource: str = GPU,
        **options: Any,
    ) -> None:
        nodes = [Node(name, gpus=count, resource=resource) for name, count in (gpus or {"one": 1}).items()]
        super().__init__(nodes, **options)
        self.kubernetes.nodes.add(Node("system", gpus=0, cpu="2", memory="8Gi", is_preferred=True))
        for node in nodes:
            node.images.update(self.outside.images)
        self.outside.sources["hf://org/model"] = Weights(download_seconds=0, load_seconds=0)
        self.reaches_pods = reachable
        self.operator_pauses = LONGEST_POLL
        self.clock.longest_stride = 2
        self.common: Object = {}
        """The `labels` and the parts of the spec for each new service without a `spec` of its own."""

    async def add(
        self,
        name: str,
        *,
        namespace: str = NAMESPACE,
        memory: str = "1Gi",
        spec: Object | None = None,
        **scaling: Any,
    ) -> Model:
        """Create a sleeping service."""
        usual = {"scaling": scaling, "resources": {"memory": memory}, "cache": {"strategy": "None"}}
        spec = merged(standby_spec(**usual) if "standby" in scaling else usual, spec or self.common)
        metadata = {"labels": spec.pop("labels", {})}
        service = merged(raw_service(name=name, namespace=namespace, **spec), {"metadata": metadata})
        await self.user.create(service, field_manager="user")
        await self.settle()
        return Model(self, Key(namespace, name))

    async def answered(self, *requests: Request, within: float = 60) -> None:
        await asyncio.wait([request.task for request in requests], timeout=within)
        outcomes = [request.outcome for request in requests]
        assert all(request.outcome and request.began for request in requests), outcomes

    async def _fetch(self, url: str) -> bytes:
        if names.PATH_USAGE in url:
            raise Unanswered("the counts of requests would be written while a test expects no write")
        return await super()._fetch(url)
