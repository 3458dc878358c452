"""A `nodeSelector` with lists of values, by which one runtime reaches several kinds of GPU."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.errors import OptionError
from noctaya_cli.models.settings.selector import Selector, first_labels, lists_in
from noctaya_cli.nodes.labels import NVIDIA_GPU, instance_product
from noctaya_cli.nodes.node_pools import described_node
from noctaya_cli.nodes.offers import Accelerator, Pool, vendor_of
from noctaya_cli.planner.kinds import kinds_of
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Target
from noctaya_cli.text.notes import Note, warning


def alternatives(selector: Selector) -> dict[str, Selector]:
    """Narrow a selector to each listed value in turn. The results are named KEY=VALUE."""
    return {
        f"{key}={value}": {**selector, key: value}
        for key, values in lists_in(selector).items()
        for value in values
    }


def names_card(selector: Selector, resource: str) -> bool:
    """Tell whether labels alone say which card their nodes have."""
    return bool(described_node(first_labels(selector), resource).accelerators[resource].memory)


def check_lists(spec: ModelSpec, target: Target) -> None:
    """Raise OptionError unless one runtime can serve all values that a model's selector lists."""
    listed = alternatives(spec.selector)
    option = spec.option("nodeSelector")
    if listed and not target.has_label_lists:
        raise OptionError(
            f"this cluster's Noctaya is too old for a list in {option}, and would use any GPU; "
            "upgrade the operator's chart with its CRDs, or give one value"
        )
    if not listed or spec.accelerators == 0:
        return

    pools = {name: [pool for pool in target.pools if pool.matches(each)] for name, each in listed.items()}
    vendors = {name: _vendors(listed[name], pools[name]) for name in listed}
    if difference := _difference(vendors):
        raise OptionError(f"{option} lists GPUs of two vendors, and an image runs on only one: {difference}")
    # Only a running node shows how its cards are shared.
    offers = {
        name: {_offer(card) for card, nodes in kinds_of(pools[name]) if not nodes[0].is_coming}
        for name in listed
    }
    if difference := _difference(offers):
        raise OptionError(f"{option} lists GPUs that a Pod must ask for in different ways: {difference}")
    unknown = [name for name in listed if not vendors[name]]
    if unknown and any(vendors.values()) and not spec.accelerator_memory:
        raise OptionError(
            f"no node with {unknown[0]} offers a GPU now, and that label names no card; "
            f"correct it in {option}, or give the list's least memory as {spec.option('acceleratorMemory')}"
        )


def _vendors(selector: Selector, pools: Sequence[Pool]) -> set[str]:
    """Name the vendors of the pools' GPUs, or else the one that follows from the labels."""
    if instance_product(first_labels(selector), Vendor.AMD) or names_card(selector, "amd.com/gpu"):
        return {Vendor.AMD}
    if seen := {str(vendor_of(card.resource)) for card, _ in kinds_of(pools)}:
        return seen
    return {Vendor.NVIDIA} if names_card(selector, NVIDIA_GPU) else set()


def _offer(card: Accelerator) -> str:
    if card.method:
        return f"{card.resource} shared by {card.method} in units of {card.memory_factor} MiB"
    return f"shares of {card.resource}" if card.shares > 1 else card.resource


def _difference(found: Mapping[str, set[str]]) -> str:
    """Say what each listed value has, if those that have anything have nothing in common."""
    known = {name: each for name, each in found.items() if each}
    if not known or set.intersection(*known.values()):
        return ""
    return ", ".join(f"{name} has {' and '.join(sorted(each))}" for name, each in known.items())


def kinds_for(selector: Selector, pools: Sequence[Pool]) -> list[tuple[Accelerator, list[Pool]]]:
    """List the accelerators for which a selector can get a runtime, each with its nodes among `pools`."""
    kinds = kinds_of(pools)
    listed = alternatives(selector).values()

    def reach(nodes: Sequence[Pool]) -> int:
        return sum(any(node.matches(each) for node in nodes) for each in listed)

    # A list of zones, say, leaves the choice of one card to the plan.
    everywhere = [(card, nodes) for card, nodes in kinds if reach(nodes) == len(listed)]
    if everywhere and not names_card(lists_in(selector), NVIDIA_GPU):
        return everywhere
    by_resource: dict[str, tuple[Accelerator, list[Pool]]] = {}
    for card, nodes in kinds:
        any_card = replace(card, product="", variant="", selector={})
        by_resource.setdefault(card.resource, (any_card, []))[1].extend(nodes)
    widest = max((reach(nodes) for _, nodes in by_resource.values()), default=0)
    return [(card, nodes) for card, nodes in by_resource.values() if reach(nodes) == widest]


def pools_by_value(engine: Engine) -> dict[str, list[Pool]]:
    """List an engine's pools for each value that its runtime lists."""
    listed = alternatives(engine.runtime.spec.accelerator.node_labels)
    return {name: [pool for pool in engine.pools if pool.matches(each)] for name, each in listed.items()}


def count_advice(engines: Sequence[Engine]) -> Iterator[str]:
    """Say which listed value limits the number of GPUs, if another has more."""
    for engine in (each for each in engines if each.resource):
        counts = {
            name: max(pool.accelerators[engine.resource].count for pool in pools)
            for name, pools in pools_by_value(engine).items()
            if pools
        }
        if len(set(counts.values())) > 1:
            least = min(counts, key=counts.__getitem__)
            yield (
                f"a model takes the same number of GPUs on each listed kind, and {least} has only "
                f"{counts[least]}; to use more, take it off the list"
            )
            return


def unseen_notes(engine: Engine) -> Iterator[Note]:
    """Warn of the listed values for which no node is in sight, although there is one for others."""
    for name, pools in pools_by_value(engine).items():
        if not engine.assumed and not any(pool.name for pool in pools):
            yield warning(
                "no-node",
                f"no suitable node has {name} now, and no NodePool is known to make one; "
                "unless its pool is empty, check the value and the nodes' taints",
            )
