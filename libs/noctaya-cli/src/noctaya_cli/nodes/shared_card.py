"""A node whose owner has declared how much of its one shared card models may use. Pure."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.cards import GPU_MEMORY, declaring_command

from noctaya_cli.nodes.offers import Accelerator, Pool, is_intel_gpu, vendor_of
from noctaya_cli.text.sizes import GIB, MIB, size_text

HOW_TO_MOVE: Final = "remove it and deploy it again, or give it a runtime with the method ExtendedResource"
_PART_FOR_MODELS: Final = 0.9


class Fault(NamedTuple):
    """What keeps a model from a shared card, and what to do about it. Both are clauses."""

    what: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.what}; {self.remedy}"


def declared_card(pool: Pool) -> Accelerator | None:
    """Find the accelerator that a node's declaration is about. None while it is not offered.

    Beside an integrated GPU, that is the card, also while the card's device plugin is down.
    """
    known = (each for each in pool.accelerators.values() if vendor_of(each.resource))
    offered = [each for each in known if not (each.claimed or each.is_mig)]
    if pool.gpu_memory is None or not offered:
        return None

    def rank(each: Accelerator) -> tuple[object, ...]:
        is_renamed = each.resource.endswith(".shared")
        return (is_intel_gpu(each.resource), each.shares_host_memory, not is_renamed, each.resource)

    card = min(offered, key=rank)
    is_beside_card = any(vendor_of(name) is not vendor_of(card.resource) for name in pool.withdrawn)
    return None if is_beside_card and (card.needs_vulkan or card.shares_host_memory) else card


def is_declared(pool: Pool, resource: str) -> bool:
    """Tell whether a node declares memory for a resource. One with an unknown name may be its card."""
    if pool.gpu_memory is None or resource not in pool.accelerators:
        return False
    card = declared_card(pool)
    return vendor_of(resource) is None or (card is not None and card.resource == resource)


def declaration_problem(pool: Pool) -> Fault | None:
    """Say why no model can have a part of what a node declares."""
    if pool.gpu_memory is None or pool.gpu_memory >= MIB:
        return None
    cause = "as after its kubelet has lost its state"
    if pool.gpu_memory:
        cause = "which is bytes, since it has no unit"
    what = f"node {pool.name} offers {pool.gpu_memory} of {GPU_MEMORY}, {cause}"
    return Fault(what, f"set it again with `{declaring_command(pool.name)}`")


def missing_card(pool: Pool) -> Fault | None:
    """Say which resource a node lacks, if its declaration is about a card that it doesn't offer now."""
    if pool.gpu_memory is None or not pool.withdrawn or declared_card(pool):
        return None
    return Fault(
        f"node {pool.name} offers no {pool.withdrawn[0]} now",
        "see its device plugin, or remove that resource from the node's status if the card is gone",
    )


def declare_command(pool: Pool, card: Accelerator | None, memory: int = 0) -> str:
    """Write the command that gives the models most of a card. `memory` stands in for a missing label."""
    whole = (card.memory if card else 0) or memory
    gibibytes = int(whole * _PART_FOR_MODELS) // GIB
    return declaring_command(pool.name, f"{gibibytes}Gi") if gibibytes else declaring_command(pool.name)


def is_counted(runtime: InferenceRuntime) -> bool:
    """Tell whether a runtime's Pods request their part of a shared card."""
    return runtime.spec.accelerator.method is SharingMethod.EXTENDED_RESOURCE


def shared_nodes(runtime: InferenceRuntime, pools: Iterable[Pool]) -> list[Pool]:
    """List the nodes on whose declared card a runtime's Pods may run."""
    accelerator = runtime.spec.accelerator
    resource = accelerator.resource_name
    if not resource or runtime.spec.vendor is Vendor.CPU:
        return []
    tolerated = [each.manifest() for each in accelerator.tolerations]
    # Many clusters add this one to every Pod that asks for the resource.
    tolerated.append({"key": resource, "operator": "Exists"})
    return [
        pool
        for pool in pools
        if is_declared(pool, resource)
        and pool.matches(accelerator.node_labels)
        and not pool.untolerated(tolerated)
    ]


def fraction_problem(fraction: int, nodes: Sequence[Pool]) -> Fault | None:
    """Say why none of these declaring nodes can give a Pod this many bytes."""
    roomiest = max(nodes, key=lambda pool: pool.gpu_memory or 0)
    declared = roomiest.gpu_memory or 0
    if fraction <= declared:
        return None
    return declaration_problem(roomiest) or Fault(
        f"its fraction of {size_text(fraction)} is more than the {size_text(declared)} of {GPU_MEMORY} "
        f"on node {roomiest.name}",
        "declare more, or give the model a shorter context",
    )
