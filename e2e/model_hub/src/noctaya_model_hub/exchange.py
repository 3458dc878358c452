"""Requests and answers, and how a range is cut out of a file."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from urllib.parse import parse_qsl, unquote, urlsplit

from noctaya_model_hub.content import Content

_RANGE = re.compile(r"bytes=(\d+)-(\d*)")


@dataclass(frozen=True, kw_only=True)
class Request:
    """A request as it came; header names are in lower case."""

    method: str
    target: str
    headers: Mapping[str, str]
    body: bytes = b""

    @property
    def path(self) -> str:
        """Still percent-encoded."""
        return urlsplit(self.target).path

    @property
    def segments(self) -> list[str]:
        """Decoded parts of the path; an encoded slash stays inside its part."""
        return [unquote(part) for part in self.path.split("/")[1:]]

    @property
    def query(self) -> dict[str, str]:
        return dict(parse_qsl(urlsplit(self.target).query, keep_blank_values=True))

    @property
    def bearer(self) -> str:
        scheme, _, token = self.headers.get("authorization", "").partition(" ")
        return token.strip() if scheme.lower() == "bearer" else ""

    @property
    def base(self) -> str:
        """The URL under which the client knows this server."""
        return f"http://{self.headers.get('host', 'localhost')}"


@dataclass(frozen=True, kw_only=True)
class Reply:
    """Sends `content` from `start` to `end`. Faults and the log identify it by `route` and `path`."""

    route: str
    path: str = ""
    status: int = 200
    headers: Mapping[str, str] = field(default_factory=dict)
    content: Content = field(default_factory=Content)
    start: int = 0
    end: int = 0


Headers = Mapping[str, str] | None


def text_reply(route: str, status: int, text: str, *, path: str = "", headers: Headers = None) -> Reply:
    data = Content(text.encode())
    return Reply(route=route, path=path, status=status, headers=headers or {}, content=data, end=data.size)


def json_reply(
    route: str, value: object, *, status: int = 200, path: str = "", headers: Headers = None
) -> Reply:
    shown = {"Content-Type": "application/json; charset=utf-8", **(headers or {})}
    return text_reply(route, status, json.dumps(value), path=path, headers=shown)


def file_reply(
    route: str, path: str, content: Content, request: Request, *, etag: str, headers: Headers = None
) -> Reply:
    """A file or the range of it that was asked for (one range, as all hubs and stores do)."""
    shown = {"Content-Type": "application/octet-stream", "Accept-Ranges": "bytes", "ETag": f'"{etag}"'}
    shown |= headers or {}
    size = content.size
    found = _RANGE.fullmatch(request.headers.get("range", ""))
    if found is None:
        return Reply(route=route, path=path, headers=shown, content=content, end=size)
    start, end = int(found[1]), min(int(found[2] or size) + 1, size)
    if start >= end:
        return Reply(route=route, path=path, status=416, headers={"Content-Range": f"bytes */{size}"})
    shown["Content-Range"] = f"bytes {start}-{end - 1}/{size}"
    return Reply(route=route, path=path, status=206, headers=shown, content=content, start=start, end=end)
