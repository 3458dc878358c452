"""Checked access to a model's settings, which come from its publisher and may hold or lack anything."""

from collections.abc import Mapping, Sequence
from itertools import cycle, islice
from typing import Any, Final

from noctaya_core.engine.description import CacheKind, Layers

MAX_LAYERS: Final = 4096
MAX_COUNT: Final = 1 << 31
_MAX_TEXT: Final = 200
_EXPERT_SHARE: Final = 0.9
"""Of a mixture whose tensors are unknown."""


class Settings(dict[str, Any]):
    """A config.json or GGUF metadata. A value of the wrong type or size counts as absent."""

    @staticmethod
    def without_nulls(values: object) -> "Settings":
        """The entries of a mapping that have a value; none for anything else."""
        entries = values.items() if isinstance(values, Mapping) else ()
        return Settings({key: value for key, value in entries if value is not None})

    def count(self, *keys: str, limit: int = MAX_COUNT) -> int:
        """The first of `keys` that holds a positive whole number; 0 if none does."""
        return next(filter(None, (_count(self.get(key), limit) for key in keys)), 0)

    def factor(self, key: str) -> float:
        """A positive number; 0 if there is none."""
        value = self.get(key)
        return value if isinstance(value, (int, float)) and 0 < value <= MAX_COUNT else 0

    def text(self, *keys: str) -> str:
        """The first of `keys` that holds a short, printable text; empty if none does."""
        return next(filter(None, (short_text(self.get(key)) for key in keys)), "")

    def section(self, *keys: str) -> "Settings":
        """The first of `keys` that holds settings, without those that are null."""
        return next(filter(None, (Settings.without_nulls(self.get(key)) for key in keys)), Settings())

    def sequence(self, key: str) -> list[Any]:
        """The items of a list that is no longer than a model is deep."""
        value = self.get(key)
        return list(value) if isinstance(value, (list, tuple)) and len(value) <= MAX_LAYERS else []

    def per_layer(self, layers: int, key: str) -> list[int]:
        """A count for each layer, from a list or from one value for all."""
        values = self.sequence(key) or [self.get(key)]
        return list(islice(cycle([_count(value, MAX_COUNT) for value in values]), layers))


def short_text(value: object) -> str:
    """The value if it is a short, printable text; else empty."""
    return value if isinstance(value, str) and len(value) <= _MAX_TEXT and value.isprintable() else ""


def _count(value: object, limit: int) -> int:
    value = int(value) if isinstance(value, float) and value.is_integer() else value
    return value if type(value) is int and 0 < value <= limit else 0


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
