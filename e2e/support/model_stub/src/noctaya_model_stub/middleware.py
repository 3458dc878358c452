"""vLLM's `--middleware`: ASGI classes that may answer a request before the engine sees it."""

import importlib
import inspect
from collections.abc import Awaitable, Callable, Sequence
from typing import Any
from urllib.parse import unquote, urlencode

from .connection import Request
from .settings import BadInput

Message = dict[str, Any]
PASSED = "stub.passed"


class Middleware:
    """Runs the classes on a request's head and body. What they do to a response is not imitated."""

    def __init__(self, names: Sequence[str]) -> None:
        self._app: Callable[..., Awaitable[None]] = _pass
        for name in names:
            module, _, attribute = name.rpartition(".")
            found: Any = getattr(importlib.import_module(module), attribute)
            if inspect.isroutine(found):
                raise BadInput(f"the stub takes only classes as middleware, not {name}")
            self._app = found(self._app)

    async def refusal(self, request: Request) -> tuple[int, bytes] | None:
        """The status and body with which a class answered; None if the request passed them all."""
        sent: list[Message] = []

        async def receive() -> Message:
            return {"type": "http.request", "body": bytes(request.body), "more_body": False}

        async def send(message: Message) -> None:
            sent.append(message)

        headers = [(name.encode("latin-1"), text.encode("latin-1")) for name, text in request.headers.items()]
        scope = {
            "type": "http",
            "method": request.method,
            "path": unquote(request.path),
            "raw_path": request.path.encode("latin-1"),
            "root_path": "",
            "query_string": urlencode(request.query, doseq=True).encode(),
            "headers": headers,
        }
        await self._app(scope, receive, send)
        if sent[0]["type"] == PASSED:
            return None
        return sent[0]["status"], b"".join(message.get("body", b"") for message in sent)


async def _pass(_scope: Message, _receive: object, send: Callable[[Message], Awaitable[None]]) -> None:
    await send({"type": PASSED})
