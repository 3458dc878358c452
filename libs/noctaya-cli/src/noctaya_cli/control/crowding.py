"""Whether a service that is kept awake has room on one machine, and leaves some to the others. Pure."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from noctaya_cli.local.directory.runs import Needs
from noctaya_cli.local.scaling.room import Holding, Limits, MachineRoom, Need, devices_of


class _Crowding(NamedTuple):
    warning: str = ""
    blocked: Sequence[str] = ()
    """The other services that can't start."""


def crowding(name: str, services: Mapping[str, Needs]) -> str:
    """Warn about keeping `name` awake; empty if there is room for all."""
    return _crowding(name, services).warning


def kept_in_the_way(name: str, services: Mapping[str, Needs]) -> list[str]:
    """List the services that are kept awake, if they leave no room for `name`."""
    kept = [other for other, each in services.items() if other != name and (each.kept or each.kept_replicas)]
    return kept if kept and name in _crowding(kept[-1], services).blocked else []


def _crowding(name: str, services: Mapping[str, Needs]) -> _Crowding:
    others = dict(services)
    if (own := others.pop(name, None)) is None:
        return _Crowding()
    if any(each.size is not None for each in services.values()):
        return _by_memory(name, own, others)
    return _by_accelerators(name, own, others)


def _by_memory(name: str, own: Needs, others: Mapping[str, Needs]) -> _Crowding:
    """Place all that are kept as a run would, and then try each of the rest."""
    services, limits = {**others, name: own}, Limits(count=own.total, capacity=own.capacity)
    needs = {
        service: Need(
            service=service,
            amount=each.replica,
            size=each.size,
            host=each.host,
            resident=each.shares or each.hosts,
            among=frozenset(each.among),
        )
        for service, each in services.items()
    }
    placed: list[Holding] = []

    def room_for(service: str) -> MachineRoom:
        return MachineRoom(limits, needs.values(), placed, wanting={service})

    for service, each in services.items():
        for _ in range(each.kept_replicas):
            need, room = needs[service], room_for(service)
            if (node := room.free_node(need)) is not None:
                devices = devices_of(node)
                placed.append(Holding(need=need, devices=devices, pinned=each.hosts, kept=not need.resident))
            elif service == name:
                keeping = [other for other, each in others.items() if each.kept_replicas]
                beside = f" beside {', '.join(keeping)}, kept awake too" if keeping else ""
                return _Crowding(
                    f"there is no room for {name}{beside}; it needs {room.shortage(room.options(need), '')}"
                )
    lacks = {}
    for service in others:
        need, room = needs[service], room_for(service)
        if holding := next((each for each in placed if each.need is need), None):
            lacks[service] = room.shortage([wake], "") if (wake := room.wake_option(holding)) else ""
        else:
            lacks[service] = room.shortage(room.options(need), "")
    if blocked := [service for service, lack in lacks.items() if lack]:
        example = f"{blocked[0]} needs {lacks[blocked[0]]}"
        return _Crowding(f"{', '.join(blocked)} can't start while {name} is kept awake; {example}", blocked)
    return _Crowding()


def _by_accelerators(name: str, own: Needs, others: Mapping[str, Needs]) -> _Crowding:
    everyone = (own, *others.values())
    shared = max((each.kept for each in everyone if each.shares), default=0)
    spare = own.total - sum(each.kept for each in everyone if not each.shares)
    if own.hosts and shared > spare:
        shared = 0
    spare -= shared
    keeping = [other for other, each in others.items() if each.kept and (shared or not each.shares)]
    more = f"this run has --accelerators {own.total}"

    def spare_for(needs: Needs) -> int:
        """Within the cards that suit it, if those are not all."""
        confined = (each for each in everyone if each.among and {*each.among} <= {*needs.among})
        left = len(needs.among) - sum(each.kept for each in confined if not each.shares)
        return min(spare, left) if needs.among and not (needs.shares and own.hosts) else spare

    if spare_for(own) < 0:
        beside = f" beside {', '.join(keeping)}, kept awake too" if keeping else ""
        return _Crowding(f"there is no room for {name}{beside}; {more}")
    idle = {other: each for other, each in others.items() if not (shared if each.shares else each.kept)}
    if blocked := [other for other, each in idle.items() if each.replica > spare_for(each)]:
        return _Crowding(f"{', '.join(blocked)} can't start while {name} is kept awake; {more}", blocked)
    return _Crowding()
