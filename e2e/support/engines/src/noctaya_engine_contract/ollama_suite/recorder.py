"""A proxy that keeps the answers which a client gets, since clients drop what they don't know."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import httpx
from noctaya_kit import Handler, LocalServer

from ..clients import PLAIN_HTTP


@dataclass(frozen=True)
class Recording:
    url: str
    """The address for the client."""
    answers: list[httpx.Response]


@contextmanager
def recording(server: str) -> Iterator[Recording]:
    """Pass requests on to `server`, and return each answer when it is complete."""
    answers: list[httpx.Response] = []

    class Recorder(Handler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            headers = {name: value for name, value in self.headers.items() if name.lower() != "host"}
            answer = http.request(self.command, server + self.path, content=body, headers=headers)
            answers.append(answer)
            self.send_response(answer.status_code)
            self.send_header("Content-Type", answer.headers.get("content-type", ""))
            self.send_header("Content-Length", str(len(answer.content)))
            self.end_headers()
            self.wfile.write(answer.content)

        do_DELETE = do_GET = do_HEAD = do_POST = forward

    with httpx.Client(**PLAIN_HTTP) as http, LocalServer(Recorder) as proxy:
        yield Recording(proxy.url, answers)
