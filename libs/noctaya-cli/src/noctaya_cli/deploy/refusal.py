"""The choice of a placement, or why there is none and what would fit. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api._shared.engine.settings import CommandLine
from noctaya_api._shared.standby.plan import MAX_MEMORY_SHARE, memory_flag
from noctaya_api.engine.families import FAMILIES

from noctaya_cli.deploy.inventory import DRA_DEVICES, Inventory
from noctaya_cli.deploy.model import ListedModel
from noctaya_cli.deploy.node_access import taint_advice
from noctaya_cli.deploy.offers import Offer, find_offers, nodes_left
from noctaya_cli.deploy.placement import Placement, best_placement, placements, room_order
from noctaya_cli.deploy.request import DeployError, Request
from noctaya_cli.deploy.standby import awake_share, unshared
from noctaya_cli.deploy.summary import hardware_text
from noctaya_cli.models.fit import MIN_CONTEXT, Fit
from noctaya_cli.models.fit_text import refusal_text
from noctaya_cli.models.nodes import vendor_of
from noctaya_cli.models.refusal import Cause, Refusal, smaller_quantisation
from noctaya_cli.shipped import shipped
from noctaya_cli.text.sizes import size_text

_MEMORY_OPTION: Final = "give each accelerator's memory, as in --accelerator-memory 24G"
_SHOWN_NODES: Final = 3
_MOST_SLEEPERS: Final = 100


def choose_placement(
    request: Request, model: ListedModel, inventory: Inventory, former: str = ""
) -> tuple[Placement, Fit]:
    """The best way to run the model, on the nodes of its `former` runtime if it can. Raises DeployError."""
    if 0 < (limit := model.description.max_context) < request.context_length:
        raise DeployError(
            f"--context-length is above the model's limit of {limit} tokens; to extend it, "
            "give the engine its own flags after --"
        )
    offers, asked = find_offers(request, inventory, model.families), request.accelerators or 0
    for offer in offers:
        used = FAMILIES[offer.runtime.spec.family].settings(CommandLine(request.engine_args)).devices
        asked = max(asked, used)
        if used and request.accelerators and used != request.accelerators:
            raise DeployError(
                f"--accelerators is {request.accelerators}, but the engine's arguments use {used}; omit it"
            )
    candidates = placements(request, model.description, offers, model.families)
    staying = [
        each
        for each in candidates
        if each.fit
        and not 0 < each.device_memory < request.memory
        and not nodes_left(each.offer, former, inventory)
    ]
    if (best := best_placement(staying or candidates, model.families)) and (fit := best.fit):
        if 0 < (room := best.device_memory if best.count else best.node.memory) < request.memory:
            where = "an accelerator" if best.count else "the largest node"
            raise DeployError(f"`memory` is {size_text(request.memory)}, but {where} has {size_text(room)}")
        better = () if best.is_roomy else _with_room(request, model, offers, best)
        return best, replace(fit, warnings=(*fit.warnings, *(f"with more room: {each}" for each in better)))
    cpus = placements(replace(request, accelerators=0), model.description, offers, model.families)
    on_cpus = any(each.is_roomy for each in cpus)
    if unknown := next((each for each in candidates if each.memory_is_unknown and each.result.layout), None):
        cause = f"node {unknown.node.name} doesn't say how much memory its {unknown.offer.resource} has"
        if reason := inventory.unreadable.get("nodes"):
            cause = f"the cluster's accelerators are unknown: {reason}"
        raise DeployError(f"{cause}\n{_MEMORY_OPTION}{', or use CPUs with --accelerators 0' * on_cpus}")
    if not candidates and request.standby and request.accelerators != 0:
        if asked > 1 and any(offer.resource and offer.nodes for offer in offers):
            raise DeployError(
                f"no suitable node has {asked} time-sliced cards, by its labels; nothing was created\n"
                "use fewer accelerators, or leave --standby out"
            )
        raise DeployError("\n".join(unshared(request, inventory.nodes)))
    if not candidates:
        raise DeployError("\n".join(_nowhere(request, model, inventory, offers)))
    closest = max(candidates, key=room_order)
    if not isinstance(refusal := closest.result, Refusal):
        raise DeployError(
            f"{request.uri} needs {size_text(closest.standby_memory)} of RAM on standby, and node "
            f"{closest.node.name} has {size_text(closest.node.memory)} in all; nothing was created\n"
            "take a smaller or quantised model, or leave --standby out"
        )
    reason, remedies = f"{refusal.reason}; nothing was downloaded or created", refusal.remedies
    if refusal.cause is Cause.TOO_LARGE:
        reason += f"\n  checked on {hardware_text(closest)}"
        remedies = (*_with_room(request, model, offers, closest), *remedies)
        remedies += ("a larger `memory`, or none",) * bool(request.memory and closest.count)
    remedies += ("this model on CPUs, slowly: --accelerators 0",) * on_cpus
    raise DeployError(refusal_text(request.uri, replace(refusal, reason=reason, remedies=remedies)))


def _with_room(
    request: Request, model: ListedModel, offers: Sequence[Offer], closest: Placement
) -> Iterator[str]:
    """The changes to the command with which the estimate would fit."""

    def roomy(changed: Request) -> Placement | None:
        best = best_placement(placements(changed, model.description, offers, model.families), model.families)
        return best if best and best.is_roomy else None

    if request.accelerators and (free := roomy(replace(request, accelerators=None))):
        yield f"more accelerators: --accelerators {free.count}"
    device, layout = closest.accelerator, closest.result.layout
    if closest.sleepers:
        yield from _with_fewer_sleepers(closest)
    elif device and device.shares > 1 and roomy(replace(request, accelerator_memory=device.memory)):
        whole = f"--accelerator-memory {device.memory >> 20}Mi"
        yield f"a whole device, if no other Pod uses its memory: {whole}"
    if layout and (smaller := smaller_quantisation(layout, request.uri, model.listing)):
        yield smaller


def _with_fewer_sleepers(closest: Placement) -> Iterator[str]:
    if (layout := closest.result.layout) is None:
        return
    for others in range(min(closest.sleepers, _MOST_SLEEPERS), 0, -1):
        share = min(MAX_MEMORY_SHARE, awake_share(closest.family, layout.memories[0], others))
        if replace(layout, stated_share=share).fits(MIN_CONTEXT):
            models = f"{others} other model{'s' * (others > 1)}"
            yield f"room for only {models} on standby: -- {memory_flag(closest.family)} {share:g}"
            return


def _nowhere(
    request: Request, model: ListedModel, inventory: Inventory, offers: Sequence[Offer]
) -> Iterator[str]:
    """Why no runtime and node can even be tried."""
    engines = " or ".join(filter(None, (", ".join(model.families[:-1]), model.families[-1])))
    counts = [
        node.accelerators[each.resource].count for each in offers if each.resource for node in each.nodes
    ]
    if counts and request.accelerators != 0:
        yield f"no suitable node has that many accelerators for one Pod; the most is {max(counts)}"
        return
    if request.accelerators == 0:
        yield f"no runtime runs {engines} on CPUs; give --runtime or --image, or take a GGUF model"
        return
    subject = (
        f"the runtime {request.runtime} selects and tolerates" if request.runtime else f"{engines} can use"
    )
    yield f"the cluster has no accelerator that {subject}; nothing was downloaded or created"
    if reason := inventory.unreadable.get(DRA_DEVICES):
        yield f"  its {DRA_DEVICES} were not checked, which the role noctaya-planner allows: {reason}"
    unused = [(node, name) for node in inventory.nodes for name in node.accelerators if vendor_of(name)]
    for node, resource in unused[:_SHOWN_NODES]:
        taints = f", with the taints {', '.join(node.untolerated(()))}" if node.taints else ""
        yield f"  node {node.name} has {resource}{taints}"
    if unused:
        yield from taint_advice(request, inventory)
        yield f"a runtime for these nodes would work: adapt one of {shipped('examples')} and apply it"
        return
    yield f"  needs      {size_text(model.description.weights)} for its weights alone"
    yield "what would work:"
    yield "  on CPUs, this model as GGUF: hf://ORG/NAME-GGUF:Q4_K_M"
    yield f"  if an autoscaler adds nodes with accelerators: {_MEMORY_OPTION}"
