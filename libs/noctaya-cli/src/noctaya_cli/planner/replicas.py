"""What several replicas of a model cost, and whether there is room for them."""

import math
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_cli.fit.size import pack
from noctaya_cli.nodes.offers import Pool
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.sizing import demand_of
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Object, Target, value_at
from noctaya_cli.text.notes import Level, Note, note, warning
from noctaya_cli.text.sizes import size_text

NO_ROOM: Final = "no-room"
"""The code of the warnings that replicas don't fit."""


def replica_notes(spec: ModelSpec, placement: Placement, fields: Object) -> Iterator[Note]:
    """Say what a model's replicas take on a cluster, and where they get their weights."""
    engine, least, most = placement.engine, spec.min_replicas or 0, fields["scaling"]["max"]
    if spec.shared_storage_class and most == 1 and not spec.from_file:
        yield note("shared-cache", "--shared-storage-class is only used with --max-replicas above 1")
    if most == 1 and not least:
        return
    text = f"{least} to {most}" if least < most else str(most)
    text += f"; at most they {'rent' if engine.is_rented else 'take'} {_taken(placement, fields, most)}"
    if least:
        kept = "paid for" if engine.is_rented else "taken"
        text += f"; {_taken(placement, fields, least)} will be {kept} at all times"
    yield Note(Level.CHOICE, "replicas", text)
    if fields["cache"].get("strategy") == CacheStrategy.PER_REPLICA:
        place = f"its node's disk, which needs {fields['cache']['size']} free"
        if fields["cache"].get("storageClassName"):
            place = "a volume of its own"
        yield Note(
            Level.CHOICE,
            "weights",
            f"each new replica downloads {size_text(spec.files.listing.size)} to {place}; so does each "
            "start from zero. With --shared-storage-class and a ReadWriteMany class, "
            "the weights are downloaded once",
        )
    if (room := _room(engine, fields)) < most:
        problem = "even its minimum can't run" if room < least else "the others would wait for a node"
        yield warning(NO_ROOM, f"the cluster has room for {room:g} of its {most} replicas, so {problem}")


def cluster_minimum_warnings(services: Mapping[str, tuple[Engine, Object]]) -> Iterator[Note]:
    """Warn of models whose minimums don't fit together. Each has its engine and its service's spec."""
    kept = {name: each for name, each in services.items() if value_at(each[1], "scaling.min", 0)}
    places = {name: _place(engine) for name, (engine, _) in kept.items()}
    for place, name in {place: name for name, place in places.items() if place}.items():
        rivals = [each for each in kept if places[each] and places[each] <= place]
        engine = kept[name][0]
        needed = sum(kept[each][1]["scaling"]["min"] * _need(*kept[each]) for each in rivals)
        room = sum(max(nodes * _offer(engine, pool) for pool, nodes in kinds) for kinds in _nodes(engine))
        if len(rivals) > 1 and round(needed, 6) > room:
            amounts = f"{needed:.3g} accelerators, and their nodes have {room:g}"
            if not engine.resource:
                amounts = f"{size_text(int(needed))} of RAM, and their nodes have {size_text(int(room))}"
            yield warning(NO_ROOM, f"the minimums of {', '.join(rivals)} need {amounts}; lower `minReplicas`")


def machine_warnings(models: Sequence[tuple[ModelSpec, Placement]], target: Target) -> dict[str, Note]:
    """Warn of each model whose maximum doesn't fit this machine, or whose minimum doesn't fit the others'."""
    found, kept, keepers = dict[str, Note](), list[Placement](), list[str]()
    for spec, placement in models:
        if spec.max_replicas > 1 and (room := _machine_room(placement, spec.max_replicas, target)):
            text = f"this machine has room for {room} of its {spec.max_replicas} replicas"
            if room < spec.max_replicas:
                can_shrink = spec.from_file and target.capacity
                remedy = "; a smaller `memory` may let more fit" if can_shrink else ""
                found[spec.name] = warning(NO_ROOM, text + remedy)
        if not spec.min_replicas:
            continue
        wanted = [*kept, *[placement] * spec.min_replicas]
        if _fit_machine(wanted, target):
            kept = wanted
            keepers.append(spec.name)
        else:
            beside = f" beside the minimum of {', '.join(keepers[:5])}" if keepers else ""
            text = f"{spec.option('minReplicas')} {spec.min_replicas} doesn't fit this machine{beside}"
            found[spec.name] = warning(NO_ROOM, f"{text}, so fewer will run; lower it")
    return found


def _machine_room(placement: Placement, most: int, target: Target) -> int:
    """Count the replicas that fit an otherwise empty machine, up to `most`."""
    return bisect_left(range(1, most + 1), True, key=lambda n: not _fit_machine([placement] * n, target))


def _fit_machine(replicas: Sequence[Placement], target: Target) -> bool:
    if target.capacity is None:
        return sum(each.count or 1 for each in replicas) <= (target.accelerators or math.inf)
    return pack([demand_of(each, target.capacity) for each in replicas], target.capacity) is not None


def _taken(placement: Placement, fields: Object, replicas: int) -> str:
    """Describe the hardware that this many replicas take."""
    engine, device, need = placement.engine, placement.accelerator, _need(placement.engine, fields)
    if device is None:
        text = f"{size_text(int(replicas * need))} of RAM"
    else:
        text = f"{math.ceil(round(replicas * need, 6))} x {device.product or device.resource}"
    if not engine.is_rented:
        return text
    nodes = math.ceil(replicas / max(1, _on_node(engine, fields, placement.pool)))
    return f"{text} on {f'up to {nodes} nodes' if nodes > 1 else '1 node'}"


def _room(engine: Engine, fields: Object) -> float:
    """Count the replicas that the engine's nodes could hold without other Pods; infinite if unknown."""
    return sum(
        max(
            math.inf if math.isinf(nodes) else nodes * _on_node(engine, fields, pool) for pool, nodes in kinds
        )
        for kinds in _nodes(engine)
    )


def _nodes(engine: Engine) -> list[list[tuple[Pool, float]]]:
    """List the kinds of node of each NodePool with their greatest number, and each other node by itself."""
    groups = defaultdict[str, list[tuple[Pool, float]]](list)
    for pool in engine.pools:
        if pool.autoscaling:
            groups[f"pool {pool.autoscaling.node_pool}"].append((pool, pool.autoscaling.most_nodes))
        else:
            groups[f"node {pool.name}"].append((pool, math.inf if engine.assumed else 1))
    # A running node has the limit of only one of its NodePool's kinds.
    return [[each for each in kinds if each[0].is_coming] or kinds for kinds in groups.values()]


def _place(engine: Engine) -> frozenset[tuple[str, str]]:
    return frozenset((engine.resource, pool.name) for pool in engine.pools)


def _on_node(engine: Engine, fields: Object, pool: Pool) -> int:
    """Count the replicas that fit one node."""
    memory = _bytes(fields, "resources")
    by_ram = pool.memory // memory if pool.memory and memory else math.inf
    if not engine.resource:
        return 1 if math.isinf(by_ram) else int(by_ram)
    device, part = pool.accelerators[engine.resource], _bytes(fields, "resources.fraction")
    whole = device.memory_for_models
    on_each = whole // part if part and whole and not device.time_sliced else 1
    on_each = min(on_each, device.slots or on_each)
    return int(min(by_ram, device.pods * on_each // _accelerators(fields)))


def _need(engine: Engine, fields: Object) -> float:
    """Measure one replica in accelerators, or on CPUs in bytes of RAM."""
    if not engine.resource:
        return _bytes(fields, "resources")
    whole = max(pool.accelerators[engine.resource].memory_for_models for pool in engine.pools)
    part = _bytes(fields, "resources.fraction")
    return _accelerators(fields) * (min(1, part / whole) if part and whole else 1)


def _offer(engine: Engine, pool: Pool) -> float:
    """Measure one node in the unit of `_need`."""
    return pool.accelerators[engine.resource].pods if engine.resource else pool.memory or math.inf


def _accelerators(fields: Object) -> int:
    return max(1, value_at(fields, "resources.accelerators", 1))


def _bytes(fields: Object, path: str) -> int:
    return int(parse_quantity(str(value_at(fields, path, Object()).get("memory", 0))))
