"""A client's request, and what came of it."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass

from world.kubernetes.state import Pod


@dataclass(frozen=True)
class Answer:
    status: int
    """0 if the connection failed, or the client gave up."""
    text: str
    seconds: float
    pod: Pod | None = None
    """The replica that answered."""
    source: str = ""
    """Where the weights that answered are from."""
    commit: str = ""

    @property
    def ok(self) -> bool:
        return self.pod is not None

    @property
    def image(self) -> str:
        return self.pod.image if self.pod else ""

    def __repr__(self) -> str:
        what = f"{self.source} on {self.image}" if self.ok else self.text.strip()[:300]
        return f"{self.status} after {self.seconds:.0f} s: {what}"


class Caller:
    """The gateway's side of a client's connection."""

    def __init__(self) -> None:
        self.status = 0
        self.body = b""
        self.ended = asyncio.Event()

    def send_head(self, status: int, *_: object, **__: object) -> None:
        self.status = status

    def send_body(self, data: bytes) -> None:
        self.body += data

    def finish(self, *_: object, **__: object) -> None:
        self.ended.set()

    def send_own(self, status: int, lines: object, body: bytes, **_: object) -> None:
        self.status = status
        self.body = body
        self.ended.set()

    def abort(self) -> None:
        self.send_own(0, (), b"the connection was cut")

    def _ignore(self, *_: object, **__: object) -> None:
        pass

    belongs_to = send_interim = flush = pause_reading = resume_reading = _ignore
