"""The nodes that may come: those of Karpenter's NodePools, and those that a selector describes. Pure."""

import math
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from noctaya_core.cluster.cards import read_cards

from noctaya_cli.nodes.autoscaling import NODE_POOL, Autoscaling, admits
from noctaya_cli.nodes.instances import find_instance, instances_of
from noctaya_cli.nodes.labels import (
    AZURE_GROUP,
    CLOUD_PRODUCT_LABELS,
    FAMILY_LABELS,
    INSTANCE_TYPE,
    NVIDIA_GPU,
)
from noctaya_cli.nodes.offers import Pool, amount_of, read_accelerator, vendor_of
from noctaya_cli.text.sizes import GIB

NODE_POOLS: Final = "/apis/karpenter.sh/v1/nodepools"
_ALLOCATABLE: Final = 0.85
"""Of a virtual machine's RAM, after the hypervisor and the kubelet have taken theirs."""
_GPU_RESOURCES: Final = (NVIDIA_GPU, "amd.com/gpu")
_CARD_LABELS: Final = (INSTANCE_TYPE, *FAMILY_LABELS, *CLOUD_PRODUCT_LABELS, f"{AZURE_GROUP}/sku-name")
_CHOOSES_TYPES: Final = re.compile(r".*/(instance-(type|family|category|gpu-.*)|sku-(name|family|gpu-.*))")
_COUNT_LABEL: Final = re.compile(r".*/((instance|sku)-gpu|gke-accelerator)-count")
Labels = Mapping[str, str]


def described_node(labels: Labels, resource: str) -> Pool:
    """Describe a node that doesn't exist yet by its labels. Without a `resource`, it has only CPUs."""
    instance = find_instance(labels.get(INSTANCE_TYPE, ""))
    stated = (int(amount_of(value)) for key, value in labels.items() if _COUNT_LABEL.fullmatch(key))
    count = instance.gpus if instance else max(1, next(stated, 1))
    ram = int(instance.gibibytes * GIB * _ALLOCATABLE) if instance else 0
    # A cloud's label states the advertised memory, of which the driver offers less.
    known = {key: value for key, value in labels.items() if not key.endswith("/instance-gpu-memory")}
    cards = read_cards(resource, count, known, {})
    return Pool(
        name="",
        cpu=instance.cores if instance else 0,
        memory=ram,
        labels=labels,
        accelerators={resource: read_accelerator(cards, known, ram=ram)} if resource else {},
        is_coming=True,
    )


def with_node_pools(nodes: Sequence[Pool], node_pools: Sequence[Mapping[str, Any]]) -> tuple[Pool, ...]:
    """Add the nodes that raw NodePools can make, and give their running nodes the same selectors."""
    live = [each for each in node_pools if not each["metadata"].get("deletionTimestamp")]
    # A NodePool with `replicas` keeps that many nodes, whatever Pods there are.
    static = {each["metadata"]["name"] for each in live if each["spec"].get("replicas") is not None}
    coming = _with_fallback(
        [pool for each in live if each["metadata"]["name"] not in static for pool in _coming(each, nodes)]
    )
    running = (
        replace(node, autoscaling=None) if node.labels.get(NODE_POOL) in static else _as_planned(node, coming)
        for node in nodes
    )
    return (*running, *coming)


def _coming(raw: Mapping[str, Any], nodes: Sequence[Pool]) -> list[Pool]:
    """List the kinds of node that a NodePool can make."""
    name, template, limits = raw["metadata"]["name"], raw["spec"]["template"], raw["spec"].get("limits") or {}
    stated = {**((template.get("metadata") or {}).get("labels") or {}), NODE_POOL: name}
    requirements = [*(template["spec"].get("requirements") or ())]
    requirements += [{"key": key, "operator": "In", "values": [value]} for key, value in stated.items()]
    shared = {key: values[0] for key, values in _choices(requirements).items() if len(values) == 1}
    taints = [each for each in template["spec"].get("taints") or () if each["effect"] != "PreferNoSchedule"]
    mentioned = {*limits, *(each["key"] for each in taints)}
    resource = next(filter(mentioned.__contains__, _GPU_RESOURCES), "")
    group = (template["spec"].get("nodeClassRef") or {}).get("group", "")
    kinds = [*_known_types(group, requirements, shared)] if resource or _chooses_types(requirements) else []
    # An unlisted type may be retired, or be ruled out by another requirement, so it must offer a larger card.
    largest = max(map(_card_memory, kinds), default=0)
    named = _named_types(group, requirements, shared, resource or NVIDIA_GPU)
    kinds += [each for each in named if _card_memory(each) > largest]
    if not kinds:
        # A running node says more about the card than the NodePool does.
        is_seen = any(node.labels.get(NODE_POOL) == name and resource in node.accelerators for node in nodes)
        is_for_cpus = is_seen or not amount_of(limits.get(resource, 1))
        kinds = [_selected_by(described_node(shared, "" if is_for_cpus else resource))]
    within = [each for each in kinds if _most_nodes(each, limits)]
    autoscaling = Autoscaling(
        node_pool=name,
        requirements=tuple(requirements),
        weight=raw["spec"].get("weight") or 0,
        consolidate_after=_consolidate_after(raw["spec"].get("disruption") or {}),
        obstacle=_unready(raw) if within else "its limits allow no such node",
    )
    return [
        replace(
            each,
            name=_name(name, each),
            taints=tuple(taints),
            autoscaling=replace(autoscaling, most_nodes=_most_nodes(each, limits)),
        )
        for each in within or kinds
    ]


def _known_types(group: str, requirements: Sequence[Mapping[str, Any]], shared: Labels) -> Iterator[Pool]:
    """List the types with GPUs that the requirements allow on AWS or Azure."""
    for instance in instances_of(group):
        if admits(requirements, instance.labels):
            yield described_node({**shared, **instance.labels}, NVIDIA_GPU)


def _named_types(
    group: str, requirements: Sequence[Mapping[str, Any]], shared: Labels, resource: str
) -> list[Pool]:
    """List the further types whose card follows from a value that the requirements name."""
    known, choices = instances_of(group), _choices(requirements)
    for key in filter(choices.__contains__, _CARD_LABELS):
        listed = {each.labels.get(key) for each in known}
        named = {value: described_node({**shared, key: value}, resource) for value in choices[key]}
        if any(map(_card_memory, named.values())):
            keys = [key] if len({each.accelerators[resource].device() for each in named.values()}) > 1 else []
            return [_selected_by(pool, *keys) for value, pool in named.items() if value not in listed]
    return []


def _card_memory(pool: Pool) -> int:
    return max(each.memory for each in pool.accelerators.values())


def _choices(requirements: Sequence[Mapping[str, Any]]) -> dict[str, list[str]]:
    """List the values that are allowed for each key whose values the requirements name."""
    return {
        each["key"]: [
            value for value in each.get("values") or () if admits(requirements, {each["key"]: value})
        ]
        for each in requirements
        if each["operator"] == "In"
    }


def _chooses_types(requirements: Sequence[Mapping[str, Any]]) -> bool:
    """Tell a NodePool that asks for certain types from one that only fails to rule GPUs out."""
    return any(_CHOOSES_TYPES.fullmatch(each["key"]) and each["operator"] != "NotIn" for each in requirements)


def _most_nodes(pool: Pool, limits: Mapping[str, object]) -> float:
    needed = {"nodes": 1, "cpu": pool.cpu or 1, "memory": pool.memory / _ALLOCATABLE or 1}
    needed |= {name: each.pods for name, each in pool.accelerators.items()}
    counts = (amount_of(limit) // round(needed[name]) for name, limit in limits.items() if needed.get(name))
    return min(counts, default=math.inf)


def _consolidate_after(disruption: Mapping[str, Any]) -> str:
    is_forbidden = any(
        each.get("nodes") in {"0", "0%"}
        and not each.get("schedule")
        and "Empty" in each.get("reasons", ["Empty"])
        for each in disruption.get("budgets") or ()
    )
    return "Never" if is_forbidden else disruption.get("consolidateAfter", "0s")


def _unready(raw: Mapping[str, Any]) -> str:
    for each in (raw.get("status") or {}).get("conditions") or ():
        if (each.get("type"), each.get("status")) == ("Ready", "False"):
            return f"it is not ready ({each.get('message') or each.get('reason')})"
    return ""


def _name(node_pool: str, pool: Pool) -> str:
    kind = next((pool.labels[key] for key in _CARD_LABELS if key in pool.labels), "")
    return f"{kind} of the NodePool {node_pool}" if kind else f"of the NodePool {node_pool}"


def _selected_by(pool: Pool, *keys: str) -> Pool:
    return _with_selector(pool, {key: pool.labels[key] for key in (NODE_POOL, *keys)})


def _with_selector(pool: Pool, selector: Labels) -> Pool:
    accelerators = {name: replace(each, selector=selector) for name, each in pool.accelerators.items()}
    return replace(pool, accelerators=accelerators)


def selector_of(pool: Pool) -> Labels:
    """Return the labels that lead to a pool's GPUs; none if it has no GPUs."""
    return next((each.selector for name, each in pool.accelerators.items() if vendor_of(name)), {})


def _with_fallback(coming: Sequence[Pool]) -> list[Pool]:
    """Let Karpenter choose among NodePools with the same card and taints, such as spot and on-demand."""

    def card(pool: Pool) -> dict[str, str]:
        return {key: value for key, value in selector_of(pool).items() if key != NODE_POOL}

    def kind(pool: Pool) -> str:
        return f"{card(pool)} {sorted(sorted(each.items()) for each in pool.taints)}"

    offers = Counter(each for each, _ in {(kind(pool), pool.labels[NODE_POOL]) for pool in coming})
    return [
        _with_selector(pool, card(pool)) if card(pool) and offers[kind(pool)] > 1 else pool for pool in coming
    ]


def _as_planned(node: Pool, coming: Sequence[Pool]) -> Pool:
    """Give a running node the selector and the rules that its successors will have."""
    siblings = [each for each in coming if each.labels[NODE_POOL] == node.labels.get(NODE_POOL)]
    for selector in filter(None, map(selector_of, siblings)):
        if node.matches(selector):
            node = _with_selector(node, selector)
            break
    return replace(node, autoscaling=siblings[0].autoscaling) if siblings else node
