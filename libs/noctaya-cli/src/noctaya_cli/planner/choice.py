"""The choice among a model's placements, or why there is none and what would fit."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.cluster.cards import GPU_MEMORY
from noctaya_core.engine.description import Format, Model
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine
from noctaya_core.standby.plan import MAX_MEMORY_SHARE, memory_flag

from noctaya_cli.errors import OptionError
from noctaya_cli.fit.fit_text import refusal_text
from noctaya_cli.fit.fitting import AGENT_CONTEXT, MIN_CONTEXT, Fit, shortcomings
from noctaya_cli.fit.refusal import Cause, Refusal, smaller_quantisation
from noctaya_cli.models.on_disk.ollama_links import parse_lines
from noctaya_cli.models.settings.selector import selector_text
from noctaya_cli.nodes.autoscaling import NODE_POOL
from noctaya_cli.nodes.offers import Pool, vendor_of
from noctaya_cli.planner.access import reserving_taints, taint_advice
from noctaya_cli.planner.arguments import check_arguments, divide_arguments
from noctaya_cli.planner.card_notes import slice_remedies
from noctaya_cli.planner.engines import (
    find_engines,
    installed_engine,
    nodes_left,
    suits_options,
)
from noctaya_cli.planner.families import either
from noctaya_cli.planner.gpu_lists import (
    count_advice,
)
from noctaya_cli.planner.images import default_image
from noctaya_cli.planner.integrated import is_render_node
from noctaya_cli.planner.notes import STAYS_ON_CPUS, hardware_text
from noctaya_cli.planner.placement import Placement, place, placements, room_order
from noctaya_cli.planner.rented import where_advice
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.standby import awake_share
from noctaya_cli.planner.target import DRA_DEVICES, KARPENTER_POOLS, Engine, Target
from noctaya_cli.shipped import shipped
from noctaya_cli.text.notes import note
from noctaya_cli.text.sizes import size_text

_SHOWN_NODES: Final = 3
_MOST_SLEEPERS: Final = 100


def choose_placement(
    spec: ModelSpec,
    models: Mapping[Family, Model],
    target: Target,
    *,
    tasks: Collection[Task | None],
    former: str = "",
) -> Placement:
    """Find the best way to run a model alone. Raises OptionError.

    `tasks` are those of all models with the same arguments. The model stays on the nodes of its `former`
    runtime if it can.
    """
    (family, model), withheld = next(iter(models.items())), tuple[str, ...]()
    # A single service's record holds its arguments as they were given, and no other model gets them.
    if target.is_machine or spec.from_file:
        own, withheld = divide_arguments(spec.engine_args, model, FAMILIES[family], tasks=tasks)
        spec = replace(spec, engine_args=own)
    best = (
        _first_that_fits(spec, models, target)
        if target.is_machine
        else _best_on_cluster(spec, models, target, former)
    )
    text = f"it does not get {' '.join(withheld)}, as its task is to {model.task}"
    return replace(best, notes=(*best.notes, note("withheld", text))) if withheld else best


def _first_that_fits(spec: ModelSpec, models: Mapping[Family, Model], target: Target) -> Placement:
    """A machine has one pool, so the order of its engines decides. A refusal is that of the first engine."""
    check_arguments(spec, FAMILIES[next(iter(models))])
    engines = {each.family: each for each in target.engines_for(spec)}
    refused: dict[str, Refusal] = {}
    for family, model in models.items():
        each = _on_machine(spec, model, engines[family], target)
        if isinstance(each.result, Refusal):
            refused[target.name_of(each.family)] = each.result
            continue
        if each.count > (present := len(each.pool.cards)):
            raise OptionError(
                f"{spec.uri}: the engine takes {each.count} accelerators, and this run has {present}"
            )
        if each.binding and (named := each.binding.cards) and each.count > len(named):
            raise OptionError(
                f"{spec.uri}: the engine takes {each.count} accelerators, and its `env` and `args` "
                f"leave it {len(named)}"
            )
        if each.model.is_imported:
            parse_lines(spec.uri, each.arguments)  # refuses bad lines before a start
        passed = (
            note("passed-over", f"{name} was passed over: {why.reason}") for name, why in refused.items()
        )
        return replace(each, notes=(*passed, *each.notes))
    first = next(iter(refused.values()))
    remedies = (*_smaller_quantisation(spec, first), *first.remedies)
    if (layout := first.layout) and layout.use.uses_ggml and (layout.spills or not layout.devices):
        remedies += ("slowly, with weights read from disk as needed: --host-memory set above their size",)
    raise OptionError(refusal_text(spec.uri, replace(first, remedies=remedies)))


def _on_machine(spec: ModelSpec, model: Model, engine: Engine, target: Target) -> Placement:
    """Place a model on the cards that its owner has named, or else on the best ones."""
    pool = target.pools[0]
    own = CommandLine((*(spec.config_args or ()), *spec.engine_args), spec.env)
    binding = target.find_binding(engine.family, engine.build, own)
    if binding and binding.cards == ():
        engine = installed_engine(engine.family, engine.build, replace(pool, cards=()), target.environment)
    placed = place(spec, model, engine, pool, target, binding=binding)
    if binding and binding.is_only_count:
        return _on_enough_cards(placed, place(spec, model, engine, pool, target))
    return placed


def _on_enough_cards(split: Placement, fewest: Placement) -> Placement:
    """Give a model a card for each part of its split, if it would get fewer and these hold their parts."""
    if not fewest.is_usable or 0 < split.count <= fewest.count:
        return fewest
    if split.is_roomy and split.fit.context >= min(fewest.fit.context, AGENT_CONTEXT):
        return split
    text = "it gets fewer GPUs than its `--tensor-split` has parts, since one is too small for its part"
    return replace(fewest, notes=(*fewest.notes, note("cards", text)))


def _best_on_cluster(
    spec: ModelSpec, models: Mapping[Family, Model], target: Target, former: str
) -> Placement:
    if 0 < (limit := next(iter(models.values())).max_context) < spec.context_length:
        raise OptionError(
            f"{spec.option('context')} is above the model's limit of {limit} tokens; to extend it, "
            f"give the engine its own flags {'in `args`' if spec.from_file else 'after --'}"
        )
    engines = find_engines(spec, target, list(models), former)
    for used in _devices_in_arguments(spec, engines):
        if used and spec.accelerators and used != spec.accelerators:
            raise OptionError(
                f"--accelerators is {spec.accelerators}, but the engine's arguments use {used}; omit it"
            )
    candidates = list(placements(spec, models, engines, target))
    staying = [
        each
        for each in candidates
        if not 0 < each.device_memory < spec.memory and not nodes_left(each.engine, former, target)
    ]
    best = (
        _best(staying, list(models), former)
        or _staying_on_cpus(spec, models, engines, target, former)
        or _best(candidates, list(models))
    )
    if best is None:
        refusal = _refusal(spec, models, target, engines, candidates)
        raise OptionError("\n".join((refusal, *count_advice(engines))))
    if 0 < (room := best.device_memory if best.count else best.pool.memory) < spec.memory:
        where = "an accelerator" if best.count else "the largest node"
        if best.accelerator and best.accelerator.declared == room:
            where = f"the {GPU_MEMORY} of node {best.pool.name}"
        raise OptionError(f"`memory` is {size_text(spec.memory)}, but {where} has {size_text(room)}")
    if best.engine.is_counted and (whole := (best.unshared or best).fit).is_tight:
        # The scheduler would count it with less than it takes.
        remedies = (f"  {each}" for each in _with_room(best, models, engines, target))
        head = f"{spec.uri} doesn't fit into the {GPU_MEMORY} of node {best.pool.name}"
        raise OptionError("\n".join((head, *whole.warnings, *remedies)))
    better = () if best.is_roomy else _with_room(best, models, engines, target)
    warnings = (*best.fit.warnings, *(f"with more room: {each}" for each in better))
    return replace(best, result=replace(best.fit, warnings=warnings))


def _staying_on_cpus(
    spec: ModelSpec, models: Mapping[Family, Model], engines: Sequence[Engine], target: Target, former: str
) -> Placement | None:
    """Keep a model on CPUs when accelerators have come, unless its options ask for something else."""
    before = target.engine(former)
    if before is None or before.resource or not any(each.resource for each in engines):
        return None
    wants_accelerator = spec.accelerator_memory or spec.standby or any(_devices_in_arguments(spec, engines))
    is_suitable = suits_options(before, spec.without(("scheduler", "queue")))  # these ask for no other node
    if wants_accelerator or spec.accelerators is not None or not is_suitable:
        return None
    on_cpus = [each for each in engines if not each.resource and each.family is before.family]
    best = _best(placements(spec, models, on_cpus, target), list(models))
    return replace(best, notes=(*best.notes, STAYS_ON_CPUS)) if best else None


def _best(candidates: Iterable[Placement], families: Sequence[Family], former: str = "") -> Placement | None:
    """Prefer a placement with room, that shares by memory, whose runtime exists, on few and small devices.

    Nodes that are paid for anyway come before rented ones, and of those the cheapest come first.
    """

    def rent_order(each: Placement) -> tuple[object, ...]:
        if not (each.count and each.pool.scales and (rules := each.pool.autoscaling)):
            return ()
        is_reserved = bool(reserving_taints(each.pool)) and not each.spec.toleration
        is_move = each.engine.runtime.name != former
        price = (each.rented_memory, -rules.weight)
        return (is_move, is_reserved, bool(rules.obstacle), shortcomings(each.fit)[:-1], price)

    def rank(each: Placement) -> tuple[object, ...]:
        stated = each.accelerator.memory if each.accelerator else 0
        return (
            each.fit.is_tight,
            not each.is_roomy,
            is_render_node(each.engine) and each.engine.runtime.name != former,
            0 < stated < each.device_memory,  # --accelerator-memory overrules a label only if it must
            not each.engine.shares_memory,
            rent_order(each),
            each.engine.manifest is not None,
            not each.engine.is_copy,
            families.index(each.family) if each.family in families else 0,
            shortcomings(each.fit),
            -each.engine.runtime.spec.priority,
            each.device_memory,
            each.pool.memory if each.pool.is_coming else 0,
            each.engine.runtime.name,
        )

    return min((each for each in candidates if each.is_usable), key=rank, default=None)


def _devices_in_arguments(spec: ModelSpec, engines: Sequence[Engine]) -> list[int]:
    return [each.traits.settings(CommandLine(spec.engine_args)).devices for each in engines]


def _refusal(
    spec: ModelSpec,
    models: Mapping[Family, Model],
    target: Target,
    engines: Sequence[Engine],
    candidates: Sequence[Placement],
) -> str:
    """Say why none of a cluster's `candidates` can be used, and what would work."""
    cpus = placements(replace(spec, accelerators=0), models, engines, target)
    on_cpus, standby = any(each.is_roomy for each in cpus), spec.option("standby")
    if unknown := next((each for each in candidates if each.memory_is_unknown and each.result.layout), None):
        cause = f"node {unknown.pool.name} doesn't say how much memory its {unknown.engine.resource} has"
        if unknown.engine.is_counted:
            cause += f" in all, and {unknown.traits.title}'s limit is a part of that"
        if reason := target.unreadable.get("nodes"):
            cause = f"the cluster's accelerators are unknown: {reason}"
        elif unknown.engine.assumed:
            labels = selector_text(unknown.pool.labels)
            cause = f"no node has the labels {labels} now, and they name no card"
        example = "`acceleratorMemory: 24G`" if spec.from_file else "--accelerator-memory 24G"
        if on_cpus:
            example += ", or use CPUs with --accelerators 0"
        return f"{cause}\ngive each accelerator's memory, as in {example}"
    if not candidates and spec.standby and spec.accelerators != 0:
        asked = max([spec.accelerators or 0, *_devices_in_arguments(spec, engines)])
        if asked > 1 and any(each.resource for each in engines):
            return (
                f"no suitable node has {asked} time-sliced cards, by its labels; nothing was created\n"
                f"use fewer accelerators, or leave {standby} out"
            )
        return "\n".join(_no_time_slicing(spec, target.pools))
    if not candidates:
        return "\n".join(_nowhere(spec, models, target, engines))
    closest = max(candidates, key=room_order)
    if not isinstance(refusal := closest.result, Refusal):
        return (
            f"{spec.uri} needs {size_text(closest.standby_memory)} of RAM on standby, and node "
            f"{closest.pool.name} has {size_text(closest.pool.memory)} in all; nothing was created\n"
            f"take a smaller or quantised model, or leave {standby} out"
        )
    reason, remedies = f"{refusal.reason}; nothing was downloaded or created", refusal.remedies
    if refusal.cause is Cause.TOO_LARGE:
        reason += f"\n  checked on {hardware_text(closest)}"
        remedies = (*_with_room(closest, models, engines, target), *remedies)
        if spec.memory and closest.count:
            remedies += ("a larger `memory`, or none",)
    if on_cpus:
        remedies += ("this model on CPUs, slowly: --accelerators 0",)
    return refusal_text(spec.uri, replace(refusal, reason=reason, remedies=remedies))


def _with_room(
    closest: Placement, models: Mapping[Family, Model], engines: Sequence[Engine], target: Target
) -> Iterator[str]:
    """List the changes to the command with which the estimate would fit."""
    spec, device, layout = closest.spec, closest.accelerator, closest.result.layout

    def roomy(changed: ModelSpec) -> Placement | None:
        best = _best(placements(changed, models, engines, target), list(models))
        return best if best and best.is_roomy else None

    if spec.accelerators and (free := roomy(replace(spec, accelerators=None))):
        yield f"more accelerators: --accelerators {free.count}"
    yield from slice_remedies(closest)
    if closest.sleepers and layout:
        for others in range(min(closest.sleepers, _MOST_SLEEPERS), 0, -1):
            share = awake_share(closest.family, layout.memories[0], others, target.defaults)
            if share and replace(layout, stated_share=(share := min(MAX_MEMORY_SHARE, share))).fits(
                MIN_CONTEXT
            ):
                remedy = closest.line.how_to_add(f"{memory_flag(closest.family)} {share:g}")
                yield f"room for only {others} other model{'s' if others > 1 else ''} on standby: {remedy}"
                break
    elif device and device.shares > 1 and roomy(replace(spec, accelerator_memory=device.memory)):
        whole = f"--accelerator-memory {device.memory >> 20}Mi"
        yield f"a whole device, if no other Pod uses its memory: {whole}"
    yield from _smaller_quantisation(spec, closest.result)


def _smaller_quantisation(spec: ModelSpec, result: Fit | Refusal) -> Iterator[str]:
    layout, contents = result.layout, spec.files
    if contents.source and layout and (smaller := smaller_quantisation(layout, spec.uri, contents.listing)):
        yield smaller


def _no_time_slicing(spec: ModelSpec, nodes: Sequence[Pool]) -> Iterator[str]:
    """Say why a cluster has no accelerator for standby."""
    runtime = f" that the runtime {spec.runtime} uses" if spec.runtime else ""
    standby = spec.option("standby")
    yield f"{standby} needs a time-sliced accelerator{runtime}, and there is none; nothing was created"
    devices = [
        (node, each) for node in nodes for each in node.accelerators.values() if vendor_of(each.resource)
    ]
    for node, device in devices[:_SHOWN_NODES]:
        how = "time-sliced" if device.time_sliced else "split by MPS" if device.mps else "not shared"
        yield f"  node {node.name} has {device.resource}, {how}"
    yield "what would work:"
    yield "  time-slicing in the device plugin, with one replica a model and renameByDefault: true"
    yield "  for such a node, a runtime that tolerates it, with accelerator.sharing.timeSliced: true"
    yield f"  the same command without {standby}"


def _nowhere(
    spec: ModelSpec, models: Mapping[Family, Model], target: Target, engines: Sequence[Engine]
) -> Iterator[str]:
    """Say why no runtime and node can even be tried."""
    names = either(list(models), target)
    counts = [
        node.accelerators[each.resource].count for each in engines if each.resource for node in each.pools
    ]
    if any(count_advice(engines)) and spec.accelerators != 0:
        yield "not every listed kind of node has that many accelerators for one Pod"
        return
    if counts and spec.accelerators != 0:
        yield f"no suitable node has that many accelerators for one Pod; the most is {max(counts)}"
        if any(each.is_counted for each in engines):
            yield f"a node that offers {GPU_MEMORY} counts as one card"
        return
    nodes = [node for node in target.pools if node.matches(spec.selector)]
    is_reserved = bool(nodes) and all(reserving_taints(each) and not each.is_coming for each in nodes)
    if is_reserved and spec.node_selector and not spec.toleration:
        tolerations = " ".join(f"--toleration {taint}" for taint in reserving_taints(nodes[0]))
        yield f"a taint reserves the nodes with {spec.node_selector}; to use them, give {tolerations}"
        return
    if spec.accelerators == 0:
        yield f"no runtime runs {names} on CPUs; give --runtime or --image, or take a GGUF model"
        yield from _vllm_on_cpus(spec, next(iter(models.values())))
        return
    subject = f"the runtime {spec.runtime} selects and tolerates" if spec.runtime else f"{names} can use"
    where = f" on nodes with {spec.node_selector}" if spec.node_selector else ""
    yield f"the cluster has no accelerator that {subject}{where}; nothing was downloaded or created"
    for what in (DRA_DEVICES, KARPENTER_POOLS):
        if reason := target.unreadable.get(what):
            yield f"  its {what} were not checked, which the role noctaya-planner allows: {reason}"
    unused = [(node, name) for node in nodes for name in node.accelerators if vendor_of(name)]
    for node, resource in unused[:_SHOWN_NODES]:
        taints = f", with the taints {', '.join(node.untolerated(()))}" if node.taints else ""
        yield f"  node {node.name} has {resource}{taints}"
    if unused:
        yield from taint_advice(spec, target)
        yield f"a runtime for these nodes would work: adapt one of {shipped('examples')} and apply it"
        return
    model = next(iter(models.values()))
    yield f"  needs      {size_text(model.weights)} for its weights alone"
    yield "what would work:"
    asked = {
        "--accelerators": spec.accelerators,
        "--runtime": spec.runtime,
        spec.option("engine"): spec.engine,
    }
    if model.format is not Format.GGUF:
        yield "  on CPUs, this model as GGUF: hf://ORG/NAME-GGUF:Q4_K_M"
        yield from _vllm_on_cpus(spec, model)
    elif options := [name for name, value in asked.items() if value and value is not Family.LLAMACPP]:
        yield f"  on CPUs: the same command without {' and '.join(options)}"
    if known := sorted({node.labels[NODE_POOL] for node in target.pools if node.is_coming}):
        yield f"these NodePools were checked: {', '.join(known)}"
    yield "if an autoscaler adds nodes with accelerators:"
    yield from where_advice(spec)


def _vllm_on_cpus(spec: ModelSpec, model: Model) -> Iterator[str]:
    """Name the options for vLLM's build for CPUs, which is too slow to be chosen unasked."""
    if FAMILIES[Family.VLLM].rank(model) is None:
        return
    usual = default_image(Family.VLLM, Vendor.NVIDIA, spec.image_registry)
    image = usual.replace("/vllm-openai:", "/vllm-openai-cpu:")
    # With a file, the image would go to its other models too.
    how = "deployed by themselves" if spec.from_file else "slowly"
    instead = ", in place of --runtime" if spec.runtime else ""
    yield f"  on CPUs, these weights, {how}: --engine vllm --image {image} --accelerators 0{instead}"
