"""Kubernetes' Deployment and ReplicaSet controllers, scheduler and kubelet for the backend of `chat`."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import count
from typing import Any

from cluster import NAMESPACE, Cluster, running, waiting
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS

OLD, NEW, BAD = "example.com/engine:1", "example.com/engine:2", "example.com/missing:1"
LOAD, DRAIN, SCHEDULER_BACKOFF = (timedelta(seconds=seconds) for seconds in (40, 60, 10))
NO_ACCELERATOR = {
    "reason": "Unschedulable",
    "message": "0/1 nodes are available: 1 Insufficient nvidia.com/gpu.",
}


@dataclass
class Replica:
    name: str
    template: Object
    created: datetime
    node: str = ""
    mounted: datetime | None = None
    gone: datetime | None = None
    ready: bool = False
    stored: Object | None = None

    @property
    def image(self) -> str:
        return str(self.template["spec"]["containers"][0]["image"])


@dataclass
class Backend:
    """Each Pod takes one of the `slots`, which name their nodes, until it is gone."""

    cluster: Cluster
    slots: list[str]
    pending: Object | None = field(default_factory=lambda: NO_ACCELERATOR)
    """The PodScheduled condition of a Pod without a slot; None for a scheduler that writes none."""
    quota: int | None = None
    quota_message: str = "exceeded quota: accelerators"
    refusal: str = ""
    """Why admission refuses every Pod."""
    one_node: bool = False
    """Whether the Pods' volume attaches to one node at a time."""
    pods: list[Replica] = field(default_factory=list)
    fewest_ready: float = float("inf")
    _failure: Object | None = None
    _freed: datetime | None = None
    _numbers: count[int] = field(default_factory=count)

    def ready(self) -> list[str]:
        """The images of the ready Pods."""
        return sorted(pod.image for pod in self.pods if pod.ready and pod.gone is None)

    async def run(self) -> None:
        while True:
            deployment, now = self.cluster.the_deployment(), self.cluster.now()
            self._roll(deployment["spec"], now)
            for pod in list(self.pods):
                self._advance(pod, now)
            self._report(deployment)
            self.fewest_ready = min(self.fewest_ready, len(self.ready()))
            await asyncio.sleep(2)

    def _roll(self, spec: Object, now: datetime) -> None:
        limits, desired = spec["strategy"]["rollingUpdate"], spec["replicas"]
        active = [pod for pod in self.pods if pod.gone is None]
        new = [pod for pod in active if pod.template == spec["template"]]
        old = [pod for pod in active if pod not in new]
        asked = min(desired - len(new), desired + limits["maxSurge"] - len(active))
        full = self.quota is not None and len(self.pods) >= self.quota
        refusal = self.refusal or (self.quota_message if full else "")
        if asked > 0 and refusal:
            condition = {"type": "ReplicaFailure", "status": "True", "lastTransitionTime": now.isoformat()}
            self._failure = self._failure or condition | {"message": f'pods "chat-x" is forbidden: {refusal}'}
        elif asked > 0:
            self._failure = None
            self.pods.append(Replica(f"chat-{next(self._numbers)}", spec["template"], now))
            return
        available = desired - limits["maxUnavailable"]
        may_stop = len(old) + sum(pod.ready for pod in new) - available
        for pod in sorted(old, key=lambda pod: pod.ready)[: max(0, may_stop)]:
            if not pod.ready or len(self.ready()) > available:
                pod.gone = now + DRAIN if pod.node else now

    def _advance(self, pod: Replica, now: datetime) -> None:
        if pod.gone is not None and now >= pod.gone:
            self.pods.remove(pod)
            self.cluster.server.remove(PODS, NAMESPACE, pod.name)
            self._freed = now
            return
        free = Counter(self.slots) - Counter(other.node for other in self.pods)
        if not pod.node and free and (self._freed is None or now >= self._freed + SCHEDULER_BACKOFF):
            pod.node = min(free)
        elsewhere = any(other.mounted and other.node != pod.node for other in self.pods)
        if pod.node and pod.mounted is None and not (self.one_node and elsewhere):
            pod.mounted = now
        pod.ready = pod.mounted is not None and pod.image != BAD and now >= pod.mounted + LOAD
        metadata = {"name": pod.name, "namespace": NAMESPACE, "creationTimestamp": pod.created.isoformat()}
        metadata |= {"deletionTimestamp": pod.gone.isoformat()} if pod.gone else {}
        stored = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": pod.template["metadata"] | metadata,
            "spec": pod.template["spec"] | ({"nodeName": pod.node} if pod.node else {}),
            "status": self._status(pod),
        }
        if stored != pod.stored:
            pod.stored = stored
            self.cluster.server.put(stored)

    def _status(self, pod: Replica) -> Object:
        if not pod.node:
            conditions = [{"type": "PodScheduled", "status": "False", **self.pending}] if self.pending else []
            return {"phase": "Pending", "conditions": conditions}
        if pod.mounted is None:
            return {"phase": "Pending", **waiting("ContainerCreating")}
        address = {"podIP": f"10.2.0.{pod.name.removeprefix('chat-')}"}
        if pod.image == BAD:
            return {"phase": "Pending", **address, **waiting("ImagePullBackOff")}
        return {"phase": "Running", **address, **running(ready=pod.ready, started=pod.ready)}

    def _report(self, deployment: Object) -> None:
        active = [pod for pod in self.pods if pod.gone is None]
        status = {
            "replicas": len(active),
            "updatedReplicas": sum(pod.template == deployment["spec"]["template"] for pod in active),
            "readyReplicas": len(self.ready()),
            "conditions": [self._failure] if self._failure else [],
        }
        status = {name: value for name, value in status.items() if value}
        if status != deployment.get("status"):
            self.cluster.server.set_status(DEPLOYMENTS, NAMESPACE, "chat", status)


@asynccontextmanager
async def serving(
    slots: str, *, replicas: int = 1, spec: Object | None = None, **options: Any
) -> AsyncIterator[tuple[Cluster, Backend]]:
    """A cluster with ready replicas of `chat`. Each letter of `slots` is an accelerator on that node."""
    async with Cluster() as cluster, asyncio.TaskGroup() as group:
        await cluster.idle_service(scaling={"max": replicas}, **(spec or {}))
        await cluster.scale(replicas)
        backend = Backend(cluster, list(slots), **options)
        task = group.create_task(backend.run())
        await cluster.until(lambda: len(backend.ready()) == replicas)
        await cluster.settle()
        backend.fewest_ready = replicas
        cluster.forget_requests()
        yield cluster, backend
        task.cancel()
