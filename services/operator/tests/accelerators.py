"""KEDA, ReplicaSets, a scheduler, kubelets and gateways for engines that share accelerators in a `Cluster`.

They act on what the operator writes, as the real programs do, so tests can ask models and see the answers.
"""

from __future__ import annotations

import asyncio
import json
import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import timedelta
from functools import cache
from itertools import count
from typing import Any

from cluster import NAMESPACE, SECONDS, Cluster, running, waiting
from noctaya_api import names
from noctaya_api.messages.turns import Activity, ActivityReport, TurnNotice
from noctaya_operator.decide.turns.room_pods import requests_of
from noctaya_operator.kinds import LLM_SERVICES, SCALED_OBJECTS
from noctaya_operator.kube.objects import Key, Object, annotations_of
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS, Resource
from samples import raw_service, standby_spec

GPU = "nvidia.com/gpu"
STEP = 0.25
START, STOP = 4, 2
"""Seconds that an engine's Pod takes to become ready, and to go."""
NODE = {"cpu": 8000, "memory": 64 * 2**30}


@dataclass(eq=False)
class Request:
    seconds: float
    asked: float
    began: float | None = None
    ended: float | None = None
    outcome: str = ""
    """`whole`, `cut` by a stop, or `turn_timeout`."""


@dataclass(eq=False)
class Engine:
    name: str
    ip: str
    requests: dict[str, int]
    node: str = ""
    ready_at: float | None = None
    gone_at: float | None = None
    answers: list[Request] = field(default_factory=list)
    crashes: bool = False
    awake: bool = True
    """False for a resident on standby, or one that waits for its device."""


@dataclass(eq=False)
class Model:
    key: Key
    replicas: int = 0
    wanted_replicas: int = 1
    """What its autoscaler asks for while it is active."""
    leased: bool = False
    """Whether KEDA sees demand that no client is behind."""
    held: list[Request] = field(default_factory=list)
    engines: list[Engine] = field(default_factory=list)
    last_answer: float | None = None
    last_demand: float = -math.inf
    stops: list[str] = field(default_factory=list)
    """The nodes of the engines that were stopped."""

    @property
    def placed(self) -> list[Engine]:
        return [engine for engine in self.engines if engine.node and engine.gone_at is None]


class Accelerators:
    """Use `async with sharing() as (cluster, shared)`. The scheduler prefers the oldest Pod."""

    def __init__(self, cluster: Cluster, nodes: dict[str, int], *, reachable: bool, resource: str) -> None:
        self.cluster, self.nodes, self.models = cluster, nodes, dict[str, Model]()
        self.keda_runs = True
        self.counts_replicas = False
        """Whether Deployments get a status, which the records of starts need."""
        self.cools_down = False
        """Whether KEDA stops a model after its cooldown."""
        self.refusal = "pod group is not ready"
        """What the scheduler says of a Pod that lacks no memory and no CPUs."""
        self._reachable, self._numbers, self._queue = reachable, count(1), list[tuple[Model, Engine]]()
        self._stored = cluster.server.api.store
        for name, size in nodes.items():
            allocatable = {"cpu": "8", "memory": "64Gi", "pods": "110", resource: str(size)}
            status = {"allocatable": allocatable, "conditions": [{"type": "Ready", "status": "True"}]}
            cluster.server.put(
                {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status}
            )

    async def add(
        self, name: str, *, namespace: str = NAMESPACE, memory: str = "1Gi", **scaling: Any
    ) -> Model:
        """Create a sleeping service with one gateway."""
        spec = {"scaling": scaling, "resources": {"memory": memory}, "cache": {"strategy": "None"}}
        if "standby" in scaling:
            spec = standby_spec(**spec)
        await self.cluster.user.create(
            raw_service(name=name, namespace=namespace, **spec), field_manager="user"
        )
        model, address = Model(Key(namespace, name)), f"10.1.0.{next(self._numbers)}"
        labels = {names.LABEL_MANAGED_BY: names.MANAGED_BY, names.LABEL_GATEWAY: name}
        status = running(ready=True, container="gateway") | {"phase": "Running", "podIP": address}
        self._put(
            model, f"{name}-gateway-x", {"labels": labels}, {"containers": [{"name": "gateway"}]}, status
        )
        self.cluster.scaler_endpoints(name, ready=True, namespace=namespace)
        if self._reachable:
            self.cluster.progress[f"http://{address}:8080{names.PATH_ACTIVITY}"] = lambda: self._report(model)
        await self.cluster.settle()
        self.models[name] = model
        return model

    def ask(self, model: Model, seconds: float = 1) -> Request:
        """Send a request whose answer takes so long."""
        model.held.append(Request(seconds, _time()))
        return model.held[-1]

    async def answered(self, *requests: Request, within: float = 60) -> None:
        async with asyncio.timeout(within):
            while not all(request.outcome for request in requests):  # noqa: ASYNC110  virtual time
                await asyncio.sleep(STEP)

    def status(self, model: Model) -> Object:
        return self.cluster.server.find(LLM_SERVICES, *model.key)["status"]

    def scaled_object(self, model: Model) -> Object:
        return self._get(SCALED_OBJECTS, model)

    def notice(self, model: Model) -> TurnNotice | None:
        gateway = self._get(PODS, model, f"{model.key.name}-gateway-x")
        return _notice_in(annotations_of(gateway).get(names.ANNOTATION_PREWARMING))

    async def run(self) -> None:
        while True:
            for model in self.models.values():
                self._gateway(model)
                if self.keda_runs:
                    self._keda(model)
                self._replica_set(model)
                self._kubelet(model)
            self._scheduler()
            await asyncio.sleep(STEP)

    def _get(self, resource: Resource, model: Model, name: str = "") -> Object:
        """Return the stored object itself, which the caller must not change."""
        return self._stored.get(resource, Key(model.key.namespace, name or model.key.name))

    def _put(self, model: Model, name: str, given: Object, spec: Object, status: Object) -> None:
        metadata = {"name": name, "namespace": model.key.namespace, **given}
        metadata["creationTimestamp"] = self.cluster.now().strftime(SECONDS)
        self.cluster.server.put(
            {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}
        )

    def _change(self, model: Model, engine: Engine, **parts: Object) -> None:
        pod = self._get(PODS, model, engine.name)
        self.cluster.server.put(pod | {part: pod[part] | fields for part, fields in parts.items()})

    def _drained(self, model: Model) -> list[Engine]:
        drain = (notice := self.notice(model)) and notice.drain
        return [each for each in model.engines if drain and (not drain.replicas or each.ip in drain.replicas)]

    def _gateway(self, model: Model) -> None:
        now, drained = _time(), self._drained(model)
        for engine in model.engines:
            for request in list(engine.answers):
                if now >= request.began + request.seconds:
                    self._end(model, engine, request, "whole")
                elif engine in drained and self.notice(model).drain.expired:
                    self._end(model, engine, request, "turn_timeout")
        usable = [each for each in model.placed if each.ready_at == 0 and each.awake and each not in drained]
        while usable and model.held:
            model.held[0].began = now
            min(usable, key=lambda engine: len(engine.answers)).answers.append(model.held.pop(0))

    def _end(self, model: Model, engine: Engine, request: Request, outcome: str) -> None:
        engine.answers.remove(request)
        request.outcome, request.ended, model.last_answer = outcome, _time(), _time()

    def _report(self, model: Model) -> bytes:
        drain, answers = (notice := self.notice(model)) and notice.drain, _answers(model.engines)
        idle = not answers and not model.held and model.last_answer is not None
        activity = Activity(
            running=answers,
            waiting=len(model.held),
            idle_seconds=_time() - model.last_answer if idle else None,
            drained=drain.id if drain and not _answers(self._drained(model)) else None,
        )
        return ActivityReport(services={"": activity}).model_dump_json(by_alias=True).encode()

    def _keda(self, model: Model) -> None:
        scaled_object, drain = self.scaled_object(model), (notice := self.notice(model)) and notice.drain
        linger = int(scaled_object["spec"]["triggers"][0]["metadata"][names.SCALER_METADATA_LINGER])
        held = model.held and not (drain and not drain.replicas)
        lingers = model.last_answer is not None and _time() < model.last_answer + linger
        active = bool(held or _answers(model.engines) or lingers or model.leased)
        conditions = [{"type": "Ready", "status": "True"}, {"type": "Active", "status": str(active)}]
        paused = annotations_of(scaled_object).get(names.ANNOTATION_KEDA_PAUSED_REPLICAS)
        if paused is None and (scaled_object.get("status") or {}).get("conditions") != conditions:
            status: Object = {"conditions": conditions}
            if active or model.replicas:
                status["lastActiveTime"] = (self.cluster.now() - timedelta(seconds=linger)).strftime(SECONDS)
            self.cluster.server.set_status(SCALED_OBJECTS, *model.key, status)
        if active:
            model.last_demand = _time()
        is_cold = self.cools_down and _time() > model.last_demand + scaled_object["spec"]["cooldownPeriod"]
        kept = 0 if is_cold else model.replicas
        least = max(scaled_object["spec"]["minReplicaCount"], kept, active * model.wanted_replicas)
        replicas = least if paused is None else int(paused)
        if replicas != model.replicas:
            model.replicas, deployment = replicas, self._get(DEPLOYMENTS, model)
            self.cluster.server.put(deployment | {"spec": deployment["spec"] | {"replicas": replicas}})

    def _replica_set(self, model: Model) -> None:
        def first_to_go(engine: Engine) -> tuple[object, ...]:
            cost = annotations_of(self._get(PODS, model, engine.name)).get(names.ANNOTATION_POD_DELETION_COST)
            return bool(engine.node), engine.ready_at == 0, int(cost or 0), -model.engines.index(engine)

        live = [engine for engine in model.engines if engine.gone_at is None]
        for engine in sorted(live, key=first_to_go)[: max(0, len(live) - model.replicas)]:
            engine.gone_at = _time() + STOP * bool(engine.node)
            model.stops += [engine.node] * bool(engine.node)
            grace = (self.cluster.now() + timedelta(seconds=30)).strftime(SECONDS)
            self._change(model, engine, metadata={"deletionTimestamp": grace})
        for _ in range(model.replicas - len(live)):
            number, template = next(self._numbers), self._get(DEPLOYMENTS, model)["spec"]["template"]
            engine = Engine(
                f"{model.key.name}-{number:03}", f"10.2.0.{number}", requests_of(template["spec"])
            )
            self._put(model, engine.name, template["metadata"], template["spec"], {"phase": "Pending"})
            engine.crashes = "/crash:" in template["spec"]["containers"][0]["image"]
            model.engines.append(engine)
            self._queue.append((model, engine))

    def _kubelet(self, model: Model) -> None:
        for engine in list(model.engines):
            if engine.gone_at is not None and _time() >= engine.gone_at:
                for request in list(engine.answers):
                    self._end(model, engine, request, "cut")
                model.engines.remove(engine)
                self.cluster.server.remove(PODS, model.key.namespace, engine.name)
            elif engine.ready_at and engine.crashes:
                engine.ready_at = None
                ended = {"terminated": {"exitCode": 1, "reason": "Error"}}
                self._change(model, engine, status=waiting("CrashLoopBackOff", lastState=ended))
            elif engine.ready_at and _time() >= engine.ready_at:
                engine.ready_at = 0
                conditions = [*self._get(PODS, model, engine.name)["status"]["conditions"], self._is("Ready")]
                self._change(model, engine, status={"conditions": conditions})
        live = [engine for engine in model.engines if engine.gone_at is None]
        counts = {"replicas": len(live), "updatedReplicas": len(live)}
        counts["readyReplicas"] = sum(engine.ready_at == 0 for engine in live)
        if self.counts_replicas and self._get(DEPLOYMENTS, model).get("status") != counts:
            self.cluster.server.set_status(DEPLOYMENTS, *model.key, counts)

    def _scheduler(self) -> None:
        self._queue = [(model, each) for model, each in self._queue if not each.node and each.gone_at is None]
        for model, engine in self._queue:
            pod = self._get(PODS, model, engine.name)
            lacking = {node: self._lacking(engine, node) for node in self.nodes}
            engine.node = next((node for node in self.nodes if not lacking[node]), "")
            if engine.node:
                engine.ready_at = _time() + START
                status = {"phase": "Running", "podIP": engine.ip, "conditions": [self._is("PodScheduled")]}
                self._change(model, engine, spec={"nodeName": engine.node}, status=status)
            elif "conditions" not in pod["status"]:
                short = [
                    f"Insufficient {name}" for name in NODE if any(name in each for each in lacking.values())
                ]
                message = ", ".join(short) or self.refusal
                refused = {"status": "False", "reason": "Unschedulable", "message": message}
                self._change(model, engine, status={"conditions": [self._is("PodScheduled") | refused]})

    def _lacking(self, engine: Engine, node: str) -> list[str]:
        there = [each for model in self.models.values() for each in model.engines if each.node == node]
        return [
            name
            for name in engine.requests
            if sum(each.requests.get(name, 0) for each in (engine, *there)) > NODE.get(name, self.nodes[node])
        ]

    def _is(self, condition: str) -> Object:
        return {
            "type": condition,
            "status": "True",
            "lastTransitionTime": self.cluster.now().strftime(SECONDS),
        }


@cache
def _notice_in(text: str | None) -> TurnNotice | None:
    return TurnNotice.model_validate_json(text) if text and json.loads(text).get("state") == "turn" else None


def _answers(engines: list[Engine]) -> int:
    return sum(len(engine.answers) for engine in engines)


def _time() -> float:
    return asyncio.get_running_loop().time()


@asynccontextmanager
async def sharing(
    nodes: dict[str, int] | None = None, *, reachable: bool = True, resource: str = GPU, **options: Any
) -> AsyncIterator[tuple[Cluster, Accelerators]]:
    """A cluster with accelerators by node, one by default. `reachable`: the operator can ask gateways."""
    async with Cluster(**options) as cluster, asyncio.TaskGroup() as group:
        shared = Accelerators(cluster, nodes or {"one": 1}, reachable=reachable, resource=resource)
        task = group.create_task(shared.run())
        yield cluster, shared
        task.cancel()
