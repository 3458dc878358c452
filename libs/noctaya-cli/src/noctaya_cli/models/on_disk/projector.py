"""The projector that belongs to a GGUF file which was named by itself."""

import glob
import re
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Final

from noctaya_api.gguf_names import (
    QUANTIZATION,
    is_gguf,
    is_model,
    is_projector,
    quantization,
    stem,
)
from noctaya_core.engine.description import Model
from noctaya_service.weights.listing import ModelListing

from noctaya_cli.errors import ModelUnavailable

_PREFERRED: Final = ("F16", "BF16", "Q8_0", "F32")
_TYPES: Final = frozenset({"mmproj", "clip-vision"})
_IMAGE_TOKEN: Final = re.compile(r"<\|?(?:start_of_)?image|\[IMG\]")
_FILLERS: Final = re.compile(r"mmproj|ggml|model|[\W_]+")


def projectors_beside(model_file: str, paths: Collection[str]) -> list[str]:
    """List the projectors among `paths` whose names suit the model, the best first.

    With a wrong one the engine would not start. So a projector must have the model's name, unless all models
    among the files are quantisations of this one.
    """
    own = _base_name(model_file)
    is_alone = all(_base_name(path) == own for path in paths if is_model(path))
    found = [
        path
        for path in paths
        if is_projector(path) and path != model_file and model_file.startswith(path[: path.rfind("/") + 1])
        if (own and _base_name(path) == own) or (is_alone and _resemble(_base_name(path), own))
    ]
    return sorted(found, key=_rank)


def has_foreign_projector(listing: ModelListing) -> bool:
    """Tell whether the listing's projector gives embeddings of another length than its model takes."""
    projector = listing.projector
    if projector.get("general.type") not in _TYPES:  # older files state the length of CLIP's own output
        return False
    taken = listing.gguf.get(f"{listing.gguf.get('general.architecture')}.embedding_length")
    given = {projector.get(f"clip.{sense}.projection_dim") for sense in ("vision", "audio")} - {None, 0}
    return bool(taken and given) and taken not in given


def telling_names(paths: Iterable[str]) -> list[str]:
    """Keep of a folder's files those that decide on projectors: all projectors, and two different models."""
    models, projectors = dict[str, str](), []
    for path in paths:
        if is_projector(path):
            projectors.append(path)
        elif len(models) < 2 and is_model(path):
            models[_base_name(path)] = path
    return [*models.values(), *projectors]


def with_projector(
    listing: ModelListing, inspect: Callable[[tuple[str, ...]], ModelListing]
) -> tuple[ModelListing, tuple[str, ...]]:
    """A source's listing with the projector that its URI left out, and the `files.include` that adds it.

    `inspect` lists the source again with such patterns. A projector that can't be had now is done without.
    """
    paths = [file.path for file in (*listing.files, *listing.left_out)]
    lacks = listing.model_file and not listing.projector_file
    for projector in projectors_beside(listing.model_file, paths)[:1] if lacks else ():
        include = (glob.escape(projector),)
        with suppress(ModelUnavailable):
            wider = inspect(include)
            is_read = wider.projector_file == projector and projector not in wider.damaged
            if is_read and not has_foreign_projector(wider):
                return wider, include
    return listing, ()


def with_projector_note(model: Model, listing: ModelListing) -> Model:
    """The model with a note, if it is a GGUF model that could read images with a projector that it lacks."""
    if not model.model_file or model.projector_file:
        return model
    if unused := sorted(file.path for file in listing.left_out if is_projector(file.path)):
        reason = f"the projector {unused[0]} may be another model's, or can't be read now"
    elif _IMAGE_TOKEN.search(model.chat_template):
        reason = "its files include no projector (mmproj)"
    else:
        return model
    return replace(model, notes=(*model.notes, f"it reads no images: {reason}"))


def _base_name(path: str) -> str:
    """The letters and digits of a file's name that all quantisations of a model share."""
    name = (stem(path) if is_gguf(path) else path).rpartition("/")[2]
    return _FILLERS.sub("", QUANTIZATION.sub("", name).lower())


def _resemble(one: str, other: str) -> bool:
    return one in other or other in one


def _rank(path: str) -> tuple[int, int, str]:
    label = quantization(path)
    return -path.count("/"), _PREFERRED.index(label) if label in _PREFERRED else len(_PREFERRED), path
