"""When a running service will sleep if no request comes, by the rules of KEDA and the supervisor. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any, Final, NamedTuple

from noctaya_api.conditions import Phase
from noctaya_api.keep import Keep, KeepError, keep_of, time_text
from noctaya_api.v1alpha1.llmservice_scaling import Scaling
from noctaya_api.v1alpha1.llmservice_status import TurnState
from noctaya_core.scaling.keep_warm import warm_stay
from noctaya_core.scaling.override import override_at
from noctaya_core.scaling.schedules import Window, parse_schedules

from noctaya_cli.text.amounts import YEAR
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.state import State
from noctaya_cli.views.waterfall import age

MAX_DELAY: Final = 90.0
"""Seconds by which KEDA may be late: two polls of at most 30 s, and the operator's report."""
MAX_STEPS: Final = 32
"""Pins and windows that are followed; schedules can keep a service awake for ever."""
HORIZON: Final = 20 * 366 * 86400.0
"""Seconds from which an end counts as none."""


class Cause(StrEnum):
    """What decides the time."""

    IDLE = "idle"
    BUSY = "busy"
    PIN = "pin"
    SCHEDULE = "schedule"
    MINIMUM = "min"
    ASLEEP = "asleep"
    """It is kept asleep from then on, by hand or by a schedule."""
    STOP = "stop"
    TURN = "turn"
    UNKNOWN = "unknown"


@dataclass(frozen=True, kw_only=True)
class NextSleep:
    """Unix times; infinite where none is in sight or known."""

    cause: Cause
    standby_at: float = math.inf
    """Infinite also if the service goes straight to zero, or is on standby already."""
    zero_at: float = math.inf
    on_standby: bool = False
    kept_warm: bool = False
    endless: bool = False
    """Whether the idle time before the next step is a year, which is how `sleepAfter: never` is stored."""

    @property
    def is_never(self) -> bool:
        """Whether only the end of an endless idle time is in sight."""
        return self.endless and self.cause is not Cause.ASLEEP

    @property
    def at(self) -> float:
        """The time of the next step."""
        return min(self.standby_at, self.zero_at)


def next_sleep(service: ServiceView, now: datetime) -> NextSleep | None:
    """Work out when a service sleeps; None if it is not running."""
    if not service.is_running:
        return None
    moment, on_standby = now.timestamp(), service.phase == Phase.STANDBY
    giving = service.turn.get("state") == TurnState.GIVING
    if service.stopping or (giving and service.ready <= 1):
        cause = Cause.STOP if service.stopping else Cause.TURN
        return NextSleep(cause=cause, zero_at=moment, on_standby=on_standby)
    unknown = NextSleep(cause=Cause.UNKNOWN, on_standby=on_standby)
    if (rules := _rules_of(service.stored)) is None or (service.paused and not service.asleep and not giving):
        return unknown
    # A start is demand until it has ended, unless only a pin asked for it.
    pinned = rules.keep is not None and rules.keep.holds(now) and not _long_stay(rules.scaling)
    ready = service.activation.ready if service.activation is not None and not pinned else None
    started = datetime.fromisoformat(ready).timestamp() if ready else -math.inf
    last = service.last_request
    ends = (moment,) if last.busy else (last.earliest, last.latest)
    early, *late = (
        _follow(rules, min(max(end, started), moment), moment, on_standby=on_standby)
        for end in dict.fromkeys(ends)
    )
    if last.busy and early.cause is Cause.IDLE:
        return NextSleep(cause=Cause.BUSY, on_standby=on_standby, endless=early.endless)
    if any(each.at != early.at for each in late) or early.at < moment - MAX_DELAY:
        return unknown
    return early if all(each == early for each in late) else replace(early, zero_at=math.inf)


def sleep_text(sleep: NextSleep | None, now: datetime, *, asleep: str = State.ASLEEP) -> str:
    """In short: `in 4m`, `standby in 4m`, `asleep in 7h`, `now`, `when idle`, `never`, `?`, or a dash."""
    if sleep is None:
        return "-"
    if sleep.is_never:
        return "never"
    if sleep.at == math.inf:
        return {Cause.BUSY: "when idle", Cause.UNKNOWN: "?"}.get(sleep.cause, "never")
    step = "standby " if sleep.standby_at < math.inf else f"{asleep} " if sleep.on_standby else ""
    return step + _from_now(sleep.at, now)


def sleep_sentence(sleep: NextSleep, now: datetime) -> str:
    """Both steps and their cause."""
    if sleep.at == math.inf:
        return _WITHOUT_TIME[sleep.cause]
    if sleep.is_never:
        return "never, unless another model needs its memory" if sleep.kept_warm else "never"
    has_standby = sleep.on_standby or sleep.standby_at < math.inf
    steps = (
        (f"{State.STANDBY} ", sleep.standby_at),
        (f"{State.ASLEEP} " if has_standby else "", sleep.zero_at),
    )
    times = (
        f"{step}{_from_now(at, now)}" + (f" ({_time(at)})" if at > now.timestamp() else "")
        for step, at in steps
        if at < math.inf
    )
    sooner = (
        "; sooner if another model needs its memory"
        if sleep.kept_warm and sleep.cause is not Cause.ASLEEP
        else ""
    )
    return f"{', '.join(times)}, {_WITH_TIME[sleep.cause]}{sooner}"


def sleep_json(sleep: NextSleep | None, now: datetime) -> dict[str, Any] | None:
    """The same for programs."""
    if sleep is None:
        return None
    return {
        "at": _time(sleep.at),
        "to": "standby" if sleep.standby_at < math.inf else "zero" if sleep.zero_at < math.inf else None,
        "zeroAt": _time(sleep.zero_at),
        "reason": sleep.cause.value,
        "text": sleep_text(replace(sleep, endless=False), now, asleep="zero"),
    }


_WITH_TIME: Final = {
    Cause.IDLE: "unless a request comes",
    Cause.PIN: "after its pin has ended",
    Cause.SCHEDULE: "after its schedule has ended",
    Cause.ASLEEP: "since it is kept asleep from then on",
    Cause.STOP: "since it is being stopped",
    Cause.TURN: "since it makes room for another model",
}
_WITHOUT_TIME: Final = {
    Cause.BUSY: "not while it has requests",
    Cause.PIN: "not while it is pinned",
    Cause.SCHEDULE: "not while its schedules keep it awake",
    Cause.MINIMUM: "never, because of scaling.min",
    Cause.UNKNOWN: "at an unknown time",
}


class _Deadline(NamedTuple):
    at: float
    cause: Cause


@dataclass(frozen=True)
class _Rules:
    scaling: Scaling
    windows: Sequence[Window]
    keep: Keep | None
    """It may have expired."""


def _rules_of(raw: Mapping[str, Any]) -> _Rules | None:
    """None for a spec that is invalid, or of another version."""
    wanted = ("min", "max", "scaleDownStabilization", "keepWarm", "standby", "schedules")
    try:
        given = (raw.get("spec") or {}).get("scaling") or {}
        scaling = Scaling.model_validate({name: given[name] for name in wanted if name in given})
        keep = None
        with suppress(KeepError):  # the operator ignores it too
            keep = keep_of((raw.get("metadata") or {}).get("annotations") or {})
        return _Rules(scaling, parse_schedules(scaling.schedules), keep)
    except (ValueError, AttributeError, TypeError):
        return None


def _follow(rules: _Rules, last_request: float, now: float, *, on_standby: bool) -> NextSleep:
    """Step through pins and windows until a cooldown fits between them. The times may have passed."""
    scaling, moment = rules.scaling, now
    stay = _long_stay(scaling) if scaling.standby is None or on_standby else 0.0
    found = NextSleep(
        cause=Cause.MINIMUM if scaling.min else Cause.SCHEDULE,
        on_standby=on_standby,
        kept_warm=warm_stay(scaling) > 0,
        endless=(stay or scaling.scale_down_stabilization.seconds) >= YEAR,
    )
    for _ in range(MAX_STEPS):
        override = override_at(rules.windows, rules.keep, datetime.fromtimestamp(moment, UTC))
        if override.asleep:
            return _to_zero(found, moment, Cause.ASLEEP)
        if override.keep is not None or override.agenda.minimum:
            until = (override.keep or override.agenda).until
            if until is None or until.timestamp() > now + HORIZON:
                return _to_zero(found, math.inf, Cause.PIN if override.keep else Cause.SCHEDULE)
            moment = until.timestamp()
            continue
        change = override.agenda.next_start.timestamp() if override.agenda.next_start else math.inf
        standby, zero = _deadlines(rules, last_request, moment)
        if not on_standby and standby.at < min(zero.at, change, found.standby_at):
            found = replace(found, standby_at=standby.at, cause=standby.cause)
        settled = on_standby or standby.at == math.inf or found.standby_at < math.inf
        kept = scaling.min and settled and not any(window.asleep for window in rules.windows)
        if zero.at < change or change == math.inf or kept:
            return _to_zero(found, zero.at, zero.cause)
        moment = change
    return found


def _to_zero(found: NextSleep, at: float, cause: Cause) -> NextSleep:
    """The cause stays that of the first step."""
    return replace(found, zero_at=at, cause=found.cause if found.standby_at < math.inf else cause)


def _deadlines(rules: _Rules, last_request: float, moment: float) -> tuple[_Deadline, _Deadline]:
    """For standby and for zero, when no pin or window holds at `moment` or later.

    KEDA's cooldown counts from the end of a window too, and with a long stay from the end of a pin. The
    supervisor counts only from the last request.
    """
    scaling, keep = rules.scaling, rules.keep
    pin = keep.until.timestamp() if keep is not None and not keep.asleep and keep.until else -math.inf
    ends = (each.end.last(moment, each.zone) for each in rules.windows if not each.asleep)
    window = max(ends, default=-math.inf)

    def latest(idle: float, pin: float, window: float) -> _Deadline:
        return max(_Deadline(idle, Cause.IDLE), _Deadline(pin, Cause.PIN), _Deadline(window, Cause.SCHEDULE))

    never, idle = _Deadline(math.inf, Cause.MINIMUM), scaling.scale_down_stabilization.seconds
    if not (period := _long_stay(scaling)):
        return never, never if scaling.min else latest(last_request + idle, pin, window + idle)
    zero = never if scaling.min else latest(last_request + period, pin + period, window + period)
    return never if scaling.standby is None else latest(last_request + idle, pin, window), zero


def _long_stay(scaling: Scaling) -> float:
    """Seconds for which `keepWarm` or `standby` keeps the last replica; 0 without either."""
    return warm_stay(scaling) or (0.0 if scaling.standby is None else scaling.standby.seconds)


def _from_now(moment: float, now: datetime) -> str:
    left = moment - now.timestamp()
    return f"in {age(left)}" if left >= 1 else "now"


def _time(moment: float) -> str | None:
    return time_text(datetime.fromtimestamp(moment, UTC)) if math.isfinite(moment) else None
