"""Stand-in for HAMi: the answers of its webhook, and what the schedulers say of a share of one card."""

from collections.abc import Iterable
from typing import Final

from noctaya_api.quantity import parse_quantity
from noctaya_kit import Object

SCHEDULER: Final = "hami-scheduler"
GPU: Final = "nvidia.com/gpu"
MEMORY: Final = "nvidia.com/gpumem"
CORES: Final = "nvidia.com/gpucores"
CARD_MEMORY: Final = 24_000


def gpu_memory(pod: Object) -> int:
    """Add up the MiB that a Pod asks for on all its cards."""
    limits = _limits(pod)
    return int(parse_quantity(limits.get(MEMORY, "0"))) * int(limits.get(GPU, 1))


def exceeds_quota(pod: Object, others: Iterable[Object], quota: int) -> bool:
    """Tell whether the webhook refuses a Pod. It counts only the Pods that are placed."""
    used = sum(gpu_memory(other) for other in others if other["spec"].get("nodeName"))
    return gpu_memory(pod) > 0 and used + gpu_memory(pod) > quota


def changes(pod: Object) -> list[Object]:
    """List the webhook's changes to a Pod: its scheduler, and all cores for a whole card."""
    limits = _limits(pod)
    if limits.keys().isdisjoint({GPU, MEMORY}):
        return []
    operations: list[Object] = [{"op": "replace", "path": "/spec/schedulerName", "value": SCHEDULER}]
    if limits.keys().isdisjoint({MEMORY, CORES}):
        path = "/spec/containers/0/resources/limits"
        operations.append({"op": "replace", "path": path, "value": limits | {CORES: "100"}})
    return operations


def shortage(pod: Object) -> str:
    """Say why a Pod's scheduler would not put it on a node with one empty card; empty if it would."""
    if pod["spec"].get("schedulerName") != SCHEDULER:
        # No node advertises this resource. Only HAMi's scheduler knows to ignore that.
        return f"Insufficient {MEMORY}" if gpu_memory(pod) else ""
    if int(_limits(pod).get(GPU, 1)) > 1:
        return "NodeInsufficientDevice"
    return "CardInsufficientMemory" if gpu_memory(pod) > CARD_MEMORY else ""


def _limits(pod: Object) -> dict[str, str]:
    return dict(pod["spec"]["containers"][0].get("resources", {}).get("limits", {}))
