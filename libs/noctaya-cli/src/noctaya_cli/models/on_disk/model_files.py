"""The weights, configuration and tokenizer of a model on this machine, and how they have changed."""

import hashlib
import os
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from noctaya_api.gguf_names import is_gguf, shards
from noctaya_service.weights.adapter_files import CONFIG, TOKENIZER_FILES, WEIGHTS

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.on_disk.local_listing import list_path

_WEIGHTS: Final = (
    re.compile(r"(model|pytorch_model|consolidated(\.\d+)?|\w.*-\d+-of-\d+)\.(safetensors|bin|pth|onnx)"),
    re.compile(r"\w.*\.safetensors"),
    re.compile(r"\w.*\.gguf"),
)
"""The first pattern that matches anything finds a folder's weights. The others may be a trainer's."""
_PARTS: Final = {
    "weights": re.compile("|".join(each.pattern for each in _WEIGHTS)),
    "configuration": re.compile(r"(config|params)\.json"),
    "tokenizer": re.compile(r"(tokenizer|vocab|tekken|spiece|sentencepiece\.bpe)\.(json|txt|model)"),
}
_FURTHER_SETTINGS: Final = re.compile(
    r"(generation|tokenizer|\w*processor|\w*quant\w*)_config\.json|\w.*\.index\.json|merges\.txt"
    r"|(special_tokens_map|added_tokens|modules)\.json|chat_template\.(jinja|json)"
)
_ADAPTER_DEPTH: Final = 3
_SAMPLES: Final = 64
_SAMPLE_BYTES: Final = 4096


class FileStamp(NamedTuple):
    """Tells versions of a file apart. The ctime is left out, since `chmod` and backups change it."""

    inode: int
    modified: int
    size: int


ModelFiles = Mapping[Path, Mapping[Path, FileStamp]]
"""The files behind each path that an engine is given, which is a folder or a GGUF file."""
AdapterFiles = Mapping[str, FileStamp]
"""By their paths, which stay text because a run polls hundreds of adapters."""


def read_model_files(paths: Iterable[Path]) -> ModelFiles:
    """Look at what the paths hold now, through any links. Opens no file."""
    return {path: _stamps(path) for path in paths}


def read_adapter_files(paths: Iterable[Path]) -> Mapping[Path, AdapterFiles]:
    """Do the same for adapters. A trainer's checkpoints count only while it has saved no result."""
    return {path: _adapter_stamps(str(_adapter_place(path)), depth=_ADAPTER_DEPTH) for path in paths}


def adapter_places(paths: Iterable[Path]) -> set[Path]:
    """List the sources of adapters, and the folders below them in which `read_adapter_files` may look."""
    level = set(map(_adapter_place, paths))
    places = set(level)
    for _ in range(_ADAPTER_DEPTH):
        level = {folder for place in level for folder in _subfolders(place)}
        places |= level
    return places


def _adapter_place(path: Path) -> Path:
    return path.parent if path.name in {CONFIG, WEIGHTS} else path


def _subfolders(place: Path) -> list[Path]:
    try:
        with os.scandir(place) as listing:
            return [Path(each) for each in listing if not each.name.startswith(".") and each.is_dir()]
    except (OSError, ValueError):
        return []


def as_known(files: ModelFiles, known: ModelFiles) -> ModelFiles:
    """Return the same paths, in the `known` version where there is one."""
    return {path: known.get(path, stamps) for path, stamps in files.items()}


def overwritten_weights(before: ModelFiles, now: ModelFiles) -> list[Path]:
    """List the weights that were written in place, or touched. A rename leaves an engine its open file."""
    found = []
    for path, stamps in before.items():
        for file, old in stamps.items():
            new = now[path].get(file, old)
            if new != old and new.inode == old.inode and not _is_setting(file.name):
                found.append(file)
    return found


def what_is_lacking(before: ModelFiles, now: ModelFiles) -> str:
    """Say why the paths that have changed hold no complete model; empty if they do. Reads headers."""
    for path in (each for each in now if now[each] != before[each]):
        if not now[path]:
            return f"{path} is missing or empty"
        if lost := _parts(before[path]) - _parts(now[path]):
            return f"{path} lacks its {min(lost)}"
        try:
            damaged = list_path(path).damaged
        except (OSError, ModelUnavailable) as error:
            return f"{path} can't be read: {error}"
        for file, stamp in now[path].items():
            if file.name in damaged:
                return f"{file} can't be read: {damaged[file.name]}"
            if not stamp.size and _parts([file]):
                return f"{file} is empty"
    return ""


def is_mapped(file: Path) -> bool:
    """Tell whether an engine may go on reading these weights while it answers, as it does a GGUF file."""
    return is_gguf(file.name) or not (_parts([file]) or _is_setting(file.name))


def sample_digests(files: Iterable[Path]) -> dict[Path, bytes]:
    """Hash the size and evenly spread samples of each file that can be read."""
    digests = {}
    for file in files:
        with suppress(OSError), file.open("rb", buffering=0) as opened:
            size = os.fstat(opened.fileno()).st_size
            last_offset = max(0, size - _SAMPLE_BYTES)
            digest = hashlib.sha256(str(size).encode())
            for index in range(_SAMPLES):
                offset = last_offset * index // (_SAMPLES - 1)
                digest.update(os.pread(opened.fileno(), _SAMPLE_BYTES, offset))
            digests[file] = digest.digest()
    return digests


def _stamps(path: Path) -> dict[Path, FileStamp]:
    stamps = {}
    with suppress(OSError, ValueError):
        files = _in_folder(path) if path.is_dir() else map(path.with_name, shards(path.name))
        for file in files:
            with suppress(FileNotFoundError):
                found = file.stat()
                stamps[file] = FileStamp(found.st_ino, found.st_mtime_ns, found.st_size)
    return stamps


def _adapter_stamps(path: str, *, depth: int) -> dict[str, FileStamp]:
    try:
        with os.scandir(path) as listing:
            entries = {each.name: each for each in listing if not each.name.startswith(".")}
    except (OSError, ValueError):
        return {str(file): stamp for file, stamp in _stamps(Path(path)).items()}
    stamps: dict[str, FileStamp] = {}
    for name, entry in entries.items():
        with suppress(OSError):
            if entry.is_dir():
                is_checkpoint = name.startswith("checkpoint-")
                if depth and not (is_checkpoint and CONFIG in entries):
                    stamps |= _adapter_stamps(entry.path, depth=depth - 1)
            elif name.startswith("adapter_") or name in TOKENIZER_FILES or is_gguf(name):
                found = entry.stat()
                stamps[entry.path] = FileStamp(found.st_ino, found.st_mtime_ns, found.st_size)
    return stamps


def _in_folder(folder: Path) -> list[Path]:
    names = sorted(each.name for each in folder.iterdir())
    matches = (list(filter(pattern.fullmatch, names)) for pattern in _WEIGHTS)
    weights = next(filter(None, matches), ["onnx/model.onnx"])
    return [folder / name for name in (*weights, *filter(_is_setting, names))]


def _is_setting(name: str) -> bool:
    patterns = _PARTS["configuration"], _PARTS["tokenizer"], _FURTHER_SETTINGS
    return any(each.fullmatch(name) for each in patterns)


def _parts(files: Iterable[Path]) -> set[str]:
    return {part for file in files for part, pattern in _PARTS.items() if pattern.fullmatch(file.name)}
