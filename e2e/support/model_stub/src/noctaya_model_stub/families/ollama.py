"""Ollama, as observed with version 0.24."""

import asyncio
import time
import zlib
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import ClassVar
from urllib.parse import unquote

from ..apis import messages, prompt
from ..apis.answer import CREATED, Answer, Object, ToolCall
from ..apis.embeddings import Embeddings, OllamaEmbeddings
from ..apis.engine_usage import OllamaMessage, OllamaText
from ..apis.ollama import TIME, OllamaChat, OllamaGenerate
from ..connection import Request, Response
from ..generator import Generator
from .engine import EMBEDDINGS, MESSAGES, Engine
from .ollama_models import Model, Models
from .plain import CHAT, COMPLETIONS, Refusal

VERSION = "0.24.0"
GENERATE = "/api/generate"
DETAILS = {"format": "gguf", "family": "llama", "parameter_size": "135M", "quantization_level": "Q8_0"}


class Ollama(Engine):
    """Is ready at once, and loads a model with its first request. It cuts a prompt that is too long."""

    apis: ClassVar[Mapping[str, type[Answer]]] = {
        **Engine.apis,
        COMPLETIONS: OllamaText,
        MESSAGES: OllamaMessage,
        GENERATE: OllamaGenerate,
        "/api/chat": OllamaChat,
        EMBEDDINGS: Embeddings,
        "/api/embed": OllamaEmbeddings,
    }

    def __init__(self, generator: Generator) -> None:
        super().__init__(generator)
        self._models = Models(self.settings)
        self._loaded: dict[str, int] = {}  # the context length of each model that has been used

    def check_available(self, request: Request) -> None:
        """Ollama takes requests until it ends."""

    def error_body(self, path: str, refusal: Refusal) -> Object:
        if path == MESSAGES:
            return messages.error_body(refusal.status, str(refusal))
        if not path.startswith("/v1/"):
            return {"error": str(refusal)}
        kind = messages.ERROR_TYPES.get(refusal.status, "api_error")
        return {"error": {"message": str(refusal), "type": kind, "param": None, "code": None}}

    def route(self, request: Request) -> Response:
        if request.path in self.apis:
            return self.replies.text(405, "405 method not allowed")
        if request.path == "/":
            return self.replies.text(200, "Ollama is running")
        document = self._read(request.path) if request.method in {"GET", "HEAD"} else self._manage(request)
        if document is None:
            return self.replies.text(404, "404 page not found")
        return self.replies.json(200, document)

    def _read(self, path: str) -> Object | None:
        if path.startswith("/v1/models/"):
            name = unquote(path.removeprefix("/v1/models/"))
            self._stored(name)
            return _openai_entry(name)
        match path:
            case "/v1/models":
                return {"object": "list", "data": [*map(_openai_entry, self._models.all())] or None}
            case "/api/version":
                return {"version": VERSION}
            case "/api/tags":
                return {"models": [_entry(name) | {"modified_at": TIME} for name in self._models.all()]}
            case "/api/ps":
                state = {"expires_at": TIME, "size_vram": 0}
                loaded = self._loaded.items()
                return {"models": [_entry(name) | state | {"context_length": size} for name, size in loaded]}
        return None

    def _manage(self, request: Request) -> Object | None:
        match request.method, request.path:
            case "POST", "/api/show":
                info = {"general.architecture": "llama", "llama.context_length": self.settings.context_length}
                shown = {"details": DETAILS, "model_info": info, "capabilities": ["completion", "tools"]}
                weights, parameters = self._model(_named(self.parse(request)))
                shown["parameters"] = "\n".join(f"{name:30} {value}" for name, value in parameters.items())
                return {"modelfile": f"FROM {weights}\n", "template": "", "modified_at": TIME, **shown}
            case "POST", "/api/create":
                body = self.parse(request)
                base = [self._model(str(body["from"])).weights] if body.get("from") else body.get("files")
                if not base:
                    raise Refusal(400, "neither 'from' or 'files' was specified")
                weights = "+".join([*base, *(body.get("adapters") or ())])
                self._models.put(_named(body), Model(weights, body.get("parameters") or {}))
            case "POST", "/api/copy":
                body = self.parse(request)
                self._models.put(str(body.get("destination", "")), self._model(str(body.get("source", ""))))
            case "DELETE", "/api/delete":
                self._models.remove(self._stored(_named(self.parse(request))))
            case _:
                return None
        return {"status": "success"}

    def select_model(self, path: str, body: Object) -> tuple[str, str]:
        if path in {CHAT, MESSAGES} and not body.get("messages"):
            raise Refusal(400, "[] is too short - 'messages'" if path == CHAT else "messages is required")
        if path == MESSAGES and not body.get("max_tokens"):
            raise Refusal(400, "max_tokens is required and must be positive")
        name = str(body.get("model") or "") if path in {COMPLETIONS, GENERATE} else _named(body)
        weights, parameters = self._model(name)
        self._loaded[self._stored(name)] = int(parameters.get("num_ctx", self.settings.context_length))
        return name, weights

    def tool_call(self, body: Object) -> ToolCall | None:
        """Ollama ignores `tool_choice`, and takes any output that looks like a call for one."""
        match prompt.structured_output(body):
            case {"name": str(name), "arguments": dict(arguments)} if body.get("tools"):
                return ToolCall(name, arguments)
        return prompt.tool_call(body, "auto")

    def send(self, answer: Answer) -> Response:
        if isinstance(answer, OllamaGenerate) and not {"prompt", "messages"} & {
            field for field, value in answer.request.items() if value
        }:
            return self.replies.json(200, answer.loaded())
        answer.prompt_tokens = min(answer.prompt_tokens, self._loaded[self._stored(answer.model)])
        loading = self.generator.loaded_at - time.monotonic()
        return self._send_after(loading, answer) if loading > 0 else super().send(answer)

    async def _send_after(self, seconds: float, answer: Answer) -> AsyncGenerator[bytes]:
        await asyncio.sleep(seconds)
        response = self.generator.send(answer)
        if isinstance(response, bytes):
            yield response
            return
        async with aclosing(response):
            async for piece in response:
                yield piece

    def _stored(self, name: str) -> str:
        if (stored := self._models.find(name)) is None:
            raise Refusal(404, f"model '{name}' not found")
        return stored

    def _model(self, name: str) -> Model:
        return self._models.all()[self._stored(name)]


def _named(body: Object) -> str:
    if not (name := body.get("model") or body.get("name")):
        raise Refusal(400, "model is required")
    return str(name)


def _entry(name: str) -> Object:
    digest = f"{zlib.crc32(name.encode()):08x}" * 8
    return {"name": name, "model": name, "size": 144_000_000, "digest": digest, "details": DETAILS}


def _openai_entry(name: str) -> Object:
    return {"id": name, "object": "model", "created": CREATED, "owned_by": "library"}
