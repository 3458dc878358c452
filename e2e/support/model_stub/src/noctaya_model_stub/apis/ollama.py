"""The bodies of Ollama's /api/generate and /api/chat. Streams are lines of JSON."""

from .answer import Answer, Object, compact_json

TIME = "2023-11-14T22:13:20Z"


class OllamaGenerate(Answer):
    stream_type = "application/x-ndjson"
    streams_by_default = True

    def whole(self) -> Object:
        return self._document(self.text()) | self._end()

    def loaded(self) -> Object:
        """The answer to a request without a prompt, which only loads the model."""
        return self._document("") | {"done": True, "done_reason": "load"}

    def event(self, index: int, piece: str) -> bytes:
        # A tool call comes whole, in one line.
        return b"" if self.call and index else _line(self._document(piece))

    def last_events(self) -> bytes:
        return _line(self._document("") | self._end())

    def _content(self, text: str) -> Object:
        return {"response": text}

    def _document(self, text: str) -> Object:
        return {"model": self.model, "created_at": TIME, **self._content(text), "done": False}

    def _end(self) -> Object:
        counts = {"prompt_eval_count": self.prompt_tokens, "eval_count": self.tokens}
        durations = {f"{name}_duration": 1000 for name in ("total", "load", "prompt_eval", "eval")}
        return {"done": True, "done_reason": "length" if self.truncated else "stop", **counts, **durations}


class OllamaChat(OllamaGenerate):
    def _content(self, text: str) -> Object:
        if self.call and text:
            function = {"index": 0, "name": self.call.name, "arguments": self.call.arguments}
            calls = [{"id": f"call_{self.id}", "function": function}]
            return {"message": {"role": "assistant", "content": "", "tool_calls": calls}}
        return {"message": {"role": "assistant", "content": text}}


def _line(document: Object) -> bytes:
    return compact_json(document).encode() + b"\n"
