"""The result of `fit` for each runtime and number of accelerators that a cluster offers. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api._shared.engine.description import Device, Model
from noctaya_api._shared.engine.settings import CommandLine
from noctaya_api._shared.standby.plan import host_memory, sleeping_bytes
from noctaya_api.engine.families import FAMILIES, EngineTraits
from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_cli.deploy.engine_args import without
from noctaya_cli.deploy.offers import Offer
from noctaya_cli.deploy.request import Request
from noctaya_cli.deploy.standby import awake_share, sleepers
from noctaya_cli.models.estimate import HOST_SHARE
from noctaya_cli.models.fit import Fit, Wishes, device_counts, fit, shortcomings
from noctaya_cli.models.nodes import Accelerator, Node
from noctaya_cli.models.refusal import Cause, Refusal
from noctaya_cli.models.size import Size

_USED_PART: Final = 0.9
"""Of a model's part of a shared device. The engine's driver takes memory that its flag does not cover."""
_MOST_ACCELERATORS: Final = 64


@dataclass(frozen=True, kw_only=True)
class Placement:
    """A model on the least suitable node that an offer's Pod may land on. It may or may not fit."""

    model: Model
    offer: Offer
    node: Node
    count: int
    """Accelerators; 0 on CPUs."""
    line: CommandLine
    """The runtime's and the user's arguments, without those of the runtime that `deploy` overrides."""
    result: Fit | Refusal
    device_memory: int = 0
    """Bytes of each accelerator that the model may use; 0 if unknown."""
    sleepers: int = 0
    """With standby: the other models on the device, for which the engine leaves room."""
    unshared: "Placement | None" = None
    """Where devices are shared by memory: the model with all of it, from which its size is derived."""
    size: Size | None = None
    """Its part of such devices and of the node's RAM; None for whole devices."""

    @property
    def family(self) -> Family:
        """The engine."""
        return self.offer.runtime.spec.family

    @property
    def traits(self) -> EngineTraits:
        """The engine's facts."""
        return FAMILIES[self.family]

    @property
    def accelerator(self) -> Accelerator | None:
        """None on CPUs."""
        return self.node.accelerators.get(self.offer.resource)

    @property
    def standby_memory(self) -> int:
        """Bytes of RAM for the model on standby; 0 if it leaves no device."""
        layout, build = self.result.layout, self.traits.image_build(self.offer.runtime.spec.container.image)
        return (
            host_memory(sleeping_bytes(layout.weights, self.family, build.version))
            if self.sleepers and layout
            else 0
        )

    @property
    def fits_in_ram(self) -> bool:
        """Whether the node can hold the model on standby, as far as that is known."""
        return not self.node.memory or self.standby_memory <= self.node.memory * HOST_SHARE

    @property
    def memory_is_unknown(self) -> bool:
        """Whether the accelerator's memory is unknown. RAM of nodes that can't be read is taken on trust."""
        return bool(self.count) and not self.device_memory

    @property
    def fit(self) -> Fit | None:
        """None unless the model may be deployed like this."""
        usable = self.fits_in_ram and not self.memory_is_unknown
        return self.result if usable and isinstance(self.result, Fit) else None

    @property
    def is_roomy(self) -> bool:
        """Whether the estimate fits, with nothing spilled to the host."""
        return self.fit is not None and not self.fit.is_tight and not self.fit.estimate.spilled


def placements(
    request: Request, model: Model, offers: Sequence[Offer], families: Sequence[Family]
) -> list[Placement]:
    """Every way to run the model. CPUs count only if they were asked for or no offer has accelerators."""
    on_cpus = request.accelerators == 0 or not (request.accelerators or any(each.resource for each in offers))
    chosen = [offer for offer in offers if bool(offer.resource) != on_cpus]
    # Only the best engine gets a new runtime: less is known about the limits of the others.
    new = {offer.runtime.spec.family for offer in chosen if offer.manifest}
    best = next((family for family in families if family in new), None)
    chosen = [offer for offer in chosen if not offer.manifest or offer.runtime.spec.family is best]
    return [placement for offer in chosen for placement in _placements(request, model, offer)]


def best_placement(candidates: Sequence[Placement], families: Sequence[Family]) -> Placement | None:
    """One with room, that shares by memory, whose runtime exists, with few and small accelerators."""

    def rank(each: Placement, result: Fit) -> tuple[object, ...]:
        stated = each.accelerator.memory if each.accelerator else 0
        return (
            result.is_tight,
            not each.is_roomy,
            0 < stated < each.device_memory,  # --accelerator-memory overrules a label only if it must
            not each.offer.shares_memory,
            each.offer.manifest is not None,
            families.index(each.family) if each.family in families else 0,
            shortcomings(result),
            -each.offer.runtime.spec.priority,
            each.device_memory,
            each.offer.runtime.name,
        )

    ranked = [(rank(each, each.fit), each) for each in candidates if each.fit]
    return min(ranked, key=lambda pair: pair[0])[1] if ranked else None


def room_order(each: Placement) -> tuple[object, ...]:
    """Sorts placements from the least suitable to the one that comes closest to fitting."""
    result, layout = each.result, each.result.layout
    runs = isinstance(result, Fit) or result.cause is Cause.TOO_LARGE
    return (runs, isinstance(result, Fit), layout.available if layout else 0)


def _placements(request: Request, model: Model, offer: Offer) -> Iterator[Placement]:
    spec = offer.runtime.spec
    traits, wishes = FAMILIES[spec.family], _wishes(request, model, offer)
    line = CommandLine(wishes.args, wishes.env)
    if not offer.resource:
        # The scheduler finds a node with the RAM that the Pod requests, so the largest one decides.
        node = max(offer.nodes, key=lambda node: node.memory)
        wishes = replace(wishes, host_is_budget=bool(request.memory))
        result = fit(model, spec.family, (), request.memory or node.memory, wishes)
        yield Placement(model=model, offer=offer, node=node, count=0, line=line, result=result)
        return

    def placed(node: Node, count: int) -> Placement:
        accelerator = node.accelerators[offer.resource]
        others = sleepers(accelerator) if request.standby else 0
        device = accelerator.device(spec.vendor)
        memory = request.accelerator_memory or device.memory // (1 if others else accelerator.shares)
        device = replace(device, memory=max(device.memory, memory))
        memory = min(request.memory, device.memory) or memory
        own = replace(wishes, accelerators=count, share=_share(spec.family, device, memory, others))
        result = fit(model, spec.family, (device,) * count, node.memory, own)
        placement = Placement(
            model=model,
            offer=offer,
            node=node,
            count=count,
            line=line,
            result=result,
            device_memory=memory,
            sleepers=others,
        )
        return _with_unshared(request, placement, device) if offer.shares_memory else placement

    def available(node: Node) -> int:
        accelerator = node.accelerators[offer.resource]
        if not request.standby:
            return accelerator.count
        # Two shares may be of one card, so a model gets several only if the user asks.
        return max(accelerator.count, accelerator.sliced_cards) if asked else 1

    asked = request.accelerators or traits.settings(line).devices
    most = min(max(map(available, offer.nodes)), _MOST_ACCELERATORS)
    for count in [asked] * (asked <= most) if asked else device_counts(model, traits, most):
        # The scheduler passes over a node without the RAM, but not one with a smaller device.
        kinds: dict[tuple[Device, int], Node] = {}
        for node in sorted(offer.nodes, key=lambda node: (-node.memory, node.name)):
            if available(node) >= count:
                accelerator = node.accelerators[offer.resource]
                kinds.setdefault((accelerator.device(), accelerator.shares), node)
        each_kind = (placed(node, count) for node in kinds.values())
        yield min(each_kind, key=lambda each: (not each.fits_in_ram, room_order(each), each.node.name))


def _with_unshared(request: Request, placement: Placement, device: Device) -> Placement:
    wishes = _wishes(request, placement.model, placement.offer, shared=True)
    sharing = placement.offer.runtime.spec.accelerator.sharing
    stated = int(sharing.device_memory.amount) if sharing and sharing.device_memory else 0
    usable = request.accelerator_memory or min(stated, device.memory)
    devices = (replace(device, free_memory=usable),) * placement.count
    own = replace(wishes, accelerators=placement.count)
    unshared = replace(
        placement,
        line=CommandLine(wishes.args, wishes.env),
        result=fit(placement.model, placement.family, devices, placement.node.memory, own),
        device_memory=usable or device.memory,
    )
    return replace(placement, unshared=unshared)


def _wishes(request: Request, model: Model, offer: Offer, *, shared: bool = False) -> Wishes:
    container, traits = offer.runtime.spec.container, FAMILIES[offer.runtime.spec.family]
    env = {entry.name: entry.value for entry in container.env if entry.value is not None}
    own, words = traits.settings(CommandLine(request.engine_args)), offer.words
    runtime_context = traits.settings(CommandLine(words, env)).context
    context = (
        own.context or request.context_length or min(runtime_context, model.max_context or runtime_context)
    )
    if context != runtime_context and offer.takes_flags:
        words = without(words, traits.sizing.context.flags)
        env.pop(traits.sizing.context.variable, None)
    if shared or (request.standby and offer.resource):
        # A runtime's own share was not chosen with other models in mind.
        words = without(words, traits.sizing.memory_fraction.flags)
    return Wishes(
        args=(*words, *request.engine_args),
        env=env,
        context=context,
        # What an engine spills to the host depends on the context, and the Pod's memory limit must hold it.
        fixed_context=traits.splits_layers,
        build=traits.image_build(container.image),
    )


def _share(family: Family, device: Device, memory: int, others: int) -> float:
    """The part of a device that a model with `memory` may take; 0 for the whole device."""
    if not memory or (memory == device.memory and not others):
        return 0
    part = memory / device.memory * (_USED_PART if FAMILIES[family].sizing.memory_fraction.flags else 1)
    return min(part, awake_share(family, device.memory, others)) if others else part
