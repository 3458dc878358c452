"""What a model is, from its listing. Pure."""

import re
from typing import Final

from noctaya_api.gguf_names import first_shard, is_gguf, is_model, shards, stem
from noctaya_core.engine.description import Format, Model
from noctaya_service.weights.listing import ModelListing

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.describe.checkpoint import checkpoint_format, describe_checkpoint, weight_files
from noctaya_cli.models.describe.gguf import describe_gguf
from noctaya_cli.text.words import listed

_HUB_URI: Final = re.compile(r"(?:hf|modelscope)://[^/]+/(?P<name>[^/:@]+)")
_HUB_SNAPSHOT: Final = re.compile(r"/models--[^/]+?--(?P<name>[^/]+)/snapshots/")


def describe(listing: ModelListing, *, prefer_gguf: bool = False) -> Model:
    """Describe a listed model. `prefer_gguf` chooses a GGUF model that lies beside a checkpoint.

    Raises:
        ModelUnavailable: a file that the engine needs is damaged, or the files are not one model.
    """
    paths = sorted(file.path for file in listing.files)
    ggufs = (
        [listing.model_file] if listing.model_file else sorted({*map(first_shard, filter(is_model, paths))})
    )
    stored = checkpoint_format(paths)
    if stored and not (ggufs and (prefer_gguf or stored is Format.ONNX)):
        settings = "params.json" if stored is Format.MISTRAL else "config.json"
        _refuse_damaged(listing, settings, *weight_files(paths, stored, listing.unindexed))
        return describe_checkpoint(listing, stored, name=_name(listing.source))
    if not ggufs:
        raise ModelUnavailable(
            "NotFound",
            "it has no GGUF file, and no config.json beside safetensors or PyTorch weights; "
            f"its files: {listed(paths, most=8) or 'none'}",
        )
    if len(ggufs) > 1:
        raise ModelUnavailable("NotFound", f"it has several GGUF files: {listed(ggufs, most=8)}; name one")
    listing = listing.model_copy(update={"model_file": ggufs[0]})
    _refuse_damaged(listing, *shards(listing.model_file), listing.projector_file)
    return describe_gguf(listing, name=_name(listing.source))


def _refuse_damaged(listing: ModelListing, *paths: str) -> None:
    if path := next((path for path in paths if path in listing.damaged), ""):
        raise ModelUnavailable("IntegrityFault", f"{path} can't be read: {listing.damaged[path]}")


def _name(source: str) -> str:
    if found := _HUB_URI.match(source) or _HUB_SNAPSHOT.search(source):
        return found["name"]
    last = source.rstrip("/").rpartition("/")[2]
    return stem(last) if is_gguf(last) else last
