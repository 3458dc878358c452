"""The bodies of chat and text completions, whole and in events, as OpenAI's API has them."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, ClassVar

CREATED = 1_700_000_000


@dataclass(frozen=True, slots=True)
class Completion:
    kind: ClassVar[str] = "text/event-stream"
    """Content type of its stream."""

    chat: bool
    model: str
    tokens: int
    number: int
    stream: bool
    usage: bool
    size: int = 0

    def whole(self) -> bytes:
        """The answer to a request that doesn't stream."""
        text = "".join(self._words())
        content = {"message": {"role": "assistant", "content": text}} if self.chat else {"text": text}
        choice = {"index": 0, **content, "finish_reason": "stop"}
        kind = "chat.completion" if self.chat else "text_completion"
        return _json({**self._frame(kind), "choices": [choice], "usage": self._usage()})

    def events(self) -> Iterator[bytes]:
        """One event a token."""
        for index, word in enumerate(self._words()):
            role = {"role": "assistant"} if index == 0 else {}
            yield self._event({"delta": {**role, "content": word}} if self.chat else {"text": word}, None)

    def closing(self) -> bytes:
        """The events after the last token, `[DONE]` the last of them."""
        events = self._event({"delta": {}} if self.chat else {"text": ""}, "stop")
        if self.usage:
            events += b"data: %b\n\n" % _json({**self._frame(), "choices": [], "usage": self._usage()})
        return events + b"data: [DONE]\n\n"

    def _words(self) -> Iterator[str]:
        return (f"token{index} ".ljust(self.size) for index in range(self.tokens))

    def _event(self, content: dict[str, Any], finish: str | None) -> bytes:
        choice = {"index": 0, **content, "finish_reason": finish}
        return b"data: %b\n\n" % _json({**self._frame(), "choices": [choice]})

    def _frame(self, kind: str = "") -> dict[str, Any]:
        prefix, of_chunk = ("chatcmpl", "chat.completion.chunk") if self.chat else ("cmpl", "text_completion")
        return {
            "id": f"{prefix}-{self.number}",
            "object": kind or of_chunk,
            "created": CREATED,
            "model": self.model,
        }

    def _usage(self) -> dict[str, int]:
        return {"prompt_tokens": 1, "completion_tokens": self.tokens, "total_tokens": self.tokens + 1}


def _json(value: Any) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()
