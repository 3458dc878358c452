"""The models in a folder."""

import os
import re
from collections import defaultdict, deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_api.gguf_names import first_shard, is_model

from noctaya_cli.errors import OptionError
from noctaya_cli.models.describe.checkpoint import checkpoint_format

MAX_DEPTH: Final = 4
"""Levels of subfolders. LM Studio has PUBLISHER/MODEL, and sometimes one more for a quantisation."""
MAX_ENTRIES: Final = 50_000
MAX_FOLDER_MODELS: Final = 1000
_ACCESSORY_NAMES: Final = ("ggml-vocab-", "mtp-")
"""llama.cpp's names for a tokenizer without weights, and for the layers that draft a model's next tokens."""
_ACCESSORY_TYPE: Final = re.compile(rb"general\.type\x08\0{3}.\0{7}(?:adapter|mmproj|imatrix)", re.DOTALL)
_HEAD_BYTES: Final = 1024
"""The type is among a GGUF file's first entries. Its whole header has megabytes."""


def models_in_folder(folder: Path) -> list[Path]:
    """Find the GGUF files and the folders of weights in and below a folder. Raises OptionError or OSError.

    The folder itself stands for its own files if those are one model.
    """
    own = [path.name for path in folder.iterdir() if os.path.isfile(path)]  # noqa: PTH113 - never raises
    if checkpoint_format(own):
        return [folder]
    names: dict[Path, list[str]] = defaultdict(list)
    for file in files_below(folder):
        names[file.parent].append(file.name)
    is_one_model = len({*map(first_shard, filter(is_model, own))}) == 1
    models: dict[str, Path] = {}
    for path in _models_among(names):
        is_own = is_one_model and path.parent == folder and is_model(path.name)
        models.setdefault(os.path.realpath(path), folder if is_own else path)
    if len(models) > MAX_FOLDER_MODELS:
        raise OptionError(f"{folder} has more than {MAX_FOLDER_MODELS:,} models; give some of its subfolders")
    return sorted(models.values())


def _models_among(names: Mapping[Path, Sequence[str]]) -> Iterator[Path]:
    """Yield the models, given the names of each folder's files with the upper folders first."""
    wholes = set[Path]()  # their subfolders are copies or parts, such as checkpoint-500 or text_encoder
    for folder, files in names.items():
        shards = dict.fromkeys(map(first_shard, filter(is_model, files)))
        ggufs = [folder / name for name in shards if not is_accessory(folder / name)]
        yield from ggufs
        is_checkpoint = checkpoint_format(files) is not None
        if is_checkpoint and not ggufs and wholes.isdisjoint(folder.parents):
            yield folder
        if is_checkpoint or "model_index.json" in files:
            wholes.add(folder)


def is_accessory(file: Path) -> bool:
    """Tell whether a GGUF file only adds to a model, as an adapter does."""
    if file.name.lower().startswith(_ACCESSORY_NAMES):
        return True
    with suppress(OSError):  # the model's own error names the cause
        if file.is_file():
            with file.open("rb") as stream:
                return _ACCESSORY_TYPE.search(stream.read(_HEAD_BYTES)) is not None
    return False


def files_below(folder: Path) -> Iterator[Path]:
    """The visible regular files down to MAX_DEPTH, the upper ones first. Raises OptionError.

    Links are followed, but not to a folder that was visited or that holds `folder`.
    """
    waiting, count = deque([(folder, 0)]), 0
    seen = set(map(str, Path(os.path.realpath(folder)).parents))
    while waiting:
        current, depth = waiting.popleft()
        if (real := os.path.realpath(current)) in seen:
            continue
        seen.add(real)
        try:
            paths = list(current.iterdir())
        except OSError:  # such as lost+found
            continue
        if (count := count + len(paths)) > MAX_ENTRIES:
            raise OptionError(f"{folder} has more than {MAX_ENTRIES:,} files; give the folder of the models")
        for path in sorted(each for each in paths if not each.name.startswith(".")):
            if os.path.isfile(path):  # noqa: PTH113 - never raises
                yield path
            elif depth < MAX_DEPTH:
                waiting.append((path, depth + 1))
