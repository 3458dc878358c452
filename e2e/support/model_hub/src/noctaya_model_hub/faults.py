"""Faults: a Match selects requests, and an Effect changes their responses."""

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from .content import PIECE, Content
from .exchange import Reply, Request


@dataclass(frozen=True, kw_only=True)
class Match:
    """`route` and the file's `path` are glob patterns. The routes are:

    Hugging Face: `info`, `tree`, `resolve` (a redirect), `cache` (small files). ModelScope: `ms-files`,
    `ms-file`. Large files of both: `cdn`. S3: `s3-list`, `s3-get`, `sts`. OCI: `oci-manifest`, `oci-blob`.
    """

    route: str = "*"
    path: str = "*"
    method: str = ""
    calls: Collection[int] = ()  # only these matching calls, counted from 1
    from_byte: int = 0  # only ranges that begin here or later


@dataclass(frozen=True, kw_only=True)
class Effect:
    status: int = 0  # sent with `body` instead of the file
    body: bytes | str = ""
    headers: Mapping[str, str] = field(default_factory=dict)  # an empty value removes a header
    redirect: str = ""
    delay: float = 0  # seconds before the head
    stall_after: int | None = None  # bytes; the connection stays open
    cut_after: int | None = None  # bytes; the connection is closed
    reset: bool = False  # cut with a TCP reset
    bytes_per_second: float = 0  # until the faults are cleared
    flip_at: int | None = None  # inverts this byte of the file
    announce: int = 0  # added to Content-Length
    keep_whole: bool = False  # ignores Range
    then: Callable[[], object] | None = None  # runs before the response is computed

    def alter(self, reply: Reply) -> Reply:
        if self.redirect:
            reply = Reply(302, headers={"Location": self.redirect})
        elif self.status:
            reply = Reply(self.status, self.body)
        elif self.keep_whole and reply.status == 206:
            reply = Reply(200, reply.content, reply.headers | {"Accept-Ranges": "none", "Content-Range": ""})
        merged = {name.title(): value for name, value in (*reply.headers.items(), *self.headers.items())}
        reply.headers = {name: value for name, value in merged.items() if value}
        return reply

    def pieces(self, content: Content, span: range) -> Iterator[bytes]:
        size = max(1, int(self.bytes_per_second / 20)) if self.bytes_per_second else PIECE  # 20 a second
        position = span.start
        for piece in map(bytearray, content.pieces(span.start, span.stop)):
            if self.flip_at is not None and position <= self.flip_at < position + len(piece):
                piece[self.flip_at - position] ^= 0xFF
            position += len(piece)
            for offset in range(0, len(piece), size):
                yield bytes(piece[offset : offset + size])


def too_many(*, retry_after: str) -> Effect:
    return Effect(status=429, headers={"Retry-After": retry_after}, body='{"error":"slow down"}')


@dataclass
class Fault:
    on: Match
    effect: Effect
    matched: int = 0


class Faults(list[Fault]):
    def add(self, on: Match, effect: Effect) -> None:
        self.append(Fault(on, effect))

    def effect_on(self, request: Request, start: int) -> Effect:
        """Count the request; the first fault that matches it wins."""
        for fault in self:
            on = fault.on
            named = fnmatchcase(request.route, on.route) and fnmatchcase(request.path, on.path)
            if named and on.method in {"", request.method} and start >= on.from_byte:
                fault.matched += 1
                if not on.calls or fault.matched in on.calls:
                    return fault.effect
        return Effect()
