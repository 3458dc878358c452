"""Continuous batching: requests wait for a slot, and each step reads prompts and gives the others a token."""

import asyncio
import math
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from .kv_cache import KvCache, blocks_of
from .settings import Settings

STALL_POLL = 0.02
CATCH_UP = 0.1
"""A late step shortens the next ones by up to so many seconds, so that a busy CPU costs no speed."""


@dataclass(eq=False, slots=True)
class Job:
    """One request in the engine. It goes on whether or not its client reads."""

    unread: int  # tokens of the prompt
    length: int  # tokens of the answer
    blocks: Sequence[object] = ()
    tokens: int = 0
    prompt: int = 0  # all of its tokens, also the cached ones
    _awaited: int = 0
    _reached: asyncio.Event = field(default_factory=asyncio.Event)

    async def reach(self, tokens: int) -> None:
        """Wait until the answer has so many tokens, or has ended."""
        self._awaited = min(tokens, self.length)
        if self.tokens < self._awaited:
            self._reached.clear()
            await self._reached.wait()

    def advance(self) -> None:
        self.tokens += 1
        if self.tokens >= self._awaited:
            self._reached.set()

    def abort(self) -> None:
        self.length = self.tokens
        self._reached.set()


class Scheduler:
    """`step_time` gives the time of an empty step, and `token_limit` the token at which answers stall."""

    def __init__(
        self, settings: Settings, step_time: Callable[[], float], token_limit: Callable[[], float]
    ) -> None:
        self._settings = settings
        self._step_time = step_time
        self._token_limit = token_limit
        self._step: asyncio.Handle | None = None
        self.cache = KvCache(settings.kv_tokens)
        self.waiting: deque[Job] = deque()
        self.running: list[Job] = []
        self.prompt_tokens = 0
        self.cached_tokens = 0
        self.finished = 0
        self.finished_prompt_tokens = 0  # vLLM counts a prompt with its first token

    @contextmanager
    def job(self, prompt: Sequence[str], tokens: int) -> Iterator[Job]:
        """Put a request in the queue. Leaving the block frees its slot."""
        blocks = blocks_of(prompt, len(prompt) + tokens) if self._settings.kv_tokens else ()
        job = Job(max(1, len(prompt)), tokens, blocks)
        self.waiting.append(job)
        if self._step is None:
            self._begin_step(asyncio.get_running_loop().time())
        try:
            yield job
        finally:
            self._remove(job)
            if self._step and not self.running and not self.waiting:
                self._step.cancel()
                self._step = None

    def abort(self) -> None:
        for job in (*self.running, *self.waiting):
            job.abort()
            self._remove(job)

    def _remove(self, job: Job) -> None:
        if job in self.running:
            self.running.remove(job)
            self.cache.release(job.blocks)
        elif job in self.waiting:
            self.waiting.remove(job)

    def plan_step(self) -> float:
        """Read prompts in order, admit requests as far as the step's tokens go, and return its time."""
        budget = self._settings.step_tokens
        unfinished = (job for job in self.running[-1:] if job.unread)
        while budget and (job := next(unfinished, None) or self._admit()):
            read = min(job.unread, budget)
            job.unread -= read
            budget -= read
        rate = self._settings.prompt_rate or math.inf
        reading = (self._settings.step_tokens - budget) / rate
        return self._step_time() + len(self.running) * self._settings.request_delay + reading

    def finish_step(self) -> bool:
        """Give a token to each request whose prompt has been read. Returns False if all of them stall."""
        limit = self._token_limit()
        moving = [job for job in self.running if job.unread or job.tokens < limit]
        for job in moving:
            if not job.unread:
                self.finished_prompt_tokens += 0 if job.tokens else job.prompt
                job.advance()
            if job.tokens >= job.length:
                self.finished += 1
                self._remove(job)
        return bool(moving) or not self.running

    def _admit(self) -> Job | None:
        if not self.waiting or len(self.running) >= self._settings.slots:
            return None
        if not self.cache.fits(self.waiting[0].blocks):
            return None
        job = self.waiting.popleft()
        self.running.append(job)
        cached = min(self.cache.take(job.blocks), job.unread - 1)  # the last token is always read
        job.prompt = job.unread
        self.prompt_tokens += job.unread
        self.cached_tokens += cached
        job.unread -= cached
        return job

    def _begin_step(self, at: float) -> None:
        end = at + self.plan_step()
        self._step = asyncio.get_running_loop().call_at(end, self._end_step, end)

    def _end_step(self, due: float) -> None:
        self._step = None
        moved = self.finish_step()
        if self.running or self.waiting:
            now = asyncio.get_running_loop().time()
            self._begin_step(max(due, now - CATCH_UP) if moved else now + STALL_POLL)
