"""What both formats do about figures that a model's files leave open."""

from collections.abc import Sequence
from typing import Final

from noctaya_api._shared.engine.description import CacheKind, Layers

_EXPERT_SHARE: Final = 0.9
"""Of a mixture whose tensors are unknown."""


def estimated_experts(weights: int, experts: int) -> int:
    """The part of the weights that lies in so many experts."""
    return int(weights * _EXPERT_SHARE) if experts > 1 else 0


def gaps(layers: Sequence[Layers], context: int, *, is_encoder: bool) -> str:
    """A sentence on the figures that are unknown; empty if all are known."""
    unknown = {
        "its context": not context,
        "the size of its cache": not layers and not is_encoder,
        "the size of its recurrent state": any(
            each.kind is CacheKind.RECURRENT and not each.state for each in layers
        ),
    }
    missing = [what for what, is_unknown in unknown.items() if is_unknown]
    return f"its files don't state {' or '.join(missing)}" if missing else ""
