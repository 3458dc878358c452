"""Reads small files and headers from a source, without a download."""

import http.client
from contextlib import AbstractContextManager, closing
from dataclasses import replace
from functools import partial
from typing import Final

from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.errors import IntegrityFault
from noctaya_prewarm.http.answers import ByteRange, Changed, Denied, NoRanges, judge
from noctaya_prewarm.http.retry import Retryable, persist
from noctaya_prewarm.http.transport import Client
from noctaya_prewarm.http.trust import tls_context
from noctaya_prewarm.http.watch import Exchange
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.sources.source import Source, denial

_FIRST_RANGE: Final = 256 * 1024
_LARGEST_RANGE: Final = 4 * 2**20


def open_client(run: Run) -> AbstractContextManager[Client]:
    """Make a client for `RemoteReader`."""
    context = tls_context(run.settings.ca_file)
    return closing(Client(context=context, timeout=run.settings.stall_timeout, agent="noctaya-prewarm"))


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
