"""The replicas of one service: as many as were asked for, started and stopped as a Deployment would.

Scaling in takes the replicas that have the least to lose, and among equals the youngest.
A replica that is going keeps its port until it is gone, and doesn't count: a scale-out during a drain starts
a new one, as a Deployment does.
"""

import asyncio
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Protocol

from noctaya_api.gateway_services import ListedReplica, ListedService
from noctaya_core.scaling.stop_order import Loss, loss_of

from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.plan.ports import PortPool
from noctaya_cli.local.plan.service_plan import ContainerPlan
from noctaya_cli.local.replicas.accelerators import Share
from noctaya_cli.local.replicas.replica import Replica, ReplicaHost, ReplicaPhase


class Supervise(Protocol):
    """Puts a supervisor in front of an engine."""

    def __call__(
        self, plan: ContainerPlan, *, port: int, devices: frozenset[int], environment: Mapping[str, str]
    ) -> ContainerPlan:
        """The plan of the supervisor whose engine has this plan, port, accelerators and environment."""


class PutOnHold(Protocol):
    """Puts a hold in front of an engine that can't sleep, if it needs one."""

    def __call__(
        self, plan: ContainerPlan, *, replica: str, devices: frozenset[int], environment: Mapping[str, str]
    ) -> ContainerPlan:
        """The plan of a replica with this name, accelerators and environment."""


class ReplicaSet:
    """Keeps `wanted` replicas of one container alive.

    `changed` is called, from the event loop, whenever anything that a reader could see has changed. `share`
    are the accelerators of each replica, None where they are not counted; `scale` needs enough of them.
    `born` returns the number of the last replica that the service had before. With `supervise`, a replica
    starts when those before it are gone, since their supervisors have the same port. `drain_timeout`
    returns the seconds for the answers of a replica that goes while others stay; None for the plan's.
    """

    def __init__(
        self,
        plan: ContainerPlan,
        *,
        service: str,
        host: ReplicaHost,
        ports: PortPool,
        changed: Callable[[], None],
        share: Share | None = None,
        born: Callable[[], int] = lambda: 0,
        supervise: Supervise | None = None,
        hold: PutOnHold | None = None,
        drain_timeout: Callable[[], float | None] = lambda: None,
    ) -> None:
        self._plan = plan
        self._service = service
        self._host = host
        self._ports = ports
        self._changed = changed
        self._share = share
        self._supervise = supervise
        self._hold = hold
        self._drain_timeout = drain_timeout
        self._taken: dict[Replica, frozenset[int]] = {}
        self._born_before = born
        self._born = 0
        self._closed = False
        self._failing: set[Replica] = set()
        self._listed: Sequence[ListedReplica] = ()
        self._running: dict[Replica, asyncio.Task[None]] = {}

    @property
    def replicas(self) -> list[Replica]:
        """Every replica that isn't gone, oldest first."""
        return list(self._running)

    @property
    def live(self) -> list[Replica]:
        """Replicas that count: not asked to stop."""
        return [replica for replica in self._running if not replica.stopping]

    @property
    def in_stop_order(self) -> list[Replica]:
        """The live replicas, beginning with the replica that a scale-in takes first."""
        return sorted(self.live, key=lambda each: (self._loss(each), not each.is_outdated, -each.number))

    @property
    def outdated(self) -> list[Replica]:
        """The live replicas that are still to be replaced after an edit, in that order."""
        return [replica for replica in self.in_stop_order if replica.is_outdated]

    @property
    def ready(self) -> int:
        """How many are ready."""
        return sum(replica.phase is ReplicaPhase.READY for replica in self.live)

    @property
    def devices(self) -> dict[str, frozenset[int]]:
        """The accelerators of every replica that isn't gone, by its name."""
        return {replica.name: taken for replica, taken in self._taken.items()}

    @property
    def endpoints(self) -> list[str]:
        """`host:port` of the replicas that may get requests once they answer; never one that is going."""
        return [replica.address for replica in self._running if replica.routable]

    def addresses(self, names: Collection[str]) -> list[str]:
        """`host:port` of those of these replicas that are not gone."""
        return [replica.address for replica in self._running if replica.name in names]

    def update(self, plan: ContainerPlan) -> None:
        """Take a plan for new replicas. Those that run take only its drain and grace."""
        self._plan = plan
        for replica in self._running:
            replica.update(plan)

    def stop_outdated(self, *, awaits_replica: bool) -> None:
        """Stop the outdated replicas that don't serve, or the next once the last replacement is over."""
        for replica in self.outdated:
            is_settled = self.ready == len(self._running) and not awaits_replica
            if is_settled or replica.phase is not ReplicaPhase.READY:
                replica.stop(drain=self._drain_timeout())

    def stop_drained(self, replicas: Collection[Replica]) -> None:
        """Stop live replicas at once, since the gateway has confirmed that they have no requests."""
        live = len(self.live)
        self._host.emit(EventKind.SCALED, "", {"from": live, "to": live - len(replicas)})
        for replica in replicas:
            replica.stop(drain=0)

    def note_answers(self, stats: ListedService) -> None:
        """Note what each replica answers, and which only fail. The order of a scale-in depends on both."""
        self._listed = stats.replicas
        failing = {each.address for each in stats.failing if each.lasting}
        self._failing = {replica for replica in self.live if replica.address in failing}

    def stop_all(self, *, drain: float) -> None:
        """Stop the live replicas. Their running answers get `drain` seconds, whatever the plan says."""
        if live := self.live:
            self._host.emit(EventKind.SCALED, "", {"from": len(live), "to": 0})
        for replica in live:
            replica.stop(drain=drain)

    def scale(self, wanted: int, *, devices: frozenset[int] = frozenset()) -> None:
        """Start or stop replicas until `wanted` are live. Raises PortUnavailable when no port is left.

        `devices` are the accelerators of a new replica; by default any that are free.
        """
        if self._closed:
            return
        live = self.live
        if len(live) != wanted:
            self._host.emit(EventKind.SCALED, "", {"from": len(live), "to": wanted})
        for _ in range(wanted - len(live)):
            self._add(devices)
        for replica in self.in_stop_order[: max(0, len(live) - wanted)]:
            # With replicas that stay, requests go on, and some may be at this replica.
            replica.stop(drain=self._drain_timeout() if wanted else None)

    async def close(self) -> None:
        """Stop all replicas in order and wait until they are gone; none is started any more."""
        self._closed = True
        for replica in self.replicas:
            replica.stop()
        await self._gone()

    def kill(self) -> None:
        """SIGKILL all replicas; `close` waits until they are gone."""
        self._closed = True
        for replica in self.replicas:
            replica.kill()

    def _loss(self, replica: Replica) -> Loss:
        return loss_of(
            [entry for entry in self._listed if entry.address == replica.address],
            is_ready=replica.phase is ReplicaPhase.READY,
            is_failing=replica.is_broken or replica in self._failing,
        )

    async def _gone(self) -> None:
        while self._running:
            await asyncio.wait(self._running.values())
            await asyncio.sleep(0)  # done callbacks take the tasks out

    def _add(self, devices: frozenset[int]) -> None:
        self._born = (self._born or self._born_before()) + 1
        host, taken = self._host, frozenset[int]()
        port = self._ports.take()
        environment = host.environment
        if self._share is not None:
            words = (*self._plan.command, *self._plan.arguments)
            taken, variables = self._share.take(devices, own=dict(self._plan.environment), words=words)
            environment = {**environment, **variables}
        if not self._plan.names_cards:
            host = replace(host, environment=environment)
        plan = self._plan
        name = f"{self._service}-{self._born}"
        # The successor of a broken engine needs its memory.
        predecessors = [task for each, task in self._running.items() if each.is_broken and each.stopping]
        if self._supervise is not None:
            plan = self._supervise(plan, port=port, devices=taken, environment=environment)
            predecessors = [*self._running.values()]
        elif self._hold is not None:
            plan = self._hold(plan, replica=name, devices=taken, environment=environment)
        replica = Replica(
            plan,
            name=name,
            number=self._born,
            port=port,
            host=host,
            changed=self._changed,
            gated=self._share is not None and self._share.has_size,
            engine=self._plan,
        )
        task = asyncio.create_task(replica.run(after=predecessors), name=replica.name)
        self._running[replica] = task
        self._taken[replica] = taken
        task.add_done_callback(lambda task: self._remove(replica, task))
        self._changed()

    def _remove(self, replica: Replica, task: asyncio.Task[None]) -> None:
        del self._running[replica]
        error = None if task.cancelled() else task.exception()
        if error is not None:  # the next scale() replaces it
            self._host.emit(
                EventKind.NOTE, replica.name, {"text": f"lost track of engine {replica.name}: {error!r}"}
            )
        self._ports.give_back(replica.port)
        taken = self._taken.pop(replica)
        if self._share is not None:
            self._share.accelerators.give_back(taken)
        self._changed()
