"""Why a model can't run on some devices, and what would work. Pure; sizes are bytes."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from noctaya_api.gguf_names import is_model, quantization, stem
from noctaya_api.model_source import parse_model_source
from noctaya_core.engine.description import Format, Model
from noctaya_core.engine.families import EngineTraits
from noctaya_core.engine.settings import CommandLine
from noctaya_service.weights.listing import ModelListing

from noctaya_cli.fit.estimate import HOST_SHARE, Layout
from noctaya_cli.text.sizes import GIB, size_text

_QUANTISED_PART: Final = {"an 8-bit checkpoint (FP8)": 0.58, "a 4-bit checkpoint (AWQ, GPTQ)": 0.38}
"""Of 16-bit weights. More than a half and a quarter, because embeddings and scales keep 16 bits."""
_SHORT_CONTEXT: Final = 4096
"""Tokens that a remedy leaves room for."""
_USUAL_COUNTS: Final = (2, 4, 8)


class Cause(Enum):
    """The kind of a refusal."""

    TOO_LARGE = auto()
    DEVICE = auto()
    """The engine can't run the model on this kind of device."""
    HEADS = auto()
    """The number of devices does not divide the attention heads."""


@dataclass(frozen=True, kw_only=True)
class Refusal:
    """A model can't run like this."""

    cause: Cause
    reason: str
    remedies: tuple[str, ...] = ()
    layout: Layout | None = None
    """The roomiest that was tried, for a model that is too large."""


def splits_into(model: Model, parts: int) -> bool:
    """Whether tensor parallelism can give each part equally many heads. Too few KV heads are copied."""
    kv_heads = (each.kv_heads for each in model.layers if each.kv_heads)
    return model.heads % parts == 0 and all(each % parts == 0 or parts % each == 0 for each in kv_heads)


def uneven_heads(model: Model, parts: int) -> Refusal:
    """The refusal of a number of accelerators that does not suit the heads."""
    kv_heads = max((each.kv_heads for each in model.layers), default=0)
    counts = ", ".join(str(each) for each in range(1, 9) if splits_into(model, each))
    return Refusal(
        cause=Cause.HEADS,
        reason=f"{parts} accelerators can't share its {model.heads} attention heads"
        f"{f' and {kv_heads} KV heads' if kv_heads else ''} equally",
        remedies=(f"one of these numbers of accelerators: {counts}",),
    )


def too_large(layout: Layout, traits: EngineTraits, line: CommandLine, *, cards: int, budget: str) -> Refusal:
    """Refuse weights that exceed the memory.

    `cards` counts all devices that the engine can use. `budget` is the option that limits the host's memory.
    """
    count, capacity, spare = len(layout.devices), layout.device_capacity, layout.spare_host_memory
    weights = f"its weights take {size_text(layout.weights)}"
    if layout.weights_scale > 1:
        weights += f" as {traits.title} loads them on this device"
    if not count and layout.host_is_budget:
        room = f"{budget} allows {size_text(spare)}"
    elif not count:
        room = f"the host has {size_text(spare)} of RAM"
    elif layout.spills or layout.shares_host_memory:
        room = f"{_cards(layout)} and the host have {size_text(capacity + spare)} together"
    elif layout.weights - layout.host_weights <= capacity:
        room = (
            f"the host has {size_text(spare)} of RAM for the {size_text(layout.host_weights)} that stay there"
        )
    else:
        room = f"{_cards(layout)} {'has' if count == 1 else 'have'} {size_text(capacity)} for it"
    return Refusal(
        cause=Cause.TOO_LARGE,
        reason=f"it does not fit: {weights}, and {room}",
        remedies=tuple(_remedies(layout, traits, line, cards, budget)),
        layout=layout,
    )


def weights_room(layout: Layout) -> int:
    """The size of stored weights that would leave room for a short context without spilling."""
    main = layout.estimate(_SHORT_CONTEXT).main
    rest = layout.cache(_SHORT_CONTEXT) + main.buffers + main.engine + len(layout.devices) * layout.use.margin
    return max(0, int((layout.available - rest) / layout.weights_scale))


def smaller_quantisation(layout: Layout, uri: str, listing: ModelListing) -> str:
    """A remedy that names the largest other GGUF model of the repository that fits; empty if none does."""
    sizes: dict[tuple[str, str], int] = {}
    for file in listing.left_out:
        if is_model(file.path) and (tag := quantization(file.path)):
            sizes[tag, stem(file.path)] = sizes.get((tag, stem(file.path)), 0) + file.size
    companions = layout.weights - int(layout.model.weights * layout.weights_scale)
    room = min(weights_room(layout) - companions, layout.model.weights - 1)
    size, tag = max(((size, tag) for (tag, _), size in sizes.items() if size <= room), default=(0, ""))
    if not size or not (source := parse_model_source(uri, allow_tags=True)).is_hub:
        return ""
    revision = f"@{source.revision}" if source.revision else ""
    return (
        f"a smaller quantisation of {size_text(size)}: {source.scheme}://{source.repository}:{tag}{revision}"
    )


def _remedies(
    layout: Layout, traits: EngineTraits, line: CommandLine, cards: int, budget: str
) -> Iterator[str]:
    model, count, room = layout.model, len(layout.devices), weights_room(layout)
    if model.format is not Format.GGUF:
        parts = () if model.quantization or layout.weights_scale > 1 else _QUANTISED_PART.items()
        if found := next(((kind, part) for kind, part in parts if model.weights * part <= room), None):
            yield f"{found[0]} of this model, about {size_text(model.weights * found[1])}"
        elif (
            count
            and not layout.shares_host_memory
            and model.weights / 3 < room + layout.host_memory * HOST_SHARE
        ):
            yield "this model as GGUF, which can stay partly in host memory: hf://ORG/NAME-GGUF:Q4_K_M"
    if room:
        yield f"a model with up to {size_text(room)} of weights"
    needed = layout.weights + layout.available - int(room * layout.weights_scale)
    if not count and layout.host_is_budget:
        yield f"this model with {budget} {math.ceil(needed / GIB)}Gi"
    elif not count or layout.shares_host_memory:
        yield f"this model on a machine with {math.ceil(needed / HOST_SHARE / GIB)} GiB of RAM"
    if not count or layout.shares_host_memory or layout.stated_share:
        return
    each = layout.available // count
    stages, tensor = traits.sizing.pipeline_parallel.flags, traits.sizing.tensor_parallel.flags
    if stages and (times := cards // count) > 1 and needed <= layout.available * times:
        yield f"its layers in {times} stages: {line.how_to_add(f'{tensor[0]} {count} {stages[0]} {times}')}"
    larger = math.ceil(needed / count / layout.use.share / GIB)
    yield f"this model on {count} x {larger} GiB of accelerator memory"
    counts = (n for n in _USUAL_COUNTS if traits.splits_layers or (tensor and splits_into(model, n)))
    enough = (
        n for n in counts if n > count and needed + (n - count) * layout.use.device_overhead <= n * each
    )
    if more := next(enough, 0):
        yield f"this model on {more} x {layout.devices[-1].product or 'this accelerator'} in one machine"


def _cards(layout: Layout) -> str:
    names = [each.product or "accelerator" for each in layout.devices]
    return " and ".join(f"{names.count(name)} x {name}" for name in dict.fromkeys(names))
