"""Background load: clients that send one request after another and record the outcomes."""

import time
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from http.client import HTTPException
from typing import Any, Final, Self

from noctaya_kit import NotYet, until
from noctaya_kit.repetition import repeating
from websockets.exceptions import ConnectionClosed, InvalidMessage, InvalidStatus
from websockets.sync.client import connect

from noctaya_scenarios.chat import Client

ANSWERED, WHOLE, LEFT, ECHOED = GOOD = "200", "whole stream", "left", "whole WebSocket"
CUT: Final = "cut stream"
"""The stream ended without `[DONE]` or an error event."""
UNREACHED: Final = "no answer"
"""The connection failed before the response began."""
TIMEOUT: Final = 60.0
UPLOAD_BYTES: Final = 3 << 20
"""More than a gateway reads ahead."""


@dataclass
class Traffic:
    """A context manager. `mixed` adds a client each for large requests, WebSockets and abandoned streams."""

    client: Client
    clients: int = 4
    streams: int = 0
    mixed: bool = False
    pause: float = 0.1
    tokens: int = 4

    def __enter__(self) -> Self:
        self.first_failures: list[str] = []
        self._results: list[tuple[str, float]] = []
        kinds = [self._ask] * self.clients + [self._stream] * self.streams
        if self.mixed:
            kinds += [partial(self._ask, user="x" * UPLOAD_BYTES), self._talk, self._leave]
        jobs = [partial(self._record, kind) for kind in kinds]
        self._running = ExitStack()
        self._running.enter_context(repeating(*jobs, pause=self.pause))
        return self

    def __exit__(self, *_: object) -> None:
        self._running.close()

    @property
    def outcomes(self) -> Counter[str]:
        return Counter(outcome for outcome, _ in self._results)

    def stop_and_check(self, *, at_least: int, within: float = TIMEOUT) -> None:
        """Stop after enough requests, and assert that none failed."""
        with self._running, suppress(NotYet):
            until(lambda: len(self._results) >= at_least, within=within, what=f"{at_least} requests")
        # pytest's summary shows only the first line of a message.
        assert not self.first_failures, f"{dict(self.outcomes)}, first: " + "\n  ".join(self.first_failures)
        count, slowest = len(self._results), max(seconds for _, seconds in self._results)
        assert count >= at_least, f"only {count} requests were made, the slowest in {slowest:.1f} s"

    def _record(self, request: Callable[[], tuple[str, str]]) -> None:
        start, sent = time.monotonic(), datetime.now(UTC)
        try:
            outcome, detail = request()
        except (OSError, HTTPException, InvalidMessage) as error:
            outcome, detail = UNREACHED, repr(error)
        seconds = time.monotonic() - start
        self._results.append((outcome, seconds))
        if outcome not in GOOD and len(self.first_failures) < 5:
            self.first_failures.append(f"sent {sent:%H:%M:%S.%f}, {seconds:.1f} s later: {outcome} {detail}")

    def _ask(self, **fields: Any) -> tuple[str, str]:
        answer = self.client.ask(tokens=self.tokens, within=TIMEOUT, **fields)
        detail = f"request {answer.headers.get('x-request-id')}, {answer.body[:200]!r}"
        return f"{answer.status} {answer.code}".strip(), detail

    def _stream(self) -> tuple[str, str]:
        stream = self.client.stream(tokens=10 * self.tokens).result(2 * TIMEOUT)
        if stream.errors:
            return f"error event {stream.errors[0].get('code')}", ""
        if stream.status != 200:
            return str(stream.status or UNREACHED), stream.failure or stream.body[:200]
        return WHOLE if stream.whole else CUT, stream.failure

    def _leave(self) -> tuple[str, str]:
        stream = self.client.stream(tokens=10 * self.tokens)
        until(lambda: stream.tokens or not stream.running, within=TIMEOUT, what="a token")
        if stream.failure or stream.errors or not stream.tokens:
            return CUT, str(stream)
        stream.leave()
        return LEFT, ""

    def _talk(self) -> tuple[str, str]:
        url = f"ws://{self.client.host}:{self.client.port}/v1/realtime"
        try:
            with connect(url, open_timeout=TIMEOUT, proxy=None) as socket:
                for number in range(20):
                    socket.send(f"message {number}")
                    if socket.recv(TIMEOUT) != f"message {number}":
                        return CUT, "another message came back"
        except InvalidStatus as error:
            return f"{error.response.status_code}", f"{error.response.body!r:.200}"
        except ConnectionClosed as error:
            return f"WebSocket closed with {error.rcvd.code}" if error.rcvd else CUT, str(error)
        return ECHOED, ""
