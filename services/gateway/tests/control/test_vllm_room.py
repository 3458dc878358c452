"""The estimate of vLLM's room, in a loop with a simulated engine and a line that keeps room free."""

from __future__ import annotations

import random
from collections import deque
from dataclasses import dataclass, field, replace

import pytest
from noctaya_gateway.engines.room_reader import INTERVAL
from noctaya_gateway.engines.vllm_room import (
    MOST_DEFAULT_SLOTS,
    Estimate,
    Reading,
    after_reading,
    after_rest,
    parse_reading,
)

METRICS = b"""vllm:num_requests_running{engine="0",model_name="a} 9 b"} 3.0
vllm:num_requests_running{engine="1",model_name="a} 9 b"} 4.0
# HELP vllm:num_requests_waiting Number of requests waiting to be processed.
vllm:num_requests_waiting{engine="0"} 3.0
vllm:num_requests_waiting_by_reason{engine="0",reason="deferred"} 1.0
vllm:num_requests_waiting_by_reason{engine="0",reason="capacity"} 2.0
vllm:kv_cache_usage_perc{engine="0"} 0.25
vllm:kv_cache_usage_perc{engine="1"} 0.75
vllm:prompt_tokens_total{engine="0"} 1.5e+06
vllm:generation_tokens_total 70
vllm:request_success_total{finished_reason="stop"} 1.0
vllm:request_success_total{finished_reason="length"} 2.0
"""
CHATS, SHORT = (770, 256), (50, 100)


@dataclass
class Job:
    prompt: int
    answer: int
    read: int = 0
    written: int = 0


@dataclass
class Replica:
    """An engine that batches continuously, and that an endless batch fills as far as the estimate allows."""

    slots: int
    cache: int = 1 << 30
    budget: int = 2048
    shared: bool = False
    """Whether a second client is active."""
    seed: int = 0
    estimate: Estimate = field(default_factory=Estimate)

    def __post_init__(self) -> None:
        self.random = random.Random(self.seed)
        self.running: list[Job] = []
        self.waiting: deque[Job] = deque()
        self.now = 0.0
        self.used = 0
        self.prompt_tokens = 0
        self.output_tokens = 0
        self.answers = 0

    def serve(self, sizes: tuple[int, int], seconds: int) -> list[int]:
        """Return the limit after each reading."""
        limits = []
        for _ in range(int(seconds / INTERVAL)):
            due = self.now + INTERVAL
            while self.now < due:
                self._fill(sizes)
                self._step()
            load = Reading(
                running=len(self.running),
                waiting=len(self.waiting),
                waiting_for_capacity=len(self.waiting),
                cache_usage=self.used / self.cache,
                prompt_tokens=self.prompt_tokens,
                output_tokens=self.output_tokens,
                answers=self.answers,
            )
            self.estimate = after_reading(self.estimate, load, sent=load.running + load.waiting)
            limits.append(self.estimate.limit)
        return limits

    def _fill(self, sizes: tuple[int, int]) -> None:
        limit = self.estimate.limit
        free = limit - len(self.running) - len(self.waiting)
        if self.shared:
            free -= limit // 16
        for _ in range(free):
            prompt, answer = (max(1, int(size * self.random.uniform(0.8, 1.2))) for size in sizes)
            self.waiting.append(Job(prompt, answer))

    def _admit(self) -> Job | None:
        if not self.waiting or len(self.running) == self.slots:
            return None
        job = self.waiting[0]
        if self.used + job.prompt + job.answer > self.cache:
            return None
        self.used += job.prompt + job.answer
        self.running.append(self.waiting.popleft())
        return job

    def _step(self) -> None:
        budget = self.budget
        unread = (job for job in self.running[-1:] if job.read < job.prompt)
        while budget and (job := next(unread, None) or self._admit()):
            read = min(budget, job.prompt - job.read)
            job.read += read
            budget -= read
        self.now += 0.013 + 0.00006 * len(self.running) + (self.budget - budget) / 12000
        for job in self.running:
            if job.read == job.prompt:
                self.prompt_tokens += 0 if job.written else job.prompt
                self.output_tokens += 1
                job.written += 1
            if job.written == job.answer:
                self.answers += 1
                self.used -= job.prompt + job.answer
        self.running = [job for job in self.running if job.written < job.answer]


seeds = pytest.mark.parametrize("seed", range(3))
alone_and_shared = pytest.mark.parametrize("shared", [False, True], ids=["alone", "shared"])


def test_the_metrics_of_all_engines_are_summed() -> None:
    assert parse_reading(METRICS) == Reading(
        running=7,
        waiting=3,
        waiting_for_capacity=2,
        cache_usage=0.5,
        prompt_tokens=1.5e6,
        output_tokens=70,
        answers=3,
        engines=2,
    )
    assert after_reading(Estimate(), parse_reading(METRICS), sent=9).limit == 2 * MOST_DEFAULT_SLOTS


@pytest.mark.parametrize("value", [b"NaN", b"+Inf", b"-1", b"many", b"75", b"9" * 9999])
def test_nonsense_is_refused(value: bytes) -> None:
    with pytest.raises(ValueError, match=r"/metrics|convert"):
        parse_reading(METRICS.replace(b"0.75", value))
    with pytest.raises(ValueError, match="no usable gauges"):
        parse_reading(value)


@seeds
@alone_and_shared
@pytest.mark.parametrize("slots", [1, 4, 64, 256])
def test_the_slots_are_found_and_kept(slots: int, shared: bool, seed: int) -> None:
    limits = Replica(slots, shared=shared, seed=seed).serve(CHATS, 120)
    assert min(limits) >= slots
    settled = limits[int((45 if slots > 64 else 15) / INTERVAL) :]
    assert max(settled) <= slots * 1.125 + 2


@seeds
@alone_and_shared
@pytest.mark.parametrize("sizes", [(2000, 20), (500, 1), (20, 1), (60_000, 200), (200_000, 2000)])
def test_a_wait_for_the_steps_tokens_sets_no_limit(sizes: tuple[int, int], shared: bool, seed: int) -> None:
    assert set(Replica(256, shared=shared, seed=seed).serve(sizes, 60)) == {MOST_DEFAULT_SLOTS}


@seeds
@alone_and_shared
@pytest.mark.parametrize("stated", [0, 64])
@pytest.mark.parametrize("fitting", [2, 5, 30])
def test_a_full_cache_limits_long_prompts_and_not_the_short_ones_after_them(
    fitting: int, stated: int, shared: bool, seed: int
) -> None:
    replica = Replica(64, cache=fitting * 4400, shared=shared, seed=seed, estimate=Estimate(stated=stated))
    limits = replica.serve((4000, 300), 60)[-40:]
    assert fitting <= min(limits) <= max(limits) <= fitting * 1.3 + 2
    replica.waiting.clear()  # what an unknown room let in at first
    assert replica.serve(SHORT, 12)[-1] >= min(64, fitting * 4400 // 200)


@alone_and_shared
def test_a_small_budget_that_looks_like_few_slots_is_found_out(shared: bool) -> None:
    replica = Replica(64, budget=512, shared=shared)
    replica.serve((500, 20), 30)
    assert replica.estimate.limit < 40
    replica.waiting.clear()
    assert replica.serve(SHORT, 2)[-1] >= 64


def steady(estimate: Estimate, load: Reading, *, sent: int, readings: int = 4) -> Estimate:
    """Read the same gauges several times, while short prompts get long answers."""
    for step in range(readings):
        counted = replace(load, prompt_tokens=100 * step, output_tokens=1000 * step)
        estimate = after_reading(estimate, counted, sent=sent)
    return estimate


def test_a_deferred_request_sets_no_limit() -> None:
    assert steady(Estimate(), Reading(running=3, waiting=1), sent=4).limit >= MOST_DEFAULT_SLOTS


@pytest.mark.parametrize(("running", "usage", "limit"), [(256, 0.3, 290), (16, 0.99, 20)])
def test_a_full_vllm_is_noticed_whatever_reason_it_gives(running: int, usage: float, limit: int) -> None:
    load = Reading(running=running, waiting=500, cache_usage=usage)
    assert steady(Estimate(), load, sent=running + 500).limit == limit


def test_one_reading_heals_too_few_slots() -> None:
    estimate = steady(Estimate(), Reading(running=3, waiting=1, waiting_for_capacity=1), sent=4)
    assert estimate.limit == 5
    assert after_reading(estimate, Reading(running=5), sent=5).limit == MOST_DEFAULT_SLOTS


def test_a_shared_prefix_that_fills_the_cache_limits_only_for_seconds() -> None:
    estimate = steady(Estimate(), Reading(running=2, waiting=1, cache_usage=0.95), sent=3)
    assert estimate.limit == 4
    for _ in range(4):
        estimate = after_reading(
            estimate, Reading(running=estimate.limit, cache_usage=0.95), sent=estimate.limit
        )
    assert estimate.limit > 100


@pytest.mark.parametrize(
    ("running", "sent", "readings", "limit"),
    [(10, 16, 2, 22), (10, 16, 1, 16), (16, 2, 2, 16), (0, 99, 2, 32)],
    ids=["fetching images", "a lagging gauge", "many sequences in a request", "hung"],
)
def test_requests_in_the_front_end_take_no_room(running: int, sent: int, readings: int, limit: int) -> None:
    assert steady(Estimate(stated=16), Reading(running=running), sent=sent, readings=readings).limit == limit


def test_a_rest_lifts_the_cache_ceiling_and_keeps_the_slots() -> None:
    replica = Replica(16, cache=20_000)
    replica.serve(SHORT, 10)
    replica.waiting.clear()
    assert replica.serve((4000, 300), 20)[-1] < 8
    assert after_rest(replica.estimate).limit == 20


@pytest.mark.parametrize("stated", [0, 8])
def test_no_readings_give_a_limit_below_what_runs(stated: int) -> None:
    chance, estimate = random.Random(stated), Estimate(stated=stated)
    for step in range(5000):
        load = Reading(
            running=chance.choice((0, 1, 8, 8, 8)),
            waiting=chance.choice((0, 1, 500)),
            waiting_for_capacity=chance.choice((0, 1)),
            cache_usage=chance.choice((0, 5e-324, 0.1, 0.1, 0.9, 1)),
            prompt_tokens=chance.choice((0, step)),
            output_tokens=chance.choice((0, step * 100)),
            answers=chance.choice((0, step)),
        )
        estimate = after_reading(estimate, load, sent=load.running)
        assert max(load.running, 1) <= estimate.limit <= (stated or MOST_DEFAULT_SLOTS)
