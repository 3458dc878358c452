"""What the command and the prewarm agent both know about the cache of Hugging Face's own tools."""

import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

_MODULE_FOLDER: Final = re.compile(r"\d+_\w*(Pooling|Dense)/")


def repository_folder(cache: Path, repository: str) -> Path:
    """A model's folder, which need not exist. The hub ignores case, so it may be spelled differently."""
    exact = cache / f"models--{repository.replace('/', '--')}"
    with suppress(OSError):
        if not exact.exists():
            return min(
                (path for path in cache.iterdir() if path.name.lower() == exact.name.lower()), default=exact
            )
    return exact


def modified(path: str) -> int:
    """A path's modification time in nanoseconds; 0 if it doesn't exist."""
    try:
        return Path(path).stat().st_mtime_ns
    except (OSError, ValueError):
        return 0


def are_unchanged(stamps: Mapping[str, int]) -> bool:
    """Whether each path still has the time that `modified` gave for it."""
    return all(modified(path) == time for path, time in stamps.items())


def must_be_copied(path: str) -> bool:
    """Whether a model's file is of a small module of sentence-transformers, where vLLM refuses a link."""
    return _MODULE_FOLDER.match(path) is not None


def are_copies_current(directory: Path, originals: Mapping[str, str]) -> bool:
    """Whether each file that must be a copy is one, and up to date. `originals` are by the model's paths."""
    for path in filter(must_be_copied, originals):
        copy = directory / path
        if copy.is_symlink() or modified(str(copy)) != modified(originals[path]):
            return False
    return True
