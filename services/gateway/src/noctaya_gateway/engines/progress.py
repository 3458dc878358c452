"""Tells whether an engine that sends no output still works, as it does through a long prompt.

The examiner reads this only for a suspected replica. A wrong `STILL` gets a healthy engine killed, so
whatever is in doubt is `UNKNOWN`.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from typing import Final

import msgspec

from noctaya_gateway.backends.json_client import Unreadable
from noctaya_gateway.backends.suspicions import Sign

INTERVAL: Final = 5.0
"""Seconds between two readings."""

Get = Callable[[str], Awaitable[bytes]]
"""Returns the replica's body at a path, however long that takes. Raises Unreadable."""


class _Answer(msgspec.Struct):
    n_decoded: int = 0


class _Slot(msgspec.Struct):
    """What moves in an item of llama-server's `/slots`."""

    is_processing: bool
    id_task: int = -1
    n_prompt_tokens_processed: int | None = None
    next_token: list[_Answer] | _Answer = []


class _Props(msgspec.Struct):
    """llama-server's `/props`."""

    build_info: str = ""
    system_prompt: str | None = None


class _LlamaServer:
    """Older builds answer `/slots` between two batches. Newer ones answer at once, and count tokens there."""

    path = "/slots"

    def __init__(self) -> None:
        self._slots: list[_Slot] = []

    def sign_of(self, body: bytes) -> Sign:
        before = self._slots
        self._slots = msgspec.json.decode(body, type=list[_Slot])
        has_counters = any(slot.n_prompt_tokens_processed is not None for slot in self._slots)
        return Sign.STILL if has_counters and self._slots == before else Sign.MOVED

    async def answers_between_steps(self, get: Get) -> bool:
        # ik_llama.cpp is silent through a whole prompt. It names no build, and still has a system prompt.
        props = msgspec.json.decode(await get("/props"), type=_Props)
        return bool(props.build_info) and props.system_prompt is None


class _Vllm:
    """Its core answers `/health_generate` between two steps. Older versions lack the route."""

    path = "/health_generate?timeout_s=86400"

    def sign_of(self, _body: bytes) -> Sign:
        return Sign.MOVED

    async def answers_between_steps(self, get: Get) -> bool:
        await get("/health")
        return True


_Source = _LlamaServer | _Vllm
_SOURCES: Final[dict[str, type[_Source]]] = {"llamacpp": _LlamaServer, "vllm": _Vllm}


async def signs_of(engine: str, get: Get) -> AsyncGenerator[Sign]:
    """Yield a reading every few seconds; none for an engine that has no sign of progress."""
    if engine not in _SOURCES:
        return
    source = _SOURCES[engine]()
    while True:
        async with aclosing(_read(source, get)) as signs:
            async for sign in signs:
                yield sign
        await asyncio.sleep(INTERVAL)


async def _read(source: _Source, get: Get) -> AsyncGenerator[Sign]:
    """Ask once. A request that was given up would lose its place, and could keep a thread of the engine."""
    answer = asyncio.ensure_future(get(source.path))
    try:
        while not answer.done():
            await asyncio.wait([answer], timeout=INTERVAL)
            if not answer.done():
                sign = await _sign_of_silence(source, get)
                if not answer.done():
                    yield sign
        yield source.sign_of(answer.result())
    except (Unreadable, msgspec.MsgspecError):
        yield Sign.UNKNOWN
    finally:
        answer.cancel()


async def _sign_of_silence(source: _Source, get: Get) -> Sign:
    """Ask for a page that needs no inference. Its answer also shows that the server has a free thread."""
    try:
        async with asyncio.timeout(INTERVAL):
            is_known = await source.answers_between_steps(get)
    except (TimeoutError, Unreadable, msgspec.MsgspecError):
        return Sign.UNKNOWN
    return Sign.STILL if is_known else Sign.UNKNOWN
