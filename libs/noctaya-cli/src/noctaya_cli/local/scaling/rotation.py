"""Services take turns on the accelerators and the memory of this machine, by the rules of a cluster.

Each decision follows a fresh reading of the gateway's activity. A decision is made when KEDA or a replica
reports a change and when the rules ask for one. The gateway is polled only while a service waits or yields.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Collection, Mapping
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

from noctaya_api.messages.turns import Activity
from noctaya_core.turns import Decision, Obstacle, Turn, Wait
from noctaya_core.turns.history import History
from noctaya_core.turns.messages import describe_turn, describe_wait

from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.local.directory.runs import Needs
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.plan.service_plan import TurnPolicy
from noctaya_cli.local.replicas.accelerators import Accelerators, Share
from noctaya_cli.local.replicas.replica import Replica
from noctaya_cli.local.scaling.claim import Cause, Claim
from noctaya_cli.local.scaling.room import Limits, MachineRoom, device_name
from noctaya_cli.views.memory import RAM, DeviceMemory, Holder

ReadActivity = Callable[[], Awaitable[Mapping[str, Activity] | None]]
"""Returns the activity by the service's name; None if the gateway does not answer."""

MIN_INTERVAL: Final = 0.005
"""Seconds between two timed decisions, since a timer may fire early by its resolution."""
POLL_INTERVAL: Final = 0.25
"""Less than the shortest default idle time, so that the end of an answer is known before it matters."""
DRAIN_POLL_INTERVAL: Final = 0.1
"""The longest pause during a drain. The first ones are shorter, since an idle service drains at once."""


class _Start(NamedTuple):
    service: str
    devices: frozenset[int]


class Starts:
    """Admits the processes of replicas with a size, first come first served, and also after a crash.

    An accelerator has one start at a time, since an engine that starts measures the free memory. Starts in
    host memory don't wait for each other: no engine measures it against its neighbours, and a small model
    would wait minutes for a large one.
    """

    def __init__(self) -> None:
        self._since: dict[Replica, float] = {}
        """When each replica was queued, and then when it was admitted."""

    def admit(self, claims: Collection[Claim], room: MachineRoom, now: float) -> dict[str, tuple[Wait, str]]:
        """Admit what may start, and return the waits of the others by service, each with its reason.

        A replica that no longer fits beside the others is stopped, and so asks for room anew.
        """
        owners = {
            replica: claim
            for claim in claims
            for replica in claim.replicas.replicas
            if replica.queued or replica.loading
        }
        self._since = {replica: self._since.get(replica, now) for replica in owners}
        ahead: list[_Start] = []
        waits: dict[str, tuple[Wait, str]] = {}
        for replica in sorted(owners, key=lambda each: (each.queued, self._since[each])):
            claim = owners[replica]
            holding = claim.holdings[replica.name]
            wait = Wait(name=claim.name, since=self._since[replica], obstacle=Obstacle.PROTECTED)
            if not replica.queued:
                if replica.hold_reason:
                    waits[claim.name] = wait, f"is {replica.hold_reason}"
                if replica.hold_reason or claim.on_standby:
                    continue  # it waits in the supervisors' ledger, which orders the starts in it
                if now >= self._since[replica] + claim.start_limit:
                    continue  # a start that hangs must not keep the others out
            elif room.is_overbooked(holding):
                replica.stop(drain=0)
                continue
            elif others := sorted({each.service for each in ahead if each.devices & holding.devices}):
                reason = f"waits for the start of {', '.join(others)} on the same accelerator"
                waits[claim.name] = replace(wait, blockers=tuple(others)), reason
            else:
                replica.admit()
                self._since[replica] = now
            ahead.append(_Start(claim.name, holding.devices))
        return waits


class Rotation:
    """Decides which services have room, and carries that out.

    `capacity` is the machine's memory as far as it is known. `residents` is how many an accelerator may have.
    """

    def __init__(
        self,
        accelerators: Accelerators,
        *,
        activity: ReadActivity,
        events: EventLog,
        capacity: Capacity | None = None,
        residents: int | None = None,
    ) -> None:
        self.accelerators = accelerators
        self.limits = Limits(count=accelerators.count, capacity=capacity or Capacity(), residents=residents)
        self.before_decision: Callable[[Mapping[str, Activity] | None], Awaitable[bool]] | None = None
        """Brings the capacity up to date, given the activity; returns whether that took time."""
        self._starts = Starts()
        self._activity = activity
        self._events = events
        self._claims: dict[str, Claim] = {}
        self._history = History()
        self._changed = asyncio.Event()

    def join(self, claim: Claim) -> None:
        """Add a service."""
        claim.keep_to_its_cards(self.accelerators)
        self._claims[claim.name] = claim

    def leave(self, claim: Claim) -> None:
        """Remove a service whose replicas are gone, unless a successor of the same name has joined."""
        if self._claims.get(claim.name) is claim:
            del self._claims[claim.name]
            self.changed()

    def share(self, policy: TurnPolicy) -> Share:
        """What each replica of a service with this policy takes."""
        return Share(
            accelerators=self.accelerators,
            amount=policy.accelerators,
            vendor=policy.vendor,
            resident=policy.resident,
            has_size=policy.size is not None,
            device_names=dict(policy.device_names),
        )

    def needs(self, claim: Claim) -> Needs:
        """A service's share of the accelerators, for commands."""
        return Needs(
            replica=claim.amount,
            kept=claim.minimum * claim.amount,
            total=self.accelerators.count,
            shares=claim.need.resident and not claim.pinned,
            hosts=claim.need.resident and claim.pinned,
            among=tuple(sorted(claim.among)),
            kept_replicas=claim.minimum,
            size=claim.need.size,
            host=claim.need.host,
            capacity=self.limits.capacity,
        )

    def memory(self) -> tuple[DeviceMemory, ...]:
        """Who holds how much of each accelerator and of the host; empty if no service has a size."""
        claims, capacity = self._claims.values(), self.limits.capacity
        if all(claim.need.size is None for claim in claims):
            return ()
        running = [claim for claim in claims if claim.replicas.replicas]
        room = self._room() if running else None

        def bar(name: str, memory: Memory, device: int | None) -> DeviceMemory:
            parts = () if room is None else (_holder(claim, room, device) for claim in running)
            holders = tuple(each for each in parts if each.size)
            return DeviceMemory(name=name, total=memory.total, foreign=memory.foreign, holders=holders)

        devices = () if capacity.shares_host_memory else capacity.devices
        bars = [bar(device_name(index), each, index) for index, each in enumerate(devices) if each.total]
        return (*bars, bar(RAM, capacity.host, None)) if capacity.host.total else tuple(bars)

    def set_capacity(self, capacity: Capacity) -> None:
        """Take a new reading of the memory. Nothing stops for it until another model needs room."""
        if capacity != self.limits.capacity:
            self.limits = replace(self.limits, capacity=capacity)
            self.changed()
            self._events.changed()  # the run's file shows the memory, also while all services rest

    def recount(self, found: Accelerators, capacity: Capacity | None) -> None:
        """Take accelerators that were found after the run began. No replica may be on any of them."""
        self.accelerators.grow_to(found)
        self.limits = replace(
            self.limits, count=self.accelerators.count, capacity=capacity or self.limits.capacity
        )
        for claim in self._claims.values():
            claim.keep_to_its_cards(self.accelerators)
        self.changed()

    def asking(self, activity: Mapping[str, Activity]) -> set[str]:
        """Name the services that have no replica, and need one."""
        wanted = {name for name, each in activity.items() if each.wanted}
        return {
            name
            for name, claim in self._claims.items()
            if (claim.wanted or name in wanted) and not claim.live
        }

    def claim_of(self, service_name: str) -> Claim | None:
        """Find a service's claim. A service with another engine has another claim."""
        return self._claims.get(service_name)

    def running(self) -> dict[str, str]:
        """Return the vendor of each service that has a replica which is not gone."""
        return {name: claim.vendor for name, claim in self._claims.items() if claim.replicas.replicas}

    def free_node(self, claim: Claim) -> str | None:
        """Where a replica of a service fits now, beside the room that is reserved for others."""
        room = self._room(wanting=claim.name)
        for wait in self._history.waits.values():
            other = self._claims.get(wait.name)
            if wait.node and other is not None and other is not claim and other.wanted > other.live:
                room.reserve(other.need, wait.node)
        return room.free_node(claim.need)

    def has_residents(self, devices: frozenset[int]) -> bool:
        """Whether a service with standby may be placed on any of these accelerators."""
        needs = (claim.need for claim in self._claims.values())
        return any(need.resident and need.amount and devices & (need.among or devices) for need in needs)

    def waits(self, claim: Claim) -> bool:
        """Whether a service needs a replica for which there is no room yet."""
        return claim.wait is not None or (claim.needs_free_room and not self._room().free_node(claim.need))

    def changed(self) -> None:
        """Ask for a new decision."""
        self._changed.set()

    def close(self) -> None:
        """End all waits, because the run is stopping."""
        for claim in self._claims.values():
            claim.close()
        self.changed()

    async def run(self) -> None:
        """Decide until cancelled. Raises PortUnavailable when a replica can't have a port."""
        clock = asyncio.get_running_loop().time
        while True:
            self._changed.clear()
            activity = await self._activity()
            if self.before_decision is not None and await self.before_decision(activity):
                activity = await self._activity()
            now = clock()
            decision = self._decide(activity, now)
            due = min(decision.look_again or math.inf, now + self._poll_interval(now))
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(max(due, now + MIN_INTERVAL) if due < math.inf else None):
                    await self._changed.wait()

    def _poll_interval(self, now: float) -> float:
        claims = self._claims.values()
        if drains := [claim.turn.since for claim in claims if claim.turn is not None and claim.draining]:
            return min(DRAIN_POLL_INTERVAL, (now - max(drains)) / 2)
        return POLL_INTERVAL if any(claim.needs_polling for claim in claims) else math.inf

    def _decide(self, activity: Mapping[str, Activity] | None, now: float) -> Decision:
        quiet, in_use = Activity(), {*(activity or ()), *self._history.turns, *self._history.waits}
        claims = {name: claim for name, claim in self._claims.items() if claim.takes_part or name in in_use}
        for name, claim in claims.items():
            claim.observe(None if activity is None else activity.get(name, quiet), now)
        room = self._room()
        any_warm = any(claim.warm for claim in claims.values())
        contenders = [claim.contender(now, room, any_warm=any_warm) for claim in claims.values()]
        decision = self._history.decide(contenders, now, room.capacity)
        granted = [wait.name for wait in decision.waits if wait.room_since is not None and self._grant(wait)]
        starts = self._starts.admit(claims.values(), self._room() if granted else room, now)
        for name, claim in claims.items():
            turn, waited = self._history.turns.get(name), claim.wait
            wait = None if name in granted else self._history.waits.get(name)
            self._report_turn(claim, turn)
            start_wait, start = starts.get(name, (None, "")) if wait is None else (None, "")
            blockers = [claims[each] for each in wait.blockers if each in claims] if wait else []
            claim.cause = Cause(
                shortage=claim.shortage(room, wait.node if wait else ""),
                kept_by={each.name: each.keeper for each in blockers if each.keeper},
                start=start,
            )
            wait = wait or start_wait
            named = partial(self.accelerators.uuid, vendor=claim.vendor)
            claim.apportion({key: room.portion(each, name=named) for key, each in claim.holdings.items()})
            claim.follow(turn, wait, now)
            if wait is not None and (waited is None or describe_wait(waited) != describe_wait(wait)):
                self._report_wait(claim, wait)
        if not granted:
            self._fill_spare_room(decision)
        return decision

    def _room(self, *, wanting: str = "") -> MachineRoom:
        claims = self._claims.values()
        return MachineRoom(
            self.limits,
            (claim.need for claim in claims),
            (each for claim in claims if claim.takes_part for each in claim.holdings.values()),
            wanting={
                wanting,
                *(claim.name for claim in claims if claim.wanted and claim.wanted > claim.live),
            },
        )

    def _grant(self, wait: Wait) -> bool:
        """Start a replica for which the rules have found room; False if one before it has used that up.

        The rules place all of one decision by the same facts, so each takes the place that is best by now.
        """
        claim, room = self._claims[wait.name], self._room()
        if claim.wanted <= claim.live:
            return False
        node = wait.node if room.is_one_pool else self.free_node(claim)
        if node is None or not (room.is_one_pool or self._is_uncontested):
            node = wait.node if room.is_free(claim.need, wait.node) else None
        if node is not None:
            claim.start_replica(node)
        return node is not None

    @property
    def _is_uncontested(self) -> bool:
        """Whether every waiting service has room now. If not, the rules' places must be kept."""
        return all(wait.room_since is not None for wait in self._history.waits.values())

    def _fill_spare_room(self, decision: Decision) -> None:
        """Start one pending replica in room that is not reserved. Its start asks for the next decision."""
        claims = self._claims
        pending = [claim for name, claim in claims.items() if claim.pending and name not in decision.deferred]
        pending.sort(key=lambda claim: claim.live)
        if pending and not self._room().is_one_pool:
            for claim in pending:
                if (node := self.free_node(claim)) is not None:
                    claim.start_replica(node)
                    return
            return
        taken = sum(claim.staying * claim.amount for claim in claims.values())
        reserved = sum(claims[wait.name].amount for wait in decision.waits if wait.node)
        spare = min(self.accelerators.free, self.accelerators.count - taken - reserved)
        if fitting := [claim for claim in pending if claim.amount <= spare]:
            fitting[0].start_replica()

    def _report_turn(self, claim: Claim, turn: Turn | None) -> None:
        before = claim.turn
        if turn is not None and turn.drain and not (before and before.drain and before.taker == turn.taker):
            how = describe_turn(turn, room=claim.room_name)
            details = {"taker": turn.taker, "drain": turn.drain, "how": how}
            self._events.emit(EventKind.GIVES_ACCELERATORS, details, service=claim.name)

    def _report_wait(self, claim: Claim, wait: Wait) -> None:
        details = {
            "givers": list(wait.givers),
            "blockers": list(wait.blockers),
            "obstacle": wait.obstacle,
            "reason": claim.explanation(),
        }
        self._events.emit(EventKind.AWAITS_ACCELERATORS, details, service=claim.name)


def _holder(claim: Claim, room: MachineRoom, device: int | None) -> Holder:
    """A service's part of an accelerator, or with None of the host's memory."""
    size, sleeps = claim.need.size or Size(), claim.on_standby
    live = claim.replicas.live
    return Holder(
        service=claim.name,
        size=sum(room.present(holding, device, on_standby=sleeps) for holding in claim.holdings.values()),
        # For a model on accelerators, only that part counts as measured.
        is_measured=size.is_measured and (device is not None or not size.device),
        # No manifest states what a sleeper leaves on its accelerator.
        is_stated=claim.has_stated_size(on_host=device is None) and (device is None or not sleeps),
        on_standby=sleeps,
        is_unused=device is not None and bool(live) and all(replica.cpu_line for replica in live),
    )
