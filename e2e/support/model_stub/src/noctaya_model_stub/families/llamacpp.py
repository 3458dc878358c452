"""llama.cpp's server with one model, as observed with build 9222."""

from collections.abc import Mapping
from typing import ClassVar

from ..apis import prompt
from ..apis.answer import CREATED, Answer, Object
from ..apis.embeddings import Embeddings
from ..apis.engine_usage import LlamaCppChat, LlamaCppMessage, LlamaCppText
from ..connection import Request, Response
from ..settings import BadInput
from .engine import COUNT_TOKENS, EMBEDDINGS, MESSAGES, PROMPT_FIELDS, Engine
from .plain import CHAT, COMPLETIONS, Refusal

ERROR_TYPES = {400: "invalid_request_error", 404: "not_found_error", 503: "unavailable_error"}


class LlamaCpp(Engine):
    """Answers to any name with its own. A request chooses adapters by number, in `lora`, never by name."""

    apis: ClassVar[Mapping[str, type[Answer]]] = {
        **Engine.apis,
        CHAT: LlamaCppChat,
        COMPLETIONS: LlamaCppText,
        MESSAGES: LlamaCppMessage,
        EMBEDDINGS: Embeddings,
    }

    @property
    def _names(self) -> list[str]:
        return sorted({self.settings.model, *self.settings.other_names})

    def check_available(self, request: Request) -> None:
        if not self.generator.healthy:
            raise Refusal(503, "Loading model")

    def parse(self, request: Request) -> Object:
        try:
            return super().parse(request)
        except BadInput as error:
            raise Refusal(500, f"[json.exception.parse_error.101] {error}") from error

    def error_body(self, path: str, refusal: Refusal) -> Object:
        kind = ERROR_TYPES.get(refusal.status, "server_error")
        return {"error": {"code": refusal.status, "message": str(refusal), "type": kind, **refusal.fields}}

    def route(self, request: Request) -> Response:
        if (request.method, request.path) == ("POST", COUNT_TOKENS):
            return self.count_tokens(request)
        if (request.method, request.path) == ("GET", "/lora-adapters"):
            return self.replies.json(200, self._adapters())
        if (request.method, request.path) == ("GET", "/props") and self.settings.slots:
            slot = {"n_ctx": self.settings.context_length}
            properties = {"default_generation_settings": slot, "total_slots": self.settings.slots}
            return self.replies.json(200, properties | {"model_path": self.settings.weights})
        return super().route(request)

    def metrics(self) -> list[tuple[str, str, float]]:
        return [
            ("gauge", "llamacpp:requests_processing", self.generator.working),
            ("gauge", "llamacpp:requests_deferred", self.generator.waiting),
            ("counter", "llamacpp:n_decode_total", self.generator.generated),
            ("counter", "llamacpp:tokens_predicted_total", self.generator.generated),
        ]

    def model_list(self) -> Object:
        name, length = self._names[0], self.settings.context_length
        entry = {"id": name, "aliases": self._names, "tags": [], "object": "model", "created": CREATED}
        entry |= {"owned_by": "llamacpp", "meta": {"n_ctx": length, "n_ctx_train": max(length, 8192)}}
        as_ollama = {"name": name, "model": name, "type": "model", "capabilities": ["completion"]}
        return {"models": [as_ollama], "object": "list", "data": [entry]}

    def not_found(self, request: Request) -> bytes:
        raise Refusal(404, "File Not Found")

    def select_model(self, path: str, body: Object) -> tuple[str, str]:
        if path == EMBEDDINGS and not self.settings.embeddings:
            message = "This server does not support embeddings. Start it with `--embeddings`"
            raise Refusal(501, message, type="not_supported_error")
        if PROMPT_FIELDS[path] not in body:
            raise Refusal(500 if path == MESSAGES else 400, f"'{PROMPT_FIELDS[path]}' is required")
        if body.get("previous_response_id"):
            raise Refusal(400, "llama.cpp does not support 'previous_response_id'.")
        for item in prompt.reasoning_items(body):
            if not isinstance(item.get("content"), list):
                raise Refusal(400, "item['content'] is not an array")
            if not item["content"]:
                raise Refusal(400, "item['content'] is empty")
        chosen = [] if path == MESSAGES else body.get("lora", [])  # that API drops the member
        if not isinstance(chosen, list) or not all(isinstance(each, dict) for each in chosen):
            raise Refusal(400, "Error: 'lora' must be an array of objects with 'id' and 'scale' fields")
        numbers = [each.get("id") for each in chosen or self._adapters() if each.get("scale")]
        applied = [each["path"] for each in self._adapters() if each["id"] in numbers]
        return self._names[0], "+".join([self.settings.weights, *applied])

    def send(self, answer: Answer) -> Response:
        used, length = answer.prompt_tokens, self.settings.context_length
        if used >= length:
            message = f"request ({used} tokens) exceeds the available context size ({length} tokens)"
            raise Refusal(400, message, type="exceed_context_size_error", n_prompt_tokens=used, n_ctx=length)
        return super().send(answer)

    def _adapters(self) -> list[Object]:
        paths, scales = self.settings.adapters.values(), self.settings.scales
        return [
            {"id": number, "path": path, "scale": scales.get(path, 1.0)} for number, path in enumerate(paths)
        ]
