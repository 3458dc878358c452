"""The listing of a model on this machine, in the form that the prewarm agent gives for a source."""

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, Final

from noctaya_api.gguf_names import first_shard, is_model, is_projector, shards
from noctaya_service.weights.adapter_files import CONFIG
from noctaya_service.weights.listing import ListedFile, ModelListing
from noctaya_service.weights.listing_reader import read_details
from noctaya_service.weights.stored_type import with_stored_type

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.on_disk.projector import has_foreign_projector

_SUBFOLDERS = ("onnx", "additional_chat_templates")
"""Engines load nothing from other folders, which may be large."""
_INDEX: Final = "model.safetensors.index.json"
_MAX_BYTES: Final = 32 * 2**20
"""Of an index or a header. A larger one, like any that makes no sense, is left to the engine."""
_NONSENSE: Final = (OSError, ValueError, LookupError, TypeError, AttributeError, RecursionError)


def list_path(path: Path) -> ModelListing:
    """List a folder, or a GGUF file of any name with its shards. Raises ModelUnavailable or OSError."""
    if path.is_dir():
        folders = [path, *filter(Path.is_dir, map(path.joinpath, _SUBFOLDERS))]
        files = (file for folder in folders for file in folder.iterdir() if file.is_file())
        sizes = {str(file.relative_to(path)): file.stat().st_size for file in files}
        if "config.json" not in sizes:  # an adapter whose training has left only checkpoints
            configs = filter(Path.is_file, path.glob(f"checkpoint-*/{CONFIG}"))
            sizes |= {str(file.relative_to(path)): file.stat().st_size for file in configs}
        listing = _with_own_projector(path, sizes)
        return listing.model_copy(update={"damaged": incomplete_weights(path, sizes) | listing.damaged})
    parts = [path.with_name(name) for name in shards(path.name)]
    sizes = {part.name: part.stat().st_size for part in parts if part.is_file()}
    return list_files(path.parent, sizes, source=str(path), model_file=parts[0].name)


def _with_own_projector(folder: Path, sizes: Mapping[str, int]) -> ModelListing:
    """List a folder's files, and leave out the projectors of other models."""
    files, foreign = dict(sizes), []
    while has_foreign_projector(listing := list_files(folder, files)):
        foreign.append(ListedFile(path=listing.projector_file, size=files.pop(listing.projector_file)))
    return listing.model_copy(update={"left_out": tuple(foreign)})


def list_files(
    directory: Path, files: Mapping[str, int], *, source: str = "", model_file: str = "", projector: str = ""
) -> ModelListing:
    """List the files of a directory that have these sizes. Raises ModelUnavailable or OSError."""
    models = {first_shard(path) for path in files if is_model(path)}
    model_file = model_file or (models.pop() if len(models) == 1 else "")
    if model_file and (missing := [path for path in shards(model_file) if path not in files]):
        raise ModelUnavailable("NotFound", f"its shard {missing[0]} is missing")
    listing = ModelListing(
        source=source or str(directory),
        revision="",
        files=tuple(ListedFile(path=path, size=size) for path, size in sorted(files.items())),
        model_file=model_file,
        projector_file=projector
        or min((path for path in files if is_projector(path) and path != model_file), default=""),
    )

    def open_file(path: str) -> BinaryIO:
        return (directory / path).open("rb")

    listing = read_details(listing, files, open_file)
    with suppress(OSError):
        listing = with_stored_type(listing, files, open_file)
    return listing


def incomplete_weights(folder: Path, sizes: Mapping[str, int]) -> dict[str, str]:
    """Why files of these sizes can't be loaded, by their path."""
    reasons = _with_missing_shard(folder, sizes)
    for path, size in sizes.items():
        if path.endswith(".safetensors") and size < (needed := _stated_size(folder / path)):
            reasons[path] = f"it is cut off: it has {size:,} bytes, and its tensors need {needed:,}"
    return reasons


def _with_missing_shard(folder: Path, sizes: Mapping[str, int]) -> dict[str, str]:
    """The first shard that is here, if the index names one that is not."""
    with suppress(*_NONSENSE):
        if sizes[_INDEX] <= _MAX_BYTES:
            shards = set(json.loads((folder / _INDEX).read_bytes())["weight_map"].values())
            present = shards & sizes.keys()
            missing = sorted(each for each in shards - present if not (folder / each).exists())
            # An index that names none of the files was left behind by a conversion.
            if present and missing:
                return {min(present): f"the shard {missing[0]!r} that belongs to it is missing"}
    return {}


def _stated_size(file: Path) -> int:
    """The size that the file's header implies; 0 if it has none."""
    with suppress(*_NONSENSE), file.open("rb") as stream:
        if (length := int.from_bytes(stream.read(8), "little")) <= _MAX_BYTES:
            header = json.loads(stream.read(length))
            ends = (each["data_offsets"][1] for name, each in header.items() if name != "__metadata__")
            return 8 + length + max(end for end in ends if isinstance(end, int))
    return 0
