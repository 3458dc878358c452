"""An HTTP proxy from the names of Services and the IPs of Pods to processes on loopback.

gRPC lets `HTTPS_PROXY` resolve names, so KEDA reaches `chat-scaler.models.svc` without DNS or root.
"""

import selectors
import socket
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus
from urllib.parse import urlsplit

from noctaya_kit import Handler, LocalServer

Resolve = Callable[[str, int], str | None]
"""Where a port of a host is, as `127.0.0.1:PORT`; None when nothing answers there."""


class ServiceProxy(LocalServer):
    """Answers CONNECT and GET; a context manager, left when its clients have ended."""

    def __init__(self, resolve: Resolve) -> None:
        class Tunnel(Handler):
            def do_CONNECT(self) -> None:
                self.pass_on(self.path, b"")

            def do_GET(self) -> None:
                url = urlsplit(self.path)
                headers = f"Host: {url.netloc}\r\nAccept: {self.headers['Accept']}\r\nConnection: close"
                self.pass_on(url.netloc, f"GET {url.path} HTTP/1.1\r\n{headers}\r\n\r\n".encode())

            def pass_on(self, target: str, first: bytes) -> None:
                """Connect to a Pod, forward the GET or confirm the CONNECT, then relay."""
                host, _, port = target.rpartition(":")
                address = resolve(host, int(port))
                if address is None:
                    self.send_error(HTTPStatus.BAD_GATEWAY)
                    return
                with (
                    suppress(OSError),  # one side is gone, which the other sees by itself
                    socket.create_connection(("127.0.0.1", int(address.rpartition(":")[2]))) as behind,
                ):
                    if first:
                        behind.sendall(first)
                    else:
                        self.send_response(HTTPStatus.OK)
                        self.end_headers()
                    relay(self.connection, behind)

        super().__init__(Tunnel, outlived=False)


def relay(client: socket.socket, behind: socket.socket) -> None:
    """Pass bytes both ways until one side is done."""
    with selectors.DefaultSelector() as selector:  # select() refuses descriptors above 1023
        selector.register(client, selectors.EVENT_READ, (client, behind))
        selector.register(behind, selectors.EVENT_READ, (behind, client))
        while True:
            for key, _ in selector.select():
                source, target = key.data
                if not (data := source.recv(1 << 16)):
                    return
                target.sendall(data)
