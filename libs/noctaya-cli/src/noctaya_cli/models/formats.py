"""The models among a set of GGUF files. Pure."""

from collections.abc import Iterable, Sequence
from typing import Final

from noctaya_api._shared.weights.gguf_names import first_shard, is_model, shards

_LISTED_FILES: Final = 8


def gguf_models(paths: Iterable[str]) -> list[str]:
    """The GGUF files that an engine can be pointed at: no projectors, and of shards only the first."""
    return sorted(path for path in paths if is_model(path) and path == first_shard(path))


def is_shard(path: str) -> bool:
    """Whether a GGUF file is one of several that form a model."""
    return len(shards(path)) > 1


def some_files(paths: Sequence[str]) -> str:
    """The first few paths, for a message."""
    return ", ".join([*paths[:_LISTED_FILES], *["…"] * (len(paths) > _LISTED_FILES)]) or "none"
