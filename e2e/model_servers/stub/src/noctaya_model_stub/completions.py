"""The bodies of OpenAI's chat and text completions."""

import json
from collections.abc import Iterator
from dataclasses import dataclass

compact_json = json.JSONEncoder(separators=(",", ":")).encode


@dataclass(slots=True)
class Completion:
    chat: bool
    model: str
    number: int
    tokens: int
    token_size: int
    include_usage: bool

    def whole(self) -> bytes:
        text = "".join(self._tokens())
        content = {"message": {"role": "assistant", "content": text}} if self.chat else {"text": text}
        choice = {"index": 0, **content, "finish_reason": "stop"}
        return self._document("chat.completion", choices=[choice], usage=self._usage())

    def events(self) -> Iterator[bytes]:
        for index, token in enumerate(self._tokens()):
            role = {"role": "assistant"} if index == 0 else {}
            yield self._event({**role, "content": token}, None)

    def last_events(self) -> bytes:
        events = self._event({}, "stop")
        if self.include_usage:
            events += b"data: %b\n\n" % self._document(choices=[], usage=self._usage())
        return events + b"data: [DONE]\n\n"

    def _tokens(self) -> Iterator[str]:
        return (f"token{index} ".ljust(self.token_size) for index in range(self.tokens))

    def _event(self, delta: dict[str, str], finish: str | None) -> bytes:
        content = {"delta": delta} if self.chat else {"text": delta.get("content", "")}
        return b"data: %b\n\n" % self._document(choices=[{"index": 0, **content, "finish_reason": finish}])

    def _document(self, chat_kind: str = "chat.completion.chunk", **fields: object) -> bytes:
        prefix, kind = ("chatcmpl", chat_kind) if self.chat else ("cmpl", "text_completion")
        head = {"id": f"{prefix}-{self.number}", "object": kind, "created": 1700000000, "model": self.model}
        return compact_json(head | fields).encode()

    def _usage(self) -> dict[str, int]:
        return {"prompt_tokens": 1, "completion_tokens": self.tokens, "total_tokens": self.tokens + 1}
