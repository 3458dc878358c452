"""What `deploy` chose, and why, for people. Pure."""

from collections.abc import Iterator
from typing import Any, Final

from noctaya_api._shared.engine.description import Format
from noctaya_api.engine.probes import startup_budget
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.deploy.inventory import Inventory
from noctaya_cli.deploy.manifests import engine_launch, load_minutes
from noctaya_cli.deploy.model import ListedModel
from noctaya_cli.deploy.placement import Placement
from noctaya_cli.deploy.request import Request
from noctaya_cli.models.estimate import HOST_SHARE
from noctaya_cli.models.fit import Fit
from noctaya_cli.models.fit_text import fit_rows
from noctaya_cli.text.sizes import size_text

_KINDS: Final[dict[Task | None, str]] = {
    Task.EMBED: "embeddings",
    Task.RERANK: "reranking",
    Task.TRANSCRIBE: "transcription",
}


def hardware_text(placement: Placement) -> str:
    """The accelerators or the node, and how much of their memory counts."""
    device, node, layout = placement.accelerator, placement.node, placement.result.layout
    if device is None:
        return (
            f"the CPUs of {node.name} ({HOST_SHARE:.0%} of {size_text(node.memory)})"
            if node.memory and not (layout and layout.host_is_budget)
            else "CPUs"
        )
    whole = max(device.memory, placement.device_memory)
    source = device.memory_source if device.memory == whole else "--accelerator-memory"
    shared = f", shared by {device.shares} Pods" if device.shares > 1 else ""
    part = layout.available / placement.count / whole if layout else 1
    counted = f"{part:.0%} of {size_text(whole)}, by {source}{shared}"
    return f"{placement.count} x {device.product or device.resource} ({counted})"


def summary(
    request: Request, model: ListedModel, placement: Placement, fit: Fit, spec: dict[str, Any]
) -> list[str]:
    """One line for each choice. `spec` is the service's."""
    listing, runtime, resources = model.listing, placement.offer.runtime, spec["resources"]
    scaling, description = spec["scaling"], model.description
    kind = (
        "GGUF"
        if description.format is Format.GGUF
        else _KINDS.get(description.task, "a Transformers checkpoint")
    )
    reason = "as asked" if request.engine or request.runtime else f"for {kind}"
    if features := engine_launch(placement, fit).features:
        reason += f"; with {', '.join(features)}"
    origin = "new" if placement.offer.manifest else "already in the cluster"
    files = f"{len(listing.files)} file{'s' * (len(listing.files) != 1)}"
    hardware = hardware_text(placement)
    if fit.layout.available:
        hardware = f"{size_text(fit.layout.available)} on {hardware}"
    if not placement.count and request.accelerators is None and not request.runtime:
        hardware += "; no accelerator is usable"
    window, warm = scaling["scaleDownStabilization"], "" if request.standby else scaling.get("keepWarm")
    rows = {
        "Model": f"{request.uri}: {size_text(listing.size)} in {files}",
        "Engine": f"{placement.family}, {reason}",
        "Runtime": f"{runtime.name}, {origin}: {runtime.spec.container.image}",
        "Available": hardware,
        **fit_rows(fit),
        "Pod": f"{resources['cpu']} CPU, {resources['memory']} of RAM; a cache of {spec['cache']['size']}",
        "Timeouts": f"{scaling['activationTimeout']} to start; {scaling['drainTimeout']} to drain; "
        f"{'on standby' if request.standby else 'asleep'} after {warm or window} idle",
    }
    if warm:
        rows["Timeouts"] += f", or after {window} if any Pod needs its room"
    if placement.size:
        keeper = placement.offer.method or "time-slicing with standby"
        rows["Share"] = f"{size_text(placement.size.device)} of each accelerator, through {keeper}"
    if not placement.offer.takes_flags:
        rows["Context"] = "as the runtime and the engine set it"
    if request.standby:
        rows["Standby"] = f"experimental; {_standby_text(request, placement, fit)}"
    return [f"{label:<10} {text}" for label, text in rows.items()]


def doubts(model: ListedModel, placement: Placement, fit: Fit, inventory: Inventory) -> Iterator[str]:
    """What was assumed or could not be checked, beside the warnings of the fit."""
    launch = engine_launch(placement, fit)
    yield from dict.fromkeys((*model.listing.notes, *model.description.notes, *launch.notes))
    yield from placement.offer.notes
    for name, value in () if placement.offer.manifest else launch.env.items():
        yield f"the runtime {placement.offer.runtime.name} lacks {name}={value}, which the model may need"
    for reason in dict.fromkeys(inventory.unreadable.values()):
        parts = ", ".join(what for what, each in inventory.unreadable.items() if each == reason)
        yield f"the cluster's {parts} were not checked: {reason}"
    if placement.offer.assumed and "nodes" not in inventory.unreadable:
        yield f"no suitable node has {placement.offer.resource} now; the model starts only when one does"
    runtime, minutes = placement.offer.runtime, load_minutes(model.description)
    if (budget := startup_budget(runtime)) <= 60 * minutes:
        yield (
            f"the runtime {runtime.name} restarts an engine that loads for over {budget} s, and from a slow "
            f"volume these weights take {minutes} minutes; if they do, raise its health.startup"
        )
    pods, node = placement.accelerator.pods if placement.accelerator else 0, placement.node
    if 0 < node.memory < pods // max(1, placement.count) * placement.standby_memory:
        room = node.memory // placement.standby_memory
        yield f"node {node.name} has {pods} shares, but RAM for only {room} of this size on standby"


def _standby_text(request: Request, placement: Placement, fit: Fit) -> str:
    text = f"in RAM until {request.standby} after the last request"
    if placement.size or not placement.sleepers:
        return text
    whole = max(placement.device_memory, placement.accelerator.memory if placement.accelerator else 0)
    others = f"{placement.sleepers} other model{'s' * (placement.sleepers > 1)}"
    which = "each" if placement.count > 1 else "the"
    left = whole - fit.layout.available // max(1, placement.count)
    return f"{text}; {size_text(left)} of {which} device are left for {others}"
