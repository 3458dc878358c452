"""This machine as the pools that the rules of turns divide. Pure.

Each accelerator is a pool of bytes, and so is the host. A replica takes its size from them, or whole
accelerators if it has none. A resident takes only what remains of it on standby, since the supervisors decide
which residents are awake. Two more pools for each resident make sure that it can wake:

- `beside`: the resident awake and all others on standby. A new resident must leave that room.
- `wake`: the same with the replicas that can't sleep. They may take that room until the resident is needed.

Where all replicas take whole accelerators and any of them will do, the accelerators are one pool.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import combinations, islice
from typing import Final

from noctaya_core.standby.plan import SLEEPER_BYTES
from noctaya_core.turns import Option, Place

from noctaya_cli.fit.size import Capacity, Memory, Size
from noctaya_cli.planner.standby import ASSUMED_BYTES
from noctaya_cli.planner.target import MACHINE
from noctaya_cli.text.sizes import size_text
from noctaya_cli.views.memory import RAM

RESOURCE: Final = "accelerators"
HERE: Final = "here"
"""The name of this machine as a node."""
POOL: Final = (RESOURCE, HERE)
HOST: Final = ("memory", HERE)
MAX_OPTIONS: Final = 128
"""Sets of accelerators that are compared for one replica. Up to nine accelerators have no more."""
_RESIDENTS: Final = "residents"


@dataclass(frozen=True, slots=True, kw_only=True)
class Limits:
    """What a machine has room for."""

    count: int
    """Of accelerators."""
    capacity: Capacity = Capacity()  # noqa: RUF009 - it is frozen
    residents: int | None = None
    """How many an accelerator may have; None for as many as fit."""

    def device(self, index: int) -> Memory:
        """The memory of an accelerator, assumed if it is unknown."""
        devices = self.capacity.devices
        known = index < len(devices) and devices[index].total
        return devices[index] if known else Memory(total=ASSUMED_BYTES)

    def usable(self, index: int) -> int:
        """The size of an accelerator's pool. It is never empty, so that one model may always try."""
        return max(1, self.device(index).usable)


@dataclass(frozen=True, slots=True, kw_only=True)
class Need:
    """What one replica of a service takes."""

    service: str
    amount: int
    """Of accelerators."""
    size: Size | None = None
    resident: bool = False
    host: int = 0
    """Bytes of host memory, where its size has none."""
    share: float = 0.0
    """Of an accelerator's memory, for a resident without a size."""
    among: frozenset[int] = frozenset()
    """The accelerators that it may have; empty for all."""

    @property
    def whole(self) -> bool:
        """Whether nothing else may be awake on its accelerators."""
        return self.size is None or self.size.runs_alone


@dataclass(frozen=True, slots=True, kw_only=True)
class Holding:
    """What a replica that is not gone has."""

    need: Need
    devices: frozenset[int]
    pinned: bool = False
    """Whether a pin keeps it awake."""
    kept: bool = False
    """Whether no resident could ever be awake in its room."""
    held: bool = False
    """Whether its engine has not started yet, and waits behind the residents that asked before it."""
    unlisted: bool = False
    """Whether it started before the run had residents, so that supervisors don't know of it."""
    busy: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Portion:
    """What the supervisors count a replica with, in bytes."""

    size: int = 0
    """0 for whole accelerators."""
    remains: int = 0
    capacities: Mapping[str, int] = field(default_factory=dict)
    """By the name of each of its accelerators."""
    kept: bool = False


class MachineRoom:
    """The pools at one moment. `needs` are of all services, `wanting` names those that ask for a replica."""

    def __init__(
        self, limits: Limits, needs: Iterable[Need], holdings: Iterable[Holding], *, wanting: Collection[str]
    ) -> None:
        self._limits, needs, holdings = limits, list(needs), list(holdings)
        self._has_sizes = any(need.size for need in needs)
        self._only_homes = {card for need in needs if len(need.among) == need.amount for card in need.among}
        self.is_one_pool = not (self._has_sizes or any(need.resident or need.among for need in needs))
        self._holdings: defaultdict[int, list[Holding]] = defaultdict(list)
        self._residents: defaultdict[int, dict[str, Need]] = defaultdict(dict)
        for holding in holdings:
            for device in holding.devices:
                self._holdings[device].append(holding)
                if holding.need.resident:
                    self._residents[device][holding.need.service] = holding.need
        self._newcomers = [need for need in needs if need.resident and need.service in wanting]
        self.capacity: dict[Place, int] = {POOL: limits.count} if self.is_one_pool else self._pools()
        self._left = Counter(self.capacity)
        for holding in holdings:
            self._left.subtract(self.uses(holding))

    def uses(self, holding: Holding) -> dict[Place, int]:
        """What a replica takes from each pool."""
        need = holding.need
        if self.is_one_pool:
            return {POOL: need.amount}
        uses = {HOST: self._host_bytes(need, holding.devices)}
        for device in holding.devices:
            usable, awake = self._limits.usable(device), self._awake(need, device)
            exclusive = usable if need.whole else awake
            sleeps = need.resident and not holding.pinned
            least = self._remains(need, device) if sleeps else exclusive
            uses[_pool(device)] = least
            if need.resident and self._limits.residents:
                uses[_RESIDENTS, str(device)] = 1
            remains = self._remains(need, device) if need.resident else 0
            for name, other in self._residents[device].items():
                if name == need.service:
                    uses[_beside(name, device)] = awake
                    continue
                uses[_beside(name, device)] = remains
                if not holding.held and not (sleeps and other.whole):
                    uses[_wake(name, device)] = least
            lasting = least if holding.pinned or holding.kept else remains
            for other in self._newcomers:
                if other.service not in self._residents[device]:
                    uses[_beside(other.service, device)] = usable if holding.unlisted else lasting
        return {place: amount for place, amount in uses.items() if amount}

    def options(self, need: Need) -> Sequence[Option]:
        """Where a replica could run, the best place first."""
        if self.is_one_pool:
            return (Option(node=HERE, needs={POOL: need.amount}),)
        ordered = sorted(self._suitable(need), key=lambda device: self._preference(need, device))
        sets = map(frozenset, islice(combinations(ordered, need.amount), MAX_OPTIONS))
        return [Option(node=node_of(each) or HERE, needs=self._needs(need, each)) for each in sets]

    def wake_option(self, holding: Holding) -> Option | None:
        """What a resident needs to wake; None if it has that room."""
        need = holding.need
        needs = {
            _wake(need.service, device): (
                self._limits.usable(device) if need.whole else self._awake(need, device)
            )
            for device in holding.devices
        }
        option = Option(node=node_of(holding.devices), needs=needs)
        return option if need.resident and not self._fits(option) else None

    def reserve(self, need: Need, node: str) -> None:
        """Count a replica that is going to run on `node`."""
        self._left.subtract(self.uses(Holding(need=need, devices=devices_of(node))))

    def free_node(self, need: Need) -> str | None:
        """The best node on which a replica fits now."""
        return next((option.node for option in self.options(need) if self._fits(option)), None)

    def is_free(self, need: Need, node: str) -> bool:
        """Whether a replica fits on `node` now."""
        return any(option.node == node and self._fits(option) for option in self.options(need))

    def present(self, holding: Holding, device: int | None, *, on_standby: bool) -> int:
        """The bytes that a replica's process has on an accelerator, or with None in the host's memory."""
        if device is None:
            return self._host_bytes(holding.need, holding.devices)
        if device not in holding.devices or holding.held:
            return 0
        return (self._remains if on_standby else self._awake)(holding.need, device)

    def portion(self, holding: Holding, *, name: Callable[[int], str]) -> Portion:
        """What a replica's supervisor or hold enters into the ledger of its accelerators."""
        need, devices = holding.need, sorted(holding.devices)
        if not self._has_sizes:
            return Portion()
        if not devices:  # a sleep frees no host memory, so all residents that run may be awake
            return Portion(size=1, capacities={RAM: self._limits.capacity.host.total})
        return Portion(
            size=0 if need.size is None or need.whole else need.size.device,
            remains=max(self._remains(need, device) for device in devices) if need.resident else 0,
            capacities={name(device): self._limits.usable(device) for device in devices},
            kept=holding.kept,
        )

    def is_overbooked(self, holding: Holding) -> bool:
        """Whether a replica no longer fits where it is, because a size or other programs' use has grown."""
        places = [HOST, *map(_pool, holding.devices)]
        if holding.need.resident:
            places = [HOST, *(_beside(holding.need.service, device) for device in holding.devices)]
        return any(self._left[place] < 0 for place in self.uses(holding).keys() & places)

    def shortage(self, options: Sequence[Option], node: str) -> str:
        """Such as `6.1 GiB more on GPU 0`, for `node` or else the nearest miss; empty if no bytes lack."""
        chosen = [option for option in options if option.node == node] or options
        lacks = min(map(self._lacking_bytes, chosen), key=lambda each: sum(each.values()), default={})
        return " and ".join(
            f"{size_text(amount)} more " + (RAM if where == HERE else f"on {device_name(int(where))}")
            for where, amount in sorted(lacks.items())
        )

    def _pools(self) -> dict[Place, int]:
        pools = {HOST: max(1, self._limits.capacity.host.usable)}
        for device in range(self._limits.count):
            pools[_pool(device)] = usable = self._limits.usable(device)
            pools[_RESIDENTS, str(device)] = self._limits.residents or 0
            for name in (*self._residents[device], *(need.service for need in self._newcomers)):
                pools[_beside(name, device)] = pools[_wake(name, device)] = usable
        return pools

    def _needs(self, need: Need, devices: frozenset[int]) -> dict[Place, int]:
        """What must be free for a new replica."""
        needs = self.uses(Holding(need=need, devices=devices, held=True))
        for device in devices:
            for other in self._newcomers:
                if other.service not in self._residents[device]:
                    needs.pop(_beside(other.service, device), None)
            if need.resident:
                place = _beside(need.service, device)
                needs[place] = self._awake(need, device)
                self._left.setdefault(place, self._limits.usable(device))
        return needs

    def _fits(self, option: Option) -> bool:
        return all(amount <= self._left[place] for place, amount in option.needs.items())

    def _lacking_bytes(self, option: Option) -> dict[str, int]:
        lacking: dict[str, int] = {}
        for (kind, where), amount in option.needs.items():
            if kind != _RESIDENTS and (missing := amount - self._left[kind, where]) > 0:
                pool = HERE if self._limits.capacity.shares_host_memory else where
                lacking[pool] = max(missing, lacking.get(pool, 0))
        return lacking

    def _awake(self, need: Need, device: int) -> int:
        """Bytes of a replica that serves. One that is larger than the pool takes all, and may try alone."""
        usable = self._limits.usable(device)
        if need.size is not None:
            return usable if need.size.runs_alone else max(1, min(need.size.device, usable))
        if not need.resident:
            return usable
        # One sleeper always has room beside it, as standby was asked for.
        stated = int(need.share * self._limits.device(device).total) + MACHINE.driver_bytes
        return max(1, min(stated, usable - SLEEPER_BYTES))

    def _remains(self, need: Need, device: int) -> int:
        """Bytes of a resident on standby; at least one, so that its accelerator is not free."""
        if need.size is None:  # `--residents` replaces the guess
            remains = SLEEPER_BYTES if need.share and not self._limits.residents else 1
        else:
            remains = self._limits.usable(device) if need.size.runs_alone else need.size.remains
        return max(1, min(remains, self._awake(need, device)))

    def _host_bytes(self, need: Need, devices: frozenset[int]) -> int:
        capacity = self._limits.capacity
        host = (need.size and need.size.host) or (need.host if need.resident or self._has_sizes else 0)
        if need.size is not None and need.size.runs_alone and not devices:
            host = capacity.host.total
        if need.size is None and self._has_sizes and not (capacity.devices or (need.resident and host)):
            host = capacity.host.total  # on CPUs, the whole device is the host's memory
        if capacity.shares_host_memory:
            awake = sum(self._awake(need, device) for device in devices)
            # A sleep only moves the weights within the same memory.
            host = max(host, awake) if need.resident else host + awake
        return min(host, max(1, capacity.host.usable)) if capacity.host.total else 0

    def _suitable(self, need: Need) -> list[int]:
        """The accelerators that are large enough for a replica, or else the largest."""
        devices = sorted(need.among) or list(range(self._limits.count))
        if need.size is None or not 0 < need.amount <= len(devices):
            return devices
        largest = sorted(map(self._limits.usable, devices), reverse=True)[need.amount - 1]
        # One that ran out of memory has an unknown size, so it takes one of about the largest.
        least = max(need.size.device, largest * 9 // 10 if need.size.runs_alone else 0)
        return [device for device in devices if self._limits.usable(device) >= min(least, largest)]

    def _preference(self, need: Need, device: int) -> tuple[bool, bool, bool, int, int]:
        """Best is where nothing has to sleep, then beside the fewest busy models, then the tightest fit.

        Two replicas of a model gain little on one accelerator. The tightest fit leaves other accelerators to
        large models. A model that takes whole accelerators avoids those to which another is bound.
        """
        others, usable = self._holdings[device], self._limits.usable(device)
        spare = usable - sum(
            usable if each.whole else self._awake(each, device)
            for each in (need, *(holding.need for holding in others))
        )
        has_own = any(each.need.service == need.service for each in others)
        fit = len(others) if spare < 0 or need.whole else spare
        displaces = need.whole and device in self._only_homes
        return spare < 0, has_own, displaces, sum(each.busy for each in others), fit


def device_name(index: int) -> str:
    """What people see an accelerator as."""
    return f"GPU {index}"


def node_of(devices: Iterable[int]) -> str:
    """The name of a set of accelerators as a node."""
    return ",".join(map(str, sorted(devices)))


def devices_of(node: str) -> frozenset[int]:
    """The accelerators of a node; none for the machine as a whole."""
    return frozenset() if node in {HERE, ""} else frozenset(map(int, node.split(",")))


def _pool(device: int) -> Place:
    return RESOURCE, str(device)


def _beside(service: str, device: int) -> Place:
    return f"beside {service}", str(device)


def _wake(service: str, device: int) -> Place:
    return f"wake {service}", str(device)
