"""A proxy that puts TLS in front of a server on loopback, as a provider's load balancer does."""

import asyncio
import socket
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, field

import trustme
from noctaya_kit import Listener


@dataclass
class Proxy:
    url: str = ""
    received: bytearray = field(default_factory=bytearray)
    """All that clients have sent, decrypted."""


@asynccontextmanager
async def tls_proxy(authority: trustme.CA, port: int) -> AsyncIterator[Proxy]:
    """Pass each connection on to `port`, with a certificate of `authority` for localhost."""
    context, proxy = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH), Proxy()
    authority.issue_cert("localhost").configure_cert(context)

    async def serve(accepted: socket.socket) -> None:
        client = asyncio.StreamReader()
        protocol, loop = asyncio.StreamReaderProtocol(client), asyncio.get_running_loop()
        with closing(accepted), suppress(OSError):
            transport, _ = await loop.connect_accepted_socket(lambda: protocol, accepted, ssl=context)
            try:
                server, to_server = await asyncio.open_connection("127.0.0.1", port)
                with closing(to_server):
                    await asyncio.gather(
                        _copy(client, to_server.transport, proxy.received),
                        _copy(server, transport, bytearray()),
                    )
            finally:
                transport.abort()

    listener = Listener(serve)
    try:
        proxy.url = f"https://localhost:{listener.open()}"
        yield proxy
    finally:
        await listener.stop()


async def _copy(source: asyncio.StreamReader, target: asyncio.WriteTransport, record: bytearray) -> None:
    with closing(target), suppress(OSError):
        while data := await source.read(1 << 16):
            record += data
            target.write(data)
