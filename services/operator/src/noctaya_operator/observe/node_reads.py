"""Reads nodes and volumes, which are not watched, through a cache. A failed read never fails a pass."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import NODES, PERSISTENT_VOLUMES, Resource
from noctaya_operator.observe.pruning import keep_any_node, keep_volume
from noctaya_operator.observe.read_cache import Entry, Read, ReadCache


class NodeReads:
    """The cached reads of one reader."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._reads = ReadCache()
        self._reading = asyncio.Lock()

    async def all_nodes(self, max_age: float) -> Entry:
        """List the nodes."""
        return await self._read("nodes", partial(list_nodes, self._client), max_age)

    async def node(self, name: str, max_age: float) -> Entry:
        """Read one node."""
        return await self.get(NODES, Key("", name), keep_any_node, max_age)

    async def volumes_of(self, claim: Object | None, max_age: float) -> list[Object]:
        """Read a claim's PersistentVolume; the list is empty without a volume that can be read."""
        if not claim or not (name := claim["spec"].get("volumeName")):
            return []
        volume = (await self.get(PERSISTENT_VOLUMES, Key("", name), keep_volume, max_age)).value
        return [volume] if volume else []

    async def get(self, kind: Resource, key: Key, keep: Callable[[Object], Object], max_age: float) -> Entry:
        """Read one object, and keep a part of it."""

        async def read() -> tuple[Object, int]:
            return keep(await self._client.get(kind, *key)), 1

        return await self._read(f"{kind.kind} {key}", read, max_age)

    async def _read(self, title: str, read: Read, max_age: float) -> Entry:
        # A pass that found another's read under way would go on without its answer.
        async with self._reading:
            await self._reads.refresh({title: read}, max_age=max_age)
            self._reads.forget_unwanted()
            return self._reads[title]


async def list_nodes(client: KubeClient) -> tuple[Sequence[Object], int]:
    """List the nodes without a cache, and count them."""
    nodes = (await client.list_all(NODES, None, keep=keep_any_node)).items
    return nodes, len(nodes)
