"""Puts the world together: Kubernetes, the programs in its containers, KEDA and the operator."""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack
from contextvars import ContextVar
from datetime import datetime
from typing import Any, Self
from unittest.mock import patch
from urllib.parse import parse_qs, urlsplit

from cluster import Cluster
from noctaya_api import names
from noctaya_kit.simulation.processes import Clock, Process
from noctaya_operator.kube.listwatch import Timing
from noctaya_operator.observe.poller import Unanswered

from world.backlog import Backlog
from world.keda import KedaOperator
from world.kubernetes.containers import Container, idle
from world.kubernetes.control_plane import ControlPlane
from world.kubernetes.state import Node, State
from world.machine import virtual_machine
from world.outside import Outside
from world.passes import counting_passes
from world.programs.agent import agent, oras
from world.programs.engine import Received, engine
from world.programs.gateway import gateway
from world.programs.scaler import aggregate_scaler
from world.programs.supervisor import supervisor
from world.trace import note_change

DAY = 86400.0
IS_OPERATOR = ContextVar("is_operator", default=False)
"""Whether the running code is the operator's, or serves one of its requests."""
_OPERATOR_PAUSES = 0.2
"""The operator gathers changes for at most so many seconds before it acts."""


class WiredCluster(Cluster):
    """A `Cluster` in which Pods run.

    Args:
        nodes: by default `gpu-1`, with one GPU. There is always a small node `system` for the gateways.
        add_ons: any of `hami`, `kueue` and `volcano`.
        storage: the default StorageClass: `local`, `network`, `zonal` or `shared`.
        rentable: the most GPU nodes that an autoscaler adds.
        zones: where it adds them. It takes the first zone that suits a Pod, and `system` is in the first.
        traffic: if false, gateways only turn ready and there is no KEDA, so the test sets the replicas.
        busy: the operator comes to each pass a few seconds late, which saves about half of them.
        exact: no poll is skipped, which costs much more CPU time.
        trace: print what happens.
        options: those of `Cluster`.
    """

    def __init__(
        self,
        nodes: Sequence[Node] | None = None,
        *,
        add_ons: Sequence[str] = (),
        storage: str = "local",
        rentable: int = 0,
        zones: Sequence[str] = ("",),
        traffic: bool = True,
        busy: bool = False,
        exact: bool = False,
        trace: bool = False,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self.timing = Timing(watch=(DAY, DAY), idle=2 * DAY)
        self.server.api.reader._bookmark_interval = DAY
        self.outside = Outside()
        self.state = State(self.server, self.outside)
        self.state.add_ons.update(add_ons)
        self.clock = Clock(exact=exact)
        self.kubernetes = ControlPlane(
            self.state, self._run_container, storage=storage, rentable=rentable, zones=zones
        )
        self.keda = KedaOperator(self.state, self.kubernetes.network)
        self.keda.is_running = traffic
        self.kubernetes.followers += [self.keda.sync, self.clock.stir]
        self.received: list[Received] = []
        """All requests for inference that engines accepted, with the gateways' probes."""
        self.passes = Counter[str]()
        self.operator_pauses = _OPERATOR_PAUSES
        """The operator's timers of up to so many seconds are never late."""
        self.reaches_pods = True
        """Whether the operator can ask gateways and agents."""
        if trace:
            self.state.store.listeners.append(note_change)
        self._traffic = traffic
        self._busy = busy
        self._patches = ExitStack()
        system = Node("system", gpus=0, memory="8Gi", zone=zones[0] or (nodes[0].zone if nodes else ""))
        for node in [*([Node("gpu-1")] if nodes is None else nodes), system]:
            self.kubernetes.nodes.add(node, age=DAY)

    async def __aenter__(self) -> Self:
        loop = asyncio.get_running_loop()
        network = self.kubernetes.network
        self._patches.enter_context(virtual_machine())
        self._patches.enter_context(self.clock.installed())
        self._patches.enter_context(
            patch.multiple(
                loop,
                create_connection=network.create_connection,
                getaddrinfo=network.getaddrinfo,
                add_signal_handler=lambda *_: None,
            )
        )
        self._patches.enter_context(counting_passes(self.passes))
        if self._busy:
            self._patches.enter_context(Backlog(self.clock).installed())
        tracebacks = _Tracebacks(self.state.errors)
        logging.root.addHandler(tracebacks)
        self._patches.callback(logging.root.removeHandler, tracebacks)
        self.state.spawn(self.kubernetes.run())
        return await super().__aenter__()

    async def __aexit__(self, *_: object) -> None:
        """Raises the first error that a program has logged with a traceback, or that the world itself had."""
        errors = list(self.state.errors)
        with self._patches:
            await self.stop()
            while self.state.tasks:
                for task in self.state.tasks:
                    task.cancel()
                await asyncio.sleep(0)
            await self.clock.end_processes()
        if errors:
            raise errors[0]

    def start(self, *, watched_until: datetime | None = None) -> None:
        process = Process(prompt=self.operator_pauses)
        self._stack.callback(process.kill)
        process.context.run(IS_OPERATOR.set, True)
        process.context.run(super().start, watched_until=watched_until)
        self.clock.stir()

    async def _run_container(self, container: Container) -> None:
        images = self._defaults.images
        match container.spec["image"], container.spec["name"]:
            case images.gateway, _ if self._traffic:
                await gateway(container, self.kubernetes.network)
            case images.aggregate_scaler, _:
                await aggregate_scaler(container)
            case images.prewarm, _:
                await agent(container)
            case images.oras, _:
                await oras(container)
            case _ if container.pod.spec["restartPolicy"] != "Always":
                pass  # a Job's step in another image only has that image pulled
            case _, names.CONTAINER_SERVING if names.LABEL_STANDBY in container.pod.labels:
                await supervisor(container, self.received)
            case _, names.CONTAINER_SERVING:
                await engine(container, self.received)
            case _ if container.spec in container.pod.spec["containers"]:
                await idle(container)

    async def _fetch(self, url: str) -> bytes:
        if url in self.progress:
            return await super()._fetch(url)
        self.asked.append(url)
        await asyncio.sleep(0)
        parts = urlsplit(url)
        try:
            server = self.kubernetes.network.server_at(parts.hostname, parts.port)
        except ConnectionRefusedError as error:
            raise Unanswered(str(error)) from None
        if not (self.reaches_pods and hasattr(server, "page")):
            raise Unanswered("no answer")
        page = await server.page(parts.path, parse_qs(parts.query).get("service", [None])[0])
        return page.encode() if isinstance(page, str) else page


class _Tracebacks(logging.Handler):
    def __init__(self, errors: list[BaseException]) -> None:
        super().__init__(logging.ERROR)
        self._errors = errors

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info and record.exc_info[1]:
            self._errors.append(record.exc_info[1])
