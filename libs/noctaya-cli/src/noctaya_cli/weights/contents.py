"""The listing of a model, from this machine if its files are here and from its source otherwise."""

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any, Self

from noctaya_api.gguf_names import gguf_models, is_gguf, is_projector
from noctaya_api.model_source import FileFilter, ModelSource
from noctaya_service.weights.file_choice import kept_files, with_kept
from noctaya_service.weights.gguf_header import MAX_TEMPLATE_BYTES
from noctaya_service.weights.listing import ListedFile, ModelListing

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.models.on_disk.hub_cache import agent_environment, find_hub_cache
from noctaya_cli.models.on_disk.local_listing import list_files, list_path
from noctaya_cli.models.on_disk.ollama_store import OllamaModel
from noctaya_cli.models.on_disk.projector import (
    has_foreign_projector,
    projectors_beside,
    telling_names,
    with_projector,
)
from noctaya_cli.text.words import listed
from noctaya_cli.weights.inspection import inspect_model
from noctaya_cli.weights.weights_cache import (
    included_files,
    marked_files,
    marked_revision,
    read_links,
    weights_directory,
)

Neighbours = Callable[[Path], Mapping[str, int]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Contents:
    """What an engine will find in `directory`. `source` is None for weights that need no download."""

    label: str
    """The model's URI or path."""
    source: ModelSource | None
    directory: Path
    listing: ModelListing
    include: tuple[str, ...] = ()
    """Patterns of the files that the download adds to those that the URI names."""
    ollama: OllamaModel | None = None
    """Set for a model in Ollama's store."""
    ollama_settings: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The `params` and the `config` of such a model."""
    ollama_template: str = ""
    """The start of its Go template."""
    ollama_system: str = ""
    """The start of its system prompt."""
    former_revision: str = ""
    """The version that the cache had when the source was listed, which is no news."""

    @property
    def path(self) -> Path | None:
        """The file or folder of a model that was given by its path."""
        return None if self.source or self.ollama else Path(self.label)

    @property
    def is_outdated(self) -> bool:
        """Whether the cache has got another version of the model since this listing."""
        known = {"", self.listing.revision, self.former_revision}
        return self.source is not None and marked_revision(self.directory) not in known

    def as_downloaded(self, download_args: Sequence[str]) -> Self:
        """List the files that the agent fetches with an engine's `download_args`."""
        listing = self.listing
        offered = (*listing.files, *listing.left_out)
        usual = {file.path for file in listing.files}
        patterns = [arg.removeprefix("--keep=") for arg in download_args if arg.startswith("--keep=")]
        paths = [file.path for file in offered]
        chosen = with_kept(usual, kept_files(paths, patterns, keeps_gguf="--keep-gguf" in download_args))
        if chosen == usual:
            return self
        notes = [text for text in listing.notes if text != listing.left_out_note]
        notes.append(f"the download also takes {listed(sorted(chosen - usual))}, which the engine may load")
        changes = {
            "files": tuple(file for file in offered if file.path in chosen),
            "left_out": tuple(file for file in offered if file.path not in chosen),
            "notes": tuple(notes),
        }
        return replace(self, listing=listing.model_copy(update=changes))


def list_neighbours(folder: Path) -> dict[str, int]:
    """Return the sizes of a folder's GGUF files that decide on its models' projectors. Raises OSError."""
    # macOS leaves a ._NAME beside each file on a foreign disk.
    files = (each for each in folder.iterdir() if is_gguf(each.name) and not each.name.startswith("._"))
    names = telling_names(each.name for each in files if each.is_file())
    return {name: (folder / name).stat().st_size for name in names}


def read_contents(
    model: ModelSource | Path | OllamaModel, neighbours: Neighbours = list_neighbours
) -> Contents:
    """Raises ModelUnavailable or OSError. Downloads no weights, and needs no network for a cached model.

    A caller with many models passes `neighbours` with a cache, so that each folder is listed once.
    """
    if isinstance(model, OllamaModel):
        return _read_stored(model)
    if isinstance(model, Path):
        if model.is_dir():
            return Contents(label=str(model), source=None, directory=model, listing=list_path(model))
        return Contents(
            label=str(model), source=None, directory=model.parent, listing=_list_file(model, neighbours)
        )
    projectors = [each for each in included_files(model) if model.file and all(map(is_projector, each))]
    for include in (*projectors, ()):
        directory = weights_directory(model, FileFilter(include=include))
        files, links = marked_files(directory), read_links(directory)
        # A manifest may have added a second quantisation to the folder; then the source says which is meant.
        if files is None or len(gguf_models(files)) > 1:
            continue
        if links is not None and not links.current:
            with suppress(ModelUnavailable):  # then the agent keeps the old links, too
                return _read_source(model)
        listing = list_files(directory, files, source=model.canonical_uri)
        listing = listing.model_copy(update={"revision": marked_revision(directory)})
        return Contents(label=model.uri, source=model, directory=directory, listing=listing, include=include)
    return _read_source(model)


def read_newest(model: ModelSource | Path | OllamaModel, neighbours: Neighbours) -> Contents:
    """List the version that a model's source has now. Without its answer, list the version in the cache."""
    contents = read_contents(model, neighbours)
    is_cached = contents.source is not None and marked_files(contents.directory) is not None
    if contents.source and is_cached and not find_hub_cache(os.environ).offline:
        with suppress(ModelUnavailable):
            newest = _read_source(
                contents.source, uses_hub_cache=False
            )  # that would answer with its own commit
            # An update stays in the folder that a run finds, even if the source has gained a projector.
            return replace(
                newest,
                directory=contents.directory,
                include=contents.include,
                former_revision=marked_revision(contents.directory),
            )
    return contents


def _read_stored(model: OllamaModel) -> Contents:
    weights = model.files("model")[0]
    projector = next((each.name for each in model.files("projector")), "")
    files = {
        each.file.name: each.size for each in model.layers if each.file.name in {weights.name, projector}
    }
    listing = list_files(
        weights.parent, files, source=model.uri, model_file=weights.name, projector=projector
    )
    settings = {kind: model.settings(kind) for kind in ("params", "config")}
    return Contents(
        label=model.uri,
        source=None,
        directory=weights.parent,
        listing=listing,
        ollama=model,
        ollama_settings=settings,
        ollama_template="".join(map(_start_of, model.files("template"))),
        ollama_system="".join(map(_start_of, model.files("system"))),
    )


def _start_of(file: Path) -> str:
    with file.open(encoding="utf-8", errors="replace", newline="") as stream:
        return stream.read(MAX_TEMPLATE_BYTES)


def _read_source(model: ModelSource, *, uses_hub_cache: bool = True) -> Contents:
    environment = agent_environment(os.environ)
    if model.endpoint:
        environment["NOCTAYA_PREWARM_ENDPOINT"] = model.endpoint
    arguments = find_hub_cache(os.environ).arguments if uses_hub_cache else []
    inspect = partial(inspect_model, model.uri, environment=environment, arguments=arguments)
    listing, include = inspect(), tuple[str, ...]()
    if model.file:
        listing, include = with_projector(listing, lambda patterns: inspect(include=patterns))
    directory = weights_directory(model, FileFilter(include=include))
    contents = Contents(label=model.uri, source=model, directory=directory, listing=listing, include=include)
    return replace(contents, former_revision=marked_revision(directory))


def _list_file(file: Path, neighbours: Neighbours) -> ModelListing:
    """A GGUF file with its shards, and its projector if one lies beside it."""
    listing, folder = list_path(file), file.parent
    try:
        beside = neighbours(folder)
        sizes = {name: size for name, size in beside.items() if is_projector(name)}
        for projector in projectors_beside(listing.model_file, beside):
            files = {each.path: each.size for each in listing.files} | {projector: sizes[projector]}
            wider = list_files(folder, files, source=listing.source, model_file=listing.model_file)
            if projector not in wider.damaged and not has_foreign_projector(wider):
                return wider
    except OSError:  # the user may read the file, and not its neighbours
        return listing
    unused = tuple(ListedFile(path=name, size=size) for name, size in sizes.items())
    return listing.model_copy(update={"left_out": unused})
