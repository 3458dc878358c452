"""Faults as data, and the log of requests."""

from collections.abc import Callable, Collection
from dataclasses import dataclass
from fnmatch import fnmatchcase


@dataclass(frozen=True, kw_only=True)
class Match:
    """Selects requests. `route` and the file's `path` are glob patterns. The routes are:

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
    """Changes a response. Effects on the body can be combined."""

    status: int = 0  # sent with `body` instead of the file
    body: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()  # an empty value removes a header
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


def too_many(*, retry_after: str = "1", status: int = 429) -> Effect:
    return Effect(status=status, headers=(("Retry-After", retry_after),), body=b'{"error":"slow down"}')


@dataclass
class Fault:
    on: Match
    effect: Effect
    matched: int = 0


class Faults(list[Fault]):
    def add(self, on: Match, effect: Effect) -> None:
        self.append(Fault(on, effect))

    def effect(self, *, route: str, path: str, method: str, start: int) -> Effect:
        """Count the request; the first fault that matches it wins."""
        for fault in self:
            on = fault.on
            named = fnmatchcase(route, on.route) and fnmatchcase(path, on.path)
            if named and on.method in {"", method} and start >= on.from_byte:
                fault.matched += 1
                if not on.calls or fault.matched in on.calls:
                    return fault.effect
        return Effect()


@dataclass(frozen=True, kw_only=True)
class LoggedRequest:
    route: str
    path: str
    method: str
    target: str
    range: str
    authorization: str
    status: int
    sent: int  # bytes of the body


class RequestLog(list[LoggedRequest]):
    """Requests that have ended, oldest first."""

    def of(self, route: str, path: str = "*", *, method: str = "") -> list[LoggedRequest]:
        to_route = (entry for entry in self if entry.route == route and method in {"", entry.method})
        return [entry for entry in to_route if fnmatchcase(entry.path, path)]
