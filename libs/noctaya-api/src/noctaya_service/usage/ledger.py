"""The ledger of accelerator time in `status.usage`, for the operator, `noctaya run` and their readers.

A writer calls `record` whenever it looks at a service, and a reader calls `totals`. The ledger holds rates,
so it changes only when they do.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Final

from noctaya_api.messages.standby import SupervisorState
from noctaya_api.v1alpha1.llmservice_usage import (
    HISTORY_SPANS,
    SpanState,
    UsageAmounts,
    UsageSpan,
    UsageStatus,
)

CPU: Final = "cpu"
"""The device of a replica without an accelerator."""
STATES: Final = ("starting", "serving", "idle", "standby")
"""The fields of `UsageAmounts` that add up to the time held; also the values of the metrics' `state`."""
WRITE_INTERVAL: Final = 60.0
"""Seconds for which a writer collects busy time before it records it, if nothing else changes."""
CLOCK_JUMP: Final = timedelta(seconds=5)
"""A larger difference between the ledger's time and the wall clock is a jump, which counts as no time."""
RESIDENT_STATES: Final[Mapping[str, SpanState]] = {
    SupervisorState.WAITING: SpanState.WAITING,
    SupervisorState.STARTING: SpanState.STARTING,
    SupervisorState.WAKING: SpanState.STARTING,
    SupervisorState.AWAKE: SpanState.AWAKE,
    SupervisorState.DRAINING: SpanState.AWAKE,
    SupervisorState.SLEEPING: SpanState.STANDBY,
    SupervisorState.STANDBY: SpanState.STANDBY,
    SupervisorState.DOWN: SpanState.STANDBY,
}
"""What a resident replica counts as, by the state of its supervisor."""

_FIELDS: Final = (*STATES, "saved")
COUNTS_AS: Final = {
    SpanState.WAITING: "standby",
    SpanState.STARTING: "starting",
    SpanState.AWAKE: "idle",
    SpanState.STANDBY: "standby",
}
"""The rate that a state adds to. A replica that waits and holds something is a resident."""
_RATE_DIGITS: Final = 6

_SpanKey = tuple[SpanState, str | None, str | None]


@dataclass(frozen=True, kw_only=True)
class Holding:
    """What one replica holds now, or that it waits."""

    state: SpanState
    accelerators: float = 0.0
    """A share of a device counts as its part."""
    replicas: float = 1.0
    """0 while it waits without a place. A replica on several known devices is a part in each holding."""
    node: str | None = None
    device: str | None = None


@dataclass(frozen=True, kw_only=True)
class AlwaysOn:
    """What the service would hold if it never slept."""

    accelerators: float = 0.0
    replicas: float = 1.0


@dataclass(frozen=True, kw_only=True)
class Totals:
    """The numbers of a service from `since` to `until`."""

    since: datetime
    until: datetime
    accelerator_seconds: UsageAmounts
    replica_seconds: UsageAmounts
    starts: int
    wakes: int
    waits: int
    wait_seconds: float


def totals(usage: UsageStatus, now: datetime) -> Totals:
    """The totals at `now`, or at `as_of` if that is later. Busy time that is not recorded yet is idle."""
    as_of = datetime.fromisoformat(usage.as_of)
    until = max(as_of, _whole_milliseconds(now))
    elapsed = (until - as_of).total_seconds()
    return Totals(
        since=datetime.fromisoformat(usage.since),
        until=until,
        accelerator_seconds=_grown(usage.accelerator_seconds, usage.accelerators, elapsed),
        replica_seconds=_grown(usage.replica_seconds, usage.replicas, elapsed),
        starts=usage.starts,
        wakes=usage.wakes,
        waits=usage.waits,
        wait_seconds=round(usage.wait_seconds + (elapsed if _waiting(usage.history) else 0), 3),
    )


def record(
    before: UsageStatus | None,
    now: datetime,
    holdings: Sequence[Holding],
    *,
    always_on: AlwaysOn,
    busy_seconds: float = 0.0,
    starts: int = 0,
    wakes: int = 0,
) -> UsageStatus:
    """The ledger with these holdings from `now` on; `before` itself if there is nothing new.

    `busy_seconds`, `starts` and `wakes` are increments since `before`. Busy replica-seconds turn the time
    that replicas were awake since `before.as_of` from idle into serving; any excess is dropped.
    """
    before = before or UsageStatus(since=_text(now), as_of=_text(now))
    moment = max(now, datetime.fromisoformat(before.as_of))
    history = _history(before.history, holdings, _text(moment))
    accelerators = _rates(((each.state, each.accelerators) for each in holdings), always_on.accelerators)
    replicas = _rates(((each.state, each.replicas) for each in holdings), always_on.replicas)
    same = (history, accelerators, replicas) == (before.history, before.accelerators, before.replicas)
    if same and not (starts or wakes or (busy_seconds > 0 and before.replicas.idle)):
        return before
    return settle(before, moment, busy_seconds=busy_seconds).model_copy(
        update={
            "accelerators": accelerators,
            "replicas": replicas,
            "starts": before.starts + starts,
            "wakes": before.wakes + wakes,
            "waits": before.waits + (1 if _waiting(history) and not _waiting(before.history) else 0),
            "history": history,
        }
    )


def settle(usage: UsageStatus, now: datetime, *, busy_seconds: float = 0.0) -> UsageStatus:
    """The ledger counted up to `now`, with the same rates. `busy_seconds` is as in `record`."""
    counted = totals(usage, now)
    elapsed = (counted.until - datetime.fromisoformat(usage.as_of)).total_seconds()
    busy = min(elapsed, max(0.0, busy_seconds) / usage.replicas.idle) if usage.replicas.idle else 0.0
    return usage.model_copy(
        update={
            "as_of": _text(counted.until),
            "accelerator_seconds": _grown(usage.accelerator_seconds, usage.accelerators, elapsed, busy),
            "replica_seconds": _grown(usage.replica_seconds, usage.replicas, elapsed, busy),
            "wait_seconds": counted.wait_seconds,
        }
    )


def moved(usage: UsageStatus, now: datetime) -> UsageStatus:
    """The ledger for a clock that jumped from `as_of` to `now`, either way: the jump counts as no time."""

    def capped(time: str) -> str:
        return time if datetime.fromisoformat(time) <= now else _text(now)

    history = [
        span.model_copy(update={"start": capped(span.start), "until": span.until and capped(span.until)})
        for span in usage.history
    ]
    return usage.model_copy(
        update={
            "since": capped(usage.since),
            "as_of": _text(now),
            "history": [span for span in history if span.start != span.until],
        }
    )


def _grown(seconds: UsageAmounts, rates: UsageAmounts, elapsed: float, busy: float = 0.0) -> UsageAmounts:
    """The seconds after `elapsed` more, for `busy` of which the awake replicas served."""
    added = {name: getattr(rates, name) * elapsed for name in _FIELDS}
    added |= {"serving": rates.idle * busy, "idle": rates.idle * (elapsed - busy)}
    return UsageAmounts(**{name: round(getattr(seconds, name) + added[name], 3) for name in _FIELDS})


def _rates(amounts: Iterable[tuple[SpanState, float]], always_on: float) -> UsageAmounts:
    """Replicas beyond `always_on` would run in any case, so the saving is never negative."""
    rates = defaultdict[str, float](float)
    for state, amount in amounts:
        rates[COUNTS_AS[state]] += amount
    rates["saved"] = max(0.0, always_on - sum(rates.values()))
    return UsageAmounts(**{name: round(rate, _RATE_DIGITS) for name, rate in rates.items()})


def _history(before: Sequence[UsageSpan], holdings: Iterable[Holding], now: str) -> list[UsageSpan]:
    """The spans with those of `holdings` open and all others closed. The oldest closed ones make room."""
    sums = defaultdict[_SpanKey, float](float)
    for holding in holdings:
        sums[holding.state, holding.node, holding.device] += holding.accelerators
    # A wait must stay in the history, because `totals` reads from it that the wait goes on.
    keys = sorted(sums, key=lambda key: (key[0] is not SpanState.WAITING, str(key)))[:HISTORY_SPANS]
    opening = {key: round(sums[key], _RATE_DIGITS) for key in keys}
    spans = []
    for span in before:
        key = span.state, span.node, span.device
        if span.until is not None:
            spans.append(span)
        elif opening.get(key) == span.accelerators:
            del opening[key]
            spans.append(span)
        elif span.start != now:
            spans.append(span.model_copy(update={"until": now}))
    spans += [
        UsageSpan(start=now, state=state, node=node, device=device, accelerators=amount)
        for (state, node, device), amount in opening.items()
    ]
    closed = [index for index, span in enumerate(spans) if span.until is not None]
    dropped = closed[: max(0, len(spans) - HISTORY_SPANS)]
    return [span for index, span in enumerate(spans) if index not in dropped]


def _waiting(history: Iterable[UsageSpan]) -> bool:
    return any(span.until is None and span.state is SpanState.WAITING for span in history)


def _whole_milliseconds(moment: datetime) -> datetime:
    return moment.replace(microsecond=moment.microsecond // 1000 * 1000)


def _text(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
