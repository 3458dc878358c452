"""The requests of the measures: 2 KB of chat with a key for each proxy, and one token of a real model."""

from __future__ import annotations

import asyncio
import json
import secrets
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Final

import httpx

API_KEY: Final = f"sk-{secrets.token_hex(32)}"
CHAT: Final = "/v1/chat/completions"
OLLAMA_CHAT: Final = "/api/chat"
MODEL: Final = "stub"
BODY_BYTES: Final = 2048

Message = dict[str, str]


def chat_body(*, stream: bool) -> bytes:
    body = json.dumps({"model": MODEL, "stream": stream, "messages": [{"role": "user", "content": "x"}]})
    return body.replace("x", "x" * (BODY_BYTES - len(body) + 1)).encode()


def request_head(path: str, length: int) -> bytes:
    return (
        f"POST {path} HTTP/1.1\r\nHost: bench.local\r\nAuthorization: Bearer {API_KEY}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n"
    ).encode()


def stream_request(tokens: int, path: str = CHAT) -> bytes:
    return request_head(f"{path}?tokens={tokens}", BODY_BYTES) + chat_body(stream=True)


@asynccontextmanager
async def send(port: int, data: bytes) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    """Send data on a new connection, which is aborted at the end of the block."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    try:
        writer.write(data)
        await writer.drain()
        yield reader, writer
    finally:
        writer.transport.abort()


def first_token(http: httpx.Client, model: str, text: str = "Hello") -> float:
    """Seconds until the first token of a stream, which is read to its end. Raises RuntimeError for none."""
    return stream_one_token(http, model, [{"role": "user", "content": text}])[0]


def stream_one_token(
    http: httpx.Client, model: str, messages: Sequence[Message], **fields: object
) -> tuple[float, int]:
    """Return the seconds until the token, and the prompt's tokens if the stream counts them."""
    question = {"model": model, "max_tokens": 1, "temperature": 0, "stream": True, "messages": messages}
    begun, seconds, lines = time.monotonic(), 0.0, []
    prompt_tokens = 0
    with http.stream("POST", CHAT, json=question | fields) as answer:
        for line in answer.iter_lines():
            lines.append(line)
            event = json.loads(line[5:]) if line.startswith("data: {") else {}
            if usage := event.get("usage"):
                prompt_tokens = usage["prompt_tokens"]
            choices = event.get("choices")
            has_text = choices and choices[0]["delta"].get("content")
            # A token that ends the answer has no text, and shows only in the usage.
            if (has_text or usage) and not seconds:
                seconds = time.monotonic() - begun
    if not seconds:
        raise RuntimeError(
            f"{model} gave no token, and status {answer.status_code}: {' '.join(lines)[-300:]}"
        )
    return seconds, prompt_tokens
