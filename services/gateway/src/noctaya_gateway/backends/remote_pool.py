"""Connections to a provider, directly or through the proxy that HTTPS_PROXY names."""

from __future__ import annotations

import asyncio
import base64
import re
import select
import socket
import ssl
import threading
from concurrent.futures import Future
from pathlib import Path
from typing import Any, Final
from urllib.parse import unquote_to_bytes, urlsplit

from noctaya_service.no_proxy import is_exempt
from noctaya_service.process.secret_file import WatchedFile

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.connection import UpstreamConnection, why_lost
from noctaya_gateway.backends.pool import UpstreamPool, keep_alive

CONNECT_SECONDS: Final = 10
"""For name resolution, TCP, the proxy and TLS together."""
NEXT_ADDRESS_SECONDS: Final = 2
"""After so long an address is left for the next address of the host."""
IDLE_SECONDS: Final = 3.0
"""With the pool's sweep, a connection is dropped before the 5 s after which many servers close it."""
_PROXY_HEAD_LIMIT: Final = 16 * 1024


class Unreachable(OSError):
    """A failed connect whose message is fit for a client: it has no credentials and no foreign text."""


def why_unreachable(error: Exception) -> str:
    """Say why a connect failed, as the end of a sentence."""
    if isinstance(error, Unreachable):
        return str(error)
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted ({error.verify_message.rstrip('.')})"
    if isinstance(error, ssl.SSLError):
        return f"TLS failed ({error.reason})"
    if isinstance(error, socket.gaierror):
        return "its host name was not found"
    if isinstance(error, TimeoutError):
        return f"no connection was made in {CONNECT_SECONDS} seconds"
    return "the connection was refused" if isinstance(error, ConnectionRefusedError) else type(error).__name__


def proxy_for(address: Address) -> tuple[Address, bytes] | None:
    """Find the proxy for an https server and the header with its credentials. Raises Unreachable."""
    from urllib.request import getproxies_environment  # noqa: PLC0415  most gateways have no use for it

    found = getproxies_environment()
    url = found.get("https")
    if not url or is_exempt(address.host, address.port, found.get("no", "")):
        return None
    try:
        parts = urlsplit(url if "://" in url else f"http://{url}")
        proxy = Address((parts.hostname or "").encode("idna").decode(), parts.port or 80)
    except ValueError:
        raise Unreachable("HTTPS_PROXY is not a valid URL") from None
    if parts.scheme != "http" or not proxy.host:
        raise Unreachable("HTTPS_PROXY must be an http:// URL")
    if parts.username is None:
        return proxy, b""
    credentials = base64.b64encode(unquote_to_bytes(f"{parts.username}:{parts.password or ''}"))
    return proxy, b"Proxy-Authorization: Basic %b\r\n" % credentials


class RemoteConnection(UpstreamConnection):
    """A connection on which a request counts as lost only if the server closed its side before it came.

    Across the internet a missing acknowledgement proves nothing by itself, but an orderly close acknowledges
    all that the server has got.
    """

    __slots__ = ("_closed_in_order",)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Take the transport."""
        super().connection_made(transport)
        self._closed_in_order = False

    def is_usable(self) -> bool:
        """Also look for a close that has come and that the event loop has not read yet."""
        if not super().is_usable():
            return False
        unread = select.poll()
        unread.register(self._transport.get_extra_info("socket").fileno(), select.POLLIN)
        if is_closed := bool(unread.poll(0)):
            self.close()
        return not is_closed

    def eof_received(self) -> None:
        """Judge a request without an answer now: TLS has given up the socket by `connection_lost`."""
        self._closed_in_order = True
        super().eof_received()
        if not self._heard:
            self.end_as_lost(why_lost(None))

    def _may_have_arrived(self) -> bool:
        return not self._closed_in_order or super()._may_have_arrived()


class RemotePool(UpstreamPool):
    """The connections of one remote model. The authorities in `ca_file` replace those of `tls`."""

    def __init__(self, tls: ssl.SSLContext | None, ca_file: Path | None) -> None:
        super().__init__(tls=tls, idle_seconds=IDLE_SECONDS)
        self._authorities = None if ca_file is None else WatchedFile(ca_file, _trusting, None)
        self._lookup: asyncio.Future[list[Any] | OSError] | None = None

    async def _reach(self, address: Address) -> UpstreamConnection:
        tls = self.tls
        if tls and self._authorities is not None and (tls := self._authorities.read()) is None:
            raise Unreachable("its CA file is missing or holds no certificate")
        connection = RemoteConnection(address, on_idle=self._on_idle, on_gone=self._on_gone)
        proxy = proxy_for(address) if tls else None
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                sock = await (self._socket(address) if proxy is None else self._tunnel(address, *proxy))
                # The transport owns the socket from here on, and closes it if the handshake fails.
                await self._loop.create_connection(
                    lambda: connection, sock=sock, ssl=tls, server_hostname=address.host if tls else None
                )
        except BaseException:
            connection.give_up()
            raise
        return connection

    async def _tunnel(self, address: Address, proxy: Address, credentials: bytes) -> socket.socket:
        try:
            sock = await self._socket(proxy)
        except OSError as error:
            raise Unreachable(f"the proxy is unreachable ({why_unreachable(error)})") from None
        try:
            target, head = str(address).encode(), b""
            request = b"CONNECT %b HTTP/1.1\r\nHost: %b\r\n%b\r\n" % (target, target, credentials)
            await self._loop.sock_sendall(sock, request)
            while b"\r\n\r\n" not in head and (data := await self._loop.sock_recv(sock, _PROXY_HEAD_LIMIT)):
                if len(head := head + data) > _PROXY_HEAD_LIMIT:
                    break
            _require_tunnel(head)
        except BaseException:
            sock.close()
            raise
        return sock

    async def _socket(self, address: Address) -> socket.socket:
        *others, last = await self._resolve(address)
        for found in others:
            try:
                async with asyncio.timeout(NEXT_ADDRESS_SECONDS):
                    return await self._connect_socket(found[0], found[4])
            except OSError:
                continue
        return await self._connect_socket(last[0], last[4])

    async def _connect_socket(self, family: int, address: tuple[Any, ...]) -> socket.socket:
        sock = socket.socket(family)
        try:
            sock.setblocking(False)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            keep_alive(sock)
            await self._loop.sock_connect(sock, address)
        except BaseException:
            sock.close()
            raise
        return sock

    async def _resolve(self, address: Address) -> list[Any]:
        """Look up a host, once for all connects that wait. The lookup has its own thread: the few threads of
        the event loop also find the replicas of other models, and a silent name server would block them."""
        if self._lookup is None or self._lookup.done():
            lookup: Future[list[Any] | OSError] = Future()
            threading.Thread(target=_look_up, args=(address, lookup), daemon=True).start()
            self._lookup = asyncio.wrap_future(lookup)
        found = await asyncio.shield(self._lookup)
        if isinstance(found, OSError):
            raise found
        return found


def _look_up(address: Address, result: Future[list[Any] | OSError]) -> None:
    try:
        result.set_result(socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM))
    except OSError as error:
        result.set_result(error)  # asyncio would log an exception for which no connect waits any more


def _require_tunnel(head: bytes) -> None:
    if (status := re.match(rb"HTTP/1\.[01] (\d{3})", head)) is None:
        raise Unreachable("the proxy gave no valid answer")
    if not status[1].startswith(b"2"):
        raise Unreachable(f"the proxy answered with status {status[1].decode()}")


def _trusting(pem: bytes) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        context.load_verify_locations(cadata=pem.decode("ascii", "ignore"))
    except ssl.SSLError as error:
        raise ValueError("holds no certificate") from error
    return context
