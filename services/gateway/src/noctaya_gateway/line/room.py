"""The room of a model's replicas, and which request may take it.

The gateway counts its own requests. An engine is asked only for its limit, and other gateways only say how
much they want, so no request ever waits for an answer of either.
"""

from __future__ import annotations

import hashlib
import heapq
import math
import re
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, Final

from noctaya_service.demand.loads import Load

from noctaya_gateway.backends.balancer import Address, Balancer
from noctaya_gateway.line.bursts import Bursts
from noctaya_gateway.line.clients import Client, ClientId, Clients
from noctaya_gateway.line.fairness import SPARED_PART, is_heavy, share_of, spared_slots
from noctaya_gateway.line.replica_choice import Preference, Replica, choose_replica
from noctaya_gateway.line.shared_context import SharedContext, fits_beside
from noctaya_gateway.line.work import ReplicaLoad, Work

_FAST_BYTES_A_SECOND: Final = 200_000
"""How fast a prompt counts as read if its answer is not streamed. It only steers the choice of a replica."""

_STREAM: Final = re.compile(rb'"stream"\s*:\s*true')
_NO_PREFERENCE: Final = Preference()


class Room:
    """Says which replica may get a request now. `on_change` is called when a waiting request may fit."""

    def __init__(self, balancer: Balancer, *, clock: Callable[[], float]) -> None:
        self._balancer = balancer
        self._clock = clock
        self.concurrency = 0
        """The owner's limit for each replica; 0 for the engine's own."""
        self.has_priorities = False
        """Whether the engine orders its own queue by the priority that the gateway sends."""
        self.clients: Clients[Any] = Clients()
        self.running = 0
        self.answered_at = -math.inf
        self.on_change: Callable[[bool], None] = lambda has_moved: None
        """Its argument is True if a replica has dealt with a request."""
        self.contexts: dict[Address, SharedContext] = {}
        """The context of each replica whose spare slots share one."""
        self._limits: dict[Address, int] = {}
        self._loads: dict[Address, ReplicaLoad] = {}
        self._first_token_due: list[tuple[float, int, Work]] = []
        self._turn = 0
        self._bursts = Bursts()
        self._gateway = ""
        self._peers: Mapping[str, Load] = {}
        balancer.subscribe(removed=self._forget)

    # What is known

    def set_limit(self, address: Address, limit: int | None) -> None:
        """Note how many requests a replica can work on, for all gateways together; None for any number."""
        if limit is None:
            self._limits.pop(address, None)
        elif address in self._balancer.addresses:
            self._limits[address] = max(limit, 1)
        self.on_change(False)

    def set_peers(self, gateway: str, peers: Mapping[str, Load]) -> None:
        """Note the load of the other gateways by their names; `gateway` is the name of this one."""
        self._gateway, self._peers = gateway, peers
        self.on_change(False)

    def limit_of(self, address: Address) -> int | None:
        """Return the requests that a replica may have at once; None for any number."""
        return self.concurrency or self._limits.get(address)

    def running_at(self, address: Address) -> int:
        """Return this gateway's running requests at a replica."""
        return self._loads[address].running if address in self._loads else 0

    @property
    def in_spare_slots(self) -> int:
        """The running requests that take no room, since they have joined another in its context."""
        if not self.contexts:
            return 0
        return sum(len(load.sharing) - 1 for load in self._loads.values() if load.sharing)

    @property
    def total(self) -> int | None:
        """The room of all ready replicas; None if there is none, or one has no limit."""
        limits = [self.limit_of(address) or 0 for address in self._balancer.ready_addresses]
        return sum(limits) if limits and all(limits) else None

    @property
    def of_one(self) -> int:
        """The room to expect of a replica, or 0 if it is unknown.

        That is the least limit, since a vLLM that was never full overstates its room. But a few long prompts
        shrink the limit of one vLLM, so it is no less than what the ready replicas run on average.
        """
        if self.concurrency or not self._limits:
            return self.concurrency
        ready = self._balancer.ready_addresses
        running = sum(self.running_at(address) + self._peers_at(address)[0] for address in ready)
        average = math.ceil(min(running, self.total or 0) / max(len(ready), 1))
        return max(min(self._limits.values()), average)

    @property
    def is_in_use(self) -> bool:
        """Whether a ready replica runs a request of any gateway."""
        return any(map(self.is_busy, self._balancer.trusted)) or self.has_busy_closed_replica

    @property
    def has_busy_closed_replica(self) -> bool:
        """Whether a replica that has failed its probe still runs a request, and so may only be slow."""
        return any(map(self.is_busy, self._balancer.suspicions.closed))

    def is_busy(self, address: Address) -> bool:
        """Tell whether a replica runs a request of any gateway."""
        return bool(self.running_at(address) or self._peers_at(address)[0])

    def load(self, *, waiting: int) -> Load:
        """Describe this gateway's load for the others."""
        now = self._clock()
        self._end_overdue_prompts(now)
        heaviest = heapq.nlargest(2, self.clients.active(now), key=lambda client: client.running)
        clients = [_digest(client.id) for client in heaviest]
        busy = [(str(address), load) for address, load in self._loads.items() if load.running]
        running = {name: load.running for name, load in busy}
        return Load(waiting, tuple(clients), running, {name: load.pending for name, load in busy})

    # Who may go where

    def choose(self, work: Work, addresses: Sequence[Address], *, waited: float = 0.0) -> Address | None:
        """Return the one of `addresses` that may get `work` now; None if it must wait."""
        # A request that suits no replica must leave the line, or it would hold up those behind it.
        if work.avoided and not work.avoided.issuperset(self._balancer.trusted):
            addresses = [address for address in addresses if address not in work.avoided]
            if not addresses:
                return None
        now = self._clock()
        if len(addresses) == 1 and not (self._peers or self._balancer.streaks.open):
            address = addresses[0]
            limit = self.concurrency or self._limits.get(address)
            if limit is None or (
                self.running < limit and not self.clients.has_other_than(work.client_id, now)
            ):
                return address
        self._end_overdue_prompts(now)
        usable, resting = self._balancer.streaks.divide(
            addresses, self._balancer.trusted, now, work.client_id
        )
        preference = work.preference or _NO_PREFERENCE
        if (holder := preference.holder) and holder in addresses and holder not in (*usable, *resting):
            resting = (*resting, holder)  # it is avoided, but no other replica has the stored response
        replicas = self._describe(work, (*usable, *resting), now)
        choice = choose_replica(replicas[: len(usable)], preference, waited=waited)
        if resting and (choice is None or preference.holder in resting):
            choice = choose_replica(replicas, preference, waited=waited)
        if choice is None:
            return None
        work.cached = choice.cached
        return choice.address

    def has_free_slot(self, addresses: Collection[Address]) -> bool:
        """Tell whether this gateway leaves a slot free, or the next client may pass the room."""
        now = self._clock()
        if (client := next(self.clients.in_turn(), None)) and self._may_pass(client):
            return True
        if client and any(self._may_join(next(iter(client.waiting)).work, each) for each in self.contexts):
            return True
        return any(self.running_at(address) < self._capacity(address, now) for address in addresses)

    def _describe(self, work: Work, addresses: Sequence[Address], now: float) -> list[Replica]:
        """Describe the replicas, each with whether it has room for this request."""
        client = self.clients.open.get(work.client_id)
        busy_peers = sum(peer.waiting > 0 for peer in self._peers.values())
        capacities = [self._capacity(address, now) for address in addresses]
        may_take, is_squeezed = self._may_take(client, addresses, sum(capacities), now)
        may_pass = self._may_pass(client)
        is_paced = client is not None and self._is_paced(client, now)
        replicas = []
        for address, capacity in zip(addresses, capacities, strict=True):
            load, limit = self._load_at(address), self.limit_of(address)
            running, pending = self._peers_at(address)
            # With short requests or without a backlog, the others' numbers are out of date too soon.
            heeds_peers = busy_peers and not is_squeezed and capacity == limit
            taken = load.running + (running if heeds_peers else 0)
            has_room = (may_take and taken < capacity) or self._may_join(work, address)
            if may_pass and not has_room and load.may_overtake(now):
                # It passes only heavy requests. Light ones that fill the room take turns here.
                has_room = load.running - load.heavy < (limit or math.inf) / (busy_peers + 1)
            running, pending = load.running + running, load.pending + pending
            if running >= capacity:  # it would stand in the engine's own queue
                pending += running * _FAST_BYTES_A_SECOND
            replicas.append(Replica(address, running, pending, limit, has_room and not is_paced, load.turn))
        return replicas

    def _may_take(
        self, client: Client[Any] | None, addresses: Sequence[Address], total: float, now: float
    ) -> tuple[bool, bool]:
        """Tell whether a client may have one more of `total` slots, and whether there are fewer slots than
        gateways that want one. Each gateway then sends one request, so that none starves."""
        if total == math.inf:
            return True, False
        names = [str(address) for address in addresses]
        wanted = {
            gateway: peer.waiting + sum(peer.running.get(name, 0) for name in names)
            for gateway, peer in self._peers.items()
        }
        slots = sum(self.limit_of(address) or 0 for address in addresses)
        is_squeezed = slots <= sum(map(bool, wanted.values()))
        # What a gateway sends ahead follows its own answers, and needs no sharing.
        share = max(share_of(slots, self._gateway, wanted), 1)
        free = share + int(total) - slots - sum(map(self.running_at, addresses)) + self.in_spare_slots
        if 0 < free <= spared_slots(share, light=share) and client is not None and self._is_heavy(client):
            light = self._light_requests(client, now)
            return light is None or free > spared_slots(share, light=light), is_squeezed
        return free > 0, is_squeezed

    def _may_pass(self, client: Client[Any] | None) -> bool:
        """Tell whether a client may pass the room. An owner's `concurrency` holds for all."""
        return self.has_priorities and not self.concurrency and not (client and self._is_heavy(client))

    def _may_join(self, work: Work, address: Address) -> bool:
        """Tell whether a request may take a spare slot. The sizes of other gateways' requests are unknown."""
        context, load = self.contexts.get(address), self._loads.get(address)
        if context is None or load is None or self.concurrency or not 0 < len(load.sharing) == load.running:
            return False
        if self._peers_at(address)[0] or any(peer.waiting for peer in self._peers.values()):
            return False
        return fits_beside(work.need, [each.need for each in load.sharing], context)

    def _is_paced(self, client: Client[Any], now: float) -> bool:
        if not client.starting or self.of_one < SPARED_PART:
            return False
        # Each replica has a prompt to read, and the next one at hand.
        least = 2 * max(len(self._balancer.trusted), 1) / (len(self._peers) + 1)
        is_shared = self.clients.has_other_than(client.id, now) or self._peers_have_other_than(client)
        return is_shared and self._bursts.holds(client, least=least, now=now)

    def _is_heavy(self, client: Client[Any]) -> bool:
        others = self._peers_without(client)
        running = self.running + sum(sum(peer.running.values()) for peer in others)
        return is_heavy(own=client.running, running=running, clients=len(self.clients.open) + len(others))

    def _light_requests(self, heavy: Client[Any], now: float) -> int | None:
        """Count the running requests of light clients; None if no such client is active."""
        counts = [each.running for each in self.clients.active(now) if not self._is_heavy(each)]
        counts += [sum(peer.running.values()) for peer in self._peers_without(heavy)]
        return sum(counts) if counts or self._peers_have_other_than(heavy) else None

    def _peers_without(self, client: Client[Any]) -> list[Load]:
        """List the gateways that serve other clients. The rest probably have the same mix as this gateway."""
        return [
            peer for peer in self._peers.values() if peer.clients and _digest(client.id) not in peer.clients
        ]

    def _capacity(self, address: Address, now: float) -> float:
        if (limit := self.limit_of(address)) is None:
            return math.inf
        is_strict = self.concurrency or address in self.contexts
        return limit if is_strict else limit + self._load_at(address).ahead(limit, now)

    def _peers_have_other_than(self, client: Client[Any]) -> bool:
        own = _digest(client.id) if self._peers else ""
        return any(other != own for peer in self._peers.values() for other in peer.clients)

    def _peers_at(self, address: Address) -> tuple[int, int]:
        """Return the running requests and the pending bytes of the other gateways at a replica."""
        if not self._peers:
            return 0, 0
        name, peers = str(address), self._peers.values()
        running = sum(peer.running.get(name, 0) for peer in peers)
        return running, sum(peer.pending.get(name, 0) for peer in peers)

    # A request's time at a replica

    def begin(self, work: Work, address: Address, body: Sequence[bytes]) -> None:
        """Count a request that is sent to `address` with this `body`, also in place of another replica."""
        if work.replica is not None:
            self._leave(work, work.replica)
        load = work.replica = self._loads.get(address) or self._load_at(address)
        now = work.began_at = self._clock()
        if self.has_priorities:
            known = self.clients.open.get(work.client_id)
            load.set_priority(work, now, is_client_heavy=known is not None and self._is_heavy(known))
        client = work.client = self.clients.start_running(work.client_id)
        load.add(work, body, shares_context=address in self.contexts and not self.concurrency)
        self.running += 1
        load.turn = self._turn = self._turn + 1
        if self._balancer.streaks.open:
            self._balancer.streaks.note_trial(address, now)
        # A lone client at the only replica has no choice to make, and delays no other client.
        if self._balancer.has_choice or self._peers or self.clients.has_other_than(work.client_id, now):
            self._end_overdue_prompts(now)
            work.starting = size = max(sum(map(len, body)) - work.cached, 1)
            load.pending += size
            if work not in load.fetching and any(map(_STREAM.search, body)):
                client.starting[work] = now
            else:  # no first token shows how long the engine reads it
                heapq.heappush(self._first_token_due, (now + size / _FAST_BYTES_A_SECOND, self._turn, work))

    def first_token(self, work: Work) -> None:
        """Note that the engine has read the request's prompt."""
        load = work.replica
        if load is None or not (work.starting or load.fetching or load.heavy or load.overtaking):
            return
        now = self._clock()
        load.note_first_token(work, now)
        self._bursts.note_first_token(work.client_id, now)
        self.on_change(False)

    def end(self, work: Work, *, has_moved: bool = True) -> None:
        """Free the request's room, if it has any. Unless it `has_moved`, no replica has taken it."""
        if (load := work.replica) is None:
            return
        now = self._leave(work, load)
        if work.is_answered:
            self.answered_at = now
            load.count_answer(work.began_at, now)
        self.on_change(has_moved)

    def _leave(self, work: Work, load: ReplicaLoad) -> float:
        assert work.client is not None
        now = self._clock()
        load.remove(work)
        self.clients.stop_running(work.client, now)
        work.replica = work.client = None
        self.running -= 1
        if not self.running:
            self._first_token_due.clear()
        if not (load.running or self._balancer.is_ready(load.address)):
            self._loads.pop(load.address, None)
        return now

    def _end_overdue_prompts(self, now: float) -> None:
        due = self._first_token_due
        while due and due[0][0] <= now:
            heapq.heappop(due)[2].end_prompt()

    def _load_at(self, address: Address) -> ReplicaLoad:
        if address not in self._loads:
            self._loads[address] = ReplicaLoad(address)
        return self._loads[address]

    def _forget(self, address: Address) -> None:
        self._limits.pop(address, None)
        self.contexts.pop(address, None)
        if not self.running_at(address):
            self._loads.pop(address, None)


def _digest(client_id: ClientId) -> str:
    return hashlib.blake2s(repr(client_id).encode(), digest_size=8).hexdigest()
