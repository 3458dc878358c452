"""The bodies of OpenAI's chat and text completions."""

from collections.abc import Iterator
from itertools import chain
from typing import ClassVar

from .answer import CREATED, Answer, Object, compact_json


class TextCompletion(Answer):
    prefix: ClassVar[str] = "cmpl"
    whole_kind: ClassVar[str] = "text_completion"
    chunk_kind: ClassVar[str] = "text_completion"

    def whole(self) -> Object:
        choice = {"index": 0, **self._content(), "finish_reason": self._finish_reason()}
        return self._document(self.whole_kind, choices=[choice], **self._report())

    def event(self, index: int, piece: str) -> bytes:
        choice = {"index": 0, **self._delta(index, piece), "finish_reason": None}
        return self._chunk(
            choices=[choice], **self._running_counts(index + 1), **self._beside_choice(last=False)
        )

    def last_events(self) -> bytes:
        choice = {"index": 0, **self._delta(self.tokens, ""), "finish_reason": self._finish_reason()}
        events = self._chunk(choices=[choice], **self._beside_choice(last=True))
        if self._adds_usage_chunk:
            events += self._chunk(choices=[], **self._report())
        return events + b"data: [DONE]\n\n"

    @property
    def _adds_usage_chunk(self) -> bool:
        options = self.request.get("stream_options")
        return isinstance(options, dict) and options.get("include_usage") is True

    def _report(self) -> Object:
        """The members that end a whole answer, and the chunk with a stream's usage."""
        return {"usage": self._usage()}

    def _beside_choice(self, *, last: bool) -> Object:
        """Further members of a chunk with a choice."""
        return {}

    def _running_counts(self, tokens: int) -> Object:
        """The members with the tokens so far, in a request that has asked for them."""
        return {}

    def _content(self) -> Object:
        return {"text": self.text()}

    def _delta(self, index: int, piece: str) -> Object:
        return {"text": piece}

    def _finish_reason(self) -> str:
        if self.aborted:
            return "abort"
        return "tool_calls" if self.call else "length" if self.truncated else "stop"

    def _chunk(self, **fields: object) -> bytes:
        return b"data: %b\n\n" % compact_json(self._document(self.chunk_kind, **fields)).encode()

    def _document(self, kind: str, **fields: object) -> Object:
        head = {"id": f"{self.prefix}-{self.id}", "object": kind, "created": CREATED, "model": self.model}
        return head | fields

    def _usage(self) -> dict[str, int]:
        total = self.prompt_tokens + self.tokens
        return {"prompt_tokens": self.prompt_tokens, "completion_tokens": self.tokens, "total_tokens": total}


class SglangText(TextCompletion):
    """The answer of SGLang's own `/generate`, not streamed."""

    def whole(self) -> Object:
        return {"text": self.text(), "meta_info": {"id": self.id, "completion_tokens": self.tokens}}


class ChatCompletion(TextCompletion):
    prefix = "chatcmpl"
    whole_kind = "chat.completion"
    chunk_kind = "chat.completion.chunk"
    thoughts_field: ClassVar[str] = "reasoning"

    def pieces(self) -> Iterator[str]:
        return chain(self.thoughts, super().pieces())

    def text(self) -> str:
        return "".join(super().pieces())

    def _content(self) -> Object:
        thoughts = {self.thoughts_field: "".join(self.thoughts)} if self.thoughts else {}
        if self.call:
            calls = [self._tool_call(self.call.name, self.text())]
            return {"message": {"role": "assistant", "content": None, **thoughts, "tool_calls": calls}}
        return {"message": {"role": "assistant", "content": self.text(), **thoughts}}

    def _delta(self, index: int, piece: str) -> Object:
        if not piece:
            return {"delta": {}}
        role = {} if index else {"role": "assistant"}
        if index < len(self.thoughts):
            return {"delta": {**role, self.thoughts_field: piece}}
        if self.call:
            is_first = index == len(self.thoughts)
            call = self._tool_call(self.call.name, piece) if is_first else {"function": {"arguments": piece}}
            return {"delta": {**role, "tool_calls": [{"index": 0, **call}]}}
        return {"delta": {**role, "content": piece}}

    def _tool_call(self, name: str, arguments: str) -> Object:
        function = {"name": name, "arguments": arguments}
        return {"id": f"call_{self.id}", "type": "function", "function": function}
