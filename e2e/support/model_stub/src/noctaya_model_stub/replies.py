"""HTTP responses as bytes."""

import os
from http import HTTPStatus

from .apis.answer import compact_json

PHRASES = {status.value: status.phrase for status in HTTPStatus}


class Replies:
    """Builds responses that name the stub's Pod and process in their headers."""

    def __init__(self, pod: str) -> None:
        self._identity = f"x-stub-pod: {pod}\r\nx-stub-pid: {os.getpid()}\r\n"

    def stream_head(self, content_type: str) -> bytes:
        return self._head(200, content_type, "transfer-encoding: chunked")

    def text(self, status: int, body: str, content_type: str = "text/plain") -> bytes:
        data = body.encode()
        return self._head(status, content_type, f"content-length: {len(data)}") + data

    def json(self, status: int, body: object) -> bytes:
        return self.text(status, compact_json(body), "application/json")

    def _head(self, status: int, content_type: str, framing: str) -> bytes:
        line = f"HTTP/1.1 {status} {PHRASES.get(status, 'Other')}"
        return f"{line}\r\ncontent-type: {content_type}\r\n{framing}\r\n{self._identity}\r\n".encode()


def last_on_connection(reply: bytes) -> bytes:
    """The reply with a header that tells the client to close the connection."""
    return reply.replace(b"\r\n", b"\r\nconnection: close\r\n", 1)


def chunk(data: bytes) -> bytes:
    """One chunk of a stream. No data make no chunk, since an empty one ends the stream."""
    return b"%x\r\n%b\r\n" % (len(data), data) if data else b""


LAST_CHUNK = b"0\r\n\r\n"
