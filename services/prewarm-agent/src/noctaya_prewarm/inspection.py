"""`inspect`: a model's files as `download` would divide them, and its configuration, without its weights."""

import http.client
from collections.abc import Iterable
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import replace
from functools import partial
from typing import Final

from noctaya_api.gguf_names import is_projector
from noctaya_service.weights.gguf_header import Stream
from noctaya_service.weights.listing import ListedFile, ModelListing
from noctaya_service.weights.listing_reader import read_details

from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.errors import IntegrityFault
from noctaya_prewarm.http.answers import ByteRange, Changed, Denied, NoRanges, judge
from noctaya_prewarm.http.retry import Retryable, persist
from noctaya_prewarm.http.transport import Client
from noctaya_prewarm.http.trust import tls_context
from noctaya_prewarm.http.watch import Exchange
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.choice import Wanted
from noctaya_prewarm.sources.origin import NO_REUSE, Origin, Reuse
from noctaya_prewarm.sources.source import Source, denial, parse_source

_FIRST_RANGE: Final = 256 * 1024
_LARGEST_RANGE: Final = 4 * 2**20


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
        model_file=choice.model_file,
        projector_file=projectors[0] if len(projectors) == 1 else "",
    )
    with _client(run) as client:

        def open_file(path: str) -> AbstractContextManager[Stream]:
            if cached := supply.cached.get(path):
                return cached.location.open("rb")
            return nullcontext(RemoteReader(run, origin.hub, client, files[path]))

        sizes = {path: (supply.cached.get(path) or file).size for path, file in files.items()}
        listing = read_details(listing, sizes, open_file)
    if not (listing.config or listing.params or listing.gguf or origin.is_usable):
        largest = max(choice.listing.files, key=lambda file: file.size)
        if str(largest.path) not in supply.cached:
            check_access(run, origin.hub, [largest])
    return listing


def check_access(run: Run, source: Source, files: Iterable[RemoteFile]) -> None:
    """Read from each file, since a gated repository lists its files to all. Raises PrewarmError."""
    with _client(run) as client:
        for file in files:
            RemoteReader(run, source, client, file).read(1)


def _client(run: Run) -> AbstractContextManager[Client]:
    context = tls_context(run.settings.ca_file)
    return closing(Client(context=context, timeout=run.settings.stall_timeout, agent="noctaya-prewarm"))


def _listed(files: Iterable[RemoteFile]) -> tuple[ListedFile, ...]:
    return tuple(ListedFile(path=str(file.path), size=file.size) for file in files)


class RemoteReader:
    """Reads one file of a source from front to back, in growing ranges. Its methods raise PrewarmError."""

    def __init__(self, run: Run, source: Source, client: Client, file: RemoteFile) -> None:
        self._run = run
        self._source = source
        self._client = client
        self._file = file
        self._position = 0
        self._buffer = b""
        self._buffer_start = 0
        self._range = _FIRST_RANGE

    def read(self, count: int) -> bytes:
        """The next `count` bytes; fewer only at the end of the file."""
        start, end = self._position, min(self._position + count, self._file.size)
        if start >= end:
            return b""
        if end > self._buffer_start + len(self._buffer):
            stop = min(max(end, start + self._range), self._file.size)
            self._buffer, self._buffer_start = persist(self._run, partial(self._fetch, start, stop)), start
            self._range = min(4 * self._range, _LARGEST_RANGE)
        self._position = end
        return self._buffer[start - self._buffer_start : end - self._buffer_start]

    def seek(self, position: int) -> None:
        """Go on at a later position."""
        self._position = position

    def _fetch(self, start: int, end: int) -> bytes:
        request = self._source.request(self._file)
        request = replace(request, headers={**request.headers, "Range": f"bytes={start}-{end - 1}"})
        try:
            answer = self._client.get(request, Exchange(clock=self._run.clock))
            try:
                judge(answer, ByteRange(start, end, self._file.size, ranged=True))
            except NoRanges:
                for position in range(0, start, _LARGEST_RANGE):
                    answer.body.read(min(_LARGEST_RANGE, start - position))
            data = answer.body.read(end - start)
        except Denied as denied:
            raise denial(self._source, denied) from None
        except Changed as change:
            raise IntegrityFault(f"the source changed while it was read: {change}; try again") from change
        except (OSError, http.client.HTTPException) as error:
            raise Retryable(f"{self._file.path} broke off: {error}") from error
        finally:
            self._client.finish()
        if len(data) != end - start:
            raise Retryable(f"{self._file.path} ended at byte {start + len(data)} of {self._file.size}")
        return data
