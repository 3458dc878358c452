"""Intel's GPUs and render nodes, whose drivers often don't tell a card from an integrated GPU.

Such a device counts as integrated unless its node states its memory. It is usually there for video, so it
gets a model only if that memory is stated or the user asks for it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import islice

from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.cards import GPU_MEMORY

from noctaya_cli.nodes.offers import Pool, is_intel_gpu, vendor_of
from noctaya_cli.nodes.shared_card import is_declared
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Target
from noctaya_cli.text.notes import Note, note


def is_render_node(engine: Engine) -> bool:
    """Tell whether an engine's device is a GPU of Intel, or one of Intel or AMD under a generic name."""
    resource = engine.resource
    if vendor_of(resource) or resource.startswith("amd.com/"):
        return is_intel_gpu(resource)
    return bool(resource) and engine.runtime.spec.vendor in {Vendor.INTEL, Vendor.AMD}


def with_render_node(pool: Pool, resource: str) -> Pool:
    """Give a node's device the memory that its owner has declared, or else the node's RAM."""
    device = pool.accelerators[resource]
    if device.memory:
        return pool
    if is_declared(pool, resource) and pool.gpu_memory:
        device = replace(device, memory=pool.gpu_memory, memory_source=GPU_MEMORY)
    else:
        device = replace(device, shares_host_memory=True)
    return replace(pool, accelerators={**pool.accelerators, resource: replace(device, may_be_shares=True)})


def without_unasked_gpus(engines: Sequence[Engine], spec: ModelSpec, before: Engine | None) -> list[Engine]:
    """Leave out the GPUs that a model gets only on request. `before` is the model's engine until now."""
    if spec.runtime or spec.accelerators or spec.standby:
        return list(engines)
    if before and not before.resource and not spec.image:
        # Such a GPU may have been beside the service all along, and only become usable since.
        return [each for each in engines if not _is_shared_or_integrated(each)]
    if spec.accelerator_memory or spec.image:
        return list(engines)
    return [each for each in engines if not _is_unsized(each)]


def _is_shared_or_integrated(engine: Engine) -> bool:
    resource = engine.resource
    return is_render_node(engine) or any(
        is_declared(pool, resource) or pool.accelerators[resource].shares_host_memory
        for pool in engine.pools
        if resource
    )


def _is_unsized(engine: Engine) -> bool:
    return is_render_node(engine) and not all(_states_memory(pool, engine.resource) for pool in engine.pools)


def _states_memory(pool: Pool, resource: str) -> bool:
    return bool(pool.accelerators[resource].memory) or is_declared(pool, resource)


def unused_gpu_notes(spec: ModelSpec, target: Target, *, is_new: bool) -> Iterator[Note]:
    """Tell the user of a model on CPUs how it gets a GPU that was left alone."""
    if spec.runtime or spec.accelerators is not None:
        return
    unused = (
        (pool, resource)
        for pool in target.pools
        for resource in filter(vendor_of, pool.accelerators)
        if pool.matches(spec.selector) and (is_intel_gpu(resource) or is_declared(pool, resource))
    )
    for pool, resource in islice(unused, 1):
        options = [] if is_new else ["--accelerators 1"]
        if not (spec.accelerator_memory or _states_memory(pool, resource)):
            options.append(f"its memory with {spec.option('acceleratorMemory')}")
        if options:
            remedy = f"to run the model there, give {' and '.join(options)}"
            yield note("unused-gpu", f"node {pool.name} has {resource}; {remedy}")
