"""What GKE Autopilot will refuse of a planned service, and what to do about it."""

from collections.abc import Iterator
from typing import Final

from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_core.cluster.autopilot import is_autopilot_node

from noctaya_cli.nodes.labels import INSTANCE_TYPE
from noctaya_cli.planner.manifests import cache_strategy
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Object, Target, value_at
from noctaya_cli.text.notes import Note, warning

_CARD: Final = "cloud.google.com/gke-accelerator"
_COMPUTE_CLASS: Final = "cloud.google.com/compute-class"
_GPU_LABELS: Final = frozenset({_CARD, _COMPUTE_CLASS})
_REFUSED_LABELS: Final = frozenset({"cloud.google.com/gke-nodepool", "kubernetes.io/hostname", INSTANCE_TYPE})
_MAX_DISK: Final = "10Gi"
"""Ephemeral storage of a Pod without a GPU."""


def autopilot_notes(engine: Engine, spec: ModelSpec, service: Object, target: Target) -> Iterator[Note]:
    """Warn of each Pod that Autopilot will refuse. They are no errors, since a cluster can exempt Pods."""
    if any(is_autopilot_node(pool.name) for pool in target.pools):
        for text in _refusals(engine, spec, service):
            yield warning("autopilot", f"GKE Autopilot refuses {text}")


def _refusals(engine: Engine, spec: ModelSpec, service: Object) -> Iterator[str]:
    strategy = cache_strategy(service)
    accelerator = engine.runtime.spec.accelerator
    if engine.resource and _GPU_LABELS.isdisjoint(accelerator.node_selector):
        option = spec.option("nodeSelector")
        if _GPU_LABELS.isdisjoint(accelerator.node_selector_in):
            yield f"a Pod that doesn't name its GPU; give {option} with {_CARD}"
        else:  # a list becomes an affinity, and Autopilot looks for a selector
            yield (
                f"a list of GPUs; give {option} one value of {_CARD}, "
                f"or list the GPUs in a ComputeClass and name that with {_COMPUTE_CLASS}"
            )
    for key in sorted(accelerator.node_labels.keys() & _REFUSED_LABELS):
        yield f"the selector {key}; leave it out, since Autopilot chooses the nodes"
    if value_at(service, "spec.scaling.standby", ""):
        yield f"the host path that standby needs; leave {spec.option('standby')} out"
    if strategy == CacheStrategy.HOST_PATH:
        yield "a HostPath cache; set spec.cache.strategy to NodeLocalPVC"
    if strategy == CacheStrategy.SHARED_PVC and engine.resource:
        yield "the download into a SharedPVC; set spec.cache.strategy to NodeLocalPVC or PerReplica"
    on_node_disk = not value_at(service, "spec.cache.storageClassName", "")
    size = parse_quantity(value_at(service, "spec.cache.size", "0"))
    is_large = size > parse_quantity(_MAX_DISK)
    if strategy == CacheStrategy.PER_REPLICA and on_node_disk and is_large and not engine.resource:
        yield f"over {_MAX_DISK} of a node's disk for a Pod without a GPU; set spec.cache.storageClassName"
