"""Whether some files are an adapter, which of them count, and which base they name. Pure."""

import posixpath
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final

from noctaya_api.gguf_names import is_model

from noctaya_service.weights.listing import ModelListing

CONFIG: Final = "adapter_config.json"
WEIGHTS: Final = "adapter_model.safetensors"
TOKENIZER_FILES: Final = (
    "tokenizer_config.json",
    "tokenizer.json",
    "chat_template.jinja",
    "generation_config.json",
)
"""A trainer saves these after the adapter. They are read, but not copied."""
_CHECKPOINT: Final = re.compile(r"(?:^|/)(?:checkpoint-(\d{1,12})|last-checkpoint)(?:/|$)")
_MODEL_WEIGHTS: Final = re.compile(r"(?:model|pytorch_model|consolidated)[^/]*\.(?:safetensors|bin|pth)")


@dataclass(frozen=True, kw_only=True)
class Adapter:
    """What an adapter says about itself."""

    is_gguf: bool
    base: str
    """A repository such as `Qwen/Qwen3-8B`, a path on the trainer's machine, or nothing."""


def recognise(listing: ModelListing) -> Adapter | None:
    """The adapter in a listing; None for a model, also for one that has an adapter beside it."""
    if listing.gguf.get("general.type") == "adapter":
        address = str(listing.gguf.get("general.base_model.0.repo_url", ""))
        return Adapter(is_gguf=True, base=address.removeprefix("https://huggingface.co/") or _base(listing))
    if listing.adapter_config is None:
        return None
    if any(_MODEL_WEIGHTS.fullmatch(file.path) or is_model(file.path) for file in listing.files):
        return None
    return Adapter(is_gguf=False, base=_base(listing))


def peft_folders(paths: Collection[str]) -> list[str]:
    """The folders that may be meant; "" is the top. More than one leaves the choice to the owner.

    A trainer's result comes before its checkpoints, a later checkpoint before an earlier one, and a folder
    before those below it.
    """
    folders = sorted(posixpath.dirname(path) for path in paths if posixpath.basename(path) == CONFIG)
    results = [folder for folder in folders if not _CHECKPOINT.search(folder)]
    candidates = results or _last_checkpoints(folders)
    top = min(map(_depth, candidates), default=0)
    return [folder for folder in candidates if _depth(folder) == top]


def _last_checkpoints(folders: Collection[str]) -> list[str]:
    """The last checkpoint of each training run."""
    runs = {_CHECKPOINT.sub("/", folder): folder for folder in sorted(folders, key=_step)}
    return sorted(runs.values())


def _step(folder: str) -> float:
    return float(_CHECKPOINT.findall(folder)[0] or "inf")


def _depth(folder: str) -> int:
    return len(folder.split("/")) if folder else 0


def _base(listing: ModelListing) -> str:
    config: Mapping[str, object] = listing.adapter_config or {}
    name = config.get("base_model_name_or_path")
    return name if isinstance(name, str) else ""
