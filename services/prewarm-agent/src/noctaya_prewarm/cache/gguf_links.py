"""Links to the GGUF model that a quantisation selects, under names that are known before the download.

    <target>/.noctaya-gguf/model.gguf                          the model, or its first shard
    <target>/.noctaya-gguf/models--ORG--NAME/snapshots/...     all shards and the projector

The second is the layout of Hugging Face's cache, which llama.cpp reads with `--hf-repo --offline`.
"""

import os
from collections.abc import Collection
from pathlib import Path, PurePosixPath
from typing import Final

from noctaya_api.gguf_names import LINKS_DIR, MODEL_LINK, is_projector, shards, stem

from noctaya_prewarm.cache.tree import Tree

_SNAPSHOT: Final = "0" * 40
"""Stands for the commit, which ModelScope doesn't have."""


def has_links(target: Path) -> bool:
    """Whether a complete model still has its links; a copy of a cache may have lost them."""
    return (target / LINKS_DIR / MODEL_LINK).exists()


def write_links(tree: Tree, *, repository: str, model: str, files: Collection[str]) -> None:
    """Link `model`, its other shards and the projector among `files`. Raises OSError, Refused."""
    cache = PurePosixPath(LINKS_DIR, f"models--{repository.replace('/', '--')}")
    snapshot = cache / "snapshots" / _SNAPSHOT
    for shard in shards(model):
        tree.link(snapshot / f"model{shard[len(stem(model)) : -len('.gguf')]}.gguf", to=PurePosixPath(shard))
    if projector := min(filter(is_projector, files), default=""):
        tree.link(snapshot / "mmproj.gguf", to=PurePosixPath(projector))
    handle = tree.open_file(cache / "refs/main", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, create_parents=True)
    try:
        os.write(handle, _SNAPSHOT.encode())
        os.fsync(handle)
    finally:
        os.close(handle)
    tree.link(PurePosixPath(LINKS_DIR, MODEL_LINK), to=PurePosixPath(model))
