"""The pace of answers, their planned failures, and their counters."""

import asyncio
import math
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import islice

from .apis import prompt
from .apis.answer import Answer
from .connection import Request, Response
from .device import Allocation, EventKind, Step
from .replies import LAST_CHUNK, Replies, chunk
from .scheduler import Scheduler
from .settings import Behaviour, Settings

BURST = 16  # a stream without delays yields to the event loop after this many tokens
POLL = 0.005
STALL_POLL = 0.05


class Generator:
    """The part of a stub that all families share: it sends answers as slowly as `behaviour` says."""

    def __init__(self, settings: Settings, allocation: Allocation | None = None) -> None:
        self.allocation = allocation
        self.settings = settings
        self.behaviour: Behaviour = replace(settings)
        self.replies = Replies(settings.pod)
        self.requests: deque[Request] = deque(maxlen=settings.kept_requests)
        self.asked = self.running = self.peak = self.completed = self.broken = 0
        self.generated = 0  # tokens
        self.latest = {"traceparent": "", "askedAt": 0.0, "leftAt": 0.0}
        self.draining = False
        self.loaded_at = time.monotonic() + settings.startup_delay
        self.stalled = False  # no more tokens come
        self.paused = self.aborting = False  # by a sleep
        self.garbled = False  # by a wake
        self.scheduler = Scheduler(settings, lambda: self.behaviour.token_delay, self._token_limit)

    @property
    def waiting(self) -> int:
        """Those of the `running` requests that have no slot yet."""
        return len(self.scheduler.waiting)

    @property
    def working(self) -> int:
        """The requests that the engine works on."""
        return len(self.scheduler.running) if self.settings.slots else self.running

    @property
    def healthy(self) -> bool:
        forced = self.behaviour.healthy
        return time.monotonic() >= self.loaded_at if forced is None else forced

    def record(self, request: Request) -> None:
        """Count a request for an answer."""
        self.asked += 1
        self.latest["askedAt"] = time.monotonic()
        self.latest["traceparent"] = request.headers.get("traceparent", "")
        self.requests.append(request)

    def note(self, kind: EventKind, detail: str = "") -> None:
        """Record an event on the device, if there is one."""
        if self.allocation:
            self.allocation.record(kind, detail)

    async def wait_while_held(self, step: Step) -> None:
        """Wait while a test holds this step on the device."""
        while self.allocation and self.allocation.device.is_held(self.settings.model, step):  # noqa: ASYNC110 - a file
            await asyncio.sleep(POLL)

    async def drain(self, seconds: float) -> None:
        """Refuse new requests, and wait for the running ones."""
        self.draining = True
        deadline = time.monotonic() + seconds
        while self.running and time.monotonic() < deadline:  # noqa: ASYNC110 - adds no cost to requests
            await asyncio.sleep(POLL)

    def send(self, answer: Answer, done: Callable[[], None] = lambda: None) -> Response:
        """The response that carries an answer. `done` is called before its last byte."""
        if self.garbled:
            answer.words = ["!"] * answer.tokens
        if self.settings.slots:
            return self._stream_in_steps(answer, done) if answer.streamed else self._in_steps(answer, done)
        if answer.streamed:
            return self._stream(answer, done)
        response = self.replies.json(200, answer.whole())
        if self.behaviour.token_delay or self.behaviour.cut_after or self.behaviour.stall_after is not None:
            return self._delay(response, answer, done)
        self.peak = max(self.peak, self.running + 1)
        self.completed += 1
        self.generated += answer.tokens * answer.has_output
        done()
        return response

    async def run_in_background(self, answer: Answer) -> None:
        """Take the time of an answer that is sent nowhere."""
        if self.settings.slots:
            async for _ in self._in_steps(answer, lambda: None):
                pass
            return
        with self._counted():
            for _ in range(answer.tokens):
                await self._next_token()
                self.generated += 1

    @contextmanager
    def _counted(self) -> Iterator[None]:
        self.running += 1
        self.peak = max(self.peak, self.running)
        try:
            yield
            self.completed += 1
        except BaseException:
            self.broken += 1
            raise
        finally:
            self.running -= 1

    async def _next_token(self) -> None:
        await asyncio.sleep(self.behaviour.token_delay)
        if self.stalled:
            await asyncio.Event().wait()
        while self.paused:  # noqa: ASYNC110 - adds no cost to requests
            await asyncio.sleep(POLL)

    async def _stall(self, sent: int) -> None:
        while (after := self.behaviour.stall_after) is not None and after <= sent:  # noqa: ASYNC110 - a setting
            await asyncio.sleep(STALL_POLL)

    def _token_limit(self) -> float:
        if self.stalled or self.paused:
            return 0
        return math.inf if self.behaviour.stall_after is None else self.behaviour.stall_after

    async def _in_steps(self, answer: Answer, done: Callable[[], None]) -> AsyncGenerator[bytes]:
        with self._counted(), self.scheduler.job(prompt.words(answer.request), answer.tokens) as job:
            await job.reach(self.behaviour.cut_after or answer.tokens)
            self.generated += job.tokens * answer.has_output
            if 0 < self.behaviour.cut_after < answer.tokens:
                yield self.replies.json(200, answer.whole())[:-1]
                raise ConnectionAbortedError
            answer.aborted = job.tokens < answer.tokens
            answer.tokens = job.tokens
            done()
            yield self.replies.json(200, answer.whole())

    async def _stream_in_steps(self, answer: Answer, done: Callable[[], None]) -> AsyncGenerator[bytes]:
        with self._counted(), self.scheduler.job(prompt.words(answer.request), answer.tokens) as job:
            if self.settings.family in {"llamacpp", "ollama"}:  # vLLM sends its headers at once
                await job.reach(1)
            yield self.replies.stream_head(answer.stream_type)
            await job.reach(1)
            events = answer.first_events()
            pieces = enumerate(answer.pieces())
            sent = 0
            while sent < job.length:
                if 0 < self.behaviour.cut_after <= sent:
                    raise ConnectionAbortedError
                await job.reach(sent + self.settings.chunk_tokens if sent else 1)
                new = min(job.tokens, self.behaviour.cut_after or job.tokens) - sent
                events += b"".join(answer.event(*each) for each in islice(pieces, new))
                sent += new
                self.generated += new
                yield chunk(events)
                events = b""
            answer.aborted = sent < answer.tokens
            if self.allocation:
                await self.wait_while_held("stream")
            done()
            yield chunk(events + answer.last_events()) + LAST_CHUNK

    async def _delay(
        self, response: bytes, answer: Answer, done: Callable[[], None]
    ) -> AsyncGenerator[bytes]:
        with self._counted():
            for sent in range(answer.tokens):
                if self.aborting:
                    answer.tokens, answer.aborted = sent, True
                    response = self.replies.json(200, answer.whole())
                    break
                if 0 < self.behaviour.cut_after <= sent:
                    yield response[:-1]
                    raise ConnectionAbortedError
                await self._stall(sent)
                await self._next_token()
                self.generated += answer.has_output
            done()
            yield response

    async def _stream(self, answer: Answer, done: Callable[[], None]) -> AsyncGenerator[bytes]:
        with self._counted():
            yield self.replies.stream_head(answer.stream_type) + chunk(answer.first_events())
            for sent, piece in enumerate(answer.pieces()):
                if self.aborting:
                    answer.aborted = True
                    break
                if 0 < self.behaviour.cut_after <= sent:
                    raise ConnectionAbortedError
                if self.behaviour.stall_after is not None:
                    await self._stall(sent)
                if self.behaviour.token_delay or sent % BURST == BURST - 1:
                    await self._next_token()
                self.generated += 1
                yield chunk(answer.event(sent, piece))
            if self.allocation:
                await self.wait_while_held("stream")
            done()
            yield chunk(answer.last_events()) + LAST_CHUNK
