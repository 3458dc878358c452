"""Intel's GPUs and render nodes, whose drivers often don't tell a card from an integrated GPU.

Such a device counts as integrated unless its node states its memory. It is usually there for video, so it
gets a model only if that memory is stated or the user asks for it.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.cards import GPU_MEMORY

from noctaya_cli.nodes.offers import Pool, amount_of, is_intel_gpu, vendor_of
from noctaya_cli.nodes.shared_card import is_declared, missing_card
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Object, StoredModel, Target, value_at
from noctaya_cli.text.notes import Note, note, warning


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


def with_proven_cards(target: Target, spec: ModelSpec, stored: StoredModel | None) -> Target:
    """Take a service's render nodes for cards if it got several unasked, or less RAM than its weights."""
    engine = target.engine(value_at(stored.service, "spec.runtime.name", "")) if stored else None
    if not (stored and engine and spec.contents and is_render_node(engine)) or engine.is_counted:
        return target
    resources = value_at(stored.service, "spec.resources", Object())
    has_little_ram = amount_of(resources.get("memory")) < spec.contents.listing.size
    got_several = resources.get("accelerators", 1) > 1 and not spec.accelerators
    if stored.has_new_source or not (got_several or has_little_ram):
        return target

    def with_cards(pool: Pool) -> Pool:
        device = pool.accelerators.get(engine.resource)
        if device is None or device.memory:
            return pool
        card = replace(device, memory=spec.accelerator_memory, memory_source=spec.option("acceleratorMemory"))
        return replace(pool, accelerators={**pool.accelerators, engine.resource: card})

    return replace(target, pools=tuple(map(with_cards, target.pools)))


def without_unasked_gpus(engines: Sequence[Engine], spec: ModelSpec, before: Engine | None) -> list[Engine]:
    """Leave out the GPUs that a model gets only on request. `before` is the model's engine until now."""
    if spec.runtime or spec.accelerators or spec.standby:
        return list(engines)
    if before and not before.resource and not spec.image:
        # Such a GPU may have been beside the service all along, and only become usable since.
        return [each for each in engines if not _is_only_on_request(each)]
    if spec.accelerator_memory or spec.image:
        return list(engines)
    return [each for each in engines if not _is_unsized(each)]


def _is_only_on_request(engine: Engine) -> bool:
    """Tell whether an engine's GPU is integrated, is shared, or comes through DRA beside a plugin's."""

    def is_such(pool: Pool) -> bool:
        device = pool.accelerators[engine.resource]
        has_plugin = any(vendor_of(each.resource) and not each.claimed for each in pool.accelerators.values())
        is_second = device.claimed is not None and has_plugin
        return is_declared(pool, engine.resource) or device.shares_host_memory or is_second

    return is_render_node(engine) or (bool(engine.resource) and any(map(is_such, engine.pools)))


def _is_unsized(engine: Engine) -> bool:
    return is_render_node(engine) and not all(_states_memory(pool, engine.resource) for pool in engine.pools)


def _states_memory(pool: Pool, resource: str) -> bool:
    return bool(pool.accelerators[resource].memory) or is_declared(pool, resource)


def unused_gpu_notes(spec: ModelSpec, target: Target, *, is_new: bool) -> Iterator[Note]:
    """Tell the user of a model on CPUs how it gets a GPU that was left alone."""
    if spec.runtime or spec.accelerators is not None:
        return
    nodes = [pool for pool in target.pools if pool.matches(spec.selector)]
    unused = (
        (pool, resource)
        for pool in nodes
        for resource in filter(vendor_of, pool.accelerators)
        if is_intel_gpu(resource) or is_declared(pool, resource)
    )
    if fault := next(filter(None, map(missing_card, nodes)), None):
        yield warning("unused-gpu", str(fault))
    elif found := next(unused, None):
        pool, resource = found
        options = [] if is_new else ["--accelerators 1"]
        if not (spec.accelerator_memory or _states_memory(pool, resource)):
            options.append(f"its memory with {spec.option('acceleratorMemory')}")
        if is_intel_gpu(resource) and spec.engine not in {None, Family.LLAMACPP}:
            options.append("an --image of this engine for it")
        if options:
            remedy = f"to run the model there, give {' and '.join(options)}"
            yield note("unused-gpu", f"node {pool.name} has {resource}; {remedy}")
