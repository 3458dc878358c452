"""Clients that time each answer. They count it as failed unless it is complete."""

from __future__ import annotations

import asyncio
import math
import random
import re
import time
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Final, cast

import httptools

from ..request import API_KEY
from .traffic import Question

PATIENCE: Final = 300.0
"""Seconds after which a request counts as failed."""


@dataclass(frozen=True, slots=True)
class Team:
    key: str
    priority: str
    """Only SMG reads it, and only when it is tuned."""


CHAT_TEAM: Final = Team(f"{API_KEY}-chat", "interactive")
BATCH_TEAM: Final = Team(f"{API_KEY}-batch", "bulk")
TEAM_KEYS: Final = f"{CHAT_TEAM.key} name=chat\n{BATCH_TEAM.key} name=batch\n"


@dataclass(slots=True)
class Timing:
    asked_at: float
    first_token_at: float = math.inf
    whole: bool = False
    noise: float = 0.0
    """Seconds of the wait in which the machine didn't let the engine run."""

    @property
    def wait(self) -> float:
        """Seconds until the first token. A failure must not look like a short wait."""
        return self.first_token_at - self.asked_at if self.whole else math.inf


class Connection(asyncio.Protocol):
    """Asks one question at a time, and connects again if it must."""

    def __init__(self, port: int, team: Team) -> None:
        self._port = port
        self._team = team
        self._transport: asyncio.Transport | None = None
        self._ended = asyncio.Event()

    async def ask(self, question: Question, timing: Timing | None = None) -> Timing:
        """Wait for the answer. A caller that passes a `timing` can read it meanwhile."""
        body = question.body()
        head = (
            f"POST {question.path} HTTP/1.1\r\nHost: 127.0.0.1:{self._port}\r\n"
            f"Authorization: Bearer {self._team.key}\r\nX-SMG-Priority: {self._team.priority}\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        self._timing = timing or Timing(time.monotonic())
        self._last_words = question.last_words
        self._body = bytearray()
        self._parser = httptools.HttpResponseParser(self)
        self._ended.clear()
        if self._transport is None:
            await asyncio.get_running_loop().create_connection(lambda: self, "127.0.0.1", self._port)
        assert self._transport
        self._transport.write(head.encode() + body)
        give_up = asyncio.get_running_loop().call_later(PATIENCE, self.close)
        await self._ended.wait()
        give_up.cancel()
        return self._timing

    def close(self) -> None:
        if self._transport:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._ended.set()

    def data_received(self, data: bytes) -> None:
        self._parser.feed_data(data)

    def on_body(self, body: bytes) -> None:
        self._body += body
        if self._timing.first_token_at == math.inf and b"token0" in self._body:
            self._timing.first_token_at = time.monotonic()
            if noise := re.search(rb"noise=([\d.]+)", self._body):
                self._timing.noise = float(noise[1])

    def on_message_complete(self) -> None:
        is_complete = self._last_words in self._body and b'{"error"' not in self._body
        self._timing.whole = is_complete and self._parser.get_status_code() == 200
        if self._parser.should_keep_alive():
            self._ended.set()
        else:
            self.close()


@dataclass(frozen=True, slots=True)
class BatchResult:
    seconds: float
    failed: int


async def run_batch(ports: Sequence[int], questions: Iterable[Question], connections: int) -> BatchResult:
    """Ask all questions on so many connections, which are spread evenly over the ports."""
    left = iter(questions)

    async def work(port: int) -> int:
        with closing(Connection(port, BATCH_TEAM)) as connection:
            return sum([not (await connection.ask(question)).whole for question in left])

    begun = time.monotonic()
    failed = await asyncio.gather(*(work(ports[number % len(ports)]) for number in range(connections)))
    return BatchResult(time.monotonic() - begun, sum(failed))


async def play(ports: Sequence[int], questions: Iterable[Question], speed: float = 1.0) -> list[Timing]:
    """Ask each question at its time, at any of the ports, without waiting for earlier answers."""

    async def ask(port: int, question: Question) -> Timing:
        with closing(Connection(port, CHAT_TEAM)) as connection:
            return await connection.ask(question)

    chance = random.Random(3)
    begun = time.monotonic()
    asked = []
    async with asyncio.TaskGroup() as group:
        for question in questions:
            await asyncio.sleep(max(0.0, begun + question.at / speed - time.monotonic()))
            asked.append(group.create_task(ask(chance.choice(ports), question)))
    return [each.result() for each in asked]
