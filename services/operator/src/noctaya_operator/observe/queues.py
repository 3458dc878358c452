"""Reads Volcano's queues, but only once a Pod or a service uses Volcano.

Without the rights, the status names no queue's trouble, and turns count only the nodes.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from noctaya_core.cluster.queues import Queue, read_queues

from noctaya_operator.kinds import POD_GROUPS, QUEUES
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.kube.resources import PODS
from noctaya_operator.observe import pruning
from noctaya_operator.observe.read_cache import ReadCache
from noctaya_operator.room.queues import PodGroup, QueuePools, is_under_volcano, pod_group_of

FIRST_LIST: Final = 1.0
"""Seconds for which passes wait for the queues, so that a restart doesn't clear a refusal from a status."""


class QueueWatch:
    """Follows the queues for the status, which names a queue's trouble while the model sleeps."""

    def __init__(self, client: KubeClient) -> None:
        self.reflector = Reflector(client, QUEUES, keep=pruning.keep_queue)
        self._listed_by: float | None = None

    async def queues(self) -> dict[str, Queue] | None:
        """Return the queues by name, or None if they can't be read."""
        if self._listed_by is None:
            self._listed_by = asyncio.get_running_loop().time() + FIRST_LIST
            self.reflector.needed.set()
        with suppress(TimeoutError):
            async with asyncio.timeout_at(self._listed_by):
                await self.reflector.synced.wait()
        return read_queues(self.reflector.cache) if self.reflector.synced.is_set() else None


class QueueReader:
    """Builds the `QueuePools` for turns, while a Pod under Volcano waits."""

    def __init__(self, client: KubeClient, reads: ReadCache, namespaces: Sequence[str] | None) -> None:
        self._client = client
        self._reads = reads
        self._namespaces = namespaces

    async def read(self, waiting: Sequence[Object], max_age: float) -> QueuePools:
        """Read the queues, and the Pods of other workloads that share a limit with the `waiting` Pods."""
        if not any(map(is_under_volcano, waiting)):
            return QueuePools()
        listed = await self._reads.one("Volcano's queues", self._queues, max_age)
        pools: QueuePools = listed.value or QueuePools()
        namespaces = pools.rival_namespaces(waiting)
        entries = await self._reads.each("Volcano's Pods in", namespaces, self._others, max_age)
        found = [entry.value for entry in entries.values()]
        if None in found:
            return QueuePools()  # a queue would seem to have more for models than it has
        return pools.without(pod for pods in found for pod in pods)

    async def _queues(self) -> tuple[QueuePools, int]:
        queues = read_queues((await self._client.list_all(QUEUES, None)).items)
        groups: dict[Key, PodGroup] = {}
        for namespace in self._namespaces or (None,):
            page = await self._client.list_all(POD_GROUPS, namespace, keep=pruning.keep_custom)
            groups |= {key_of(group): pod_group_of(group) for group in page.items}
        return QueuePools(queues, groups), len(queues) + len(groups)

    async def _others(self, namespace: str) -> tuple[list[Object], int]:
        pods = (await self._client.list_all(PODS, namespace, keep=pruning.keep_charges)).items
        return list(filter(is_under_volcano, pods)), len(pods)
