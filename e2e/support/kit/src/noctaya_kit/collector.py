"""A collector of traces that keeps what it is sent."""

import ssl

from .local_server import Handler, LocalServer


class Collector(LocalServer):
    """Takes OTLP over HTTP and answers with `status`."""

    def __init__(self, *, tls: ssl.SSLContext | None = None) -> None:
        self.received: list[tuple[str, bytes]] = []
        """Path and body of each request."""
        self.authorizations: list[str | None] = []
        self.status = 200
        collector = self

        class Receiver(Handler):
            def do_POST(self) -> None:
                collector.received.append((self.path, self.rfile.read(int(self.headers["content-length"]))))
                collector.authorizations.append(self.headers.get("authorization"))
                self.reply(collector.status)

        super().__init__(Receiver, tls=tls)
