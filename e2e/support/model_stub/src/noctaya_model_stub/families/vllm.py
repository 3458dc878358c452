"""vLLM, as observed with version 0.35."""

import os
import time
from collections.abc import AsyncGenerator, Mapping
from typing import ClassVar

from ..apis import messages, prompt
from ..apis.answer import Answer, Object
from ..apis.engine_usage import VllmChat, VllmMessage, VllmText
from ..apis.responses import ModelResponse
from ..connection import Request, Response
from ..generator import Generator
from .engine import COUNT_TOKENS, MESSAGES, PROMPT_FIELDS, RESPONSES, Engine
from .plain import CHAT, COMPLETIONS, Plain, Refusal
from .vllm_resolver import Resolver
from .vllm_store import ResponseStore

VERSION = "0.35.0"
STOPPING = "cannot schedule new futures after shutdown"
INVALID = "Bad Request"
"""The type of errors in a request's form, which have OpenAI's shape on every API."""
ERROR_TYPES = {400: "BadRequestError", 404: "NotFoundError"}


class LenientVllm(Plain):
    """The plain stub, but it stops as vLLM does: /health stays 200, and new requests get 500."""

    def check_available(self, request: Request) -> None:
        """vLLM refuses only what it would have to tokenize; see `respond`."""

    def respond(self, request: Request) -> Response:
        if self.generator.draining and request.method == "POST" and request.path in self.apis:
            return self._refuse_and_close(request)
        return super().respond(request)

    async def _refuse_and_close(self, request: Request) -> AsyncGenerator[bytes]:
        yield self.replies.json(500, _error_body(request.path, Refusal(500, STOPPING)))
        if request.path != MESSAGES:  # elsewhere the exception reaches uvicorn, which closes unannounced
            raise ConnectionAbortedError


class VllmResponse(ModelResponse):
    @property
    def final_status(self) -> str:
        return "incomplete" if self.truncated else "completed"


class Vllm(Engine, LenientVllm):
    """Knows its served names, which it answers to with the first, and its adapters."""

    apis: ClassVar[Mapping[str, type[Answer]]] = {
        CHAT: VllmChat,
        COMPLETIONS: VllmText,
        RESPONSES: VllmResponse,
        MESSAGES: VllmMessage,
    }

    def __init__(self, generator: Generator) -> None:
        super().__init__(generator)
        self._names = [self.settings.model, *self.settings.other_names]
        self._store = ResponseStore(generator)
        self._resolver = Resolver(self.settings)

    async def close(self) -> None:
        await self._store.close()

    def parse(self, request: Request) -> Object:
        if not request.headers.get("content-type", "").lower().startswith("application/json"):
            message = "1 validation error:\n  Unsupported Media Type: Only 'application/json' is allowed"
            raise Refusal(400, message, type=INVALID)
        return super().parse(request)

    def error_body(self, path: str, refusal: Refusal) -> Object:
        return _error_body(path, refusal)

    def route(self, request: Request) -> Response:
        match request.method, request.path.split("/")[1:]:
            case "GET", ["health" | "health_generate"]:
                return self.replies.text(200 if self.generator.healthy else 503, "")
            case "GET", ["version"]:
                return self.replies.json(200, {"version": VERSION})
            case "POST", ["v1", "messages", "count_tokens"]:
                return self.count_tokens(request)
            case "GET", ["v1", "responses", response_id]:
                return self.replies.json(200, self._store.get(response_id))
            case "POST", ["v1", "responses", response_id, "cancel"]:
                return self.replies.json(200, self._store.cancel(response_id))
        return super().route(request)

    def not_found(self, request: Request) -> bytes:
        known = request.path in self.apis or request.path.rpartition("/")[0] == RESPONSES
        status, detail = (405, "Method Not Allowed") if known else (404, "Not Found")
        return self.replies.json(status, {"detail": detail})

    def model_list(self) -> Object:
        root, length = self.settings.weights or self.settings.model, self.settings.context_length
        cards = [_card(name, root=root, parent=None, max_model_len=length) for name in self._names]
        for name, path in (self.settings.adapters | self._resolver.paths).items():
            cards.append(_card(name, root=path, parent=self.settings.model, max_model_len=None))
        return {"object": "list", "data": cards}

    def invalid(self, field: str) -> Refusal:
        message = f"1 validation error:\n  {{'loc': 'body.{field}', 'msg': 'Field is missing or invalid'}}"
        return Refusal(400, message, type=INVALID, param=f"body.{field}")

    def select_model(self, path: str, body: Object) -> tuple[str, str]:
        for field in (PROMPT_FIELDS[path], *(["model"] if path == MESSAGES else [])):
            if field not in body:
                raise self.invalid(field)
        name = str(body.get("model") or self.settings.model)
        if name in self.settings.adapters:
            return name, f"{self.settings.weights}+{self.settings.adapters[name]}"
        if name not in self._names:
            if (weights := self._resolver.weights(name)) is not None:
                return name, weights
            message = f"The model `{name}` does not exist. Valid aliases: {', '.join(self._names)}."
            raise Refusal(404, message, param="model")
        return self.settings.model, self.settings.weights

    def generate(self, request: Request, body: Object) -> Response:
        if any(item.get("encrypted_content") for item in prompt.reasoning_items(body)):
            raise Refusal(400, "Encrypted content is not supported.")
        choice = prompt.tool_choice(body)
        if request.path in {CHAT, MESSAGES} and choice != "none":
            if choice == "auto" and not self.settings.auto_tools:
                flags = "--enable-auto-tool-choice and --tool-call-parser"
                raise Refusal(400, f'"auto" tool choice requires {flags} to be set')
            if not self.settings.tool_parser:
                raise Refusal(400, f'tool_choice="{choice}" requires --tool-call-parser to be set')
        return super().generate(request, body)

    def send(self, answer: Answer) -> Response:
        if isinstance(answer, ModelResponse) and (previous := answer.request.get("previous_response_id")):
            answer.prompt_tokens += (self._store.get(str(previous))["usage"] or {}).get("total_tokens", 0)
        if answer.prompt_tokens > (length := self.settings.context_length):
            message = f"This model's maximum context length is {length} tokens. However, your prompt contains"
            raise Refusal(400, f"{message} {answer.prompt_tokens} input tokens.", param="input_tokens")
        return self._send_response(answer) if isinstance(answer, ModelResponse) else super().send(answer)

    def _send_response(self, response: ModelResponse) -> Response:
        background = response.request.get("background") is True
        if not self.settings.store or response.request.get("store") is False:
            if background:
                message = "The background mode needs `store` and `VLLM_ENABLE_RESPONSES_API_STORE=1`."
                raise Refusal(400, message, type="invalid_request_error", param="background")
            return self.generator.send(response)
        if background:
            queued = self._store.queue(response)
            if not response.streamed:
                self._store.start(response)
                return self.replies.json(200, queued)
        return self.generator.send(response, done=lambda: self._store.put(response))


def _error_body(path: str, refusal: Refusal) -> Object:
    if path in {MESSAGES, COUNT_TOKENS} and refusal.fields.get("type") != INVALID:
        return messages.error_body(refusal.status, str(refusal))
    kind = ERROR_TYPES.get(refusal.status, "InternalServerError")
    error = {"message": str(refusal), "type": kind, "param": None, "code": refusal.status}
    return {"error": error | refusal.fields}


def _card(name: str, **fields: object) -> Object:
    """An entry of /v1/models. Its time and the id of its permission are new each time."""
    now = int(time.time())
    permission = [{"id": f"modelperm-{os.urandom(8).hex()}", "object": "model_permission", "created": now}]
    return {
        "id": name,
        "object": "model",
        "created": now,
        "owned_by": "vllm",
        **fields,
        "permission": permission,
    }
