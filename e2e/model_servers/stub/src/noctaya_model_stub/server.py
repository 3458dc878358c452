"""The stub itself: what each route answers, and what is counted."""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Self

from . import ollama
from .behaviour import Behaviour
from .completions import Completion
from .connection import Answer, Connection, Cut, Request, chunk, head, response
from .settings import SettingError, Settings, whole_number

CHAT = "/v1/chat/completions"
BACKLOG = 16384
"""Thousands of held requests are released at once; the kernel caps it."""
AT_ONCE = 16
"""Tokens without a delay after which others get their turn."""
ACCEPTING_TURNS = 3
"""Turns of the event loop that asyncio needs to accept a connection."""


class Stub:
    """One listening stub; an async context manager. Closing cuts what is in flight, as engines do."""

    def __init__(self, settings: Settings | None = None) -> None:
        self.settings = settings or Settings()
        self.behaviour = Behaviour(
            health_delay=self.settings.health_delay,
            token_delay=self.settings.token_delay,
            token_count=self.settings.token_count,
        )
        self.port = 0
        self.requests: deque[Request] = deque(maxlen=self.settings.remembered)
        """The last completions that were asked for."""
        self.asked = self.running = self.peak = self.completed = self.broken = 0
        self.draining = False
        """From SIGTERM on, if the engine finishes its answers: new requests get 503, as from vLLM."""
        self.traceparent = ""
        """Of the last completion."""
        self.asked_at = self.left_at = 0.0
        """When a completion was last asked for, and a client last left in the middle: monotonic times."""
        self._loaded_at = time.monotonic() + self.settings.startup_delay
        self._idle = asyncio.Event()
        self._idle.set()
        self._server: asyncio.Server | None = None
        self._connections: set[Connection] = set()
        self._identity = f"x-stub-pod: {self.settings.pod}\r\nx-stub-pid: {os.getpid()}\r\n".encode()
        self._routes: dict[str, dict[str, Callable[[Request], Answer]]] = {
            "/health": {"GET": self._health},
            "/metrics": {"GET": self._metrics},
            "/v1/models": {"GET": self._models},
            CHAT: {"POST": self._complete},
            "/v1/completions": {"POST": self._complete},
            "/control": {"POST": self._control},
        }
        if self.settings.engine == "ollama":
            del self._routes["/health"], self._routes["/metrics"]
            self._routes |= {
                "/": {"GET": self._greet, "HEAD": self._greet},
                "/api/version": {"GET": lambda _: self._json(200, {"version": "0.12.0"})},
                "/api/tags": {"GET": self._tags},
                ollama.CHAT: {"POST": self._complete},
                ollama.GENERATE: {"POST": self._complete},
                "/api/embed": {"POST": self._embed},
            }

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def healthy(self) -> bool:
        told = self.behaviour.healthy
        return time.monotonic() >= self._loaded_at if told is None else told

    async def start(self) -> int:
        self._server = await asyncio.get_running_loop().create_server(
            lambda: Connection(self._answer, opened=self._connections, left=self._note_left),
            self.settings.host,
            self.settings.port,
            backlog=BACKLOG,
        )
        self.port = self._server.sockets[0].getsockname()[1]
        return self.port

    def abort(self) -> None:
        for connection in self._connections:
            connection.abort()

    async def close(self) -> None:
        if self._server is not None:
            # A server that closes while it accepts a connection leaves that one open for ever.
            for listening in self._server.sockets:
                asyncio.get_running_loop().remove_reader(listening.fileno())
            for _ in range(ACCEPTING_TURNS):
                await asyncio.sleep(0)
            self._server.close()
        while self._connections:
            self.abort()
            await asyncio.sleep(0)  # a transport closes its socket in the next turn

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def drain(self, seconds: float) -> None:
        """Refuse what is new, and wait until the last answer has ended or the time is over."""
        self.draining = True
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._idle.wait()

    def _note_left(self) -> None:
        self.left_at = time.monotonic()

    def _answer(self, request: Request) -> Answer:
        if self.draining and request.path not in {"/metrics", "/control"}:
            return self._json(503, {"error": "Server is unavailable. Please try again later."})
        methods = self._routes.get(request.path)
        if methods is None:
            return self._error(404, f"{request.path} is not served", request)
        route = methods.get(request.method)
        if route is None:
            allow = f"allow: {', '.join(methods)}\r\n".encode()
            return self._error(405, f"{request.method} is not allowed", request, more=allow)
        try:
            return route(request)
        except SettingError as error:
            return self._error(400, str(error), request)

    def _health(self, _: Request) -> Answer:
        return self._health_after(delay) if (delay := self.behaviour.health_delay) else self._health_now()

    async def _health_after(self, delay: float) -> AsyncGenerator[bytes]:
        await asyncio.sleep(delay)
        yield self._health_now()

    def _health_now(self) -> bytes:
        return self._json(200, {"status": "ok"}) if self.healthy else self._json(503, {"status": "loading"})

    def _greet(self, request: Request) -> Answer:
        """What Ollama's readiness is seen by; it has no `/health`."""
        whole = response(200 if self.healthy else 503, b"Ollama is running", kind="text/plain; charset=utf-8")
        return whole if request.method == "GET" else whole.removesuffix(b"Ollama is running")

    def _tags(self, _: Request) -> Answer:
        return self._json(200, {"models": [{"name": self.settings.model, "model": self.settings.model}]})

    def _embed(self, request: Request) -> Answer:
        body = _json_object(request.body)
        return self._json(200, ollama.embeddings(str(body.get("model")), body.get("input")))

    def _models(self, _: Request) -> Answer:
        model = {"id": self.settings.model, "object": "model", "owned_by": "stub"}
        return self._json(200, {"object": "list", "data": [model]})

    def _metrics(self, _: Request) -> Answer:
        """With vLLM's names for what vLLM has too."""
        label = f'{{model_name="{self.settings.model}"}}'
        values = {
            ("gauge", "vllm:num_requests_running"): self.running,
            ("gauge", "vllm:num_requests_waiting"): 0,
            ("gauge", "vllm:kv_cache_usage_perc"): 0,
            ("gauge", "stub_peak_requests"): self.peak,
            ("counter", "stub_completed_requests_total"): self.completed,
            ("counter", "stub_broken_requests_total"): self.broken,
        }
        lines = [f"# TYPE {name} {kind}\n{name}{label} {value}\n" for (kind, name), value in values.items()]
        body = "".join(lines).encode()
        return response(200, body, kind="text/plain; version=0.0.4", more=self._identity)

    def _control(self, request: Request) -> Answer:
        self.behaviour.change(_json_object(request.body or b"{}"))
        view = {
            "pod": self.settings.pod,
            "pid": os.getpid(),
            "healthy": self.healthy,
            "connections": len(self._connections),
            "asked": self.asked,
            "running": self.running,
            "peak": self.peak,
            "completed": self.completed,
            "broken": self.broken,
            "traceparent": self.traceparent,
            "askedAt": self.asked_at,
            "leftAt": self.left_at,
        }
        return self._json(200, view)

    def _complete(self, request: Request) -> Answer:
        self.asked += 1
        self.asked_at = time.monotonic()
        self.requests.append(request)
        if self.behaviour.fail_status:
            return self._error(self.behaviour.fail_status, "told to fail", request)
        completion = self._wanted(request)
        self.traceparent = request.headers.get("traceparent", "")
        if completion.stream or self.behaviour.token_delay or self.behaviour.cut_after:
            return self._stream(completion) if completion.stream else self._whole(completion)
        self.peak = max(self.peak, self.running + 1)
        self.completed += 1
        return response(200, completion.whole(), more=self._identity)

    @contextmanager
    def _counted(self) -> Iterator[None]:
        """An answer that takes time: running until its end, broken if that comes early."""
        self.running += 1
        self._idle.clear()
        self.peak = max(self.peak, self.running)
        complete = False
        try:
            yield
            complete = True
        finally:
            self.running -= 1
            if not self.running:
                self._idle.set()
            self.completed += complete
            self.broken += not complete

    async def _whole(self, completion: Completion) -> AsyncGenerator[bytes]:
        with self._counted():
            whole = response(200, completion.whole(), more=self._identity)
            for number in range(completion.tokens):
                if 0 < self.behaviour.cut_after <= number:
                    yield whole[:-1]
                    raise Cut
                await asyncio.sleep(self.behaviour.token_delay)
            yield whole

    async def _stream(self, completion: Completion) -> AsyncGenerator[bytes]:
        with self._counted():
            yield head(200, kind=completion.kind, length=None, more=self._identity)
            for number, event in enumerate(completion.events()):
                if 0 < self.behaviour.cut_after <= number:
                    raise Cut
                if self.behaviour.token_delay or number % AT_ONCE == AT_ONCE - 1:
                    await asyncio.sleep(self.behaviour.token_delay)
                yield chunk(event)
            yield chunk(completion.closing()) + chunk(b"")

    def _wanted(self, request: Request) -> Completion:
        body = _json_object(request.body)
        default = body.get("max_tokens") or body.get("max_completion_tokens") or self.behaviour.token_count
        options = body.get("stream_options")
        own = request.path in {ollama.CHAT, ollama.GENERATE}
        return (ollama.OllamaCompletion if own else Completion)(
            chat=request.path in {CHAT, ollama.CHAT},
            model=str(body.get("model") or self.settings.model),
            tokens=whole_number("tokens", request.query.get("tokens", [default])[-1], lowest=1),
            number=self.asked,
            stream=body.get("stream", own) is True,
            usage=isinstance(options, dict) and options.get("include_usage") is True,
            size=self.behaviour.token_size,
        )

    def _json(self, status: int, body: Any) -> bytes:
        return response(status, json.dumps(body, separators=(",", ":")).encode(), more=self._identity)

    def _error(self, status: int, message: str, request: Request, *, more: bytes = b"") -> bytes:
        error: Any = {"message": message, "type": "stub_error", "param": None, "code": None}
        if request.path.startswith("/api/"):
            error = message
        body = json.dumps({"error": error}).encode()
        return response(status, body, more=self._identity + more)


def _json_object(body: bytes) -> dict[str, Any]:
    try:
        found = json.loads(body)
    except ValueError as error:
        raise SettingError(f"the body is no JSON: {error}") from error
    if not isinstance(found, dict):
        raise SettingError("the body is no JSON object")
    return found
