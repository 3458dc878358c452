"""The number format in a checkpoint's files. Trainers often leave the base's format in `config.json`."""

import re
from collections import Counter
from collections.abc import Mapping
from typing import Final

from noctaya_service.weights.gguf_header import BadHeader
from noctaya_service.weights.listing import ModelListing
from noctaya_service.weights.listing_reader import Opener
from noctaya_service.weights.safetensors_header import read_tensors

_SHARD: Final = re.compile(r"model(-\d+-of-\d+)?\.safetensors")
_TORCH_NAMES: Final = {"F32": "float32", "F16": "float16", "BF16": "bfloat16"}


def with_stored_type(listing: ModelListing, sizes: Mapping[str, int], open_file: Opener) -> ModelListing:
    """Add the format of most bytes in one shard, if it can be read. Errors of `open_file` pass through."""
    paths = (file.path for file in listing.files if file.path not in listing.unindexed)
    shards = sorted(path for path in paths if _SHARD.fullmatch(path) and path in sizes)
    if not shards or not listing.config or listing.config.get("quantization_config"):
        return listing
    # The outer shards may hold only embeddings, in a wider format than the layers.
    shard = shards[(len(shards) - 1) // 2]
    with open_file(shard) as stream:
        try:
            tensors = read_tensors(stream, sizes[shard])
        except BadHeader:
            return listing
    size_by_type = Counter[str]()
    for tensor in tensors.values():
        size_by_type[tensor.dtype] += tensor.size
    commonest = max(size_by_type, key=size_by_type.__getitem__, default="")
    return listing.model_copy(update={"stored_type": _TORCH_NAMES.get(commonest, "")})
