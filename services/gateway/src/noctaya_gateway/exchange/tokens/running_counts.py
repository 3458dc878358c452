"""Has vLLM and llama.cpp report the tokens so far in each chunk, and takes these counts out again, so that a
stream which ends early has the engine's own numbers. It costs engine and gateway time for each chunk, so only
keys with a limit of tokens get it."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from noctaya_gateway.exchange.tokens.asked_stream import HELD_LIMIT
from noctaya_gateway.exchange.tokens.readers import StreamReader, UsageReader
from noctaya_gateway.exchange.tokens.reports import document_usage
from noctaya_gateway.exchange.tokens.request import COMPLETION_PATHS, asking_for_running_counts, engine_path
from noctaya_gateway.keys.usage import Usage

if TYPE_CHECKING:
    from noctaya_gateway.backends.balancer import Address
    from noctaya_gateway.services.service import Service

_MEMBERS: Final = {"vllm": b',"usage":{', "llamacpp": b',"timings":{'}
_REST_OF_OBJECT: Final = re.compile(rb"(?:[^{}]++|\{[^{}]*+\})*+\}")
_END: Final = b"\n\n"


def with_running_counts(
    parts: list[bytes], reader: UsageReader | None, *, service: Service, target: bytes, address: Address
) -> tuple[list[bytes], UsageReader | None]:
    """A whole request body and the reader of its stream, changed if the replica can be asked for counts."""
    catalogue, form = service.models.catalogue, service.balancer.chunk_form(address)
    if catalogue is None or catalogue.engine not in _MEMBERS or service.settings.stream_usage == "never":
        return parts, reader
    if engine_path(target) not in COMPLETION_PATHS:
        return parts, reader
    if (asking := asking_for_running_counts(parts, catalogue.engine)) is None:
        return parts, reader
    if catalogue.engine == "vllm" and not form.is_plain:
        return parts, FirstChunkCheck(reader or StreamReader(), form.note_plain)
    return asking, RunningCounts(reader or StreamReader(), catalogue.engine)


class _Wrapper(UsageReader):
    """Passes a stream on to another reader."""

    __slots__ = ("_reader",)

    is_stream = True

    def __init__(self, reader: UsageReader) -> None:
        super().__init__()
        self._reader = reader

    def rest(self) -> bytes:
        """The engine sends no more; returns what the client has yet to get."""
        return self._reader.rest()

    def usage(self, *, ended: bool) -> Usage | None:
        """What the engine has reported; `ended` if its answer is complete."""
        self.lines = self._reader.lines
        return self._reader.usage(ended=ended)


class FirstChunkCheck(_Wrapper):
    """Calls `on_plain` if the first chunk has no `usage`. With `--enable-force-include-usage` each has, and
    clients must go on getting it."""

    __slots__ = ("_first", "_on_plain")

    def __init__(self, reader: UsageReader, on_plain: Callable[[], None]) -> None:
        super().__init__(reader)
        self._on_plain = on_plain
        self._first: bytearray | None = bytearray()

    def feed(self, data: bytes) -> bytes:
        """Take the engine's next bytes; returns those for the client."""
        if (first := self._first) is not None:
            searched = max(len(first) - 1, 0)
            first += data
            if (end := first.find(_END, searched)) >= 0 or len(first) > HELD_LIMIT:
                self._first = None
            if end >= 0 and b'"choices"' in first[:end] and b'"usage"' not in first[:end]:
                self._on_plain()
        return self._reader.feed(data)


class RunningCounts(_Wrapper):
    """Gives `reader` the stream that `engine` would have sent without running counts."""

    __slots__ = ("_counts", "_held", "_is_vllm", "_member")

    def __init__(self, reader: UsageReader, engine: str) -> None:
        super().__init__(reader)
        self._member = _MEMBERS[engine]
        self._is_vllm = engine == "vllm"
        self._held = bytearray()
        """The incomplete line."""
        self._counts = b""
        """The member that was taken out last."""

    def feed(self, data: bytes) -> bytes:
        """Take the engine's next bytes; returns those for the client, perhaps none."""
        held = self._held
        if not held and data[data.find(b"\n") :] == _END:
            return self._reader.feed(self._without_counts(data))
        end = data.rfind(b"\n") + 1
        if not end and len(held) + len(data) <= HELD_LIMIT:
            held += data
            return b""
        if not end:  # too long to hold, so it goes on as it came
            self._held = bytearray()
            return self._reader.feed(bytes(held) + data)
        lines, self._held = (bytes(held) + data[:end]).split(b"\n"), bytearray(data[end:])
        return self._reader.feed(b"\n".join(map(self._without_counts, lines)))

    def _without_counts(self, event: bytes) -> bytes:
        """The final counts stay: vLLM has them in a chunk without choices, llama.cpp also in a last one."""
        final = event.find(b'"choices":[]') >= 0 if self._is_vllm else event.find(b'"finish_reason":null') < 0
        if final or (start := event.find(self._member)) < 0:
            return event
        inside = start + len(self._member)
        end = event.find(b"}", inside) + 1
        if not end or event.find(b"{", inside, end) >= 0:
            if (nested := _REST_OF_OBJECT.match(event, inside)) is None:
                return event
            end = nested.end()
        self._counts = event[start + 1 : end]
        return event[:start] + event[end:]

    def rest(self) -> bytes:
        """The engine sends no more; returns what the client has yet to get."""
        held, self._held = bytes(self._held), bytearray()
        return (self._reader.feed(held) if held else b"") + self._reader.rest()

    def usage(self, *, ended: bool) -> Usage | None:
        """The final counts, or else the last running ones."""
        if (final := super().usage(ended=ended)) is not None or not self._counts:
            return final
        running = document_usage(b"{%b}" % self._counts)
        return running and running._replace(complete=False)
