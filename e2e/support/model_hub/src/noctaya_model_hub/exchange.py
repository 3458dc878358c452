"""Requests, their log, and responses."""

import json
import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from urllib.parse import parse_qsl, unquote, urlsplit

from .content import Content


class Request:
    """Header names are in lower case. The handler sets `route` and the file's `path` for faults and log."""

    def __init__(self, method: str, target: str, headers: Mapping[str, str], body: bytes = b"") -> None:
        self.method, self.target, self.headers, self.body = method, target, headers, body
        _, _, self.url_path, query, _ = urlsplit(target)  # a proxy gets the whole URL
        self.segments = [unquote(part) for part in self.url_path.split("/")[1:]]
        self.query = dict(parse_qsl(query, keep_blank_values=True))
        self.host = headers.get("host", "localhost")
        self.range = headers.get("range", "")
        self.authorization = headers.get("authorization", "")
        self.bearer = self.authorization.partition("Bearer ")[2]
        self.route, self.path = "unknown", ""
        self.status = self.sent = 0  # of the response; `sent` counts the bytes of its body

    def __repr__(self) -> str:
        return f"<{self.route}: {self.method} {self.target} {self.range}: {self.status}, {self.sent} bytes>"


class RequestLog(list[Request]):
    """Requests, oldest first. A request and its bytes are logged before the client can have them."""

    def of(self, route: str, path: str = "*", *, method: str = "") -> list[Request]:
        to_route = (request for request in self if request.route == route and method in {"", request.method})
        return [request for request in to_route if fnmatchcase(request.path, path)]


class Reply:
    """Sends the bytes `span` of its content. A dict or a list is sent as JSON."""

    def __init__(self, status: int, body: object = "", headers: Mapping[str, str] | None = None) -> None:
        self.status, self.headers = status, dict(headers or {})
        if not isinstance(body, Content | bytes | str):
            self.headers["Content-Type"] = "application/json; charset=utf-8"
            body = json.dumps(body)
        self.content = Content.of(body)
        self.span = range(self.content.size)


def file_reply(request: Request, content: Content, etag: str, headers: Mapping[str, str]) -> Reply:
    """The file, or the one range of it that the request names."""
    usual = {"Content-Type": "application/octet-stream", "Accept-Ranges": "bytes", "ETag": f'"{etag}"'}
    reply = Reply(200, content, {**usual, **headers})
    if limits := re.fullmatch(r"bytes=(\d+)-(\d*)", request.range):
        reply.status, reply.span = 206, reply.span[int(limits[1]) : int(limits[2] or content.size) + 1]
        if not reply.span:
            return Reply(416, headers={"Content-Range": f"bytes */{content.size}"})
        reply.headers["Content-Range"] = f"bytes {reply.span[0]}-{reply.span[-1]}/{content.size}"
    return reply
