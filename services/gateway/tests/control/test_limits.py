"""Limits of a key: a bucket of requests a minute, requests at a time, and what a refused client is told."""

from __future__ import annotations

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule
from noctaya_gateway.errors import ConcurrencyLimitExceeded, RateLimitExceeded
from noctaya_gateway.keys.limits import MAX_TALLIES, Limiter, Permit, Quotas
from noctaya_gateway.keys.usage import NO_USAGE, Usage
from noctaya_service.keys.key_file import ClientKey, KeyLimits


class Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now


def key(name: str = "web", *, rpm: int = 0, concurrent: int = 0, tpm: int = 0) -> ClientKey:
    return ClientKey(name, KeyLimits(rpm, concurrent, tpm))


def enter_and_leave(limiter: Limiter, by: ClientKey, times: int) -> None:
    for _ in range(times):
        limiter.enter(by).release()


def retry_after(error: RateLimitExceeded | ConcurrencyLimitExceeded) -> int:
    return int(dict(error.headers)[b"retry-after"])


def test_a_minutes_worth_at_once_then_evenly_and_the_advice_is_true() -> None:
    clock = Clock()
    limiter = Limiter(clock)
    web = key(rpm=6)
    enter_and_leave(limiter, web, 6)
    with pytest.raises(RateLimitExceeded) as refusal:
        limiter.enter(web)
    assert (refusal.value.status, refusal.value.code) == (429, "rate_limit_exceeded")
    assert retry_after(refusal.value) == 10
    clock.now += 9.9
    with pytest.raises(RateLimitExceeded) as refusal:
        limiter.enter(web)
    assert retry_after(refusal.value) == 1
    clock.now += retry_after(refusal.value)
    limiter.enter(web).release()


def test_a_refused_request_costs_nothing() -> None:
    clock = Clock()
    limiter = Limiter(clock)
    web = key(rpm=1)
    limiter.enter(web).release()
    for _ in range(60):
        clock.now += 0.99
        with pytest.raises(RateLimitExceeded):
            limiter.enter(web)
    clock.now += 0.61
    limiter.enter(web).release()


def test_clients_are_told_where_they_stand_as_openais_clients_know_it() -> None:
    clock = Clock()
    limiter = Limiter(clock)
    web = key(rpm=60)
    assert limiter.enter(web).lines == (
        b"x-ratelimit-limit-requests: 60",
        b"x-ratelimit-remaining-requests: 59",
        b"x-ratelimit-reset-requests: 1s",
    )
    enter_and_leave(limiter, web, 59)
    with pytest.raises(RateLimitExceeded) as refusal:
        limiter.enter(web)
    assert refusal.value.headers == (
        (b"retry-after", b"1"),
        (b"x-ratelimit-limit-requests", b"60"),
        (b"x-ratelimit-remaining-requests", b"0"),
        (b"x-ratelimit-reset-requests", b"60s"),
    )
    assert limiter.enter(key("free")).lines == ()


def test_requests_at_a_time_are_bounded_and_given_back_once() -> None:
    clock = Clock()
    limiter = Limiter(clock)
    web = key(concurrent=2)
    first, second = limiter.enter(web), limiter.enter(web)
    with pytest.raises(ConcurrencyLimitExceeded) as refusal:
        limiter.enter(web)
    assert (refusal.value.status, refusal.value.code) == (429, "concurrency_limit_exceeded")
    assert retry_after(refusal.value) == 1
    clock.now += 20
    first.release()
    first.release()
    third = limiter.enter(web)
    with pytest.raises(ConcurrencyLimitExceeded) as refusal:
        limiter.enter(web)
    assert retry_after(refusal.value) == 10, "half of the 20 s that one takes"
    second.release()
    third.release()


def test_a_refusal_for_concurrency_takes_no_request_of_the_minute() -> None:
    limiter = Limiter(Clock())
    web = key(rpm=2, concurrent=1)
    held = limiter.enter(web)
    for _ in range(5):
        with pytest.raises(ConcurrencyLimitExceeded):
            limiter.enter(web)
    held.release()
    limiter.enter(web).release()


def test_keys_of_one_name_share_an_allowance_and_others_do_not() -> None:
    limiter = Limiter(Clock())
    old, new = ClientKey("web", KeyLimits(1, 0)), ClientKey("web", KeyLimits(1, 0))
    limiter.enter(old).release()
    with pytest.raises(RateLimitExceeded):
        limiter.enter(new)
    limiter.enter(key("other", rpm=1)).release()


def test_a_changed_limit_holds_at_once_and_is_no_gift() -> None:
    clock = Clock()
    limiter = Limiter(clock)
    enter_and_leave(limiter, key(rpm=10), 10)
    with pytest.raises(RateLimitExceeded):
        limiter.enter(key(rpm=600))
    clock.now += 1
    enter_and_leave(limiter, key(rpm=600), 10)
    limiter.enter(key(rpm=0)).release()
    enter_and_leave(limiter, key(rpm=3), 3)
    with pytest.raises(RateLimitExceeded):
        limiter.enter(key(rpm=3))


def test_metrics_go_by_name_are_bounded_and_end_with_their_key() -> None:
    limiter = Limiter(Clock())
    assert limiter.usage() == {}
    held = limiter.enter(key("web", rpm=1))
    with pytest.raises(RateLimitExceeded):
        limiter.enter(key("web", rpm=1))
    assert limiter.usage() == {"web": ({"admitted": 1, "rate_limited": 1, "concurrency_limited": 0}, 1)}
    for number in range(200):
        limiter.enter(key(f"n{number}"))
    usage = limiter.usage()
    assert len(usage) == 101
    assert usage["other"] == ({"admitted": 101, "rate_limited": 0, "concurrency_limited": 0}, 101)
    limiter.keep(["n3"])
    held.release()
    assert set(limiter.usage()) == {"n3"}


def refusal_of(limiter: Limiter, by: ClientKey) -> RateLimitExceeded:
    with pytest.raises(RateLimitExceeded) as refusal:
        limiter.enter(by)
    return refusal.value


def test_tokens_are_charged_at_the_end_and_a_debt_refuses_until_it_is_paid() -> None:
    clock = Clock()
    limiter, web = Limiter(clock), key(tpm=600)
    first, second = limiter.enter(web), limiter.enter(web)
    assert first.lines == (
        b"x-ratelimit-limit-tokens: 600",
        b"x-ratelimit-remaining-tokens: 600",
        b"x-ratelimit-reset-tokens: 0s",
    )
    clock.now += 3600  # the reserve does not grow beyond a minute's worth meanwhile
    first.release(Usage(400, 199))
    first.release(Usage(400, 199))
    limiter.enter(web).release(NO_USAGE)
    second.release(Usage(1000, 201, complete=False))
    refusal = refusal_of(limiter, web)
    assert refusal.message == "The key web may use 600 tokens a minute; try again in 121 s."
    assert refusal.headers == (
        (b"retry-after", b"121"),
        (b"x-ratelimit-limit-tokens", b"600"),
        (b"x-ratelimit-remaining-tokens", b"0"),
        (b"x-ratelimit-reset-tokens", b"180s"),
    )
    clock.now += 120
    assert retry_after(refusal_of(limiter, web)) == 1
    clock.now += 1
    limiter.enter(web).release()
    assert limiter.usage()["web"][0] == {
        "admitted": 4, "rate_limited": 0, "concurrency_limited": 0, "token_limited": 2
    }  # fmt: skip


@pytest.mark.parametrize(("used", "seconds", "unit"), [(70, 60, "requests"), (180, 121, "tokens")])
def test_of_two_empty_buckets_the_longer_wait_is_advised(used: int, seconds: int, unit: str) -> None:
    clock = Clock()
    limiter, web = Limiter(clock), key(rpm=1, tpm=60)
    limiter.enter(web).release(Usage(used, 0))
    refusal = refusal_of(limiter, web)
    assert (retry_after(refusal), unit in refusal.message) == (seconds, True)
    clock.now += seconds - 1
    refusal_of(limiter, web)
    clock.now += 1
    limiter.enter(web).release()


def test_a_debt_holds_at_all_services_of_the_key_file_and_under_another_limit() -> None:
    clock = Clock()
    quotas: Quotas = {}
    one, two = Limiter(clock), Limiter(clock)
    for limiter in (one, two):
        limiter.share(quotas)
    one.enter(key(tpm=60)).release(Usage(100, 19))
    assert retry_after(refusal_of(two, key(tpm=60, rpm=5))) == 60
    assert retry_after(refusal_of(one, key(tpm=120))) == 30
    one.enter(key("batch", tpm=60)).release()
    assert not one.enter(key(tpm=0)).limits_tokens


@pytest.mark.parametrize(("usual", "for_a_while"), [(60, 0), (60, 6000), (0, 60)])
def test_a_limit_that_was_set_back_counts_at_a_service_that_missed_the_change(
    usual: int, for_a_while: int
) -> None:
    clock = Clock()
    quotas: Quotas = {}
    quiet, busy = Limiter(clock), Limiter(clock)
    for limiter in (quiet, busy):
        limiter.share(quotas)
    quiet.enter(key(tpm=usual)).release()
    busy.enter(key(tpm=for_a_while)).release(Usage(100, 0))
    clock.now += 120
    lines = quiet.enter(key(tpm=usual)).lines
    assert lines[:1] == ((b"x-ratelimit-limit-tokens: 60",) if usual else ())


def test_a_debt_is_paid_within_five_minutes_also_under_a_lowered_limit() -> None:
    clock = Clock()
    limiter = Limiter(clock)
    limiter.enter(key(tpm=1000)).release(Usage(99_000, 884))
    assert retry_after(refusal_of(limiter, key(tpm=1000))) == 300
    assert retry_after(refusal_of(limiter, key(tpm=10))) == 300
    clock.now += 300
    limiter.enter(key(tpm=10)).release()
    assert limiter.tallies()["web"].input == 99_000


def test_sums_outlast_their_key_and_their_names_are_bounded() -> None:
    limiter = Limiter(Clock())
    running = limiter.enter(key("gone"))
    limiter.keep([])
    running.release(Usage(5, 7))
    for number in range(MAX_TALLIES + 1):
        limiter.enter(key(f"n{number}")).release(Usage(1, 0))
    limiter.enter(key("gone")).release(Usage(1, 1))
    tallies = limiter.tallies()
    assert len(tallies) == MAX_TALLIES + 1
    assert (tallies["gone"].input, tallies["gone"].output, tallies["other"].input) == (6, 8, 2)


class LimiterMachine(RuleBasedStateMachine):
    """Against a model: in any minute at most rpm + its refill are admitted, never more than `concurrent`."""

    RPM, CONCURRENT = 12, 3

    def __init__(self) -> None:
        super().__init__()
        self.clock = Clock()
        self.limiter = Limiter(self.clock)
        self.by = key(rpm=self.RPM, concurrent=self.CONCURRENT)
        self.open: list[Permit] = []
        self.admitted: list[float] = []

    @rule()
    def enter(self) -> None:
        try:
            self.open.append(self.limiter.enter(self.by))
        except ConcurrencyLimitExceeded:
            assert len(self.open) == self.CONCURRENT
        except RateLimitExceeded as refusal:
            spent = [at for at in self.admitted if self.clock.now - at < 60]
            assert spent, "nobody is refused who asked for nothing"
            wait = retry_after(refusal)
            assert wait <= 5 + 1e-6, "12 a minute is one in 5 s"
        else:
            self.admitted.append(self.clock.now)

    @rule(number=st.integers(0, 2))
    def leave(self, number: int) -> None:
        if number < len(self.open):
            self.open.pop(number).release()

    @rule(seconds=st.floats(0, 40))
    def wait(self, seconds: float) -> None:
        self.clock.now += seconds

    @invariant()
    def bounded(self) -> None:
        assert len(self.open) <= self.CONCURRENT
        for begin in self.admitted:
            within = [at for at in self.admitted if begin <= at <= begin + 60]
            assert len(within) <= 2 * self.RPM


TestLimiter = LimiterMachine.TestCase
