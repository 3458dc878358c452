"""Where vLLM, llama.cpp and Ollama put their counts of tokens, and what else a request for them changes."""

from .answer import Object
from .completions import ChatCompletion, TextCompletion
from .messages import Message

FINGERPRINT = {"system_fingerprint": "vllm-0.35.0-stub"}


class VllmText(TextCompletion):
    """Only the last chunk has the fingerprint, whether that is the choice's or the one with the usage."""

    def _report(self) -> Object:
        return super()._report() | FINGERPRINT

    def _running_counts(self, tokens: int) -> Object:
        if not (self._adds_usage_chunk and self.request["stream_options"].get("continuous_usage_stats")):
            return {}
        total = self.prompt_tokens + tokens
        return {"usage": {**self._usage(), "completion_tokens": tokens, "total_tokens": total}}

    def _beside_choice(self, *, last: bool) -> Object:
        if not last:
            return {}
        end = self._running_counts(self.tokens) if self._adds_usage_chunk else FINGERPRINT
        return {**end, "kv_transfer_params": None}


class VllmChat(VllmText, ChatCompletion):
    """A token's chunk has all of vLLM's members, since the benchmark measures what reading them costs."""

    def event(self, index: int, piece: str) -> bytes:
        unset = dict.fromkeys(("logprobs", "finish_reason", "token_ids"))
        choice = {"index": 0, **self._delta(index, piece), **unset}
        return self._chunk(choices=[choice], **self._running_counts(index + 1), kv_transfer_params=None)


class VllmMessage(Message):
    def _last_usage(self) -> Object:
        return self._usage(self.tokens)


class LlamaCppText(TextCompletion):
    """The choice's last chunk has the usage and the timings, asked or not."""

    @property
    def _adds_usage_chunk(self) -> bool:
        return False

    def _report(self) -> Object:
        cached = self.cached_tokens
        usage = {**self._usage(), "prompt_tokens_details": {"cached_tokens": cached}}
        timings = {"cache_n": cached, "prompt_n": self.prompt_tokens - cached, "predicted_n": self.tokens}
        return {"usage": usage, "timings": timings}

    def _running_counts(self, tokens: int) -> Object:
        if self.request.get("timings_per_token") is not True:
            return {}
        return {"timings": {**self._report()["timings"], "predicted_n": tokens}}

    def _beside_choice(self, *, last: bool) -> Object:
        return self._report() if last else {}


class LlamaCppChat(LlamaCppText, ChatCompletion):
    """The last chunk has the timings, whether that is the choice's or the one with the usage."""

    thoughts_field = "reasoning_content"
    _adds_usage_chunk = TextCompletion._adds_usage_chunk

    def _beside_choice(self, *, last: bool) -> Object:
        return {"timings": self._report()["timings"]} if last and not self._adds_usage_chunk else {}


class LlamaCppMessage(Message):
    def _usage(self, tokens: int) -> Object:
        evaluated = self.prompt_tokens - self.cached_tokens
        return {
            "cache_read_input_tokens": self.cached_tokens,
            "input_tokens": evaluated,
            "output_tokens": tokens,
        }


class OllamaText(TextCompletion):
    """In a stream that has asked for the usage, every other chunk has one of zeros."""

    def _beside_choice(self, *, last: bool) -> Object:
        return {"usage": dict.fromkeys(self._usage(), 0)} if self._adds_usage_chunk else {}


class OllamaMessage(VllmMessage):
    """The first event has only a guess of the input."""

    def _first_usage(self) -> Object:
        return {"input_tokens": self.prompt_tokens // 3, "output_tokens": 0}
