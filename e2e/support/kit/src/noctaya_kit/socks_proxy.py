"""A SOCKS 5 proxy (RFC 1928 and 1929) that connects only to loopback."""

import select
import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_PASSWORD, _NAME, _NOT_ALLOWED = 2, 3, 2


@contextmanager
def socks_proxy(*, login: str = "") -> Iterator[tuple[str, list[str]]]:
    """Yield the proxy's address and the hosts that it was asked for. `login` is `user:password`."""
    hosts: list[str] = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with suppress(OSError, IndexError):  # clients leave when they have what they want
                if self.greet():
                    self.relay()

        def counted(self) -> bytes:
            return self.rfile.read(self.rfile.read(1)[0])

        def greet(self) -> bool:
            self.rfile.read(1)
            method = _PASSWORD if login else 0
            is_offered = method in self.counted()
            self.wfile.write(bytes([5, method if is_offered else 255]))
            if not (login and is_offered):
                return is_offered
            self.rfile.read(1)
            is_right = b":".join([self.counted(), self.counted()]).decode() == login
            self.wfile.write(bytes([1, not is_right]))
            return is_right

        def relay(self) -> None:
            has_name = self.rfile.read(4)[3] == _NAME
            host = self.counted().decode() if has_name else socket.inet_ntoa(self.rfile.read(4))
            port = int.from_bytes(self.rfile.read(2))
            hosts.append(host)
            if host not in {"localhost", "127.0.0.1"}:
                self.wfile.write(bytes([5, _NOT_ALLOWED, 0, 1, *bytes(6)]))
                return
            with socket.create_connection(("127.0.0.1", port)) as server:
                self.wfile.write(bytes([5, 0, 0, 1, *bytes(6)]))
                peers = {self.connection: server, server: self.connection}
                while block := (ready := select.select(list(peers), [], [])[0][0]).recv(65536):
                    peers[ready].sendall(block)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        proxy.daemon_threads = True
        thread = threading.Thread(target=proxy.serve_forever, kwargs={"poll_interval": 0.05})
        thread.start()
        try:
            yield f"127.0.0.1:{proxy.server_address[1]}", hosts
        finally:
            proxy.shutdown()
            thread.join()
