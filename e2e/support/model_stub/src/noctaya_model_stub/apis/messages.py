"""The bodies of Anthropic's Messages API."""

from .answer import Answer, Object, named_event

ERROR_TYPES = {400: "invalid_request_error", 404: "not_found_error", 429: "rate_limit_error"}


class Message(Answer):
    def whole(self) -> Object:
        return self._message([self._block(done=True)], self._stop_reason(), self._usage(self.tokens))

    def first_events(self) -> bytes:
        start = named_event("message_start", message=self._message([], None, self._first_usage()))
        return start + named_event("content_block_start", index=0, content_block=self._block(done=False))

    def event(self, index: int, piece: str) -> bytes:
        kind, field = ("input_json_delta", "partial_json") if self.call else ("text_delta", "text")
        return named_event("content_block_delta", index=0, delta={"type": kind, field: piece})

    def last_events(self) -> bytes:
        delta = {"stop_reason": self._stop_reason(), "stop_sequence": None}
        return (
            named_event("content_block_stop", index=0)
            + named_event("message_delta", delta=delta, usage=self._last_usage())
            + named_event("message_stop")
        )

    def _usage(self, tokens: int) -> Object:
        return {"input_tokens": self.prompt_tokens, "output_tokens": tokens}

    def _first_usage(self) -> Object:
        return self._usage(0)

    def _last_usage(self) -> Object:
        return {"output_tokens": self.tokens}

    def _block(self, *, done: bool) -> Object:
        if self.call:
            arguments = self.call.arguments if done else {}
            return {"type": "tool_use", "id": f"toolu_{self.id}", "name": self.call.name, "input": arguments}
        return {"type": "text", "text": self.text() if done else ""}

    def _stop_reason(self) -> str:
        return "tool_use" if self.call else "max_tokens" if self.truncated else "end_turn"

    def _message(self, content: list[Object], stop_reason: str | None, usage: Object) -> Object:
        return {
            "id": f"msg_{self.id}",
            "type": "message",
            "role": "assistant",
            "model": self.model,
            "content": content,
            "stop_reason": stop_reason,
            "stop_sequence": None,
            "usage": usage,
        }


def error_body(status: int, message: str) -> Object:
    return {"type": "error", "error": {"type": ERROR_TYPES.get(status, "api_error"), "message": message}}
