"""A backend whose engines can crash, and a service that has served under an update policy."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import datetime
from typing import Any

from cluster import NAMESPACE, SECONDS, Cluster, running, waiting
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS
from rollouts import BAD, Backend, Replica

CRASH = "--unknown-flag"
HANG = "--never-ready"


class Engines(Backend):
    """It also scales down, and notices Pods that the operator deletes."""

    pull_error = "manifest unknown"

    async def scale(self, replicas: int) -> None:
        """Scale as KEDA does, and wait until exactly so many Pods exist and are ready."""
        patch = {"spec": {"replicas": replicas}}
        await self.cluster.user.patch_merge(DEPLOYMENTS, NAMESPACE, "chat", patch, field_manager="keda")
        await self.cluster.until(lambda: len(self.ready()) == len(self.pods) == replicas)
        await self.cluster.settle()

    def _roll(self, spec: Object, now: datetime) -> None:
        for pod in self.pods:
            if not spec["replicas"] or (pod.stored and self.cluster.found(PODS, pod.name) is None):
                self.cluster.server.put(pod.stored)
                pod.gone = now
        super()._roll(spec, now)

    def _status(self, pod: Replica) -> Object:
        if pod.mounted is None:
            return super()._status(pod)
        if pod.image == BAD:
            return {"phase": "Pending", **waiting("ErrImagePull", message=self.pull_error)}
        args = pod.template["spec"]["containers"][0]["args"]
        pod.ready = pod.ready and CRASH not in args and HANG not in args
        began = pod.mounted.strftime(SECONDS)
        state: Object = {"running": {"startedAt": began}}
        if CRASH in args:
            state = {"terminated": {"exitCode": 2, "startedAt": began, "finishedAt": began}}
        return super()._status(pod) | running(ready=pod.ready, started=pod.ready, state=state)


@asynccontextmanager
async def served(
    slots: str = "a", *, replicas: int = 1, **spec: Any
) -> AsyncIterator[tuple[Cluster, Engines]]:
    """Run `chat` with the policy Rollback. Each letter of `slots` is an accelerator on that node."""
    async with Cluster() as cluster, asyncio.TaskGroup() as group:
        await cluster.idle_service(**{"updatePolicy": "Rollback", "scaling": {"max": replicas}, **spec})
        engines = Engines(cluster, list(slots))
        task = group.create_task(engines.run())
        await engines.scale(replicas)
        engines.fewest_ready = replicas
        yield cluster, engines
        task.cancel()


def state(cluster: Cluster) -> str | None:
    return cluster.status().get("update", {}).get("state")


def template(cluster: Cluster) -> Object:
    return cluster.the_deployment()["spec"]["template"]


async def flags(cluster: Cluster, *args: str) -> None:
    await cluster.change(runtime={"argsOverride": list(args)})
