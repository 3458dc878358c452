"""The models that Ollama and Hugging Face's tools have downloaded. Uses no network."""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from noctaya_api.gguf_names import gguf_models, shards
from noctaya_api.model_source import ModelSourceError, parse_model_source
from noctaya_service.weights.shard_index import unindexed_weights

from noctaya_cli.errors import OptionError
from noctaya_cli.models.describe.checkpoint import checkpoint_format, weight_files
from noctaya_cli.models.on_disk.folders import files_below, is_accessory
from noctaya_cli.models.on_disk.hub_cache import find_hub_cache
from noctaya_cli.models.on_disk.local_listing import incomplete_weights
from noctaya_cli.models.on_disk.ollama_store import read_stored, stored_manifests


@dataclass(frozen=True, slots=True)
class OnDisk:
    """A model whose weights are all on this machine."""

    source: str
    """As `noctaya add` takes it."""
    size: int
    """Bytes."""
    store: str
    """`Ollama` or `Hugging Face`."""


def models_on_disk(environment: Mapping[str, str]) -> list[OnDisk]:
    """The models in Ollama's store, then those in Hugging Face's cache, without damaged or partial ones."""
    found = []
    for manifest in stored_manifests(environment).values():
        with suppress(OptionError):
            model = read_stored(manifest)
            found.append(OnDisk(model.uri, sum(each.size for each in model.layers), "Ollama"))
    cache = find_hub_cache(environment).directory
    for repository in sorted(cache.glob("models--*")) if os.access(cache, os.R_OK) else ():
        with suppress(OSError, OptionError):
            found += _in_repository(repository)
    return found


def _in_repository(folder: Path) -> Iterator[OnDisk]:
    """Each model once: from the main branch, or else from the newest snapshot, whose commit is then named."""
    repository, main = folder.name.removeprefix("models--").replace("--", "/"), folder / "refs" / "main"
    current = main.read_text(errors="replace").strip() if main.is_file() else ""
    snapshots, seen = (folder / "snapshots").iterdir(), set[str]()
    for snapshot in sorted(snapshots, key=lambda each: (each.name != current, -each.stat().st_mtime)):
        revision = "" if snapshot.name == current else f"@{snapshot.name}"
        for path, size in _complete_models(snapshot):
            if path not in seen:
                seen.add(path)
                try:
                    source = parse_model_source(f"hf://{repository}{path}{revision}").uri
                except ModelSourceError:
                    source = f"{snapshot}{path}"
                yield OnDisk(source, size, "Hugging Face")


def _complete_models(snapshot: Path) -> Iterator[tuple[str, int]]:
    """What follows the repository in each model's URI, and the size of its weights."""
    sizes = {str(file.relative_to(snapshot)): file.stat().st_size for file in files_below(snapshot)}
    if (stored := checkpoint_format(sizes)) and not incomplete_weights(snapshot, sizes):
        unindexed = unindexed_weights(sizes, lambda path: (snapshot / path).read_bytes())
        weights = weight_files(sizes, stored, unindexed)
        # Shards are numbered as those of GGUF are, and their index may not have arrived yet.
        if len(shards(f"{Path(weights[0]).stem}.gguf")) <= len(weights):
            yield "", sum(map(sizes.__getitem__, weights))
    for model in gguf_models(sizes):
        if is_accessory(snapshot / model):
            continue
        if all(parts := [sizes.get(each, 0) for each in shards(model)]):
            yield f"/{model}", sum(parts)
