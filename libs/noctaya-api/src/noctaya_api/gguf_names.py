"""What the name of a GGUF file says: its quantisation, its shards, and whether it is a model at all."""

import re
from collections.abc import Iterable
from typing import Final

LINKS_DIR: Final = ".noctaya-gguf"
"""Folder of a downloaded model with links to the files that a quantisation selects."""
MODEL_LINK: Final = "model.gguf"
_SHARD: Final = re.compile(r"-(?P<number>\d{5})-of-(?P<count>\d{5})(?=\.gguf$)", re.IGNORECASE)
QUANTIZATION: Final = re.compile(
    r"(?<![a-z0-9])(?:UD-)?(?:[IT]?Q\d(?:_[a-z0-9]{1,3})*|B?FP?(?:16|32)|(?:MX|NV)FP4(?:_MOE)?)(?![a-z0-9])",
    re.IGNORECASE,
)
_IMPORTANCE_MATRIX: Final = re.compile(r"(?<![a-z])imatrix(?![a-z])", re.IGNORECASE)


def is_gguf(path: str) -> bool:
    """Whether a path ends as that of a GGUF file does."""
    return path.lower().endswith(".gguf")


def is_projector(path: str) -> bool:
    """Whether a GGUF file holds the image or audio encoder of a multimodal model."""
    return is_gguf(path) and "mmproj" in path.rpartition("/")[2].lower()


def is_model(path: str) -> bool:
    """Whether a file is a GGUF model or a shard of one, and not a projector or an importance matrix."""
    name = path.rpartition("/")[2]
    if not is_gguf(name) or is_projector(name):
        return False
    return _IMPORTANCE_MATRIX.search(name) is None or QUANTIZATION.search(name) is not None


def first_shard(path: str) -> str:
    """The file that an engine is given: the first of a split model, else `path` itself."""
    return _SHARD.sub(r"-00001-of-\g<count>", path)


def shards(path: str) -> tuple[str, ...]:
    """All files of the model that `path` belongs to, in order."""
    found = _SHARD.search(path)
    if found is None or not int(found["count"]):
        return (path,)
    before, after = path[: found.start("number")], path[found.end("number") :]
    return tuple(f"{before}{number:05d}{after}" for number in range(1, int(found["count"]) + 1))


def stem(path: str) -> str:
    """A GGUF file's path without the shard's number and the ending."""
    return _SHARD.sub("", path)[: -len(".gguf")]


def quantization(path: str) -> str:
    """The last quantisation that a path names, in upper case; empty if it names none."""
    found: list[str] = QUANTIZATION.findall(stem(path))
    return found[-1].upper() if found else ""


def gguf_models(paths: Iterable[str]) -> list[str]:
    """The GGUF files that an engine can be pointed at: no projectors, and of shards only the first."""
    return sorted(path for path in paths if is_model(path) and path == first_shard(path))


def is_shard(path: str) -> bool:
    """Whether a GGUF file is one of several that form a model."""
    return len(shards(path)) > 1
