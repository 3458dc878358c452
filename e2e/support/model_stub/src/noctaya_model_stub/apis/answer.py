"""What the stub generates for one request, and the interface of the formats that carry it."""

import json
from abc import ABC, abstractmethod
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

Object = dict[str, Any]
CREATED = 1700000000
compact_json = json.JSONEncoder(separators=(",", ":")).encode


@dataclass(frozen=True, slots=True)
class ToolCall:
    name: str
    arguments: Object


@dataclass(slots=True, kw_only=True)
class Answer(ABC):
    """One generated answer. A subclass writes it in the format of one API, whole or as a stream."""

    stream_type: ClassVar[str] = "text/event-stream"
    streams_by_default: ClassVar[bool] = False
    has_output: ClassVar[bool] = True  # else its tokens only take time

    request: Object
    id: str
    model: str
    tokens: int
    token_size: int = 0
    prompt_tokens: int = 1
    weights: str = ""  # the text begins with them
    truncated: bool = False  # by the request's limit of tokens
    aborted: bool = False  # by a sleep
    call: ToolCall | None = None  # in place of text
    words: Sequence[str] = ()  # in place of numbered tokens
    thoughts: Sequence[str] = ()  # the first tokens of a chat

    @property
    def streamed(self) -> bool:
        return self.request.get("stream", self.streams_by_default) is True

    @property
    def cached_tokens(self) -> int:
        """Of the prompt, for llama.cpp: it evaluates only the last token of a prompt that it knows."""
        return max(self.prompt_tokens - 1, 0)

    def pieces(self) -> Iterator[str]:
        """The tokens of the text, or the arguments of the call in two parts."""
        if self.call:
            arguments = json.dumps(self.call.arguments)
            yield from (arguments[: len(arguments) // 2], arguments[len(arguments) // 2 :])
            return
        if self.words:
            yield from self.words[: self.tokens]
            return
        yield (f"{self.weights} token0 " if self.weights else "token0 ").ljust(self.token_size)
        for index in range(1, self.tokens - len(self.thoughts)):
            yield f"token{index} ".ljust(self.token_size)

    def text(self) -> str:
        return "".join(self.pieces())

    @abstractmethod
    def whole(self) -> Object:
        """The body of an answer that is not streamed."""

    def first_events(self) -> bytes:
        """The part of the stream that comes before the first token."""
        return b""

    def event(self, index: int, piece: str) -> bytes:
        """The part of the stream that carries one piece; it may be empty."""
        return b""

    def last_events(self) -> bytes:
        """The part of the stream that comes after the last token."""
        return b""


def named_event(kind: str, **fields: object) -> bytes:
    """A server-sent event whose name is also the `type` of its data."""
    return f"event: {kind}\ndata: {compact_json({'type': kind, **fields})}\n\n".encode()
