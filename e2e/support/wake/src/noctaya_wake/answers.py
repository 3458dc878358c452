"""Reading answers that a gateway may keep open with heartbeats, which no timeout of httpx ends."""

import time
from collections.abc import Iterator
from typing import Final

import httpx

ANSWER_SECONDS: Final = 240.0


def lines_of(response: httpx.Response, *, within: float = ANSWER_SECONDS) -> Iterator[str]:
    """The lines of a streamed response. Raises ReadTimeout if it is still sending after `within` seconds."""
    deadline = time.monotonic() + within
    for line in response.iter_lines():
        if time.monotonic() > deadline:
            raise httpx.ReadTimeout(f"the answer has not ended within {within:g} s; its last line: {line!r}")
        yield line
