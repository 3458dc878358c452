"""`inspect`: a model's files as `download` would divide them, and its configuration, without its weights."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Final

from noctaya_api.gguf_names import is_projector
from noctaya_service.weights.gguf_header import Stream
from noctaya_service.weights.listing import ListedFile, ModelListing
from noctaya_service.weights.listing_reader import Opener, read_details
from noctaya_service.weights.stored_type import with_stored_type

from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.errors import PrewarmError
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.choice import Wanted
from noctaya_prewarm.sources.origin import NO_REUSE, Origin, Reuse, Supply
from noctaya_prewarm.sources.reader import RemoteReader, open_client
from noctaya_prewarm.sources.source import Source, parse_source

_BRIEF_LIMITS: Final = {"retry_limit": 3.0, "stall_timeout": 5.0}


def inspect(run: Run, *, source: str, wanted: Wanted, reuse: Reuse = NO_REUSE) -> ModelListing:
    """List a model. A configuration that makes no sense is left out, with a note.

    Raises:
        PrewarmError: `download` would fail in the same way.
    """
    parsed = parse_source(source, run.settings)
    origin = Origin(run, parsed, wanted, reuse)
    run.progress.enter(State.LISTING)
    supply = origin.supply()
    choice = supply.choice
    run.revision, run.outcome = choice.listing.revision, "the model is listed"
    files = {str(file.path): file for file in (*choice.listing.files, *choice.left_out) if not file.obstacle}
    if origin.is_usable:  # then a download succeeds without the hub, and so must this
        files = {path: file for path, file in files.items() if path in supply.cached}
    projectors = [str(file.path) for file in choice.listing.files if is_projector(str(file.path))]
    listing = ModelListing(
        source=parsed.canonical_uri,
        revision=run.revision,
        files=_listed(choice.listing.files),
        left_out=_listed(choice.left_out),
        notes=choice.notes,
        left_out_note=choice.left_out_note,
        model_file=choice.model_file,
        projector_file=projectors[0] if len(projectors) == 1 else "",
    )
    sizes = {path: (supply.cached.get(path) or file).size for path, file in files.items()}
    with _opener(run, origin, supply, files) as open_file:
        listing = read_details(listing, sizes, open_file)
    # Weights often lie on another host, which only the cluster may reach.
    brief = Run(run.settings.model_copy(update=_BRIEF_LIMITS))
    with suppress(PrewarmError), _opener(brief, origin, supply, files) as open_file:
        listing = with_stored_type(listing, sizes, open_file)
    if not (listing.config or listing.params or listing.gguf or origin.is_usable):
        largest = max(choice.listing.files, key=lambda file: file.size)
        if str(largest.path) not in supply.cached:
            check_access(run, origin.hub, [largest])
    return listing


@contextmanager
def _opener(run: Run, origin: Origin, supply: Supply, files: Mapping[str, RemoteFile]) -> Iterator[Opener]:
    """Open files in Hugging Face's cache if they are there, and else at their source."""
    with open_client(run) as client:

        def open_file(path: str) -> AbstractContextManager[Stream]:
            if cached := supply.cached.get(path):
                return cached.location.open("rb")
            return nullcontext(RemoteReader(run, origin.hub, client, files[path]))

        yield open_file


def check_access(run: Run, source: Source, files: Iterable[RemoteFile]) -> None:
    """Read from each file, since a gated repository lists its files to all. Raises PrewarmError."""
    with open_client(run) as client:
        for file in files:
            RemoteReader(run, source, client, file).read(1)


def _listed(files: Iterable[RemoteFile]) -> tuple[ListedFile, ...]:
    return tuple(ListedFile(path=str(file.path), size=file.size) for file in files)
