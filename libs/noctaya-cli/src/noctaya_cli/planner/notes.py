"""What was chosen for a model and why, and what may go wrong, for people."""

from collections.abc import Iterator, Mapping
from typing import Final

from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_api.v1alpha1.task import Task
from noctaya_core.cluster.cards import GPU_MEMORY
from noctaya_core.engine.description import Format, Launch
from noctaya_core.engine.probes import startup_budget

from noctaya_cli.fit.estimate import HOST_SHARE
from noctaya_cli.fit.fit_text import fit_rows
from noctaya_cli.planner.audio import audio_notes
from noctaya_cli.planner.autopilot import autopilot_notes
from noctaya_cli.planner.card_notes import card_notes
from noctaya_cli.planner.drivers import driver_notes, library_notes
from noctaya_cli.planner.engines import nodes_left
from noctaya_cli.planner.integrated import unused_gpu_notes
from noctaya_cli.planner.manifests import cache_strategy, load_minutes
from noctaya_cli.planner.namespace_rules import device_group_notes
from noctaya_cli.planner.placement import Placement
from noctaya_cli.planner.rented import any_card_notes, blocked_notes, rented_notes, storage_notes
from noctaya_cli.planner.target import Object, Target
from noctaya_cli.text.notes import SHORTAGE, Level, Note, note, warning
from noctaya_cli.text.sizes import size_text

NO_STANDBY: Final = "no-standby"
"""The code of the warning that a model runs without the standby that it asks for."""
_PURPOSES: Final[Mapping[Task | None, str]] = {
    Task.GENERATE: "chat",
    Task.EMBED: "embeddings",
    Task.RERANK: "reranking",
    Task.TRANSCRIBE: "transcription",
}
STAYS_ON_CPUS: Final = note(
    "stays",
    "the model stays on CPUs, since its weights may be on a node without an accelerator; "
    "to move it to an accelerator, delete it with `noctaya remove` and deploy it again",
)


def machine_notes(placement: Placement, launch: Launch, target: Target) -> Iterator[Note]:
    """Say what was chosen for a model on this machine. The download reports what the listing has noted."""
    yield note("engine", _machine_text(placement, launch, target))
    yield from _fit_notes(placement, launch, fit_rows(placement.fit))


def cluster_notes(
    placement: Placement, launch: Launch, service: Object, target: Target, former: str
) -> Iterator[Note]:
    """Say what was chosen, assumed or not checked. `former` names the service's runtime until now."""
    yield from _fit_notes(placement, launch, _cluster_choices(placement, launch, service["spec"]))
    yield from (note("model", text) for text in placement.spec.files.listing.notes)
    engine, runtime, pool = placement.engine, placement.engine.runtime, placement.pool
    has_download = not former and _keeps_cache(service)
    yield from rented_notes(engine, service, target, has_download=has_download)
    yield from blocked_notes(engine, placement.spec, target)
    yield from any_card_notes(engine, placement.spec)
    yield from storage_notes(service, target)
    yield from driver_notes(engine)
    yield from library_notes(engine, target)
    yield from audio_notes(runtime.spec.container.image, placement.model.task)
    yield from device_group_notes(engine)
    yield from autopilot_notes(engine, placement.spec, service, target)
    for name, value in () if engine.manifest else launch.env.items():
        yield note("variable", f"the runtime {runtime.name} lacks {name}={value}, which the model may need")
    for reason in dict.fromkeys(target.unreadable.values()):
        parts = ", ".join(what for what, each in target.unreadable.items() if each == reason)
        yield note("unchecked", f"the cluster's {parts} were not checked: {reason}")
    if engine.assumed and "nodes" not in target.unreadable:
        yield from _absence_notes(placement, target)
    if placement.accelerator and placement.accelerator.is_smaller_than(placement.spec.accelerator_memory):
        yield warning(
            "small-card",
            f"node {pool.name} says that its cards have only {size_text(placement.accelerator.memory)}; "
            f"if you mean a pool that has no node now, name it with {placement.spec.option('nodeSelector')}",
        )
    yield from _scaled_memory_notes(placement)
    yield from card_notes(placement, service, target)
    if not placement.count:
        yield from unused_gpu_notes(placement.spec, target, is_new=not former)
    if (budget := startup_budget(runtime)) <= 60 * (minutes := load_minutes(placement.model)):
        yield note(
            "slow-start",
            f"the runtime {runtime.name} restarts an engine that loads for over {budget} s, and from a slow "
            f"volume these weights take {minutes} minutes; if they do, raise its health.startup",
        )
    pods = placement.accelerator.pods if placement.accelerator else 0
    if 0 < pool.memory < pods // max(1, placement.count) * placement.standby_memory:
        room = pool.memory // placement.standby_memory
        yield note(
            "standby", f"node {pool.name} has {pods} shares, but RAM for only {room} of this size on standby"
        )
    if engine.manifest and placement.spec.env:
        yield note("variable", "`env` is stored in the runtime, which users of other namespaces may read")
    if _keeps_cache(service) and (left := nodes_left(engine, former, target)):
        where = f"node {left[0]}" + (f" and {len(left) - 1} more" if len(left) > 1 else "")
        remedy = "if its weights are on a disk there, it won't start until you remove it and deploy again"
        if target.can_replace_caches and engine.is_rented:
            remedy = "if its weights are on a node's own disk, it won't start until that node is deleted"
        yield warning("moved", f"the model can no longer run on {where}; {remedy}")


def with_former_fit(notes: Iterator[Note], placement: Placement) -> Iterator[Note]:
    """Leave out the notes on a fit that is not applied, since the engine keeps its arguments."""
    unused = {"fit", "prompt cache", SHORTAGE, *fit_rows(placement.fit)}
    yield from (each for each in notes if each.code not in unused)
    yield Note(Level.CHOICE, "context", "as before, since the engine keeps its arguments")


def _scaled_memory_notes(placement: Placement) -> Iterator[Note]:
    """Warn if the plan rests on more memory than the GPU's product has."""
    device = placement.accelerator
    if device is None or not device.usual_memory or placement.spec.accelerator_memory:
        return
    yield warning(
        "scaled-memory",
        f"{device.memory_source} on node {placement.pool.name} advertises {size_text(device.memory)}, but "
        f"{device.product} usually has {size_text(device.usual_memory)}. If the plugin scales the memory, "
        f"the engine may run out of it; give the real size with {placement.spec.option('acceleratorMemory')}",
    )


def _absence_notes(placement: Placement, target: Target) -> Iterator[Note]:
    """Say that the model was planned for a node that neither exists nor follows from a NodePool."""
    spec, resource = placement.spec, placement.engine.resource
    text = f"no suitable node has {resource or spec.node_selector} now"
    if any(pool.is_coming for pool in target.pools):
        text += ", and no NodePool is known to make one"
    yield note("no-node", f"{text}; the model can start once such a node joins")
    if not resource and spec.accelerators is None:
        option = spec.option("acceleratorMemory")
        yield warning(
            "no-card", f"these labels name no card, so the model runs on CPUs; for GPUs, give {option}"
        )


def no_standby(reason: str) -> Note:
    """Warn that a model of this machine runs without the standby that it asks for."""
    return warning(NO_STANDBY, f"runs without standby: {reason}")


def not_resized(name: str, reason: str) -> Note:
    """Warn that a stored model can't make room."""
    text = f"{name} can't be resized, so others may not fit beside it: {reason.splitlines()[0]}"
    return warning("not-resized", text)


def unshared_notes(placements: Mapping[str, Placement]) -> Iterator[Note]:
    """Name the models that can't share their accelerator on a cluster, and say what would let them."""
    if whole := [name for name, each in placements.items() if each.count and not each.unshared]:
        yield note(
            "unshared",
            f"{', '.join(whole)} can't share by memory here, so each takes a whole GPU or slice",
        )
        yield note(
            "together",
            f"  to divide a GPU by memory, its node needs the resource {GPU_MEMORY}, HAMi, Volcano's vGPU, "
            "DRA with consumable capacity, or time-slicing with `standby`",
        )


def hardware_text(placement: Placement) -> str:
    """Name a cluster's accelerators or node, and say how much of their memory counts."""
    device, node, layout = placement.accelerator, placement.pool, placement.result.layout
    if device is None:
        return (
            f"the CPUs of {node.name} ({HOST_SHARE:.0%} of {size_text(node.memory)})"
            if node.memory and not (layout and layout.host_is_budget)
            else "CPUs"
        )
    if device.declared:
        declared = f"{size_text(device.declared)} for models, by {GPU_MEMORY}"
        return f"{placement.count} x {device.product or device.resource} ({declared})"
    whole = max(device.memory, placement.device_memory)
    source = device.memory_source if device.memory == whole else placement.spec.option("acceleratorMemory")
    shared = f", shared by {device.shares} Pods" if device.shares > 1 else ""
    if device.shares_host_memory and not device.memory:
        shared += "; integrated, so it is the node's RAM"
    part = layout.available / placement.count / whole if layout else 1
    counted = f"{part:.0%} of {size_text(whole)}, by {source}{shared}"
    return f"{placement.count} x {device.product or device.resource} ({counted})"


def _fit_notes(placement: Placement, launch: Launch, choices: Mapping[str, str]) -> Iterator[Note]:
    """List the choices, and what the model's files, its engine and its fit leave in doubt."""
    yield from (Note(Level.CHOICE, code, text) for code, text in choices.items())
    yield from placement.notes
    yield from (note("model", text) for text in launch.notes)
    yield from placement.engine.notes
    yield from (warning("fit", text) for text in placement.fit.warnings)


def _machine_text(placement: Placement, launch: Launch, target: Target) -> str:
    products, accelerator = [device.product for device in placement.fit.choice.devices], placement.accelerator
    if not products:
        place = "the CPU"
    elif not all(products):
        is_part = accelerator and accelerator.count > 1
        place = f"{len(products)} of {placement.pool.name}" if is_part else placement.pool.name
    elif len(products) > 1 and len(set(products)) == 1:
        place = f"{len(products)} x {products[0]}"
    else:
        place = " and ".join(products)
    purposes = ", ".join(dict.fromkeys(filter(None, (_PURPOSES.get(placement.model.task), *launch.features))))
    runs = f"runs with {target.name_of(placement.family)} on {place}"
    return f"{runs}, for {purposes}" if purposes else runs


def _cluster_choices(placement: Placement, launch: Launch, fields: Object) -> dict[str, str]:
    """Describe each choice under its code. `fields` are the service's spec."""
    spec, engine, fit, model = placement.spec, placement.engine, placement.fit, placement.model
    listing, resources, scaling = spec.files.listing, fields["resources"], fields["scaling"]
    kind = "a Transformers checkpoint" if model.task in {None, Task.GENERATE} else _PURPOSES[model.task]
    reason = (
        "as asked"
        if spec.engine or spec.runtime
        else f"for {'GGUF' if model.format is Format.GGUF else kind}"
    )
    if launch.features:
        reason += f"; with {', '.join(launch.features)}"
    origin = "new" if engine.manifest else "already in the cluster"
    files = f"{len(listing.files)} file{'s' if len(listing.files) != 1 else ''}"
    hardware = hardware_text(placement)
    if fit.layout.available:
        hardware = f"{size_text(fit.layout.available)} on {hardware}"
    is_chosen = spec.accelerators is not None or spec.runtime or STAYS_ON_CPUS in placement.notes
    if not (placement.count or is_chosen):
        hardware += "; no accelerator is usable"
    window, warm = scaling["scaleDownStabilization"], "" if spec.standby else scaling.get("keepWarm")
    rows = {
        "model": f"{spec.uri}: {size_text(listing.size)} in {files}",
        "engine": f"{placement.family}, {reason}",
        "runtime": f"{fields['runtime']['name']}, {origin}: {engine.runtime.spec.container.image}",
        "available": hardware,
        **fit_rows(fit),
        "pod": f"{resources['cpu']} CPU, {resources['memory']} of RAM; {_cache_text(fields['cache'])}",
        "timeouts": f"{scaling['activationTimeout']} to start; {scaling['drainTimeout']} to drain; "
        f"{'on standby' if spec.standby else 'asleep'} after {warm or window} idle",
    }
    if warm:
        rows["timeouts"] += (
            f", or after {window} if another Pod needs its {'GPU' if placement.count else 'node'}"
        )
    if spec.min_replicas:
        rows["timeouts"] = f"{scaling['activationTimeout']} to start; {scaling['drainTimeout']} to drain"
    if scaling["max"] > max(1, scaling["min"]):
        rows["timeouts"] += f"; a further replica stops after {window} without need"
    if placement.size:
        keeper = engine.method or "time-slicing with standby"
        rows["share"] = f"{size_text(placement.size.device)} of each accelerator, through {keeper}"
    if not engine.takes_flags:
        rows["context"] = "as the runtime and the engine set it"
    if spec.standby:
        rows["standby"] = f"experimental; {_standby_text(placement)}"
    return rows


def _standby_text(placement: Placement) -> str:
    text = f"in RAM until {placement.spec.standby} after the last request"
    if placement.size or not placement.sleepers:
        return text
    whole = max(placement.device_memory, placement.accelerator.memory if placement.accelerator else 0)
    others = f"{placement.sleepers} other model{'s' if placement.sleepers > 1 else ''}"
    which = "each" if placement.count > 1 else "the"
    left = whole - placement.fit.layout.available // max(1, placement.count)
    return f"{text}; {size_text(left)} of {which} device are left for {others}"


def _keeps_cache(service: Object) -> bool:
    return cache_strategy(service) not in {CacheStrategy.PER_REPLICA, CacheStrategy.NONE}


def _cache_text(cache: Object) -> str:
    return f"a cache of {cache['size']}" if "size" in cache else "no cache"
