"""The page's box to try a model: one request to the service's gateway, passed on as it arrives."""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from typing import Any, Final, Literal

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_variants import MAX_VARIANT_NAME_LENGTH
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.families import FAMILIES
from pydantic import BaseModel, Field

from noctaya_cli.control.interface import Control
from noctaya_cli.errors import ClusterError
from noctaya_cli.gateway_client import GatewayClient
from noctaya_cli.ui.work import Busy, Threads
from noctaya_cli.views.service_view import view_of

MAX_TOKENS: Final = 512
"""For a base model, which may never stop. A chat has no limit, since its model may think first."""
MAX_BYTES: Final = 8 << 20
"""Of an answer: about 30,000 tokens with their chunks."""
MAX_ANSWERS: Final = 4
"""At once. A browser opens six connections to a host, and the page needs the others."""
SILENCE_TIMEOUT: Final = 3600.0
"""Seconds. The gateway ends a wait by its own limit, and the user can cancel."""


class Question(BaseModel):
    """What the user has typed."""

    prompt: str = Field(min_length=1)
    key: str = Field(default="", pattern=r"^[!-~]*$", max_length=4096, repr=False)
    task: Literal[Task.GENERATE, Task.EMBED, Task.RERANK] = Task.GENERATE
    """To rerank, the prompt's first line is the query, and each further one a document."""
    chat: bool = True
    """False for a base model, which has no chat template."""
    family: Family = Family.CUSTOM
    """Engines differ in their API for reranking."""
    variant: str = Field(default="", max_length=MAX_VARIANT_NAME_LENGTH)
    """Empty for the model itself."""

    def request(self, model: str) -> tuple[str, dict[str, Any], dict[str, str]]:
        """The path, the body and the headers."""
        path, body = self._call()
        # The API server keeps the header Authorization for itself.
        return path, {"model": self.variant or model, **body}, {"x-api-key": self.key} if self.key else {}

    def _call(self) -> tuple[str, dict[str, Any]]:
        if self.task is Task.EMBED:
            return "/v1/embeddings", {"input": self.prompt}
        if self.task is Task.RERANK:
            (path, member), (query, *documents) = FAMILIES[self.family].rerank_api, self.prompt.split("\n")
            return path, {"query": query, member: documents}
        # With the usage, so that it is counted with any engine.
        body = {"stream": True, "stream_options": {"include_usage": True}}
        if self.chat:
            return "/v1/chat/completions", {**body, "messages": [{"role": "user", "content": self.prompt}]}
        return "/v1/completions", {**body, "prompt": self.prompt, "max_tokens": MAX_TOKENS}


class Answers:
    """The answers that are under way."""

    def __init__(self) -> None:
        self._threads = Threads(MAX_ANSWERS)
        self._open = 0

    async def stream(self, control: Control, name: str, question: Question) -> AsyncGenerator[bytes]:
        """The gateway's answer, whatever its status; a failure is a last event with an `error`."""
        self._open += 1
        try:
            if self._open > MAX_ANSWERS:
                raise Busy(f"{MAX_ANSWERS} answers are under way already; cancel one")  # noqa: TRY301
            gateway = await self._threads.start(lambda: control.gateway(view_of(control.model(name))))
            async with aclosing(self._pass_on(gateway, name, question)) as chunks:
                async for chunk in chunks:
                    yield chunk
        except (ClusterError, Busy) as error:
            yield f"\ndata: {json.dumps({'error': {'message': str(error)}})}\n\n".encode()
        finally:
            self._open -= 1

    async def _pass_on(self, gateway: GatewayClient, name: str, question: Question) -> AsyncGenerator[bytes]:
        """Read the answer in a thread. On a cluster, a cancelled request ends only with its next bytes."""
        loop, left = asyncio.get_running_loop(), threading.Event()
        chunks: asyncio.Queue[bytes] = asyncio.Queue()

        def read() -> None:
            size = 0
            for chunk in gateway.post(*question.request(name), SILENCE_TIMEOUT):
                if left.is_set():
                    return
                if (size := size + len(chunk)) > MAX_BYTES:
                    raise ClusterError("the answer is far longer than this page can show")
                with suppress(RuntimeError):  # the loop has ended
                    loop.call_soon_threadsafe(chunks.put_nowait, chunk)

        reading = self._threads.start(read)
        reading.add_done_callback(lambda _: chunks.put_nowait(b""))
        try:
            while chunk := await chunks.get():
                yield chunk
            await reading
        finally:
            left.set()
            gateway.cancel()
            reading.cancel()
