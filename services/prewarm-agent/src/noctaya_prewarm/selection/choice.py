"""The files to download, from the URI, the patterns and what the source lists."""

import re
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Final

from noctaya_api.gguf_names import is_model
from noctaya_api.model_source import ModelSource, Scheme
from noctaya_service.weights.file_choice import first_shards, kept_files, matching, with_kept
from noctaya_service.weights.shard_index import unindexed_weights

from noctaya_prewarm.cache.listing import Listing, RemoteFile
from noctaya_prewarm.errors import NotFound
from noctaya_prewarm.selection import gguf
from noctaya_prewarm.selection.completeness import missing_part
from noctaya_prewarm.selection.copies import further_copies, is_weights
from noctaya_prewarm.selection.patterns import enumeration, nearest

_SHARD: Final = re.compile(r"-\d+-of-\d+(?=\.)")


@dataclass(frozen=True, kw_only=True)
class Wanted:
    """What the caller says about the files. `keep` and `keep_gguf` count only where the agent chooses."""

    include: tuple[str, ...] = ()
    """Patterns of the files to take, or to add to the GGUF model that the URI names."""
    exclude: tuple[str, ...] = ()
    keep: tuple[str, ...] = ()
    """Patterns of files that the engine needs although they are further copies of the weights."""
    keep_gguf: bool = False
    """Whether the engine needs a GGUF model although there are weights in another format."""

    def kept(self, paths: Collection[str]) -> set[str]:
        """The files that `keep` and `keep_gguf` ask for."""
        return kept_files(paths, self.keep, keeps_gguf=self.keep_gguf)


@dataclass(frozen=True, kw_only=True)
class Choice:
    """The files of a source, divided."""

    listing: Listing
    """The files to download."""
    left_out: tuple[RemoteFile, ...]
    automatic: bool
    """Whether the agent chose, and not the URI or a pattern."""
    notes: tuple[str, ...]
    """Sentences for the user."""
    left_out_note: str
    """The one of them that says what the agent has chosen to leave out; empty for none."""
    model_file: str
    """The first shard of the GGUF model that the URI names, else of the only one; else empty."""

    @property
    def missing(self) -> str:
        """The part of the model that is left out although engines need it; empty for none."""
        chosen = [str(file.path) for file in self.listing.files]
        return missing_part(chosen, left_out=[str(file.path) for file in self.left_out])


def choose(
    listing: Listing,
    source: ModelSource,
    wanted: Wanted,
    *,
    former: Collection[str] = (),
    read: Callable[[RemoteFile], bytes] = lambda _: b"",
) -> Choice:
    """Divide a listing. Where the agent chooses, the `former` files of a complete download stay chosen.

    `read` returns the content of an index of shards, or nothing if that is out of reach.

    Raises:
        NotFound: the URI's file or quantisation isn't there, nothing is left, or a pattern that matches
            nothing leaves the model without some of its weights.
    """
    paths = {str(file.path) for file in listing.files}
    if not paths:
        raise NotFound("the source holds no file")
    named = named_by_uri(source, paths)
    automatic = not (named or wanted.include or wanted.exclude)
    if automatic:
        usual = paths - further_copies(paths, _unindexed(listing, read))
        kept = wanted.kept(paths) | paths.intersection(former)
        chosen = with_kept(usual, kept)
    else:
        included = named | matching(paths, wanted.include) if named or wanted.include else paths
        chosen = included - matching(paths, wanted.exclude)
    notes = _unmatched("include", wanted.include, paths, candidates=paths - chosen or paths)
    if notes and (not chosen or _lacks_weights(chosen, paths - matching(paths, wanted.exclude))):
        raise NotFound("; ".join(notes))
    if not chosen:
        raise NotFound(
            f"none of the {len(paths)} files of the source is left by include {list(wanted.include)} and "
            f"exclude {list(wanted.exclude)}"
        )
    if lost := sorted(filter(is_model, named - chosen)):
        raise NotFound(f"exclude {list(wanted.exclude)} leaves out {lost[0]}, which the URI names")
    notes += _unmatched("exclude", wanted.exclude, paths, candidates=chosen)
    left_out = tuple(file for file in listing.files if str(file.path) not in chosen)
    left_out_note = _left_out_note(left_out, source, chosen) if automatic and left_out else ""
    if left_out_note:
        notes.append(left_out_note)
    models = first_shards(named) or first_shards(chosen)
    files = tuple(file for file in listing.files if str(file.path) in chosen)
    return Choice(
        listing=Listing(revision=listing.revision, files=files),
        left_out=left_out,
        automatic=automatic,
        notes=tuple(notes),
        left_out_note=left_out_note,
        model_file=models[0] if len(models) == 1 and models[0] in chosen else "",
    )


def _unindexed(listing: Listing, read: Callable[[RemoteFile], bytes]) -> set[str]:
    files = {str(file.path): file for file in listing.files}
    sizes = {path: file.size for path, file in files.items()}
    return unindexed_weights(sizes, lambda path: read(files[path]))


def named_by_uri(source: ModelSource, paths: Collection[str]) -> set[str]:
    """The GGUF files that a URI selects, if it does. Raises NotFound."""
    if source.quantization:
        return gguf.by_quantization(paths, source.quantization)
    # In a bucket, a key that ends in .gguf may also be a folder.
    if source.file and (source.scheme is not Scheme.S3 or source.file in first_shards(paths)):
        return gguf.by_file(paths, source.file)
    return set()


def _unmatched(
    kind: str, patterns: tuple[str, ...], paths: Collection[str], *, candidates: Collection[str]
) -> list[str]:
    return [
        f"the {kind} pattern {pattern!r} matches no file (the nearest is {nearest(pattern, candidates)})"
        for pattern in dict.fromkeys(patterns)
        if not matching(paths, [pattern])
    ]


def _lacks_weights(chosen: set[str], offered: set[str]) -> bool:
    """Whether a choice has none of the weights on offer, or only some shards of them."""
    weights = set(filter(is_weights, offered))
    taken = {_SHARD.sub("-*", path) for path in weights & chosen if "mmproj" not in path.lower()}
    return bool(weights - chosen) and (
        not taken or any(_SHARD.sub("-*", path) in taken for path in weights - chosen)
    )


def _left_out_note(left_out: tuple[RemoteFile, ...], source: ModelSource, chosen: set[str]) -> str:
    largest_first = sorted(left_out, key=lambda file: -file.size)
    groups = (
        f"{file.path.parts[0]}/" if _is_whole_folder(file, chosen) else _SHARD.sub("-*", str(file.path))
        for file in largest_first[:200]
    )
    size = sum(file.size for file in left_out)
    amount = f"{size / 1e9:.1f} GB" if size >= 1e9 else f"{size / 1e6:.1f} MB"
    note = (
        f"left out {amount} of further copies of the weights ({enumeration(groups, limit=5)}); "
        "for every file, include '*' (model.source.files.include)"
    )
    if source.is_hub and first_shards(str(file.path) for file in left_out):
        note += f"; for another GGUF model, write {source.scheme}://{source.repository}:QUANTISATION"
    return note


def _is_whole_folder(file: RemoteFile, chosen: set[str]) -> bool:
    folder = f"{file.path.parts[0]}/"
    return len(file.path.parts) > 1 and not any(path.startswith(folder) for path in chosen)
