"""The kinds of accelerator for which a cluster can get a new runtime, and the names of those runtimes."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.cluster.cards import label_prefix

from noctaya_cli.nodes.autoscaling import NODE_POOL
from noctaya_cli.nodes.labels import CLOUD_PRODUCT_LABELS, INSTANCE_TYPE, product_label
from noctaya_cli.nodes.offers import Accelerator, Pool, vendor_of
from noctaya_cli.planner.spec import short_digest

_LONGEST_NAME: Final = 54


def runtime_name(family: Family, accelerator: Accelerator | None) -> str:
    """Name a new runtime after its family and its hardware."""
    parts = ["cpu"]
    if accelerator:
        parts = [accelerator.product or accelerator.resource, accelerator.variant]
        parts += [accelerator.selector.get(key, "") for key in (NODE_POOL, INSTANCE_TYPE)]
    kind = " ".join(dict.fromkeys(part.lower() for part in parts)).replace(".com/", " ")
    name = "-".join(re.findall("[a-z0-9]+", f"{family} {kind}"))
    if accelerator and accelerator.variant and len(name) > _LONGEST_NAME:
        # Variants differ at the end, which is cut off.
        name = f"{name[: _LONGEST_NAME - 7]}-{short_digest(name, 6)}"
    return name[:_LONGEST_NAME].rstrip("-")


def kinds_of(nodes: Sequence[Pool]) -> list[tuple[Accelerator, list[Pool]]]:
    """List each kind of accelerator with its nodes."""
    found = [
        (each, node) for node in nodes for each in node.accelerators.values() if vendor_of(each.resource)
    ]
    # One vendor's device plugin and DRA driver on a node would hand out the same devices twice.
    with_plugin = {(node.name, vendor_of(each.resource)) for each, node in found if not each.claimed}
    found = [
        (each, node)
        for each, node in found
        if not (each.claimed and (node.name, vendor_of(each.resource)) in with_plugin)
    ]
    kinds: dict[tuple[str, ...], tuple[Accelerator, list[Pool]]] = {}
    for each, node in _selected_by_card(found):
        # A running node shows how the cards of its successors will be offered, such as time-sliced.
        alike = [
            pools for first, pools in kinds.values() if node.is_coming and first.selector == each.selector
        ]
        key = (each.resource, each.product, *each.selector.values())
        for pools in alike or [kinds.setdefault(key, (each, []))[1]]:
            pools.append(node)
    return [*kinds.values()]


def _selected_by_card(found: Sequence[tuple[Accelerator, Pool]]) -> Iterator[tuple[Accelerator, Pool]]:
    """Select groups that may have a fixed size by their cards, unless each card has a group of its own.

    Otherwise all models would crowd into one of several equal groups, or be sized for a group's least card.
    """
    kinds = {(each.resource, each.product, *each.selector.items()) for each, _ in found}
    groups = Counter((resource, product) for resource, product, *_ in kinds)
    cards = Counter((resource, *selector) for resource, _, *selector in kinds)
    products = Counter(resource for resource, _ in groups)
    for each, node in found:
        differs = groups[each.resource, each.product] > 1 or cards[each.resource, *each.selector.items()] > 1
        is_named = each.claimed or each.selector.keys() & set(CLOUD_PRODUCT_LABELS)
        if not differs or is_named or node.scales or not node.autoscaling:
            yield each, node
            continue
        selector = product_label(label_prefix(each.resource), node.labels)
        if not selector and products[each.resource] > 1 and INSTANCE_TYPE in node.labels:
            selector = {INSTANCE_TYPE: node.labels[INSTANCE_TYPE]}
        yield replace(each, selector=selector), node
