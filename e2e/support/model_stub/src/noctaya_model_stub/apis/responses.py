"""The bodies of OpenAI's Responses API."""

from .answer import CREATED, Answer, Object, named_event


class ModelResponse(Answer):
    """A response that is `completed` even at its limit of tokens, as those of llama.cpp and Ollama are."""

    _sequence = -1

    @property
    def response_id(self) -> str:
        return f"resp_{self.id}"

    @property
    def final_status(self) -> str:
        return "completed"

    def whole(self) -> Object:
        usage = {
            "input_tokens": self.prompt_tokens,
            "input_tokens_details": {"cached_tokens": 0},
            "output_tokens": self.tokens,
            "output_tokens_details": {"reasoning_tokens": 0},
            "total_tokens": self.prompt_tokens + self.tokens,
        }
        return self.without_output(self.final_status) | {"output": [self._item(done=True)], "usage": usage}

    def without_output(self, status: str) -> Object:
        return {
            "id": self.response_id,
            "object": "response",
            "created_at": CREATED,
            "model": self.model,
            "status": status,
            "incomplete_details": {"reason": "max_output_tokens"} if status == "incomplete" else None,
            "output": [],
            "usage": None,
            "background": self.request.get("background") is True,
            "previous_response_id": self.request.get("previous_response_id"),
            "parallel_tool_calls": True,
            "tool_choice": self.request.get("tool_choice") or "auto",
            "tools": self.request.get("tools") or [],
        }

    def first_events(self) -> bytes:
        begun = self.without_output("in_progress")
        events = self._event("created", response=begun) + self._event("in_progress", response=begun)
        events += self._event("output_item.added", output_index=0, item=self._item(done=False))
        return events if self.call else events + self._text_event("content_part.added", part=_part(""))

    def event(self, index: int, piece: str) -> bytes:
        if self.call:
            return self._item_event("function_call_arguments.delta", delta=piece)
        return self._text_event("output_text.delta", delta=piece, logprobs=[])

    def last_events(self) -> bytes:
        text = self.text()
        if self.call:
            events = self._item_event("function_call_arguments.done", name=self.call.name, arguments=text)
        else:
            events = self._text_event("output_text.done", text=text, logprobs=[])
            events += self._text_event("content_part.done", part=_part(text))
        events += self._event("output_item.done", output_index=0, item=self._item(done=True))
        return events + self._event(self.final_status, response=self.whole())

    @property
    def _item_id(self) -> str:
        return f"{'fc' if self.call else 'msg'}_{self.id}"

    def _item(self, *, done: bool) -> Object:
        item = {"id": self._item_id, "status": "completed" if done else "in_progress"}
        text = self.text() if done else ""
        if self.call:
            call = {"call_id": f"call_{self.id}", "name": self.call.name, "arguments": text}
            return {**item, "type": "function_call", **call}
        return {**item, "type": "message", "role": "assistant", "content": [_part(text)] if done else []}

    def _text_event(self, kind: str, **fields: object) -> bytes:
        return self._item_event(kind, content_index=0, **fields)

    def _item_event(self, kind: str, **fields: object) -> bytes:
        return self._event(kind, item_id=self._item_id, output_index=0, **fields)

    def _event(self, kind: str, **fields: object) -> bytes:
        self._sequence += 1
        return named_event(f"response.{kind}", sequence_number=self._sequence, **fields)


def _part(text: str) -> Object:
    return {"type": "output_text", "text": text, "annotations": [], "logprobs": []}
