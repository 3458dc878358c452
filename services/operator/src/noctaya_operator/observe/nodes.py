"""What nodes can take. They are not watched: some are asked for while a replica waits for accelerators.

Those are the nodes where others have such accelerators, and the volumes that the replica mounts. What the
operator may not read is unknown, and costs no more than a turn that did not help.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable, Mapping
from typing import Final

from noctaya_api.quantity import parse_quantity
from noctaya_api.turns import Place

from noctaya_operator.decide.placement import can_run, runs_like
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, Forbidden, NotFound
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import NODES, PERSISTENT_VOLUMES, PVCS, Resource
from noctaya_operator.observe.caches import Caches

log = logging.getLogger(__name__)

FRESH: Final = 30.0
"""Seconds after which a node is asked for again."""
CONCURRENCY: Final = 8
PATIENCE: Final = 5.0
"""Seconds for all questions together; what is not answered then is unknown."""


class Nodes:
    """A short-lived cache of Nodes and PersistentVolumes."""

    def __init__(self, client: KubeClient, caches: Caches) -> None:
        self._client = client
        self._caches = caches
        self._found: dict[tuple[Resource, str], tuple[float, Object | None]] = {}
        """By kind and name: when it was asked for, and what it is; None when it does not exist."""
        self._slots = asyncio.Semaphore(CONCURRENCY)
        self.hidden = False
        """Whether the operator may not read nodes."""

    async def look(self, nodes: Iterable[str], waiting: Iterable[Object]) -> None:
        """Ask for nodes, and for the volumes of replicas that wait."""
        now = asyncio.get_running_loop().time()
        self._found = {thing: found for thing, found in self._found.items() if found[0] > now - FRESH}
        wanted = {(NODES, name) for name in nodes}
        wanted |= {(PERSISTENT_VOLUMES, name) for pod in waiting for name in self._volumes(pod)}
        try:
            async with asyncio.timeout(PATIENCE), asyncio.TaskGroup() as asking:
                for resource, name in sorted(wanted - self._found.keys(), key=str):
                    asking.create_task(self._ask(resource, name, now))
        except TimeoutError:
            log.warning("the API server does not answer questions about nodes")

    def suitable(self, pod: Object, replicas: Mapping[str, Iterable[Object]]) -> frozenset[str]:
        """Those nodes of running replicas on which one that waits can run. Of a node that can't be read, what
        runs there shows what is possible."""
        found = (self._found.get((PERSISTENT_VOLUMES, name)) for name in self._volumes(pod))
        volumes = [volume[1] for volume in found if volume is not None and volume[1] is not None]
        spec = pod["spec"]

        def suits(name: str) -> bool:
            if (NODES, name) not in self._found:
                return any(runs_like(spec, name, other["spec"]) for other in replicas[name])
            node = self._found[NODES, name][1]
            return node is not None and can_run(spec, node, volumes)

        return frozenset(filter(suits, replicas))

    def capacity(self) -> Mapping[Place, int]:
        """How many accelerators nodes have altogether, as far as known."""
        return {
            (resource, name): int(parse_quantity(amount))
            for (kind, name), (_, node) in self._found.items()
            if kind is NODES and node is not None
            for resource, amount in ((node.get("status") or {}).get("allocatable") or {}).items()
            if "/" in resource
        }

    def _volumes(self, pod: Object) -> list[str]:
        claims = (Key(pod["metadata"]["namespace"], name) for name in pod["spec"].get("claims") or ())
        found = (self._caches.get(PVCS, claim) for claim in claims)
        return [claim["spec"]["volumeName"] for claim in found if claim and claim["spec"].get("volumeName")]

    async def _ask(self, resource: Resource, name: str, now: float) -> None:
        try:
            async with self._slots:
                self._found[resource, name] = now, await self._client.get(resource, "", name)
        except NotFound:
            self._found[resource, name] = now, None
        except Forbidden as error:
            if resource is NODES and not self.hidden:
                self.hidden = True
                log.warning("nodes can't be read, so turns on accelerators may not help: %s", error)
        except ApiError as error:
            log.info("%s %s can't be asked for: %s", resource, name, error)
