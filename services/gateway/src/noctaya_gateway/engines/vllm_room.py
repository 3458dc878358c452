"""Estimates from vLLM's metrics how many requests a replica can work on at once. Pure.

A request waits in vLLM for a slot, for the KV cache, or for a step's budget of tokens. Only the first two say
something about the room. A learned room has a margin, so a full vLLM keeps a short queue of its own. If vLLM
runs those requests too, the room was too low.
"""

from __future__ import annotations

import re
from collections import defaultdict
from dataclasses import dataclass, replace
from typing import Final

FEWEST_DEFAULT_SLOTS: Final = 128
MOST_DEFAULT_SLOTS: Final = 1024
"""The default of `--max-num-seqs` depends on the device."""
HEAVY_STEP: Final = 1024
"""Prompt tokens in a step from which requests may wait for the budget: half of its smallest default."""
FULL_CACHE: Final = 0.8
MARGIN_PART: Final = 8
"""The margin must exceed the part of the room that the line keeps free for light clients."""

_LARGEST_VALUE: Final = 1e18
_SAMPLE: Final = re.compile(
    rb"\nvllm:(num_requests_running|num_requests_waiting(?:_by_reason)?|kv_cache_usage_perc"
    rb"|prompt_tokens_total|generation_tokens_total|request_success_total)(\{[^\n]*\})? ([^ \n]+)"
)


@dataclass(frozen=True, kw_only=True)
class Reading:
    """One reading of the metrics. It counts the sequences of all gateways, at all data-parallel engines."""

    running: int = 0
    waiting: int = 0
    waiting_for_capacity: int = 0
    """The others are deferred, as for a grammar or a LoRA slot. 0 if an older vLLM gives no reasons."""
    cache_usage: float = 0.0
    prompt_tokens: float = 0.0
    output_tokens: float = 0.0
    answers: float = 0.0
    engines: int = 1

    @property
    def is_cache_full(self) -> bool:
        """Whether the cache would be about full with two more requests of the mean size."""
        return self.running > 0 and self.cache_usage * (self.running + 2) / self.running >= FULL_CACHE


@dataclass(frozen=True, kw_only=True)
class Estimate:
    """What the readings have shown of one replica."""

    stated: int = 0
    """`--max-num-seqs` of all engines together; 0 if it is unknown."""
    engines: int = 1
    most_running: int = 0
    found_slots: int = 0
    """The requests that ran when others waited for a slot; 0 if that has not happened."""
    fitting: int = 0
    """The requests that the KV cache holds; 0 until it is full."""
    plateau: Reading | None = None
    """The last reading, if requests waited then although the cache had space."""
    outside: tuple[int, int] = (0, 0)
    """At the last two readings, the requests that took no room: in vLLM's front end, or deferred."""

    @property
    def slots(self) -> int:
        """The room while the cache has space."""
        if self.stated:
            return max(self.stated, self.most_running)
        if self.found_slots:
            return _with_margin(self.most_running)
        return max(MOST_DEFAULT_SLOTS * self.engines, _with_margin(self.most_running))

    @property
    def limit(self) -> int:
        """How many requests the replica should get at once."""
        room = min(self.slots, _with_margin(self.fitting)) if self.fitting else self.slots
        # The gauges lag by a step, so one reading proves nothing. A hung engine must not get the whole line.
        return room + min(*self.outside, self.slots)


def _with_margin(requests: int) -> int:
    return requests + requests // MARGIN_PART + 2


def parse_reading(metrics: bytes) -> Reading:
    """Parse the text of `/metrics`.

    Raises:
        ValueError: a gauge is missing or makes no sense.
    """
    values: dict[bytes, list[float]] = defaultdict(list)
    for name, labels, text in _SAMPLE.findall(b"\n" + metrics):
        value = float(text[:64])
        if not 0 <= value < _LARGEST_VALUE:
            raise ValueError(f"/metrics: vllm:{name.decode()} is out of range")
        if name != b"num_requests_waiting_by_reason" or b'reason="capacity"' in labels:
            values[name].append(value)
    running, usage = values[b"num_requests_running"], values[b"kv_cache_usage_perc"]
    if not (running and usage and values[b"num_requests_waiting"]) or max(usage) > 1:
        raise ValueError("/metrics: no usable gauges of requests and of the KV cache")
    return Reading(
        running=int(sum(running)),
        waiting=int(sum(values[b"num_requests_waiting"])),
        waiting_for_capacity=int(sum(values[b"num_requests_waiting_by_reason"])),
        cache_usage=sum(usage) / len(usage),
        prompt_tokens=sum(values[b"prompt_tokens_total"]),
        output_tokens=sum(values[b"generation_tokens_total"]),
        answers=sum(values[b"request_success_total"]),
        engines=len(running),
    )


def after_reading(estimate: Estimate, reading: Reading, *, sent: int) -> Estimate:
    """Return the estimate with one more reading, during which the replica had `sent` requests."""
    queued = _waiting_for_room(reading, estimate.stated)
    plateau = reading if queued and not reading.is_cache_full else None
    return replace(
        estimate,
        engines=reading.engines,
        most_running=max(estimate.most_running, reading.running),
        found_slots=_found_slots(estimate, reading, is_plateau=plateau is not None),
        fitting=_fitting(estimate, reading, queued),
        plateau=plateau,
        outside=(estimate.outside[1], max(sent - reading.running - queued, 0)),
    )


def after_rest(estimate: Estimate) -> Estimate:
    """Return the estimate for a replica that is not busy. Only its slots hold for later requests."""
    return replace(estimate, fitting=0, plateau=None, outside=(0, 0))


def _waiting_for_room(reading: Reading, stated: int) -> int:
    # A request with a grammar counts as deferred until it runs, even if it lacks only room by then.
    slots = stated or FEWEST_DEFAULT_SLOTS * reading.engines
    may_be_full = reading.is_cache_full or reading.running >= slots
    return reading.waiting if may_be_full else reading.waiting_for_capacity


def _found_slots(estimate: Estimate, reading: Reading, *, is_plateau: bool) -> int:
    """Take the most requests that ever ran for the slots if others wait beside them, until more run."""
    if found := estimate.found_slots:
        # A reading misses the requests that its step has ended, so a few more disprove nothing.
        return found if reading.running <= found + found // MARGIN_PART else 0
    before = estimate.plateau
    if before is None or not is_plateau or not 0 < reading.running == estimate.most_running:
        return 0
    # Each step gives a token to each request that still runs after it, and to those that it ends.
    ended = reading.answers - before.answers
    steps = (reading.output_tokens - before.output_tokens - ended) / reading.running
    # A prompt counts only once it has been read whole. Without any, a long prompt may be filling the steps.
    has_budget = 0 < reading.prompt_tokens - before.prompt_tokens < HEAVY_STEP * steps
    return reading.running if has_budget else 0


def _fitting(estimate: Estimate, reading: Reading, queued: int) -> int:
    """Count how many requests of the present mean size fit, which grows as soon as shorter requests come."""
    if not estimate.fitting and not (queued and reading.is_cache_full):
        return 0
    running, usage = reading.running, reading.cache_usage
    fitting = running / usage if running and usage else 2 * max(estimate.fitting, running)
    if not queued and running > estimate.fitting:
        fitting = max(fitting, 2 * running)  # requests that share a prefix need less than their mean
    return int(fitting) if fitting < estimate.slots else 0
