"""Gives the models of a run their own ports, by the rule of `port_owners`, at its start and at edits."""

import os
from collections.abc import Collection, Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace

from noctaya_cli.local.directory.port_file import PortFile
from noctaya_cli.local.journal.events import RUN, EventKind, EventLog
from noctaya_cli.local.plan.port_owners import SHARED, Ownership, PortOwners
from noctaya_cli.local.plan.ports import PortPool, PortUnavailable, check_free, display_host
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.report.status import ServiceStatus
from noctaya_cli.models.on_disk.mounts import MountHangs, read_briefly
from noctaya_cli.state import state_directory


def ports_to_spare(shared_port: int, *, models: int) -> set[int]:
    """List the ports that models have or will get, since the gateway's other ports are chosen before them."""
    if shared_port == 0:
        return set()
    remembered = PortFile(state_directory(), warn=lambda text: None).read_unlocked()
    return {*(each.port for each in remembered), *range(shared_port, shared_port + models)}


class OwnPorts:
    """The own ports of a run on `host`. With a `shared_port` of 0 they are random, and end with the run."""

    def __init__(self, host: str, shared_port: int, *, pool: PortPool, events: EventLog) -> None:
        self._host = host
        self._shared_port = shared_port
        self._pool = pool
        self._events = events
        self._file = PortFile(state_directory(), warn=self._warn)
        self._warnings: set[str] = set()
        self._remembered: list[Ownership] = []
        self._has_begun = False
        self._open: dict[str, Ownership] = {}
        """By the names of their models."""
        self._reserved: set[int] = set()
        """The remembered ports that are kept from this run's engines."""

    def address_of(self, name: str) -> tuple[str, int] | None:
        """Return where the gateway listens for this model alone; None if nowhere."""
        return (self._host, self._open[name].port) if name in self._open else None

    def url_of(self, name: str) -> str:
        """Return the same as a base URL; empty if the model has none."""
        return f"http://{display_host(self._host)}:{self._open[name].port}/v1" if name in self._open else ""

    def open(self, plans: Sequence[ServicePlan], *, first: Collection[str]) -> None:
        """Give a port to each plan that has none. Raises PortUnavailable, and then changes nothing.

        `first` has the names of those that are a `FirstModel`.
        """
        places = {name: each.place for name, each in self._open.items()}
        changed = [plan for plan in plans if places.get(plan.name) != plan.place]
        if self._has_begun and not changed:
            return
        with self._editing() as remembered:
            owners = PortOwners(remembered, host=self._host, shared_port=self._shared_port)
            self._note_shared_port(owners)
            opened = self._choose_all(plans, owners, first=first)
            remembered[:] = owners.to_remember()
        self._has_begun = True
        self._remembered = remembered
        self._open |= opened
        self._reserve({each.port for each in (*remembered, *self._open.values())})

    def close(self, name: str) -> None:
        """The gateway no longer listens for this model. Its port stays its own."""
        self._open.pop(name, None)

    def _editing(self) -> AbstractContextManager[list[Ownership]]:
        if self._shared_port == 0:
            return nullcontext(list(self._remembered))
        return self._file.editing(self._remembered)

    def _note_shared_port(self, owners: PortOwners) -> None:
        """Keep models of later runs off the shared port, whose clients expect to choose their model."""
        if self._shared_port == 0:
            return
        owner = owners.owner_of(self._shared_port)
        if owner is None or owner.name == SHARED:
            owners.give(self._shared_port, SHARED, "")
        else:
            self._warn(
                f"--port {self._shared_port} was the own address of {owner.name} ({owner.place}), "
                "whose clients now reach this run"
            )

    def _choose_all(
        self, plans: Sequence[ServicePlan], owners: PortOwners, *, first: Collection[str]
    ) -> dict[str, Ownership]:
        following = owners.unowned(is_first=False)
        chosen = {}
        # The first model comes last, so that the others' ports don't depend on it.
        for plan in sorted(plans, key=lambda plan: plan.name in first):
            if plan.name in self._open:
                port = self._open[plan.name].port
            else:
                unowned = owners.unowned(is_first=True) if plan.name in first else following
                port = self._former_port(plan, owners) or self._new_port(unowned)
            chosen[plan.name] = owners.give(port, plan.name, plan.place)
        return chosen

    def _former_port(self, plan: ServicePlan, owners: PortOwners) -> int | None:
        for port in owners.ports_of(plan.name, plan.place, is_gone=_is_gone):
            try:
                self._check(port)
            except PortUnavailable as error:
                self._warn(f"{plan.name} has another address until its own is free at a start: {error}")
            else:
                return port
        return None

    def _new_port(self, unowned: Iterable[int]) -> int:
        if self._shared_port == 0:
            return self._pool.take()
        for port in unowned:
            with suppress(PortUnavailable):
                self._check(port)
                return port
        raise PortUnavailable(f"no free ports from {self._shared_port} upwards")

    def _check(self, port: int) -> None:
        """Raise PortUnavailable unless the gateway could listen there."""
        if port in self._pool and port not in self._reserved:
            raise PortUnavailable(f"this run uses port {port} for something else")
        check_free(self._host, port)

    def _reserve(self, ports: set[int]) -> None:
        for port in self._reserved - ports:
            self._pool.give_back(port)
        # A port that the pool has given to something else is not ours to give back.
        is_ours = {each.port for each in self._open.values()} | self._reserved
        self._reserved = {port for port in ports if port in is_ours or port not in self._pool}
        for port in self._reserved:
            self._pool.reserve(port)

    def _warn(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self._events.emit(EventKind.WARNING, {"text": text}, service=RUN)


class FirstModel:
    """The model whose `service_started` has the shared address, where scripts look for that.

    Its own address gets an event of its own, and is the one that its status shows.
    """

    def __init__(self, name: str, ports: OwnPorts) -> None:
        self.name = name
        self.is_announced = False
        self._ports = ports
        self._last: tuple[ServiceStatus, ServiceStatus] | None = None

    @property
    def url(self) -> str:
        """Its own address; empty while it gets every request at the shared one."""
        return self._ports.url_of(self.name)

    def with_own_url(self, status: ServiceStatus) -> ServiceStatus:
        """Return the status as it is shown, and the same object while nothing changes."""
        if not self.url:
            return status
        if self._last is None or self._last[0] is not status:
            self._last = status, replace(status, url=self.url)
        return self._last[1]


def _is_gone(place: str) -> bool:
    """Tell whether `place` is the path of a file that was moved or deleted."""
    try:
        return place.startswith("/") and not read_briefly(os.path.lexists, place)
    except MountHangs:
        return False
