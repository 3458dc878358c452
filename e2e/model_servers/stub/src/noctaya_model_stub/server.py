"""The stub's routes and counters."""

import asyncio
import json
import os
import time
from collections import deque
from collections.abc import AsyncGenerator, Iterator
from contextlib import contextmanager
from dataclasses import replace
from http import HTTPStatus
from typing import Any, Self

from .completions import Completion, compact_json
from .connection import Connection, Request, Response
from .settings import BadInput, Behaviour, Settings, integer

CHAT = "/v1/chat/completions"
BACKLOG = 16384  # a gateway releases thousands of held requests at once
BURST = 16  # a stream without delays yields to the event loop after this many tokens
ACCEPT_TURNS = 3  # of the event loop, until asyncio has accepted a connection
PHRASES = {status.value: status.phrase for status in HTTPStatus}


class Stub:
    """Listens as an async context manager. Leaving it cuts running requests, as engines do."""

    def __init__(self, settings: Settings | None = None) -> None:
        self.settings = settings or Settings()
        self.behaviour: Behaviour = replace(self.settings)
        self.requests: deque[Request] = deque(maxlen=self.settings.kept_requests)
        self.asked = self.running = self.peak = self.completed = self.broken = 0
        self._latest = {"traceparent": "", "askedAt": 0.0, "leftAt": 0.0}
        self._draining = False
        self._loaded_at = time.monotonic() + self.settings.startup_delay
        self._transports: set[asyncio.Transport] = set()
        self._identity = f"x-stub-pod: {self.settings.pod}\r\nx-stub-pid: {os.getpid()}\r\n"

    async def __aenter__(self) -> Self:
        def connect() -> Connection:
            return Connection(self._respond, self._transports, lambda: self._stamp("leftAt"))

        listen = asyncio.get_running_loop().create_server
        self._server = await listen(connect, self.settings.host, self.settings.port, backlog=BACKLOG)
        self.port: int = self._server.sockets[0].getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        return self

    async def __aexit__(self, *exception: object) -> None:
        # A server that closes while it accepts a connection leaks that connection.
        for listener in self._server.sockets:
            asyncio.get_running_loop().remove_reader(listener.fileno())
        for _ in range(ACCEPT_TURNS):
            await asyncio.sleep(0)
        self._server.close()
        while self._transports:
            for transport in self._transports:
                transport.abort()
            await asyncio.sleep(0)

    @property
    def healthy(self) -> bool:
        forced = self.behaviour.healthy
        return time.monotonic() >= self._loaded_at if forced is None else forced

    async def drain(self, seconds: float) -> None:
        """Refuse new requests, as vLLM does, and wait for the running ones."""
        self._draining = True
        deadline = time.monotonic() + seconds
        while self.running and time.monotonic() < deadline:  # noqa: ASYNC110 - adds no cost to requests
            await asyncio.sleep(0.005)

    def _stamp(self, event: str) -> None:
        self._latest[event] = time.monotonic()

    def _respond(self, request: Request) -> Response:
        if self._draining and request.path not in {"/metrics", "/control"}:
            return self._json(503, {"error": "Server is unavailable. Please try again later."})
        try:
            match request.method, request.path:
                case "POST", "/v1/chat/completions" | "/v1/completions":
                    return self._complete(request)
                case "GET", "/health":
                    return self._slow_health() if self.behaviour.health_delay else self._health()
                case "GET", "/v1/models":
                    model = {"id": self.settings.model, "object": "model", "owned_by": "stub"}
                    return self._json(200, {"object": "list", "data": [model]})
                case "GET", "/metrics":
                    return self._response(200, self._metrics().encode(), "text/plain; version=0.0.4")
                case "POST", "/control":
                    return self._json(200, self._control(_json_object(request) if request.body else {}))
        except BadInput as error:
            return self._error(400, str(error))
        return self._error(404, f"{request.method} {request.path} is not served")

    def _health(self) -> bytes:
        return self._json(200, {"status": "ok"}) if self.healthy else self._json(503, {"status": "loading"})

    async def _slow_health(self) -> AsyncGenerator[bytes]:
        await asyncio.sleep(self.behaviour.health_delay)
        yield self._health()

    def _metrics(self) -> str:
        label = f'{{model_name="{self.settings.model}"}}'
        series = [
            ("gauge", "vllm:num_requests_running", self.running),
            ("gauge", "vllm:num_requests_waiting", 0),
            ("gauge", "vllm:kv_cache_usage_perc", 0),
            ("gauge", "stub_peak_requests", self.peak),
            ("counter", "stub_completed_requests_total", self.completed),
            ("counter", "stub_broken_requests_total", self.broken),
        ]
        return "".join(f"# TYPE {name} {kind}\n{name}{label} {value}\n" for kind, name, value in series)

    def _control(self, changes: dict[str, Any]) -> dict[str, object]:
        changed = replace(self.behaviour)  # a copy, so that a bad field changes nothing
        for name, value in changes.items():
            changed.set(name, value)
        self.behaviour = changed
        fields = ("healthy", "asked", "running", "peak", "completed", "broken")
        return {"pod": self.settings.pod, **self._latest} | {name: getattr(self, name) for name in fields}

    def _complete(self, request: Request) -> Response:
        self.asked += 1
        self._stamp("askedAt")
        self._latest["traceparent"] = request.headers.get("traceparent", "")
        self.requests.append(request)
        if self.behaviour.fail_status:
            return self._error(self.behaviour.fail_status, "told to fail")
        body = _json_object(request)
        tokens = body.get("max_tokens") or body.get("max_completion_tokens") or self.behaviour.token_count
        options = body.get("stream_options")
        completion = Completion(
            chat=request.path == CHAT,
            model=str(body.get("model") or self.settings.model),
            number=self.asked,
            tokens=integer("tokens", request.query.get("tokens", [tokens])[-1], lowest=1),
            token_size=self.behaviour.token_size,
            include_usage=isinstance(options, dict) and options.get("include_usage") is True,
        )
        if body.get("stream") is True:
            return self._stream(completion)
        response = self._response(200, completion.whole())
        if self.behaviour.token_delay or self.behaviour.cut_after:
            return self._delay(response, completion.tokens)
        self.peak = max(self.peak, self.running + 1)
        self.completed += 1
        return response

    @contextmanager
    def _counted(self) -> Iterator[None]:
        self.running += 1
        self.peak = max(self.peak, self.running)
        try:
            yield
            self.completed += 1
        except BaseException:
            self.broken += 1
            raise
        finally:
            self.running -= 1

    async def _delay(self, response: bytes, tokens: int) -> AsyncGenerator[bytes]:
        with self._counted():
            for sent in range(tokens):
                if 0 < self.behaviour.cut_after <= sent:
                    yield response[:-1]
                    raise ConnectionAbortedError
                await asyncio.sleep(self.behaviour.token_delay)
            yield response

    async def _stream(self, completion: Completion) -> AsyncGenerator[bytes]:
        with self._counted():
            yield self._head(200, "text/event-stream", "transfer-encoding: chunked")
            for sent, event in enumerate(completion.events()):
                if 0 < self.behaviour.cut_after <= sent:
                    raise ConnectionAbortedError
                if self.behaviour.token_delay or sent % BURST == BURST - 1:
                    await asyncio.sleep(self.behaviour.token_delay)
                yield _chunk(event)
            yield _chunk(completion.last_events()) + _chunk(b"")

    def _head(self, status: int, content_type: str, framing: str) -> bytes:
        line = f"HTTP/1.1 {status} {PHRASES.get(status, 'Other')}"
        return f"{line}\r\ncontent-type: {content_type}\r\n{framing}\r\n{self._identity}\r\n".encode()

    def _response(self, status: int, body: bytes, content_type: str = "application/json") -> bytes:
        return self._head(status, content_type, f"content-length: {len(body)}") + body

    def _json(self, status: int, body: object) -> bytes:
        return self._response(status, compact_json(body).encode())

    def _error(self, status: int, message: str) -> bytes:
        error = {"message": message, "type": "stub_error", "param": None, "code": None}
        return self._json(status, {"error": error})


def _chunk(data: bytes) -> bytes:
    return b"%x\r\n%b\r\n" % (len(data), data)


def _json_object(request: Request) -> dict[str, Any]:
    try:
        body = json.loads(request.body)
    except ValueError as error:
        raise BadInput(f"the body is not JSON: {error}") from error
    if not isinstance(body, dict):
        raise BadInput("the body is not a JSON object")
    return body
