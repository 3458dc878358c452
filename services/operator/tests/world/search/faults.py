"""The steps of stories in which something goes wrong without an edit."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from math import inf

from cluster import NAMESPACE
from fake_apiserver.faults import Fault as ApiFault
from fake_apiserver.protocol import WRITES, Target
from noctaya_operator.kube.objects import Key
from noctaya_operator.kube.resources import PODS
from noctaya_operator.kube.resources import SECRETS as SECRET_OBJECTS
from noctaya_operator.kube.resources import SERVICES as SERVICE_OBJECTS

from world import Defect, World
from world.kubernetes.state import CORDON
from world.machine import monotonic
from world.programs.engine import engines_in
from world.search.manifests import (
    Manifests,
    field,
)
from world.search.record import (
    PATIENCE,
    Departure,
    Fault,
    Record,
)
from world.search.sites import furnish
from world.search.story import Step
from world.wiring import IS_OPERATOR


class Faults:
    """Its public methods are steps of stories. A fault lasts until the next check or rest.

    A broken GPU and a bad commit last until the end of the next check. Nobody mends damaged files or an
    engine that has gone bad, and nobody brings a removed node back.
    """

    def __init__(self, world: World) -> None:
        self.record = Record(world.state.journal)
        self._world = world
        self._taking: Step = ()
        self._patched: dict[str, tuple[float, int]] = {}
        self._spoilt: dict[str, Defect | None] = {}
        """The sources whose newest commit is bad, with the defect that they had before."""
        self._is_calm = True
        self._disturbed_at = 0.0
        self._has_faults = False
        self._restart: asyncio.Task[None] | None = None

    @property
    def _versions(self) -> list[Manifests]:
        return [manifests for _, manifests in self.record.versions]

    def _hurt(self, *, destroys: bool = False) -> World:
        self.record.faults.append(Fault(self._taking, destroys, monotonic()))
        self._is_calm = False
        self._has_faults = True
        return self._world

    def lose(self, kind: str, service: str) -> None:
        """Somebody deletes a service's objects of one kind."""
        state = self._hurt(destroys=kind in {"Pod", "Deployment"}).state
        for resource, key, _ in state.store.everything():
            if resource.kind == kind and key.name.startswith(service):
                if resource == PODS:
                    state.delete_pod(state.pods[key])
                else:
                    state.remove(resource, key)

    def lose_secret(self, name: str) -> None:
        self._hurt().state.remove(SECRET_OBJECTS, Key(NAMESPACE, name))

    def empty_secret(self, name: str) -> None:
        self._hurt().put_secret(name, {"key": ""})

    def lose_node(self, index: int) -> None:
        nodes = list(self._world.state.nodes)
        self._hurt(destroys=True).set_node(nodes[index % len(nodes)], up=False)

    def remove_node(self, name: str) -> None:
        """The node on which a service ran last leaves the cluster, with its disks."""
        world = self._hurt(destroys=True)
        node = self.record.starts_of(name)[-1].pod.node
        if node.name in world.state.nodes:
            world.remove_node(node.name)

    def cordon(self, name: str) -> None:
        """The node on which a service ran last takes no new Pods."""
        for node in self._last_node(name):
            self._hurt().cordon(node)

    def drain(self, name: str) -> None:
        """The node on which a service ran last is cordoned, and its Pods are evicted."""
        for node in self._last_node(name):
            self._follow(self._hurt(destroys=True).drain(node))

    async def drain_gateways(self) -> None:
        """The node `system` is drained and uncordoned. Its gateways then run on the nodes with GPUs."""
        world = self._hurt()
        leaving = world.drain("system")
        self._follow(leaving)
        await asyncio.wait([leaving], timeout=PATIENCE)
        world.uncordon("system")

    def _follow(self, leaving: asyncio.Task[None]) -> None:
        departure = Departure(self._taking, monotonic())
        self.record.departures.append(departure)
        leaving.add_done_callback(lambda _: setattr(departure, "ended_at", monotonic()))

    def reinstall_driver(self, name: str, seconds: float) -> None:
        """A Pod that begins on a service's node in that time never gets its device."""
        node = self.record.starts_of(name)[-1].pod.node
        self._hurt()
        node.reinstalls_driver = True
        self._end_after(seconds, lambda: setattr(node, "reinstalls_driver", False))

    def reboot(self, name: str, seconds: float) -> None:
        """A service's node is down for that time."""
        node = self.record.starts_of(name)[-1].pod.node
        self._hurt(destroys=True).set_node(node.name, up=False)
        self._end_after(seconds, lambda: self._world.set_node(node.name, up=True))

    def _end_after(self, seconds: float, mend: Callable[[], None]) -> None:
        fault = self.record.faults[-1]
        fault.ends_by_itself = True

        async def end() -> None:
            await self._world.settle(seconds)
            mend()
            fault.ended_at = min(fault.ended_at, monotonic())

        self._world.state.spawn(end())

    def occupy(self, name: str) -> None:
        """A training job asks for the GPUs of the node on which a service ran last."""
        for node in self._last_node(name):
            self._hurt().occupy(node)

    def sell_out(self, zone: str) -> None:
        self._hurt().sell_out(zone)

    def _last_node(self, name: str) -> set[str]:
        """Empty if the service has never started, or the node has left."""
        last = {start.pod.node.name for start in self.record.starts_of(name)[-1:]}
        return last & self._world.state.nodes.keys()

    def spoil_engine(self, name: str, defect: str) -> None:
        """The oldest running engine gets a `Defect`, and its health check stays green."""
        for pod in self._hurt().replicas(name)[:1]:
            self.record.defective.add(pod)
            for engine in engines_in(pod):
                engine.defect = Defect[defect]

    def tamper(self, service: str) -> None:
        """Somebody points a Service at other Pods."""
        self._hurt().state.update(
            SERVICE_OBJECTS, Key(NAMESPACE, service), spec={"selector": {"app": "other"}}
        )

    def outage(self, what: str) -> None:
        self._hurt().set_outage(what, down=True)

    def fail_starts(self, times: int) -> None:
        self._hurt().fail_starts(times)

    def hang_load(self, name: str) -> None:
        """The next engine on a service's node never finishes its load."""
        self._hurt()
        self.record.starts_of(name)[-1].pod.node.hanging_loads = 1

    def crash(self, name: str) -> None:
        self._hurt(destroys=True).crash_engines(name)

    def api_errors(self, verb: str, status: int, times: int) -> None:
        self._hurt().server.faults.fail(verb=verb, status=status, times=times)

    def fail_each_write_once(self) -> None:
        """The operator's first write with each verb to each object gets a 500."""
        failed: list[Target] = []

        def is_first(target: Target) -> bool:
            if not IS_OPERATOR.get() or target.verb not in WRITES or target in failed:
                return False
            failed.append(target)
            return True

        self._hurt().server.faults.planned.append(ApiFault("fail", inf, is_first))

    def late_watch(self, kind: str, seconds: float) -> None:
        self._hurt().delay_watches(kind, seconds)

    async def kill_operator(self, seconds: float) -> None:
        """The story goes on, and another operator starts after so many seconds."""

        async def restart() -> None:
            await self._world.settle(seconds)
            self._world.start()

        if self._restart is None or self._restart.done():
            await self._hurt().stop()
            self._restart = self._world.state.spawn(restart())

    def keep_restarting_operator(self, times: int, seconds: float) -> None:
        """The story goes on, while so many operators live for only so many seconds each."""
        world = self._hurt()

        async def restart() -> None:
            for _ in range(times):
                await world.settle(seconds)
                await world.stop()
                world.start()

        if self._restart is None or self._restart.done():
            self._restart = world.state.spawn(restart())

    async def _heal(self) -> None:
        world = self._world
        world.server.faults.clear()
        world.fail_starts(0)
        furnish(world)
        for what in ("hub", "registry", "keda"):
            world.set_outage(what, down=False)
        for name in world.state.nodes:
            world.set_node(name, up=True)
            if CORDON in world.state.nodes[name].taints:
                world.uncordon(name)
        world.vacate()
        world.sell_out()
        if self._restart is not None:
            await self._restart
        for fault in self.record.faults:
            fault.ended_at = min(fault.ended_at, monotonic())
        self._has_faults = False
        self._disturbed_at = monotonic()

    # Damage

    def damage(self, name: str, how: str) -> None:
        """`how` is a method of `Cache`."""
        loses_the_claim = how == "lose_claim"
        cache = self._hurt(destroys=loses_the_claim).cache(name)
        getattr(cache, how)()
        # A rented node takes its folders with it.
        is_rented = not any(node.startswith("gpu") for node in self._world.state.nodes)
        self._patched[name] = (monotonic(), 0 if loses_the_claim or is_rented else len(cache.patches()))

    def break_gpu(self, name: str) -> None:
        """The node on which a service ran last starts no engine any more."""
        self._hurt()
        for start in self.record.starts_of(name)[-1:]:
            start.pod.node.has_broken_gpus = True

    def push(self, name: str, quality: str) -> None:
        """The source of a service gets a `good` or a `bad` commit."""
        outside = self._hurt().outside
        source = field(self._versions[-1][name], "model.source.uri")
        if source not in outside.sources:
            return
        defect = outside.sources[source].defect
        if quality == "bad":
            self._spoilt.setdefault(source, defect)
            defect = Defect.CRASHES_AT_START
        outside.push(source, defect)

    def drop_commits(self) -> None:
        self._hurt().outside.history.clear()

    def _mend(self) -> None:
        """Broken GPUs are replaced, and bad commits are reverted."""
        broken = [node for node in self._world.state.nodes.values() if node.has_broken_gpus]
        if broken or self._spoilt:
            self._hurt()  # a service may need time to notice
        for node in broken:
            node.has_broken_gpus = False
        while self._spoilt:
            self._world.outside.push(*self._spoilt.popitem())
