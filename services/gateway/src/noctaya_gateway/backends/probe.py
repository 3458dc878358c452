"""One readiness probe: connect, GET, look at the status, hang up.

Every probe makes a connection of its own, as the kubelet does. A connection that was once answered by
the wrong server, or that hangs, can therefore never be asked again (rule G12), and each probe
resolves and connects afresh. No proxy setting is honoured. A redirect is followed only to the same
host, by path. While a connect is not answered at all - the packet was dropped because the pod's network
is just coming up - the kernel would repeat it only after a second; so another connect is tried beside
it every `STAGGER` seconds, and whichever succeeds first is used. A TLS handshake is never repeated so: a
server that is slow with one would be slower with ten.
"""

from __future__ import annotations

import asyncio
import enum
import ssl
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import urlsplit

from noctaya_gateway.backends.balancer import Address

STAGGER = 0.1
"""Seconds after which an unanswered connect gets a rival."""
REDIRECTS = 3
HEAD_LIMIT = 64 * 1024

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Outcome(enum.Enum):
    """What a probe found."""

    READY = "ready"
    NOT_READY = "not ready"
    """Answered, but not with 200 to 299."""
    REFUSED = "refused"
    """No connection."""
    BROKEN = "broken"
    """Connected, but not answered properly."""
    SILENT = "silent"
    """Connected, but not answered in time."""


REASONS = {
    Outcome.REFUSED: "no connection",
    Outcome.BROKEN: "no answer",
    Outcome.SILENT: "no answer",
    Outcome.NOT_READY: "not ready",
}


class Failing(NamedTuple):
    """A replica that fails its probes, or whose standby supervisor does not answer.

    `seconds` count from the first failure, `outcome` is that of the last.
    """

    address: Address
    seconds: float
    outcome: Outcome
    answered_before: bool


def send(writer: asyncio.StreamWriter, request: bytes) -> None:
    """Write a request. Raise OSError if the server has reset the connection; uvloop raises RuntimeError."""
    if writer.is_closing():
        raise ConnectionResetError("the server has closed the connection")
    writer.write(request)


class HttpProbe:
    """Probes addresses with `GET path`; `host` is the Host header, `timeout` covers all of a probe, in
    seconds.
    """

    def __init__(
        self,
        *,
        path: str,
        host: str,
        timeout: float,
        tls: ssl.SSLContext | None = None,
        server_hostname: str | None = None,
    ) -> None:
        self._path = path
        self._host = host
        self._timeout = timeout
        self._tls = tls
        self._server_hostname = server_hostname

    async def __call__(self, address: Address) -> Outcome:
        """Probe `address` once; never raises for what a server does."""
        path = self._path
        outcome = Outcome.REFUSED
        try:
            async with asyncio.timeout(self._timeout):
                for _ in range(REDIRECTS + 1):
                    outcome = Outcome.REFUSED
                    streams = await self.connect(address)
                    outcome = Outcome.BROKEN
                    status, location = await self._ask(streams, path)
                    if 200 <= status < 300:
                        return Outcome.READY
                    if status not in (301, 302, 303, 307, 308) or not (onward := self._onward(location)):
                        return Outcome.NOT_READY
                    path = onward
        except TimeoutError:
            return Outcome.SILENT if outcome is Outcome.BROKEN else outcome
        except (OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, ValueError):
            return outcome
        return Outcome.NOT_READY

    async def hangs(self, address: Address, seconds: float) -> bool:
        """Whether a probe gets no reaction in `seconds`. A refusal is one: a draining server refuses."""
        try:
            async with asyncio.timeout(seconds):
                await self._ask(await self.connect(address), self._path)
        except (OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, ValueError) as error:
            return isinstance(error, TimeoutError)
        return False

    def request_head(self, method: str, path: str, lines: Iterable[bytes] = ()) -> bytes:
        """The head of the only request on a connection; `lines` are further headers."""
        start = (
            f"{method} {path} HTTP/1.1\r\nHost: {self._host}\r\nUser-Agent: noctaya-gateway\r\n"
            "Accept: */*\r\nConnection: close"
        )
        return b"\r\n".join((start.encode("latin-1"), *lines, b"\r\n"))

    async def connect(self, address: Address) -> Streams:
        """A new connection, with TLS if the backend has it."""
        reader, writer = await reach(address)
        if self._tls is not None:
            try:
                await writer.start_tls(self._tls, server_hostname=self._server_hostname or address.host)
            except BaseException:
                writer.transport.abort()
                raise
        return reader, writer

    async def _ask(self, streams: Streams, path: str) -> tuple[int, str]:
        reader, writer = streams
        try:
            send(writer, self.request_head("GET", path))
            head = await reader.readuntil(b"\r\n\r\n")
        finally:
            writer.transport.abort()
        lines = head.decode("latin-1").split("\r\n")
        version, status = lines[0].split(" ", 2)[:2]
        if not version.startswith("HTTP/1."):
            raise ValueError(f"not an HTTP/1 answer: {version[:20]!r}")
        location = ""
        for line in lines[1:]:
            name, _, value = line.partition(":")
            if name.lower() == "location":
                location = value.strip()
        return int(status), location

    def _onward(self, location: str) -> str:
        parts = urlsplit(location)
        if parts.netloc and parts.netloc.lower() != self._host.lower():
            return ""
        if not parts.path.startswith("/"):
            return ""
        return f"{parts.path}?{parts.query}" if parts.query else parts.path


async def reach(address: Address) -> Streams:
    """A new TCP connection, by the first of the staggered connects that succeeds."""
    attempts: set[asyncio.Task[Streams]] = set()
    try:
        while True:
            opening = asyncio.open_connection(address.host, address.port, limit=HEAD_LIMIT)
            attempts.add(asyncio.create_task(opening))
            done, _ = await asyncio.wait(attempts, timeout=STAGGER, return_when=asyncio.FIRST_COMPLETED)
            if done:
                first = done.pop()
                attempts.discard(first)
                return first.result()
    finally:
        for attempt in attempts:
            attempt.add_done_callback(_hang_up)
            attempt.cancel()


def _hang_up(attempt: asyncio.Task[Streams]) -> None:
    if not attempt.cancelled() and attempt.exception() is None:
        attempt.result()[1].transport.abort()
