"""One GGUF model among many: by its file, by its quantisation, or by default."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final

from noctaya_api import gguf_names as names

from noctaya_prewarm.errors import NotFound
from noctaya_prewarm.selection.patterns import enumeration, nearest

_DEFAULTS: Final = ("Q4_K_M", "Q4_K", "Q4_K_S", "Q4_0", "MXFP4", "Q5_K_M", "Q6_K", "Q8_0")
"""Quantisations in the order of preference; llama.cpp and Ollama begin with the same one."""
_PROJECTOR_DEFAULTS: Final = ("F16", "BF16", "Q8_0", "F32")
_MAX_OFFERED: Final = 40


def models(paths: Iterable[str]) -> list[str]:
    """The GGUF models among some files, each by its first shard, sorted."""
    return sorted({names.first_shard(path) for path in paths if names.is_model(path)})


def by_file(paths: Collection[str], file: str) -> set[str]:
    """A file and the other shards of its model. Raises NotFound."""
    if not any(shard in paths for shard in names.shards(file)):
        near = nearest(file, models(paths))
        hint = f"the nearest is {near}" if near else "it has no GGUF model at all"
        raise NotFound(f"the source has no file {file}; {hint}")
    return _all_shards(paths, file)


def by_quantization(paths: Collection[str], tag: str) -> set[str]:
    """The shards of the model that an upper-case tag names, and its projector. Raises NotFound.

    As in Ollama, the tag may also be a file's name, or `latest` for the default.
    """
    offered = models(paths)
    if not offered:
        raise NotFound(
            f"the repository has no GGUF model, so no quantisation {tag}; leave out the colon and what "
            "follows it, or name a GGUF repository (their names usually end in -GGUF). A revision follows @"
        )
    found = models(defaults(paths)) if tag == "LATEST" else _tagged(offered, tag)
    if not found:
        labels = [names.quantization(model) or model for model in offered]
        raise NotFound(
            f"the repository has no quantisation {tag}; the nearest is {nearest(tag, labels)}. "
            f"Choose one of {enumeration(sorted(labels), limit=_MAX_OFFERED)}"
        )
    # Some repositories have a model both whole and split.
    if len({names.stem(model).rpartition("/")[2] for model in found}) > 1:
        raise NotFound(
            f"{tag} fits several models: {enumeration(found)}; name the file, as in hf://ORG/NAME/{found[0]}"
        )
    model = min(found, key=_simplicity)
    return _all_shards(paths, model) | _projector(paths, model)


def defaults(paths: Collection[str]) -> set[str]:
    """One quantisation of each model, with its projector. Files with other names are other models."""
    variants: dict[str, list[str]] = defaultdict(list)
    for model in models(paths):
        variants[_base_name(model)].append(model)
    best = [
        min(group, key=lambda model: (_rank(model, _DEFAULTS), _simplicity(model)))
        for group in variants.values()
    ]
    projectors = list(filter(names.is_projector, paths))
    return files_of(paths, best).union(
        *(_projector(projectors, folder) for folder in set(map(_folder, best)))
    )


def files_of(paths: Iterable[str], first_shards: Iterable[str]) -> set[str]:
    """The files among `paths` that belong to some models."""
    wanted = set(first_shards)
    return {path for path in paths if names.first_shard(path) in wanted}


def other_quantizations(paths: Iterable[str], of: Iterable[str]) -> set[str]:
    """The files among `paths` that hold one of the models in `of`, in whatever quantisation."""
    bases = set(map(_base_name, models(of)))
    return {path for path in paths if names.is_model(path) and _base_name(path) in bases}


def _base_name(model: str) -> str:
    """What all quantisations of a model have in common."""
    folder, _, name = names.QUANTIZATION.sub("", names.stem(model)).lower().rpartition("/")
    folder, name = (re.sub(r"[\W_]+", "", text) for text in (folder, name))
    # A folder that only repeats the model's name or its quantisation sets no models apart.
    return name if folder in name else f"{folder}/{name}"


def _tagged(offered: list[str], tag: str) -> list[str]:
    """The models that fit a tag best. Q4_K is not a part of Q4_K_M, but llama.cpp's other name for it."""
    word = re.compile(rf"(?<![a-z0-9]){re.escape(tag)}(?![a-z0-9_])", re.IGNORECASE)
    other_name = {"F16": "FP16", "FP16": "F16", "F32": "FP32", "FP32": "F32"}.get(tag, f"{tag}_M")
    for found in (
        [model for model in offered if model.rpartition("/")[2].upper() == tag],
        [model for model in offered if names.quantization(model) == tag],
        [model for model in offered if word.search(names.stem(model))],
        [model for model in offered if names.quantization(model) == other_name],
    ):
        if found:
            return found
    return []


def _all_shards(paths: Collection[str], model: str) -> set[str]:
    shards = names.shards(model)
    if missing := [shard for shard in shards if shard not in paths]:
        raise NotFound(
            f"the model is split into {len(shards)} files; the source lacks {enumeration(missing)}"
        )
    return set(shards)


def _projector(paths: Collection[str], model: str) -> set[str]:
    """The projector nearest to a model: in its folder or above it."""
    found = [path for path in paths if names.is_projector(path) and model.startswith(_folder(path))]
    found.sort(key=lambda path: (-len(_folder(path)), _rank(path, _PROJECTOR_DEFAULTS), path))
    return set(found[:1])


def _folder(path: str) -> str:
    return path[: path.rfind("/") + 1]


def _rank(path: str, preferred: tuple[str, ...]) -> tuple[int, int]:
    """The place among the preferred quantisations; after them, the distance from four bits."""
    label = names.quantization(path).removeprefix("UD-")
    bits = re.search(r"\d+", label)
    distance = abs(int(bits[0]) - 4) if bits else 16
    return preferred.index(label) if label in preferred else len(preferred), distance


def _simplicity(model: str) -> tuple[int, str]:
    """Sorts a whole file before shards, whose names are longer."""
    return len(model), model
