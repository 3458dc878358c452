"""The files that a download keeps for an engine. The agent fetches them, and the command counts them."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from fnmatch import fnmatchcase
from typing import Final

from noctaya_api import gguf_names as names

_DEFAULTS: Final = ("Q4_K_M", "Q4_K", "Q4_K_S", "Q4_0", "MXFP4", "Q5_K_M", "Q6_K", "Q8_0")
"""Quantisations in the order of preference; llama.cpp and Ollama begin with the same one."""
_PROJECTOR_DEFAULTS: Final = ("F16", "BF16", "Q8_0", "F32")


def kept_files(paths: Collection[str], patterns: Iterable[str], *, keeps_gguf: bool) -> set[str]:
    """Find the files that the agent's `--keep` and `--keep-gguf` ask for."""
    kept = matching(paths, patterns)
    kept |= _files_of(paths, first_shards(kept))
    return kept | (default_ggufs(paths) if keeps_gguf else set())


def with_kept(usual: set[str], kept: set[str]) -> set[str]:
    """Add kept files to the usual ones. A kept GGUF model replaces its default quantisation."""
    if any(map(names.is_model, kept - usual)):
        return (usual - _other_quantizations(usual, kept)) | kept
    return usual | kept


def matching(paths: Collection[str], patterns: Iterable[str]) -> set[str]:
    """The paths that any pattern matches.

    Patterns match as in huggingface_hub: over the whole path, `*` also over slashes, and `folder/` means all
    below it.
    """
    whole = [f"{pattern}*" if pattern.endswith("/") else pattern for pattern in patterns]
    return {path for path in paths if any(fnmatchcase(path, pattern) for pattern in whole)}


def first_shards(paths: Iterable[str]) -> list[str]:
    """The GGUF models among some files, each by its first shard, sorted."""
    return sorted({names.first_shard(path) for path in paths if names.is_model(path)})


def default_ggufs(paths: Collection[str]) -> set[str]:
    """One quantisation of each model, with its projector. Files with other names are other models."""
    variants: dict[str, list[str]] = defaultdict(list)
    for model in first_shards(paths):
        variants[_base_name(model)].append(model)
    best = [
        min(group, key=lambda model: (_rank(model, _DEFAULTS), simplicity(model)))
        for group in variants.values()
    ]
    projectors = list(filter(names.is_projector, paths))
    return _files_of(paths, best).union(
        *(nearest_projector(projectors, folder) for folder in set(map(_folder, best)))
    )


def nearest_projector(paths: Collection[str], model: str) -> set[str]:
    """The projector nearest to a model: in its folder or above it."""
    found = [path for path in paths if names.is_projector(path) and model.startswith(_folder(path))]
    found.sort(key=lambda path: (-len(_folder(path)), _rank(path, _PROJECTOR_DEFAULTS), path))
    return set(found[:1])


def simplicity(model: str) -> tuple[int, str]:
    """Sorts a whole file before shards, whose names are longer."""
    return len(model), model


def _files_of(paths: Iterable[str], models: Iterable[str]) -> set[str]:
    """The files among `paths` that belong to some models."""
    wanted = set(models)
    return {path for path in paths if names.first_shard(path) in wanted}


def _other_quantizations(paths: Iterable[str], of: Iterable[str]) -> set[str]:
    """The files among `paths` that hold one of the models in `of`, in whatever quantisation."""
    bases = set(map(_base_name, first_shards(of)))
    return {path for path in paths if names.is_model(path) and _base_name(path) in bases}


def _base_name(model: str) -> str:
    """What all quantisations of a model have in common."""
    folder, _, name = names.QUANTIZATION.sub("", names.stem(model)).lower().rpartition("/")
    folder, name = (re.sub(r"[\W_]+", "", text) for text in (folder, name))
    # A folder that only repeats the model's name or its quantisation sets no models apart.
    return name if folder in name else f"{folder}/{name}"


def _folder(path: str) -> str:
    return path[: path.rfind("/") + 1]


def _rank(path: str, preferred: tuple[str, ...]) -> tuple[int, int]:
    """The place among the preferred quantisations; after them, the distance from four bits."""
    label = names.quantization(path).removeprefix("UD-")
    bits = re.search(r"\d+", label)
    distance = abs(int(bits[0]) - 4) if bits else 16
    return preferred.index(label) if label in preferred else len(preferred), distance
