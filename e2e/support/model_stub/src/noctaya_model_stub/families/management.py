"""What stands in front of vLLM's and SGLang's inference: keys, and the routes that manage the engine."""

import asyncio
import os
import sys
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing

from ..connection import Request, Response
from ..memory import SGLANG_CRASH
from ..middleware import Middleware
from ..settings import BadInput
from ..sleep import Sleep, SleepFailed, pieces_of
from .plain import Plain, Refusal, json_object

VLLM_KEYED = ("/v1", "/v2", "/inference", "/cohere")
VLLM_DEVELOPMENT = {
    "/sleep": "POST",
    "/wake_up": "POST",
    "/is_sleeping": "GET",
    "/collective_rpc": "POST",
    "/reset_prefix_cache": "POST",
    "/server_info": "GET",
    "/is_paused": "GET",
}
"""The method of each route that VLLM_SERVER_DEV_MODE opens. vLLM has some twenty more."""
SGLANG_ADMIN = {"/release_memory_occupation", "/resume_memory_occupation", "/flush_cache"}
SGLANG_DISCONNECT_POLL = 4.0  # how often it looks whether the client of an unstreamed request is still there


class Management:
    """For an engine that can't sleep: every request goes to the family."""

    def __init__(self, family: Plain) -> None:
        self.family, self.generator = family, family.generator
        self.settings, self.replies = family.settings, family.replies
        self.sleep = Sleep(self.generator)

    def respond(self, request: Request) -> Response:
        if self.sleep.sleeping and request.method == "POST" and request.path in self.family.apis:
            return self.sleep.after_wake(request, lambda: self.family.respond(request))
        return self.family.respond(request)

    def unauthorized(self, request: Request, keys: tuple[str, ...]) -> bytes | None:
        scheme, _, key = request.headers.get("authorization", "").partition(" ")
        if not keys or request.method == "OPTIONS" or (scheme.lower() == "bearer" and key in keys):
            return None
        return self.replies.json(401, {"error": "Unauthorized"})


class VllmManagement(Management):
    """As observed with vLLM 0.35. Its key does not guard the development routes."""

    def __init__(self, family: Plain) -> None:
        super().__init__(family)
        self._middleware = Middleware(self.settings.middleware)

    def respond(self, request: Request) -> Response:
        return self._through_middleware(request) if self.settings.middleware else self._route(request)

    async def _through_middleware(self, request: Request) -> AsyncGenerator[bytes]:
        if refusal := await self._middleware.refusal(request):
            yield self.replies.text(refusal[0], refusal[1].decode(), "application/json")
            return
        async with aclosing(pieces_of(self._route(request))) as pieces:
            async for piece in pieces:
                yield piece

    def _route(self, request: Request) -> Response:
        keys = self.settings.api_keys
        if keys and request.path.startswith(VLLM_KEYED) and (refusal := self.unauthorized(request, keys)):
            return refusal
        if not self.settings.development or request.path not in VLLM_DEVELOPMENT:
            return super().respond(request)
        if request.method != VLLM_DEVELOPMENT[request.path]:
            return self.replies.json(405, {"detail": "Method Not Allowed"})
        return self._development(request)

    async def _development(self, request: Request) -> AsyncGenerator[bytes]:
        try:
            yield self.replies.json(200, await self._manage(request))
        except SleepFailed as error:
            yield self.family.refuse(request, Refusal(500, str(error)))
        except BadInput as error:
            yield self.family.refuse(request, error)

    async def _manage(self, request: Request) -> object:
        match request.path:
            case "/sleep":
                level, mode = request.query.get("level", ["1"])[-1], request.query.get("mode", ["abort"])[-1]
                if level not in {"0", "1", "2"} or mode not in {"abort", "wait", "keep"}:
                    raise Refusal(400, "1 validation error: level or mode", type="Bad Request")
                frees = level != "0" and (self.settings.sleep_mode or not self.settings.gpu)
                await self.sleep.sleep(mode=mode, frees=frees, keeps_weights=level != "2")
                return {"status": "sleeping", "level": int(level)}
            case "/wake_up":
                await self.sleep.wake()
                return {"status": "awake", "tags": request.query.get("tags")}
            case "/is_sleeping" | "/is_paused":
                return {request.path[1:]: self.sleep.sleeping}
            case "/collective_rpc" if "method" not in json_object(request):
                raise Refusal(400, "Missing 'method' in request body", type="Bad Request")
        return {}


class SglangManagement(Management):
    """From SGLang's source; no real SGLang was run. A wrong release or resume ends the process."""

    def __init__(self, family: Plain) -> None:
        super().__init__(family)
        self._abandoned_until = 0.0

    @property
    def _busy(self) -> bool:
        """Whether its scheduler has a request, also one whose client has left unnoticed."""
        return bool(self.generator.running) or time.monotonic() < self._abandoned_until

    def respond(self, request: Request) -> Response:
        admin_key = self.settings.admin_key
        keys = (admin_key,) if admin_key and request.path in SGLANG_ADMIN else self.settings.api_keys
        if not request.path.startswith("/health") and (refusal := self.unauthorized(request, keys)):
            return refusal
        match request.path:
            case "/release_memory_occupation" | "/resume_memory_occupation":
                return self._occupation(request)
            case "/flush_cache" if self._busy:
                return self.replies.text(400, "Flush cache failed.\n")
            case "/flush_cache":
                return self.replies.text(200, "Cache flushed.\n")
            case "/server_info" | "/get_server_info":  # all its arguments, also the keys
                api_key = next(iter(self.settings.api_keys), None)
                return self.replies.json(200, {"api_key": api_key, "admin_api_key": admin_key or None})
            case "/health" if self.sleep.sleeping and self.generator.behaviour.health_delay:
                return self.sleep.after_wake(request, lambda: self.family.respond(request))  # it generates
        response = super().respond(request)
        return response if isinstance(response, bytes) else self._outliving_client(response)

    async def _outliving_client(self, response: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
        """An answer of which nothing was sent yet goes on until the next look at its client."""
        began, sent = time.monotonic(), False
        try:
            async with aclosing(response):
                async for piece in response:
                    sent = True
                    yield piece
        except asyncio.CancelledError:
            if not sent:
                now = time.monotonic()
                noticed = now + (began - now) % SGLANG_DISCONNECT_POLL
                self._abandoned_until = max(self._abandoned_until, noticed)
            raise

    async def _occupation(self, request: Request) -> AsyncGenerator[bytes]:
        if not request.headers.get("content-type", "").startswith("application/json"):
            yield self.replies.json(400, {"error": {"message": "the body must be a JSON object"}})
            return
        try:
            json_object(request)
            await (self._release() if request.path.startswith("/release") else self._resume())
            yield self.replies.json(200, None)
        except (BadInput, SleepFailed) as error:
            yield self.replies.json(400, {"error": {"message": str(error)}})

    async def _release(self) -> None:
        if self._busy:
            self.generator.note("abort")
            _crash("AssertionError: memory was released while a request ran")
        frees = self.settings.sleep_mode or not self.settings.gpu
        loses = self.settings.sleep_mode and not self.settings.weights_backup
        try:
            await self.sleep.sleep(frees=frees, keeps_weights=not loses)
        except SleepFailed as error:
            _crash(f"RuntimeError: {error}")

    async def _resume(self) -> None:
        if not self.sleep.sleeping:
            _crash("KeyError: memory was resumed that had not been released")
        await self.sleep.wake()


def _crash(message: str) -> None:
    print(message, file=sys.stderr, flush=True)
    os._exit(SGLANG_CRASH)


def management_of(family: Plain) -> Management:
    kinds = {"vllm": VllmManagement, "sglang": SglangManagement}
    return kinds.get(family.settings.family or family.settings.engine, Management)(family)
