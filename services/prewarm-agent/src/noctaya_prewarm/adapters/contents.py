"""Finds an adapter or a base among some files, and reads what the checks need. Raises AdapterFault."""

import json
import posixpath
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, TypeVar

from noctaya_api.gguf_names import gguf_models, is_gguf, shards
from noctaya_api.messages.adapters import GGUF_FILE, MAX_MESSAGE, AdapterOrder, AdapterTraits, Cause
from noctaya_service.weights import tensor_values
from noctaya_service.weights.adapter_check import AdapterFault
from noctaya_service.weights.adapter_files import CONFIG, TOKENIZER_FILES, WEIGHTS, peft_folders
from noctaya_service.weights.adapter_tokenizer import caveats, own_end_tokens
from noctaya_service.weights.checkpoint_modules import Checkpoint
from noctaya_service.weights.gguf_adapter import check_gguf, readable_tensors
from noctaya_service.weights.gguf_header import Header, Stream, read_header
from noctaya_service.weights.listing_reader import MAX_CONFIG_BYTES, Tokenizer, parse_document, read_tokenizer
from noctaya_service.weights.peft_adapter import check_tensors
from noctaya_service.weights.peft_config import check_config, served_config
from noctaya_service.weights.safetensors_header import Tensor, read_tensors
from noctaya_service.weights.shard_index import unindexed_weights

from noctaya_prewarm.adapters.files import Files
from noctaya_prewarm.http.dial import printable
from noctaya_prewarm.selection.patterns import enumeration

_LLAMACPP: Final = "llamacpp"
T = TypeVar("T")


@dataclass(frozen=True, kw_only=True)
class Base:
    """What adapters are checked against; nothing, for those that passed their check earlier."""

    gguf: Header | None = None
    checkpoint: Checkpoint | None = None
    tokenizer: Tokenizer = field(default_factory=Tokenizer)


@dataclass(frozen=True, kw_only=True)
class Checked:
    """An adapter that its engine can apply."""

    rank: int
    size: int
    config: bytes = b""
    """The adapter_config.json for the engine."""
    needs: tuple[str, ...] = ()


def read_base(files: Files, engine: str) -> Base:
    """Read a model's headers."""
    if engine == _LLAMACPP:
        return Base(gguf=_gguf_base(files))
    configs = [path for path in files.sizes if posixpath.basename(path) == "config.json"]
    if not configs:
        raise AdapterFault(Cause.BASE_UNREADABLE, "it has no config.json")
    folder = posixpath.dirname(min(configs, key=lambda path: path.count("/")))
    sizes = _sizes_in(files, folder)

    def read(name: str, parse: Callable[[Stream, int], T]) -> T:
        return _read(files, posixpath.join(folder, name), parse)

    unused = unindexed_weights(sizes, lambda name: read(name, lambda stream, size: stream.read(size)))
    tensors: dict[str, Tensor] = {}
    for name in sorted(sizes.keys() - unused):
        if name.endswith(".safetensors") and not name.startswith(("consolidated", "adapter_")):
            tensors |= read(name, read_tensors)
    checkpoint = Checkpoint(read("config.json", _object), tensors, has_pooling="modules.json" in sizes)
    if not checkpoint.matrices:
        raise AdapterFault(Cause.BASE_UNREADABLE, "it has no safetensors in the format of Transformers")
    return Base(checkpoint=checkpoint, tokenizer=_tokenizer(files, folder))


def find_adapter(files: Files, engine: str) -> dict[str, str]:
    """The paths of the files that the engine needs, by their names in the adapter's folder."""
    folders, ggufs = peft_folders(files.sizes), sorted(filter(is_gguf, files.sizes))
    if not folders and not ggufs:
        raise AdapterFault(Cause.NOT_AN_ADAPTER, f"it has neither an {CONFIG} nor a GGUF file")
    if engine == _LLAMACPP:
        lack = "llama.cpp takes only GGUF adapters; convert it with llama.cpp's convert_lora_to_gguf.py"
        return {GGUF_FILE: _only(ggufs, lack)}
    folder = _only(folders, "only llama.cpp takes GGUF adapters; name the folder that PEFT saved")
    names = _sizes_in(files, folder)
    if WEIGHTS in names:
        return {name: posixpath.join(folder, name) for name in (CONFIG, WEIGHTS)}
    if names.keys() & {"adapter_model.bin", "adapter_model.pt"}:
        message = "its weights are a pickle, which can run code; save it with safe_serialization=True"
        raise AdapterFault(Cause.UNSUPPORTED, message)
    raise AdapterFault(Cause.DAMAGED, f"it has no {WEIGHTS} beside its {CONFIG}")


def check_adapter(files: Files, order: AdapterOrder, base: Base, *, headers_only: bool = False) -> Checked:
    """Check the adapter among the files."""
    paths = find_adapter(files, order.engine)
    if path := paths.get(GGUF_FILE):
        return Checked(rank=check_gguf(_read(files, path, read_header), base.gguf), size=files.sizes[path])
    document = _read(files, paths[CONFIG], _object)
    config = check_config(document, order.engine)
    rank = max(config.ranks)
    if 0 < order.max_rank < rank:
        message = f"its rank is {rank}, but the engine has --max-lora-rank {order.max_rank}"
        raise AdapterFault(Cause.UNSUPPORTED, message)
    tensors = _read(files, paths[WEIGHTS], read_tensors)
    is_zero = (lambda _: True) if headers_only else partial(_is_zero, files, paths[WEIGHTS])
    found = check_tensors(tensors, config, base.checkpoint, engine=order.engine, is_zero=is_zero)
    if unmet := found.needs.intersection(order.lacks):
        raise AdapterFault(Cause.UNSUPPORTED, order.lacks[min(unmet)])
    served = served_config(document, engine=order.engine, base_name=order.base_name, targets=found.targets)
    return Checked(
        rank=rank,
        size=files.sizes[paths[WEIGHTS]],
        config=json.dumps(served, indent=2).encode(),
        needs=tuple(sorted(found.needs)),
    )


def check_numbers(copy: Files) -> None:
    """Read all weights of a checked copy. An engine takes NaN, and then answers with empty text."""
    if GGUF_FILE in copy.sizes:
        path = GGUF_FILE
        tensors = readable_tensors(_read(copy, path, read_header))
    else:
        path = WEIGHTS
        tensors = _read(copy, path, read_tensors)
    with copy.open(path) as stream:
        for name in sorted(tensors, key=lambda name: tensors[name].start):
            if not tensor_values.is_finite(stream, tensors[name]):
                message = f"its {name} holds NaN or infinity, as after a training that diverged"
                raise AdapterFault(Cause.DAMAGED, message)


def read_traits(files: Files, paths: dict[str, str], base: Base, checked: Checked) -> AdapterTraits:
    """Compare the tokenizer beside an adapter with the base's."""
    if base.checkpoint is None or base.tokenizer == Tokenizer():
        return AdapterTraits(needs=checked.needs)
    own = _tokenizer(files, _folder_of(paths))
    vocabulary = base.checkpoint.vocabulary
    return AdapterTraits(
        needs=checked.needs,
        end_tokens=own_end_tokens(own, base.tokenizer, vocabulary),
        caveat=printable("; ".join(caveats(own, base.tokenizer, vocabulary)), limit=MAX_MESSAGE),
    )


def describe_choice(paths: dict[str, str], traits: AdapterTraits) -> str:
    """Say which folder was taken, and what the engine ignores of the tokenizer there."""
    folder = _folder_of(paths)
    return "; ".join(filter(None, (folder and f"it was taken from {folder}", traits.caveat)))


def stamp_of(files: Files, paths: dict[str, str]) -> str:
    """A text that changes with an adapter on a disk, and with the tokenizer beside it."""
    beside = (posixpath.join(_folder_of(paths), name) for name in TOKENIZER_FILES)
    return files.stamp((*paths.values(), *(path for path in beside if path in files.sizes)))


def _folder_of(paths: dict[str, str]) -> str:
    return posixpath.dirname(paths.get(CONFIG, ""))


def _gguf_base(files: Files) -> Header:
    models = [model for model in gguf_models(files.sizes) if files.sizes.keys() >= set(shards(model))]
    if not models:
        raise AdapterFault(Cause.BASE_UNREADABLE, "it has no complete GGUF model")
    # All quantisations have the same shapes, and a draft model or an adapter beside them is smaller.
    largest = max(models, key=lambda model: sum(files.sizes[shard] for shard in shards(model)))
    first, *others = (_read(files, shard, read_header) for shard in shards(largest))
    for other in others:
        first.shapes |= other.shapes
    return first


def _only(candidates: list[str], lack: str) -> str:
    if not candidates:
        raise AdapterFault(Cause.UNSUPPORTED, lack)
    if len(candidates) > 1:
        message = f"it holds {enumeration(candidates, limit=4)}; name one in the path or in files.include"
        raise AdapterFault(Cause.NOT_AN_ADAPTER, message)
    return candidates[0]


def _sizes_in(files: Files, folder: str) -> dict[str, int]:
    paths = (path for path in files.sizes if posixpath.dirname(path) == folder)
    return {posixpath.basename(path): files.sizes[path] for path in paths}


def _tokenizer(files: Files, folder: str) -> Tokenizer:
    return read_tokenizer(_sizes_in(files, folder), lambda name: files.open(posixpath.join(folder, name)))


def _read(files: Files, path: str, parse: Callable[[Stream, int], T]) -> T:
    with files.open(path) as stream:
        try:
            return parse(stream, files.sizes[path])
        except ValueError as error:
            raise AdapterFault(Cause.DAMAGED, f"{path} can't be read: {error}") from None


def _object(stream: Stream, size: int) -> dict[str, Any]:
    if size > MAX_CONFIG_BYTES:
        raise ValueError(f"it is larger than {MAX_CONFIG_BYTES} bytes")
    return dict(parse_document(stream.read(size), dict))


def _is_zero(files: Files, path: str, tensor: Tensor) -> bool:
    with files.open(path) as stream:
        return tensor_values.is_zero(stream, tensor)
