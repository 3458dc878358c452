"""Answers in the form of Ollama's own API: JSON lines, or one object for `"stream": false`."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from .completions import Completion

CHAT = "/api/chat"
GENERATE = "/api/generate"
CREATED_AT = "2026-01-01T00:00:00.000000Z"
STATISTICS = {
    "total_duration": 3_000_000,
    "load_duration": 1_000_000,
    "prompt_eval_count": 1,
    "prompt_eval_duration": 1_000_000,
    "eval_duration": 1_000_000,
}
"""Durations in nanoseconds."""


class OllamaCompletion(Completion):
    kind = "application/x-ndjson"

    def whole(self) -> bytes:
        return self._document("".join(self._words()), done=True)

    def events(self) -> Iterator[bytes]:
        return (self._document(word, done=False) + b"\n" for word in self._words())

    def closing(self) -> bytes:
        return self._document("", done=True) + b"\n"

    def _document(self, text: str, *, done: bool) -> bytes:
        content = {"message": {"role": "assistant", "content": text}} if self.chat else {"response": text}
        end = {"done_reason": "stop", **STATISTICS, "eval_count": self.tokens} if done else {}
        document = {"model": self.model, "created_at": CREATED_AT, **content, "done": done, **end}
        return json.dumps(document, separators=(",", ":")).encode()


def embeddings(model: str, wanted: object) -> dict[str, Any]:
    """The answer of `/api/embed` to `input`: a text, or a list of them."""
    count = len(wanted) if isinstance(wanted, list) else 1
    return {"model": model, "embeddings": [[0.5, 0.25]] * count, **STATISTICS}
