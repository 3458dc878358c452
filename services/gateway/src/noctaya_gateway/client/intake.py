"""How the bytes of a client reach the parser: in portions, and not before their turn.

A single read may bring ten thousand small pipelined requests, which would hold the event loop for a second.
So the parser gets little at a time where requests may begin, and after a few of them the event loop has its
turn. While a request is being answered, what comes behind it is kept as raw bytes, up to a limit, so that the
client's leaving is still noticed.
"""

from __future__ import annotations

import asyncio
import contextlib
from abc import ABC, abstractmethod
from collections.abc import Collection
from typing import Any, Final

import httptools
from noctaya_api._shared.process.client_limits import MAX_HEADERS

from noctaya_gateway.client.departure import PausableReading
from noctaya_gateway.client.head_pattern import FIRST_PATTERN, NEXT_PATTERN, UnfitHead
from noctaya_gateway.client.request import Header, Request, RequestPattern

BACKLOG_LIMIT: Final = 64 * 1024
"""Bytes of further pipelined requests that are kept before the client is read no more."""
PORTION: Final = 1024
"""Bytes that the parser gets at once where requests may begin, unless a head ends before."""
LINES: Final = 40
"""Lines that it gets at once, of any length: one ordinary request, or 20 of the shortest."""
REQUESTS: Final = 2
"""So many that begin in one read give others their turn. One is an ordinary request, whatever its size."""

_HEAD_END: Final = b"\r\n\r\n"


class Intake(ABC):
    """Mixin for a connection's protocol class."""

    __slots__ = (
        "_backlog", "_begun", "_between", "_body_left", "_dropping", "_parts", "_pattern", "_reading",
        "_until_pattern", "_whole", "headers", "url",
    )  # fmt: skip

    loop: asyncio.AbstractEventLoop
    parser: httptools.HttpRequestParser
    transport: asyncio.Transport

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._dropping = False
        """Nothing more is read."""
        self._backlog = b""
        self._begun = 0
        """Requests whose heads were complete in this read."""
        self._body_left = 0
        """Announced bytes of the present body that did not come yet."""
        self._reading: PausableReading | None = None
        self.headers: list[Header] = []
        self.url = b""
        self._parts: list[bytes] = []
        self._whole = False
        self._between = True
        """The parser holds no part of a request."""
        self._pattern: RequestPattern | None = None
        self._until_pattern = FIRST_PATTERN

    @property
    @abstractmethod
    def _answering(self) -> bool:
        """Whether a request is being answered that has come completely."""

    @abstractmethod
    def _feed(self, data: bytes) -> None:
        """Parse bytes, and begin to answer what they complete."""

    @abstractmethod
    def _count_input(self) -> None:
        """Report the input that this connection holds; it may be closed for it."""

    def pause_reading(self) -> None:
        """Read no more for now, but notice when the client leaves."""
        if self._reading is None:
            self._reading = PausableReading(self.loop, self.transport)
        self._reading.pause()

    def resume_reading(self) -> None:
        """Undo `pause_reading`."""
        if self._reading is not None:
            self._reading.resume()

    def on_message_begin(self) -> None:
        """Parser callback."""
        self._between = False

    def on_url(self, url: bytes) -> None:
        """Parser callback."""
        self.url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        """Parser callback."""
        self.headers.append((name, value))

    def on_body(self, body: bytes) -> None:
        """Parser callback."""
        self._parts.append(body)
        self._body_left -= len(body)

    def on_message_complete(self) -> None:
        """Parser callback."""
        self._whole = self._between = True
        if self.headers:  # trailers, which belong to this connection only
            self.headers = []

    def _learn(self, request: Request, target: bytes, notable: Collection[bytes]) -> None:
        """Now and then, keep the head that was just parsed as the pattern for later ones."""
        self._until_pattern -= 1
        if self._until_pattern <= 0 and not (request.safe or self.parser.should_upgrade()):
            self._until_pattern = NEXT_PATTERN
            with contextlib.suppress(UnfitHead):
                self._pattern = RequestPattern(request, target, notable)

    def _parse(self, data: bytes) -> int:
        """Parse as much as may be in one turn; returns how many bytes. Raises the parser's errors."""
        size = len(data)
        # Most JSON bodies are one line, and looking for a line end is far cheaper than counting them.
        if size <= self._body_left or data.find(b"\n", PORTION) < 0 or data.count(b"\n") <= LINES:
            self.parser.feed_data(data)
            return size
        self._begun = parsed = 0
        view = memoryview(data)
        while parsed < size and (self._begun < REQUESTS or self._body_left > 0):
            if self._body_left > 0:
                end = parsed + self._body_left
            else:
                blank = data.find(_HEAD_END, parsed, parsed + PORTION)
                end = parsed + PORTION if blank < 0 else blank + len(_HEAD_END)
            portion = view[parsed:end]
            try:
                self.parser.feed_data(portion)
            except httptools.HttpParserUpgrade as upgrade:
                raise httptools.HttpParserUpgrade(parsed + upgrade.args[0]) from None
            parsed += len(portion)
            if len(self.headers) > MAX_HEADERS:
                break
        return parsed

    def _go_on_later(self, data: bytes) -> None:
        """Parse the rest of a read when others had their turn."""
        if data and not self._dropping:
            self._keep_back(data)
            self.loop.call_soon(self._take_backlog)

    def _keep_back(self, data: bytes) -> None:
        self._backlog += data
        if len(self._backlog) > BACKLOG_LIMIT:
            self.pause_reading()
        self._count_input()

    def _take_backlog(self) -> None:
        """Go on with what was kept back, unless it has to wait."""
        if self._backlog and not self._dropping and not self._answering:
            backlog, self._backlog = self._backlog, b""
            self.resume_reading()
            self._feed(backlog)
