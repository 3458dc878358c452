"""Reads the HTTP responses of gateways and API servers."""

from collections.abc import Iterable, Iterator
from typing import Any, Final

TIMEOUT: Final = 10.0
"""Seconds for one request; what kubectl users wait before they look for another cause."""
LARGEST_TEXT: Final = 4 << 20
"""Bytes of an answer that comes from a Pod: its metrics are some 30 kB, and whoever runs the Pod decides."""
CHUNK: Final = 65_536
JSON: Final = "application/json"


def chunks_of(response: Any) -> Iterator[bytes]:
    """Yield the body of a response of urllib3 or http.client as it arrives."""
    with response:
        while chunk := response.read1(CHUNK):
            yield chunk


def lines_of(chunks: Iterable[bytes]) -> Iterator[str]:
    """Yield the lines of an answer as they arrive; a line without an end comes in pieces."""
    rest = b""
    for chunk in chunks:
        *whole, rest = (rest + chunk).split(b"\n")
        if len(rest) > CHUNK:
            whole, rest = [*whole, rest], b""
        yield from (line.decode("utf-8", "replace") for line in whole)
    if rest:
        yield rest.decode("utf-8", "replace")
