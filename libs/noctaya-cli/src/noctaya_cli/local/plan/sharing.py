"""Which models of a run fit together and which take turns, in the lines of its start. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.fit.size import Capacity, Demand, fill, pack
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.text.sizes import size_text

_MOST_NAMES: Final = 8
_MOST_GROUPS: Final = 4


def describe_sharing(plans: Sequence[ServicePlan], options: RunOptions) -> list[str]:
    """Nothing for a lone model, or where the user states a number of whole accelerators."""
    counted = [plan for plan in plans if plan.turns.is_counted]
    if options.capacity is None or len(counted) < 2:
        return []
    ids = options.devices.get(options.counted or Vendor.CPU, ())
    demands = {plan.name: _demand(plan, ids, options.capacity) for plan in counted}
    return list(_lines(demands, options.capacity))


def sleep_warning(plans: Sequence[ServicePlan], options: RunOptions) -> str:
    """Says so if the host's memory can't hold all models with standby; empty if it can, or if unknown."""
    sizes = {
        plan.name: plan.turns.size.host if plan.turns.size else plan.standby.memory
        for plan in plans
        if plan.standby
    }
    needed, budget = sum(sizes.values()), options.capacity.host.usable if options.capacity else 0
    if not 0 < budget < needed:
        return ""
    return (
        f"standby for {_listed(list(sizes))} takes {size_text(needed)} of host memory, and "
        f"{size_text(budget)} are available, so some models will have to start anew instead of waking"
    )


def fallback_warnings(plans: Sequence[ServicePlan], options: RunOptions) -> Iterator[str]:
    """Warn of each fallback that must leave before its model can start."""
    counted = {plan.name: plan for plan in plans if plan.turns.is_counted}
    ids, capacity = options.devices.get(options.counted or Vendor.CPU, ()), options.capacity
    for plan in (each for each in counted.values() if each.fallback in counted):
        pair = plan, counted[plan.fallback]
        if capacity is None:
            fits = sum(each.turns.accelerators for each in pair) <= (options.accelerators or 0)
        else:
            fits = pack([_demand(each, ids, capacity) for each in pair], capacity) is not None
        if not fits:
            yield (
                f"{plan.name} and its fallback {plan.fallback} don't fit together, so the fallback can't "
                f"answer while {plan.name} starts; choose a smaller or a remote fallback"
            )


def _demand(plan: ServicePlan, ids: Sequence[str], capacity: Capacity) -> Demand:
    turns, known = plan.turns, ids[: len(capacity.devices)]
    count = turns.accelerators if capacity.devices and turns.vendor is not Vendor.CPU else 0
    return Demand(
        size=turns.size, count=count, cards=[at for at, id_ in enumerate(known) if id_ in turns.cards]
    )


def _lines(demands: Mapping[str, Demand], capacity: Capacity) -> Iterator[str]:
    if packing := pack(list(demands.values()), capacity):
        whole = sum(each.usable for each in capacity.devices) or capacity.host.usable
        spare = sum(packing.spare) if capacity.devices else packing.spare_host
        is_sized = all(each.size for each in demands.values())
        memory = f", in about {size_text(whole - spare)} of {size_text(whole)}" if is_sized else ""
        yield f"{_listed(list(demands))} fit together{memory}"
        return
    groups = _groups(demands, capacity)
    together = [group for group in groups if len(group) > 1]
    yield from (f"{_listed(group)} fit together" for group in together[:_MOST_GROUPS])
    staying = set(demands).intersection(*groups)
    leaving = [name for name in demands if name not in staying]
    roomy = replace(capacity, host=replace(capacity.host, total=1 << 60))
    lacks_host = not capacity.devices or pack(list(demands.values()), roomy) is not None
    reason = f" in {size_text(capacity.host.usable)} of host memory" if lacks_host else ""
    largest = sorted((demands[name] for name in leaving), key=_weight)[-2:]
    if len(largest) == 2 and pack(largest, capacity):
        yield f"{_listed(list(demands))} don't all fit at once{reason}, so idle ones make room"
    elif len(together) == 1 and len(leaving) == len(demands):  # naming all would contradict the line before
        grouped = set(together[0])
        rest = [name for name in demands if name not in grouped]
        yield f"{_listed(rest)} {'takes' if len(rest) == 1 else 'take'} turns with them{reason}"
    else:
        yield f"{_listed(leaving or list(demands))} take turns{reason}"


def _groups(demands: Mapping[str, Demand], capacity: Capacity) -> list[list[str]]:
    """Group each model that is in no group yet, the largest first, with the smallest that fit beside it.

    The search ends when it has more groups of several models than the lines name.
    """
    by_size = sorted(demands, key=lambda name: _weight(demands[name]))
    position = {name: number for number, name in enumerate(demands)}

    def fits(names: Sequence[str]) -> bool:
        return pack([demands[name] for name in sorted(names, key=position.__getitem__)], capacity) is not None

    groups, grouped, shared = list[list[str]](), set[str](), 0
    for first in reversed(by_size):
        if first not in grouped and shared <= _MOST_GROUPS:
            group = fill(first, by_size, fits)
            groups.append(sorted(group, key=position.__getitem__))
            grouped.update(group)
            if len(group) > 1:
                shared += 1
    return groups


def _weight(demand: Demand) -> float:
    return demand.size.device or demand.size.host if demand.size else float("inf")


def _listed(names: Sequence[str]) -> str:
    if len(names) > _MOST_NAMES:
        names = [*names[: _MOST_NAMES - 1], f"{len(names) - _MOST_NAMES + 1} more"]
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))
