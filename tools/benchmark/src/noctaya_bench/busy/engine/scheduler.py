"""Continuous batching by the rules of vLLM 0.35.0's v1/core/sched/scheduler.py.

A step serves the running requests, and then the waiting ones in order, within its budget of tokens. A long
prompt takes several steps, but must fit into the KV cache as a whole. A full cache preempts the last request.
"""

from __future__ import annotations

import asyncio
import bisect
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from .cache import Block, Cache
from .profiles import Profile

ANSWER_WEIGHT: Final = 4
"""A token of an answer counts as much work as so many tokens of a prompt, as in price lists."""


@dataclass(eq=False)
class Job:
    """A prompt and its answer."""

    blocks: Sequence[Block]
    answer_tokens: int
    encoder_ms: float = 0.0
    """What the encoder of images adds for each token of the prompt."""
    model_size: float = 1.0
    priority: int = 0
    ready_at: float = 0.0
    """Until then the job is deferred, since its grammar is being compiled."""

    def __post_init__(self) -> None:
        self.prompt_tokens = sum(block.tokens for block in self.blocks)
        self.arrived_at = asyncio.get_running_loop().time()
        self.computed = 0
        self.generated = 0
        self.credited = sum(block.tokens for block in self.blocks if block.is_warm)
        """The prompt's tokens that count as work no more. Reading them again is no throughput."""
        self.has_begun = asyncio.Event()
        self.has_ended = asyncio.Event()

    def rank(self) -> tuple[int, float]:
        return self.priority, self.arrived_at


@dataclass(slots=True)
class Step:
    budget: int
    extra_ms: float = 0.0
    model_size: float = 1.0
    read: int = 0
    generated: int = 0
    seconds: float = 0.0
    ends_at: float = 0.0
    beginning: list[Job] = field(default_factory=list)
    ending: list[Job] = field(default_factory=list)


@dataclass(slots=True)
class Counts:
    seconds: float = 0.0
    """The engine's own clock, busy or idle. It leaves out the noise."""
    noise: float = 0.0
    """Seconds in which the machine didn't let the engine run."""
    work: int = 0
    prompt_tokens: int = 0
    cached_tokens: int = 0
    generated: int = 0
    answers: int = 0
    preemptions: int = 0


class Gauges(NamedTuple):
    running: int = 0
    waiting: int = 0
    deferred: int = 0
    cache_usage: float = 0.0


class Scheduler:
    def __init__(self, profile: Profile) -> None:
        self.counts = Counts()
        self.gauges = Gauges()
        """As in vLLM, they are those of the last step's end."""
        self._profile = profile
        self._loop = asyncio.get_running_loop()
        self._cache = Cache(profile.kv_tokens)
        self._waiting: list[Job] = []
        self._running: list[Job] = []
        self._steps: deque[Step] = deque()
        self._free_at = self._loop.time()

    def add(self, job: Job) -> None:
        bisect.insort(self._waiting, job, key=Job.rank)
        if job.ready_at > self._loop.time():
            self._loop.call_at(job.ready_at + 0.001, self.wake)
        self.wake()

    def remove(self, job: Job) -> None:
        if job in self._running:
            self._running.remove(job)
            self._cache.used -= job.generated
            self._cache.release(job.blocks, were_read=job.generated > 0)
        elif job in self._waiting:
            self._waiting.remove(job)
        if not self._running and not self._waiting:
            self.gauges = Gauges()

    def wake(self) -> None:
        """Bring an idle engine's clock up to date, and let it look for work."""
        if not self._steps:
            idle = max(self._loop.time() - self._free_at, 0)
            self.counts.seconds += idle
            self._free_at += idle
            self._begin_steps()

    def _begin_steps(self) -> None:
        while len(self._steps) < self._profile.steps_in_flight and (step := self._plan_step()):
            self._free_at += step.seconds
            step.ends_at = self._free_at
            self._steps.append(step)
        if self._steps:
            self._loop.call_at(self._steps[0].ends_at, self._end_step)

    def _plan_step(self) -> Step | None:
        profile = self._profile
        step = Step(profile.step_tokens)
        has_preempted = self._preempt()
        for job in self._running:
            if step.budget and job.generated < job.answer_tokens:
                self._advance(job, step)
        while not has_preempted and step.budget and (admitted := self._admit()):
            self._advance(admitted, step)
        self._cache.evict()
        tokens = profile.step_tokens - step.budget
        weights_ms = max(profile.step_ms + profile.token_ms * tokens, profile.compute_ms * tokens)
        step.seconds = (weights_ms + step.extra_ms) * step.model_size / 1000
        return step if tokens else None

    def _preempt(self) -> bool:
        """Make room for a token of each running job. Returns whether a job had to go."""
        before = len(self._running)
        while len(self._running) > 1 and self._cache.used + len(self._running) > self._cache.size:
            victim = max(self._running, key=Job.rank) if self._profile.has_priorities else self._running[-1]
            if victim.generated == victim.answer_tokens:
                break
            self.remove(victim)
            bisect.insort(self._waiting, victim, key=Job.rank)
            self.counts.preemptions += 1
        return len(self._running) < before

    def _admit(self) -> Job | None:
        now, cache = self._loop.time(), self._cache
        job = next((job for job in self._waiting if job.ready_at <= now), None)
        if job is None or len(self._running) >= self._profile.slots:
            return None
        if self._running and cache.used + cache.needed_for(job.blocks) + job.generated > cache.size:
            return None
        self._waiting.remove(job)
        self._running.append(job)
        cache.used += job.generated
        cached = min(cache.take(job.blocks), job.prompt_tokens - 1)  # the last token is always read
        if not job.computed:
            self.counts.cached_tokens += cached
        job.computed = cached
        return job

    def _advance(self, job: Job, step: Step) -> None:
        profile = self._profile
        left = job.prompt_tokens + job.generated - job.computed
        if left == 1 and job.generated:
            tokens = 1
            step.extra_ms += job.computed * profile.context_ms
        else:
            tokens = min(left, step.budget)
            attention_ms = (job.computed + tokens / 2) * profile.pair_ms
            step.extra_ms += tokens * (attention_ms + profile.prompt_ms + job.encoder_ms)
            step.model_size = job.model_size
            new = max(min(job.computed + tokens, job.prompt_tokens) - job.credited, 0)
            job.credited += new
            step.read += new
        step.budget -= tokens
        job.computed += tokens
        if tokens < left:
            return
        job.generated += 1
        step.generated += 1
        self._cache.used += 1
        if job.generated == 1:
            step.beginning.append(job)
        if job.generated == job.answer_tokens:
            step.ending.append(job)

    def _end_step(self) -> None:
        step, counts, now = self._steps.popleft(), self.counts, self._loop.time()
        if (late := now - step.ends_at) > self._profile.catch_up:
            counts.noise += late
            self._free_at += late
            for following in self._steps:
                following.ends_at += late
        for job in step.beginning:
            counts.prompt_tokens += job.prompt_tokens
            job.has_begun.set()
        for job in step.ending:
            self.remove(job)
            job.has_ended.set()
        counts.seconds += step.seconds
        counts.answers += len(step.ending)
        counts.generated += step.generated
        counts.work += step.read + ANSWER_WEIGHT * step.generated
        deferred = sum(job.ready_at > now for job in self._waiting)
        usage = min(self._cache.used / self._cache.size, 1)
        self.gauges = Gauges(len(self._running), len(self._waiting), deferred, usage)
        self._begin_steps()
