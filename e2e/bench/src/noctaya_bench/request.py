"""The request that every peer gets: 2 KB of chat, with a key."""

from __future__ import annotations

import json
import secrets
from typing import Final

API_KEY: Final = f"sk-{secrets.token_hex(32)}"
CHAT: Final = "/v1/chat/completions"
MODEL: Final = "stub"
BODY_BYTES: Final = 2048


def chat_body(*, stream: bool, size: int = BODY_BYTES) -> bytes:
    """A chat request of exactly so many bytes."""

    def render(filler: str) -> bytes:
        message = {"role": "user", "content": filler}
        return json.dumps({"model": MODEL, "stream": stream, "messages": [message]}).encode()

    return render("x" * (size - len(render(""))))


def request_head(path: str, length: int) -> bytes:
    return (
        f"POST {path} HTTP/1.1\r\nHost: bench.local\r\nAuthorization: Bearer {API_KEY}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n"
    ).encode()


def stream_request(tokens: int) -> bytes:
    body = chat_body(stream=True)
    return request_head(f"{CHAT}?tokens={tokens}", len(body)) + body
