"""A chat client that records heartbeats, tokens and times. Each request opens a new connection."""

import itertools
import json
import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import Any, Final, Literal, NamedTuple, Self

from noctaya_kit import WAIT_SECONDS, Object, until

CHAT: Final = "/v1/chat/completions"
QUESTION: Final = {"model": "stub", "messages": [{"role": "user", "content": "count"}]}
READ_TIMEOUT: Final = 180.0

Event = Literal["sent", "token", "answered", "refused", "broken", "ended"]
"""Refused is a server error, broken a failed connection; ended is any other end without an answer."""


class Target(NamedTuple):
    """What a chat request is for. Either may be the name of an LLMService."""

    service: str
    model: str


LISTENERS: Final[list[Callable[[Target, int, Event, float], None]]] = []
"""They get each event of every client's chat requests, with the request's number and the time."""
_numbers = itertools.count()


def _announcer(client: "Client", body: Object | None) -> Callable[[Event], None]:
    """A function that passes the events of one new request to the listeners."""
    number, listeners = next(_numbers), tuple(LISTENERS) if body else ()

    def announce(event: Event) -> None:
        for listener in listeners:
            listener(Target(client.service, str((body or {}).get("model"))), number, event, time.monotonic())

    announce("sent")
    return announce


def _end_of(status: int) -> Event:
    return "answered" if status == 200 else "refused" if status >= 500 else "ended" if status else "broken"


@dataclass(frozen=True)
class Answer:
    status: int
    headers: Mapping[str, str]
    body: bytes
    seconds: float

    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def code(self) -> str:
        """The code of an OpenAI error; empty for any other body."""
        try:
            return str(self.json()["error"]["code"])
        except (ValueError, KeyError, TypeError):
            return ""

    @property
    def pod(self) -> str:
        """The stub that answered; empty if the gateway did."""
        return self.headers.get("x-stub-pod", "")


@dataclass
class Stream:
    """What a streaming request has received so far. Times are `time.monotonic()`."""

    status: int = 0
    headers: Mapping[str, str] = field(default_factory=dict)
    sent_at: float = 0.0
    head_at: float = 0.0
    first_token_at: float = 0.0
    ended_at: float = 0.0
    heartbeats: int = 0
    tokens: int = 0
    errors: list[Object] = field(default_factory=list)
    done: bool = False
    body: str = ""
    failure: str = ""
    _ended: threading.Event = field(default_factory=threading.Event, repr=False)
    _socket: socket.socket | None = field(default=None, repr=False)

    @property
    def whole(self) -> bool:
        return self.status == 200 and self.tokens > 0 and self.done and not self.errors and not self.failure

    @property
    def running(self) -> bool:
        return not self._ended.is_set()

    def leave(self) -> None:
        connection = until(lambda: self._socket, what="a connection")
        with suppress(OSError):  # the stream may have ended a moment ago
            connection.shutdown(socket.SHUT_RDWR)
        self.result(WAIT_SECONDS)

    def ends(self, within: float) -> bool:
        return self._ended.wait(within)

    def result(self, within: float) -> Self:
        assert self.ends(within), f"the stream is still running after {within:g} s: {self}"
        return self

    def await_heartbeats(self, count: int = 1) -> None:
        until(lambda: self.heartbeats >= count, within=90, what=f"{count} heartbeats", seen=lambda: self)

    def await_tokens(self, count: int = 1, *, within: float = 60.0) -> None:
        until(lambda: self.tokens >= count, within=within, what=f"{count} tokens", seen=lambda: self)

    def run(self, client: "Client", body: Object) -> None:
        connection = HTTPConnection(client.host, client.port, timeout=READ_TIMEOUT)
        announce = _announcer(client, body)
        try:
            connection.connect()
            self._socket = connection.sock  # http.client drops it after the headers
            self.sent_at = time.monotonic()
            response = client.send(connection, CHAT, body)
            self.head_at = time.monotonic()
            self.status, self.headers = response.status, _headers(response)
            rest = b""
            while data := response.read1(1 << 16):  # readline() would hide a missing final chunk
                *lines, rest = (rest + data).split(b"\n")
                before = self.tokens
                for line in lines:
                    self._record(line.decode())
                if self.tokens > before:
                    announce("token")
            self.body += rest.decode()
        except (OSError, HTTPException) as error:
            self.failure = repr(error)
        finally:
            self.ended_at = time.monotonic()
            announce("refused" if self.errors else "broken" if self.failure else _end_of(self.status))
            connection.close()
            self._ended.set()

    def _record(self, line: str) -> None:
        if line == ": heartbeat":
            self.heartbeats += 1
        elif line == "data: [DONE]":
            self.done = True
        elif not line.startswith("data: "):
            self.body += line
        elif "error" in (event := json.loads(line.removeprefix("data: "))):
            self.errors.append(event["error"])
        elif any(choice.get("delta", {}).get("content") for choice in event["choices"]):
            self.first_token_at = self.first_token_at or time.monotonic()
            self.tokens += 1


@dataclass(frozen=True)
class Client:
    host: str
    port: int
    headers: Mapping[str, str] = field(default_factory=dict)
    logs: Callable[[str, float], list[str]] | None = field(default=None, repr=False, compare=False)
    """What its gateways logged about a request, given its id and its age in seconds."""
    service: str = ""
    """The name of the Service that it calls, if that is known."""

    def with_key(self, key: str) -> Self:
        return replace(self, headers={**self.headers, "Authorization": f"Bearer {key}"})

    def with_id(self, request_id: str) -> Self:
        return replace(self, headers={**self.headers, "X-Request-Id": request_id})

    def stream(self, *, tokens: int = 10, **fields: Any) -> Stream:
        """Start a stream in the background."""
        stream = Stream()
        body = {**QUESTION, "max_tokens": tokens, "stream": True, **fields}
        threading.Thread(target=stream.run, args=(self, body), daemon=True).start()
        return stream

    def ask(self, *, tokens: int = 1, within: float = READ_TIMEOUT, **fields: Any) -> Answer:
        return self._fetch(CHAT, {**QUESTION, "max_tokens": tokens, **fields}, within)

    def post(self, path: str, **body: Any) -> Answer:
        return self._fetch(path, body, READ_TIMEOUT)

    def get(self, path: str) -> Answer:
        return self._fetch(path, None, 30)

    def send(self, connection: HTTPConnection, path: str, body: Object | None) -> HTTPResponse:
        headers = {"Connection": "close", **self.headers}
        if body is None:
            connection.request("GET", path, headers=headers)
        else:
            connection.request("POST", path, json.dumps(body), headers | {"Content-Type": "application/json"})
        return connection.getresponse()

    def _fetch(self, path: str, body: Object | None, timeout: float) -> Answer:
        start, announce, status = time.monotonic(), _announcer(self, body), 0
        try:
            with closing(HTTPConnection(self.host, self.port, timeout=timeout)) as connection:
                response = self.send(connection, path, body)
                content, status = response.read(), response.status
                return Answer(status, _headers(response), content, time.monotonic() - start)
        finally:
            announce(_end_of(status))


def _headers(response: HTTPResponse) -> dict[str, str]:
    return {name.lower(): value for name, value in response.getheaders()}
