"""Limits of a client key: requests and tokens a minute, and requests at a time (decision 0021).

A limit applies before a request takes a slot or wakes a model. Keys with the same name share one quota: a
client that rotates its key does not get twice as much. A gateway counts it once for all services that use
the key file. Requests a minute are a bucket that holds one minute's worth and is refilled evenly; a refused
request takes nothing from it. Tokens a minute are such a bucket too, but an answer's tokens are known only at
its end. They are taken then, even if that leaves a debt, and requests are refused until it is paid, which
takes `LONGEST_DEBT` at most.

No I/O here; time comes from `clock`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Container
from typing import TypeAlias
from weakref import WeakValueDictionary

from noctaya_api.messages.gateway_usage import NO_KEY, OTHER_KEYS
from noctaya_service.keys.key_file import ClientKey, KeyLimits, KeySet

from noctaya_gateway.errors import ConcurrencyLimitExceeded, Headers, RateLimitExceeded
from noctaya_gateway.keys.usage import Tally, Usage

MINUTE = 60.0
RETRY_LIMIT = 60
"""Longest `Retry-After` in seconds of a refusal for too many requests at a time."""
LONGEST_DEBT = 5
"""Minutes in which the largest debt of tokens is paid; what goes beyond it is forgiven."""
SMOOTHING = 0.2
"""Weight of the newest request in the mean duration by which `Retry-After` is estimated."""
NAMED = 100
"""Key names that get a label of their own in metrics; the rest is counted as `other`."""
MAX_TALLIES = 1000
"""Key names of a service whose usage is summed apart; the rest is counted as `other`."""

ADMITTED, RATE, CONCURRENCY = "admitted", "rate_limited", "concurrency_limited"
TOKENS = "token_limited"


class Bucket:
    """A token bucket for `limit` requests, or tokens of a model, a minute."""

    __slots__ = ("__weakref__", "limit", "tokens", "updated")

    def __init__(self, limit: int, tokens: float, now: float) -> None:
        self.limit = limit
        self.tokens = min(tokens, float(limit))
        self.updated = now
        self.take(0)

    def take(self, tokens: int) -> None:
        """Take tokens, even if that leaves a debt."""
        self.tokens = max(self.tokens - tokens, 1.0 - LONGEST_DEBT * self.limit)

    def refill(self, now: float) -> float:
        """Add the tokens that have accrued; returns how many there are."""
        self.tokens = min(float(self.limit), self.tokens + (now - self.updated) * self.limit / MINUTE)
        self.updated = now
        return self.tokens

    @property
    def seconds_until_one(self) -> int:
        """Whole seconds from the last refill until a request is let in; 0 if one is now."""
        return 0 if self.tokens >= 1.0 else math.ceil((1.0 - self.tokens) * MINUTE / self.limit)


class Quota:
    """What one key name uses, at all services with its key file."""

    __slots__ = ("buckets", "in_flight", "last_bucket", "seconds", "token_bucket", "tokens_per_minute")

    def __init__(self) -> None:
        self.in_flight = 0
        self.seconds = 0.0
        """Mean duration of requests; 0 before the first ended."""
        self.buckets: WeakValueDictionary[int, Bucket] = WeakValueDictionary()
        """By limit. There are several only if the key has no `rpm` and its services' defaults differ."""
        self.last_bucket: Bucket | None = None
        """Keeps the newest of them alive while the key changes its name."""
        self.tokens_per_minute = 0
        self.token_bucket: Bucket | None = None

    def limit_tokens(self, per_minute: int, now: float) -> None:
        """Use another limit, or with 0 none. A debt stays, and a higher limit does not fill the bucket."""
        left = per_minute if self.token_bucket is None else self.token_bucket.refill(now)
        self.tokens_per_minute = per_minute
        self.token_bucket = Bucket(per_minute, left, now) if per_minute else None


Quotas: TypeAlias = dict[str, Quota]
"""By key name."""


def move_quotas(quotas: Quotas, former: KeySet, keys: KeySet) -> None:
    """Follow a change of the key file. A quota stays with a key that keeps its name, or else moves with a
    renamed key, or else stays with its name, whose keys were all replaced. Any other is dropped."""
    moves = [
        (old.name, new.name)
        for digest, new in keys.lines.items()
        if (old := former.lines.get(digest)) is not None
    ]
    moves.sort(key=lambda move: move[0] != move[1])
    left = dict(quotas)
    quotas.clear()
    for old_name, new_name in (*moves, *((name, name) for name in keys.by_name)):
        if old_name in left and new_name not in quotas:
            quotas[new_name] = left.pop(old_name)


class Account:
    """The requests of one key name at one service, and the quota that they count against."""

    __slots__ = ("bucket", "counts", "in_flight", "limits", "quota", "tally")

    def __init__(self, tally: Tally) -> None:
        self.tally = tally
        self.limits: KeyLimits | None = None
        """Those for which `quota` and `bucket` were chosen."""
        self.quota = Quota()
        self.bucket: Bucket | None = None
        self.in_flight = 0
        self.counts = dict.fromkeys((ADMITTED, RATE, CONCURRENCY), 0)


class Permit:
    """One request let in under its key's limits; give it back with `release`, as often as you like."""

    __slots__ = ("_account", "_began", "_clock", "_quota", "limits_tokens", "lines")

    def __init__(
        self, account: Account, clock: Callable[[], float], began: float | None, lines: tuple[bytes, ...]
    ) -> None:
        self._account: Account | None = account
        self._quota = account.quota
        self._clock = clock
        self._began = began
        self.lines = lines
        """Header lines that tell the client where it stands; empty without a limit per minute."""
        self.limits_tokens = self._quota.token_bucket is not None
        """Whether its key had a limit of tokens a minute when it was let in."""

    def release(
        self,
        usage: Usage | None = None,
        waited: float = -1.0,
        line_wait: float = -1.0,
        tally: Tally | None = None,
    ) -> None:
        """End the request; the arguments are those of `Tally.release`."""
        account, self._account = self._account, None
        if account is None:
            return
        (tally or account.tally).release(usage, waited, line_wait)
        quota = self._quota
        account.in_flight -= 1
        quota.in_flight -= 1
        if usage is not None and (bucket := quota.token_bucket) is not None:
            bucket.refill(self._clock())
            bucket.take(usage.total)
        if self._began is not None:
            took, before = self._clock() - self._began, quota.seconds
            quota.seconds = took if before == 0.0 else before + SMOOTHING * (took - before)


class Limiter:
    """Applies the limits of keys at one service; `clock` in seconds, monotonic."""

    __slots__ = ("_accounts", "_clock", "_quotas", "_tallies", "keyless")

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._accounts: dict[str, Account] = {}
        self._quotas: Quotas = {}
        self._tallies: dict[str, Tally] = {}
        """They outlast their keys, so that no sum falls when a key is removed."""
        self.keyless = Tally()
        """The permit of requests without a key."""

    def share(self, quotas: Quotas) -> None:
        """Count against `quotas`, those of the service's key file, from now on."""
        self._quotas = quotas
        self._unbind()

    def _unbind(self) -> None:
        for account in self._accounts.values():
            account.limits = None

    def enter(self, key: ClientKey) -> Permit:
        """Let a request in.

        Raises:
            ConcurrencyLimitExceeded: as many requests of this key as may are under way.
            RateLimitExceeded: this key has no request or no token left at the moment.
        """
        limits = key.limits
        account = self._accounts.get(key.name)
        if account is None or (account.limits is not limits and account.limits != limits):
            account = self._bind(key)
        quota, began = account.quota, None
        if quota.tokens_per_minute != limits.tokens_per_minute:
            quota.limit_tokens(limits.tokens_per_minute, self._clock())
        if limits.concurrent:
            if quota.in_flight >= limits.concurrent:
                account.counts[CONCURRENCY] += 1
                # One of them ends, on average, after this part of what one takes.
                seconds = quota.seconds / limits.concurrent
                raise ConcurrencyLimitExceeded(key.name, limits.concurrent, retry_seconds=_whole(seconds))
            began = self._clock()
        lines: tuple[bytes, ...] = ()
        if account.bucket is not None or quota.token_bucket is not None:
            lines = self._take_request(key.name, account)
        quota.in_flight += 1
        account.in_flight += 1
        account.counts[ADMITTED] += 1
        return Permit(account, self._clock, began, lines)

    def _take_request(self, name: str, account: Account) -> tuple[bytes, ...]:
        """Apply the limits per minute; returns the header lines about them. Raises RateLimitExceeded."""
        now, requests, tokens = self._clock(), account.bucket, account.quota.token_bucket
        empty, seconds = None, 0
        for bucket in (requests, tokens):
            if bucket is not None and bucket.refill(now) < 1.0 and bucket.seconds_until_one > seconds:
                empty, seconds = bucket, bucket.seconds_until_one
        if empty is None and requests is not None:
            requests.tokens -= 1.0
        headers = _standing(requests, b"requests") + _standing(tokens, b"tokens")
        if empty is not None:
            account.counts[TOKENS if empty is tokens else RATE] += 1
            raise RateLimitExceeded(
                name, empty.limit, retry_seconds=seconds, headers=headers, tokens=empty is tokens
            )
        return tuple(map(b": ".join, headers))

    def _bind(self, key: ClientKey) -> Account:
        """Choose quota and bucket for a new key or new limits. A lower limit counts at once; a higher one
        does not fill the bucket."""
        if (account := self._accounts.get(key.name)) is None:
            account = self._accounts[key.name] = Account(self.tally(key.name))
        account.limits = key.limits
        quota = self._quotas.setdefault(key.name, Quota())
        former = account.bucket if account.quota is quota else None
        limit, now = key.limits.requests_per_minute, self._clock()
        tokens = limit if former is None else former.refill(now)
        account.quota, account.bucket = quota, None
        if limit:
            account.bucket = quota.last_bucket = quota.buckets.setdefault(limit, Bucket(limit, tokens, now))
        if key.limits.tokens_per_minute:
            account.counts.setdefault(TOKENS, 0)
        return account

    def keep(self, names: Container[str]) -> None:
        """Forget every name but these; requests under way end as they would."""
        self._accounts = {name: account for name, account in self._accounts.items() if name in names}
        self._unbind()  # quotas may have moved

    def tally(self, name: str) -> Tally:
        """Return the sums to which the requests of a key name are added."""
        if name == NO_KEY:
            return self.keyless
        has_room = name in self._tallies or len(self._tallies) < MAX_TALLIES
        return self._tallies.setdefault(name if has_room else OTHER_KEYS, Tally())

    def tallies(self) -> dict[str, Tally]:
        """The sums by key name, in the order of the names' first requests."""
        return {NO_KEY: self.keyless, **self._tallies} if self.keyless.requests else dict(self._tallies)

    def usage(self) -> dict[str, tuple[dict[str, int], int]]:
        """By the name of a key: its requests by what its limits said, and how many are under way. The names
        beyond `NAMED` are one."""
        shown: dict[str, tuple[dict[str, int], int]] = {}
        for number, (name, account) in enumerate(self._accounts.items()):
            label = name if number < NAMED else OTHER_KEYS
            counts, in_flight = shown.get(label, ({}, 0))
            counts |= {result: counts.get(result, 0) + count for result, count in account.counts.items()}
            shown[label] = counts, in_flight + account.in_flight
        return shown


def _standing(bucket: Bucket | None, unit: bytes) -> Headers:
    """Where the client stands, as OpenAI's clients know it: limit, what is left, until all is there again."""
    if bucket is None:
        return ()
    full = (bucket.limit - bucket.tokens) * MINUTE / bucket.limit
    return (
        (b"x-ratelimit-limit-" + unit, b"%d" % bucket.limit),
        (b"x-ratelimit-remaining-" + unit, b"%d" % max(0, int(bucket.tokens))),
        (b"x-ratelimit-reset-" + unit, b"%.3gs" % full if full < 10 else b"%ds" % math.ceil(full)),
    )


def _whole(seconds: float) -> int:
    return min(max(1, math.ceil(seconds)), RETRY_LIMIT)
