"""Whether some of a repository's files are enough for an engine. Other tools seldom download all. Pure."""

import re
from collections.abc import Collection
from typing import Final

from noctaya_api.gguf_names import is_gguf, is_model

from noctaya_prewarm.selection.copies import is_weights

_NEVER_LOADED: Final = re.compile(
    r"(?:.*/)?(?:\..*|(?:licen[cs]e|notice|readme|use_policy)[^/]*|runs/.*|[^/]*_results\.json"
    r"|trainer_state\.json|training_args\.bin|[^/]*\.(?:md|pdf|png|jpe?g|gif|svg|webp|mp4|ipynb|log|imatrix))",
    re.IGNORECASE,
)
_TOKENIZER: Final = re.compile(
    r"(?:tokenizer|tekken|vocab)\.(?:json|txt)|[^/]*\.(?:model(?:\.v\d+)?|tiktoken)"
)
_CONFIGS: Final = frozenset({"config.json", "params.json", "model_index.json", "adapter_config.json"})
_SHARD: Final = re.compile(r"(?P<before>.*-)(?P<number>\d{1,6})(?P<after>-of-(?P<count>\d{1,6})\..*)")


def is_loaded(path: str) -> bool:
    """Whether an engine may read a file; it doesn't read documentation and records of the training."""
    return _NEVER_LOADED.fullmatch(path) is None


def is_model_weights(path: str) -> bool:
    """Whether a file holds weights that are more than a projector or an importance matrix."""
    return is_model(path) if is_gguf(path) else is_weights(path)


def missing_shards(present: Collection[str]) -> set[str]:
    """The other shards that names such as `model-00001-of-00003.safetensors` call for."""
    shards = filter(None, map(_SHARD.fullmatch, filter(is_weights, present)))
    groups = {(each["before"], len(each["number"]), each["after"], int(each["count"])) for each in shards}
    missing: set[str] = set()
    for before, width, after, count in groups:
        first = 0 if f"{before}{0:0{width}d}{after}" in present else 1
        missing.update(f"{before}{number:0{width}d}{after}" for number in range(first, first + count))
    return missing.difference(present)


def missing_essentials(present: Collection[str], listed: Collection[str]) -> set[str]:
    """The files among `listed` without which `present` is no model.

    One format of the weights can stand in for another, and so can one format of the tokenizer.
    """
    absent = set(listed).difference(present)
    missing = absent & _CONFIGS if _CONFIGS.isdisjoint(present) else absent & {"config.json"}
    if not any(map(_TOKENIZER.fullmatch, present)):
        missing.update(filter(_TOKENIZER.fullmatch, absent))
    there = {_weights_group(path) for path in present if is_model_weights(path)}
    return missing | {path for path in absent if is_model_weights(path) and _weights_group(path) not in there}


def missing_part(
    chosen: Collection[str], *, left_out: Collection[str] = (), former: Collection[str] = ()
) -> str:
    """Name what the chosen files evidently lack to be a model; empty for nothing.

    Some formats are unknown here, so a part counts only if it was `left_out`, or for weights, if the `former`
    model had them.
    """
    if not any(map(is_model_weights, chosen)) and any(map(is_model_weights, (*left_out, *former))):
        return "weights"
    if shards := missing_shards(chosen).intersection(left_out):
        return min(shards)
    if not any("/" not in path and is_model_weights(path) for path in chosen):
        return ""  # a model in a folder has its own configuration
    if lacks_config(chosen) and not _CONFIGS.isdisjoint(left_out):
        return "its configuration"
    if not has_tokenizer(chosen) and any(map(_TOKENIZER.fullmatch, left_out)):
        return "its tokenizer"
    return ""


def lacks_config(present: Collection[str]) -> bool:
    """Whether the files are weights that no engine can load without a configuration beside them."""
    return _CONFIGS.isdisjoint(present) and not any(map(is_model, present))


def has_tokenizer(present: Collection[str]) -> bool:
    """Whether one of the files is a tokenizer, or a GGUF model, which holds its own."""
    return any(_TOKENIZER.fullmatch(path) or is_model(path) for path in present)


def _weights_group(path: str) -> str:
    """Each folder holds another part of a model, except that GGUF models are alternatives."""
    return ".gguf" if is_gguf(path) else path.rpartition("/")[0]
