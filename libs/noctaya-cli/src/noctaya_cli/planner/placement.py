"""A model on one engine in one pool: its command line, its fit, and its part of the memory."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Device, Launch, Model
from noctaya_core.engine.families import EngineTraits
from noctaya_core.engine.settings import CommandLine, Option
from noctaya_core.standby.plan import host_memory, memory_flag, sleeping_bytes

from noctaya_cli.devices.host import stated_host_memory
from noctaya_cli.devices.visibility import Binding, Naming, interchangeable
from noctaya_cli.errors import OptionError
from noctaya_cli.fit.estimate import HOST_SHARE
from noctaya_cli.fit.fitting import Constraints, Fit, device_counts, fit
from noctaya_cli.fit.refusal import Cause, Refusal
from noctaya_cli.fit.size import Size
from noctaya_cli.machine.builds import usable_cards
from noctaya_cli.manifests.templates import in_weights
from noctaya_cli.models.settings.kinds import WHOLE_CONTEXT
from noctaya_cli.nodes.offers import Accelerator, Pool
from noctaya_cli.planner import standby
from noctaya_cli.planner.arguments import without
from noctaya_cli.planner.gpu_lists import (
    pools_by_value,
)
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Target
from noctaya_cli.text.notes import Note, note, warning
from noctaya_cli.text.sizes import GIB, size_text
from noctaya_cli.weights.companions import without_config

_MOST_LLAMA_SLOTS: Final = 256
"""llama-server doesn't start with more."""
_USED_PART: Final = 0.9
"""Of a model's part of a shared device. The engine's driver takes memory that its flag does not cover."""
_WEIGHTS_SHARE: Final = 0.9
"""Of an engine's part of an accelerator; the context needs the rest."""
_LEAST_SHARE: Final = 0.01
_MOST_ACCELERATORS: Final = 64


@dataclass(frozen=True, kw_only=True)
class Placement:
    """A model on an engine in a pool. It may or may not fit."""

    spec: ModelSpec
    """With those of the user's arguments that this model gets."""
    model: Model
    engine: Engine
    pool: Pool
    """On a cluster, the least suitable one in which the engine's Pod may land."""
    count: int
    """Accelerators; 0 on CPUs."""
    line: CommandLine
    """The runtime's and the user's arguments and variables, without those that the plan overrides."""
    arguments: tuple[str, ...]
    """Those that follow the launch's."""
    result: Fit | Refusal
    notes: tuple[Note, ...] = ()
    device_memory: int = 0
    """Bytes of each accelerator of a node that the model may use; 0 if unknown."""
    sleepers: int = 0
    """With standby on a node: the other models on the device, for which the engine leaves room."""
    unshared: "Placement | None" = None
    """Where a node shares devices by memory: the model with all of it, from which its size is derived."""
    size: Size | None = None
    """Its part of the devices and of the host's memory; None for whole devices."""
    cards: frozenset[str] = frozenset()
    """The ids of the machine's cards that are planned for it; empty for any like those of the fit."""
    binding: Binding | None = None
    """The machine's cards that its owner has named; None if the run chooses."""
    reading: "Placement | None" = None
    """As it would run alone, if its cards were read in another way for the sake of its neighbours."""
    read_as: Naming | None = None
    """How its owner has named cards, if the run chooses among them all the same."""
    allowed: frozenset[str] = frozenset()
    """The ids of those cards; empty for all."""
    lean: "Placement | None" = None
    """The same before it got its part of the spare memory; None if it has got none."""

    @property
    def family(self) -> Family:
        """The kind of engine."""
        return self.engine.family

    @property
    def traits(self) -> EngineTraits:
        """The family's facts."""
        return self.engine.traits

    @property
    def accelerator(self) -> Accelerator | None:
        """None on CPUs."""
        return self.pool.accelerators.get(self.engine.resource)

    @property
    def fit(self) -> Fit:
        """The result of a placement that was chosen."""
        assert isinstance(self.result, Fit)
        return self.result

    @property
    def is_bound(self) -> bool:
        """Whether its owner has chosen its `cards`, so that it can't move to others."""
        return bool(self.binding and self.binding.cards)

    @property
    def possible_cards(self) -> frozenset[str]:
        """The ids of the machine's cards that a replica may get; empty for all."""
        suitable = self.cards or interchangeable(self.fit.choice.devices, self.pool.cards)
        if suitable and self.allowed:
            return suitable & self.allowed
        return suitable or self.allowed

    @property
    def is_helper(self) -> bool:
        """Whether it embeds or reranks, as clients ask for between the answers of another model."""
        return self.model.task in {Task.EMBED, Task.RERANK}

    @property
    def sleeping_weights(self) -> int:
        """Bytes of its weights in host memory, while it sleeps off an accelerator."""
        layout = self.result.layout
        weights = layout.weights if layout else self.model.weights
        return sleeping_bytes(weights, self.family, self.engine.build.version)

    @property
    def standby_memory(self) -> int:
        """Bytes of a node's RAM for the model on standby; 0 if it leaves no device."""
        return host_memory(self.sleeping_weights) if self.sleepers and self.result.layout else 0

    @property
    def rented_memory(self) -> int:
        """Bytes of all the accelerators of its node, which stand in for the price of that node."""
        device = self.accelerator
        return (device.memory or self.device_memory) * device.pods // device.shares if device else 0

    @property
    def fits_in_ram(self) -> bool:
        """Whether the node can hold the model on standby, as far as that is known."""
        return not self.pool.memory or self.standby_memory <= self.pool.memory * HOST_SHARE

    @property
    def memory_is_unknown(self) -> bool:
        """Whether a node's accelerator has unknown memory. A machine can just try, so it is trusted."""
        if self.engine.is_counted and self.traits.sizing.memory_fraction.flags:
            return not self.knows_card_total  # its limit is a part of that
        return bool(self.count) and not (self.device_memory or self.pool.cards)

    @property
    def knows_card_total(self) -> bool:
        """Whether a label or the user has stated the whole memory of a node's accelerator."""
        return bool(self.spec.accelerator_memory or (self.accelerator and self.accelerator.memory))

    @property
    def is_usable(self) -> bool:
        """Whether the model may run like this."""
        return isinstance(self.result, Fit) and self.fits_in_ram and not self.memory_is_unknown

    @property
    def is_roomy(self) -> bool:
        """Whether the estimate fits, with nothing spilled to the host."""
        return self.is_usable and not self.fit.is_tight and not self.fit.estimate.spilled

    def launch(self) -> Launch:
        """Make the flags that neither the runtime nor the user has set. A wrapper gets only the file."""
        if self.engine.takes_flags:
            launch = self.traits.launch(self.model, self.fit.choice, self.line, in_weights)
            slots = self.traits.sizing.max_sequences
            if self.spec.concurrency and slots.variable and not slots.flags:
                return replace(launch, env={**launch.env, slots.variable: self.line.value(slots)})
            return launch
        return Launch(args=self.line.default(self.traits.model_option, in_weights(self.model.model_file)))


def placements(
    spec: ModelSpec, models: Mapping[Family, Model], engines: Sequence[Engine], target: Target
) -> Iterator[Placement]:
    """Try each way to run a model on a cluster. CPUs count if they were asked for or there is no other."""
    on_cpus = spec.accelerators == 0 or not (spec.accelerators or any(each.resource for each in engines))
    engines = [each for each in engines if bool(each.resource) != on_cpus]
    # Only the best family gets a new runtime: less is known about the limits of the others.
    new = {each.family for each in engines if each.manifest}
    best = next((family for family in models if family in new), None)
    for engine in (each for each in engines if not each.manifest or each.family is best):
        model = models.get(engine.family) or next(iter(models.values()))
        if engine.resource:
            yield from _for_each_count(spec, model, engine, target)
        else:
            # The scheduler finds a node with the RAM that the Pod requests, so the largest one decides.
            largest = place(spec, model, engine, max(engine.pools, key=lambda pool: pool.memory), target)
            # A NodePool that names no types makes a node as large as the Pod needs.
            larger = next((pool for pool in engine.pools if pool.is_coming and not pool.memory), None)
            has_room = largest.is_usable and spec.memory <= largest.pool.memory
            yield place(spec, model, engine, larger, target) if larger and not has_room else largest


def room_order(each: Placement) -> tuple[object, ...]:
    """Sort placements from the least suitable to the one that comes closest to fitting."""
    result, layout = each.result, each.result.layout
    runs = isinstance(result, Fit) or result.cause is Cause.TOO_LARGE
    return (runs, isinstance(result, Fit), layout.available if layout else 0)


def place(
    spec: ModelSpec,
    model: Model,
    engine: Engine,
    pool: Pool,
    target: Target,
    *,
    count: int = 0,
    unshared: bool = False,
    first: Sequence[str] = (),
    binding: Binding | None = None,
) -> Placement:
    """Fit a model to `count` accelerators of a node, or else to a machine's cards or the CPUs.

    With `unshared`, the model has all memory of devices that it may have to share. `first` are arguments
    that go before the user's.
    """
    constraints, arguments, notes = _constraints(spec, model, engine, target, first=first, unshared=unshared)
    if engine.takes_flags:
        model = _with_selected_task(model, engine, constraints.line, target, notes)
    devices, memory, sleepers, host = usable_cards(engine.family, engine.build, pool.cards), 0, 0, pool.memory
    if count:
        accelerator = pool.accelerators[engine.resource]
        sleepers = standby.most_sleepers(target, accelerator, 0) if spec.standby else 0
        device, memory = _node_device(spec, engine, pool, is_awake_alone=bool(sleepers))
        if engine.is_counted:
            device, memory = _shared_card(spec, engine, accelerator, unshared=unshared)
        elif unshared:
            sharing = engine.runtime.spec.accelerator.sharing
            stated = int(sharing.device_memory.amount) if sharing and sharing.device_memory else 0
            usable = spec.accelerator_memory or min(stated, device.memory)
            device, memory = replace(device, free_memory=usable), usable or device.memory
        share = 0 if unshared else _share(engine, device, memory, sleepers, target)
        devices, constraints = (device,) * count, replace(constraints, accelerators=count, share=share)
    elif spec.memory and not target.is_machine:
        host, constraints = spec.memory, replace(constraints, host_budget="`memory`")
    if binding and binding.cards is not None:
        devices = tuple(card for name in binding.cards for card in devices if card.id == name)
        line = replace(constraints.line, env={**constraints.line.env, **binding.variables})
        split = binding.split if binding.is_only_count else ()
        constraints = replace(constraints, line=line, is_bound=True, split=split)
    result = fit(model, engine.family, devices, host, constraints)
    if count and engine.is_counted:
        # As with a stated `memory`, a model leaves the card only if no useful context fits there.
        unspilled = fit(model, engine.family, devices, host, replace(constraints, stays_on_device=True))
        has_room = isinstance(unspilled, Fit) and not unspilled.is_tight
        # Only llama-server can be told how much of the card it must leave free.
        may_spill = result.layout is not None and result.layout.use.takes_placement
        result = result if may_spill and not has_room else unspilled
    bound_to = result.choice.devices if constraints.is_bound and isinstance(result, Fit) else ()
    return Placement(
        spec=spec,
        model=model,
        engine=engine,
        pool=pool,
        count=count or (len(result.choice.devices) if isinstance(result, Fit) else 0),
        line=constraints.line,
        arguments=arguments,
        result=result,
        notes=tuple(notes),
        device_memory=memory,
        sleepers=sleepers,
        cards=frozenset(card.id for card in bound_to),
        binding=binding,
    )


def has_standby(placement: Placement, target: Target) -> bool:
    """Tell whether standby is asked for a model, and not ruled out."""
    return bool(placement.spec.standby) and not _why_no_standby(placement, target)


def beside_sleepers(placement: Placement, target: Target, others: int) -> tuple[Placement, Note]:
    """Make a model of this machine leave room for `others` on standby, and say so. Raises NoStandby.

    A node says how many Pods share a device, so there the model has left that room when it was placed.
    """
    if reason := _why_no_standby(placement, target):
        raise standby.NoStandby(reason)
    before, flag = placement.fit, memory_flag(placement.family)
    if placement.accelerator is None or not placement.count:
        text = "with standby, which on the CPU frees no memory but saves the next start"
        return placement, note("standby", text)
    if placement.size or CommandLine(placement.arguments).has(Option(flag)):
        return placement, note("standby", "with standby")
    memory = min(device.memory for device in before.choice.devices)
    sleepers = min(others, standby.most_sleepers(target, None, memory))
    share = standby.awake_share(placement.family, memory, sleepers, target.defaults)
    if share and not (memory and before.estimate.devices[0].weights > share * memory * _WEIGHTS_SHARE):
        share = min(share, before.choice.memory_fraction or share)
        own = replace(placement.pool, cards=before.choice.devices)
        limited = place(
            placement.spec,
            placement.model,
            placement.engine,
            own,
            target,
            first=(flag, str(share)),
            binding=placement.binding,
        )
        if limited.is_usable:
            assumed = "" if memory else f", if it has {standby.ASSUMED_BYTES // GIB} GiB or more"
            text = f"with standby; {flag} {share} leaves room for the sleepers{assumed}"
            return replace(limited, pool=placement.pool, notes=placement.notes), note("standby", text)
    remedy = "; try fewer --residents" if sleepers > 1 else ""
    raise standby.NoStandby(f"its weights leave no room for sleepers on the accelerator{remedy}")


def _why_no_standby(placement: Placement, target: Target) -> str:
    """Say what rules standby out, whatever the model's size; empty if nothing does."""
    if not memory_flag(placement.family):
        return f"{target.name_of(placement.family)} can't sleep in host memory; vllm and sglang can"
    needed = standby.resident_memory(placement.sleeping_weights, on_cpu=False)
    if placement.accelerator and 0 < (budget := int(standby.HOST_SHARE * placement.pool.memory)) < needed:
        return f"it would sleep in {size_text(needed)} of host memory, and there are {size_text(budget)}"
    return ""


def _for_each_count(spec: ModelSpec, model: Model, engine: Engine, target: Target) -> Iterator[Placement]:
    """Place a model on each number of accelerators, in the least suitable pool that has so many."""
    line = _constraints(spec, model, engine, target)[0].line
    asked = spec.accelerators or engine.traits.settings(line).devices

    def available(pool: Pool) -> int:
        accelerator = pool.accelerators[engine.resource]
        if not (spec.standby or accelerator.may_be_shares):
            return accelerator.count
        # Two shares may be of one card, so a model gets several only if the user asks.
        return max(accelerator.count, accelerator.sliced_cards) if asked else 1

    def roomiest_first(pool: Pool) -> tuple[int, int, str]:
        return (-pool.accelerators[engine.resource].declared, -pool.memory, pool.name)

    listed = [pools for pools in pools_by_value(engine).values() if pools]
    most = min(_MOST_ACCELERATORS, *(max(map(available, pools)) for pools in (engine.pools, *listed)))
    if asked and asked > most:
        return
    for count in [asked] if asked else device_counts(model, engine.traits, most):
        # The scheduler passes over a node without the RAM or the declared memory, but not a smaller device.
        kinds: dict[tuple[Device, int, bool], list[Pool]] = {}
        for pool in sorted(engine.pools, key=roomiest_first):
            if available(pool) >= count:
                accelerator = pool.accelerators[engine.resource]
                kinds.setdefault((accelerator.device(), accelerator.shares, pool.is_coming), []).append(pool)
        each_kind = [_on_one_of(pools, spec, model, engine, target, count=count) for pools in kinds.values()]
        worst = min(each_kind, key=lambda each: (not each.fits_in_ram, room_order(each), each.pool.name))
        if listed:
            worst = _on_any_of(sorted(each_kind, key=room_order), model, target)
        if engine.shares_memory:
            whole = place(spec, model, engine, worst.pool, target, count=count, unshared=True)
            worst = replace(worst, unshared=whole)
        yield worst


def _on_any_of(kinds: Sequence[Placement], model: Model, target: Target) -> Placement:
    """Make one placement that suits all kinds: on the oldest card, with the least memory and CPUs of any."""
    if unusable := next((each for each in kinds if not each.is_usable), None):
        return unusable
    least = min(kinds, key=lambda each: each.device_memory)
    engine = least.engine
    pools = [each.pool for each in (least, *kinds)]
    cards = [pool.accelerators[engine.resource] for pool in pools]
    card = cards[0]
    oldest = min((each for each in cards if each.capability), key=lambda each: each.capability, default=card)
    if oldest.memory != card.memory:
        card = replace(card, memory_source=f"the listed {card.product or 'card with the least'}")
    card = replace(card, product=oldest.product, capability=oldest.capability)
    weakest = replace(
        least.pool,
        cpu=min((pool.cpu for pool in pools if pool.cpu), default=0),
        memory=min((pool.memory for pool in pools if pool.memory), default=0),
        accelerators={engine.resource: card},
    )
    placed = place(least.spec, model, engine, weakest, target, count=least.count)

    # An engine may take larger buffers on a newer card.
    shortest = min(each.fit.context for each in kinds)
    if placed.is_usable and shortest < placed.fit.context:
        limited = replace(least.spec, context_length=shortest)
        placed = replace(place(limited, model, engine, weakest, target, count=least.count), spec=least.spec)
    return placed


def _on_one_of(
    pools: Sequence[Pool], spec: ModelSpec, model: Model, engine: Engine, target: Target, *, count: int
) -> Placement:
    """Place a model in the first and largest pool, or in the smallest that will do if it is to be rented."""
    if pools[0].is_coming:
        for pool in sorted(
            pools[1:], key=lambda each: (each.accelerators[engine.resource].pods, each.memory)
        ):
            if (placement := place(spec, model, engine, pool, target, count=count)).is_usable:
                return placement
    return place(spec, model, engine, pools[0], target, count=count)


def _slot_count(spec: ModelSpec, model: Model, engine: Engine, target: Target) -> int:
    """Return how many requests at once the engine is told to run; 0 leaves that to its family."""
    if not engine.takes_flags:
        return 0
    if engine.family is not Family.LLAMACPP:
        return spec.concurrency
    if spec.concurrency > _MOST_LLAMA_SLOTS:
        raise OptionError(f"{spec.option('concurrency')} can be at most {_MOST_LLAMA_SLOTS} for llama.cpp")
    if not target.has_concurrency and not model.is_encoder:
        # An older gateway would fill the spare slots, which share one context.
        return 0 if CommandLine(engine.words).has(engine.traits.sizing.max_sequences) else 1
    # One request at a time is the default, whose spare slots serve `n`.
    return spec.concurrency if spec.concurrency > 1 else 0


def _constraints(
    spec: ModelSpec,
    model: Model,
    engine: Engine,
    target: Target,
    *,
    first: Sequence[str] = (),
    unshared: bool = False,
) -> tuple[Constraints, tuple[str, ...], list[Note]]:
    """Join the runtime's command line and the user's. Also returns the service's arguments, and notes."""
    traits, option, words = engine.traits, engine.traits.sizing.context, engine.words
    notes = [note("model", text) for text in model.notes]
    configured, flags = spec.config_args or (), spec.engine_args
    if spec.config_args is not None:
        flags = without_config(flags)
    # The runtime's own flag would win over the file's value.
    if length := CommandLine(configured).value(option):
        first = (*first, *CommandLine(flags).default(option, length))
    env = {each.name: each.value for each in engine.runtime.spec.container.env if each.value is not None}
    preset = traits.settings(CommandLine(words, env)).context
    tokens = model.max_context if spec.context_length == WHOLE_CONTEXT else spec.context_length
    is_stated = CommandLine((*configured, *flags), spec.env).has(option)
    if tokens and (is_stated or not option.flags):
        lack = f"{target.name_of(engine.family)} has no such setting"
        cause = "its args or env set one" if option.flags else lack
        notes.append(warning("unused-context", f"context: {tokens} is not used, as {cause}"))
        tokens = 0
    if not is_stated:
        tokens = tokens or min(preset, model.max_context or preset)
    withheld = {*traits.key_variables, *traits.overriding_variables}
    env |= {name: value for name, value in target.environment.items() if name not in withheld}
    if tokens not in {0, preset} and engine.takes_flags:  # the engine then gets a flag, which wins over both
        # An installed build keeps the example's word for the longest context, which an image may not know.
        words = words if target.is_machine else without(words, option.flags)
        env.pop(option.variable, None)
    if unshared or (spec.standby and engine.resource):
        # A runtime's own share was not chosen with other models in mind.
        words = without(words, traits.sizing.memory_fraction.flags)
    slots, slot_count = traits.sizing.max_sequences, _slot_count(spec, model, engine, target)
    if slot_count and not CommandLine((*configured, *flags), spec.env).has(slots):
        if slots.flags:
            first = (*first, slots.flags[0], str(slot_count))
        elif slots.variable:
            env[slots.variable] = str(slot_count)
    env |= spec.env
    constraints = Constraints(
        line=CommandLine((*words, *configured, *first, *flags), env, from_file=spec.from_file),
        context=tokens,
        memory=spec.memory,
        # What an engine spills to the host depends on the context, and a Pod's memory limit must hold it.
        fixed_context=traits.splits_layers and not target.is_machine,
        build=engine.build,
        is_installed=target.is_machine,
        host_budget="--host-memory" if stated_host_memory(target.environment) else "",
        has_neighbours=target.shares_cards,
    )
    return constraints, (*first, *spec.engine_args), notes


def _with_selected_task(
    model: Model, engine: Engine, line: CommandLine, target: Target, notes: list[Note]
) -> Model:
    """Give a model the task that the engine's flags select. Adds any warning to `notes`."""
    if (selected := engine.traits.settings(line).tasks) and model.task not in selected:
        if model.task and model.task_is_certain:
            text = f"its task is to {model.task}, but the engine's flags or variables set another"
            notes.append(warning("task", text))
        return replace(model, task=min(selected) if len(selected) == 1 else None, task_is_certain=False)
    if not (model.is_language_model or model.task):
        text = f"{target.name_of(engine.family)} is not known to run it, since it is no language model"
        notes.append(warning("task", text))
    elif model.task and engine.traits.rank(model) is None:
        text = f"{target.name_of(engine.family)} is not known to {model.task} with such a model"
        notes.append(warning("task", text))
    return model


def _node_device(spec: ModelSpec, engine: Engine, pool: Pool, *, is_awake_alone: bool) -> tuple[Device, int]:
    """Describe one device of a node, and return the bytes of it that the model may use."""
    accelerator = pool.accelerators[engine.resource]
    device = accelerator.device(engine.runtime.spec.vendor)
    # The scheduler counts an integrated GPU's memory as RAM, so its time slices need not divide it.
    is_ram = device.shares_host_memory and not accelerator.mps
    parts = 1 if is_awake_alone or is_ram else accelerator.shares
    memory = spec.accelerator_memory or device.memory // parts
    if device.shares_host_memory and pool.memory and not device.memory:
        memory = min(memory, pool.memory)
    device = replace(device, memory=max(device.memory, memory))
    return device, min(spec.memory, device.memory) or memory


def _shared_card(spec: ModelSpec, engine: Engine, card: Accelerator, *, unshared: bool) -> tuple[Device, int]:
    """Describe a card whose memory the scheduler counts, and return the bytes that the model may use."""
    device = card.device(engine.runtime.spec.vendor)
    usable = min(filter(None, (card.memory_for_models, spec.accelerator_memory)), default=0)
    if not engine.traits.sizing.memory_fraction.flags:
        # Its context and its layers keep such an engine within a size, whatever else the card has.
        return replace(device, memory=usable), usable
    total = card.memory or max(spec.accelerator_memory, card.declared)
    device = replace(device, memory=total, free_memory=usable)
    return device, usable if unshared else min(spec.memory, usable) or usable


def _share(engine: Engine, device: Device, memory: int, sleepers: int, target: Target) -> float:
    """Compute the part of a device that a model with `memory` may take; 0 for the whole device."""
    if not memory or (memory == device.memory and not sleepers):
        return 0
    part = memory / device.memory * (_USED_PART if engine.traits.sizing.memory_fraction.flags else 1)
    awake = standby.awake_share(engine.family, device.memory, sleepers, target.defaults)
    return min(part, max(_LEAST_SHARE, awake)) if sleepers else part
