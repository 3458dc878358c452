"""The schedule, the turn and the standby of a service's status as text. Pure.

Reads leniently, since another version may have written the status.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any, Final

from noctaya_api.keep import KeepState
from noctaya_api.v1alpha1.llmservice_status import StandbyState

_UNITS: Final = ((90, "s", 1), (5400, "min", 60))
_STATES: Final[Mapping[str, str]] = {
    StandbyState.WAITING: "waiting for its device",
    StandbyState.STARTING: "starting its engine anew",
    StandbyState.AWAKE: "awake",
    StandbyState.DRAINING: "finishing its answers before it goes on standby",
    StandbyState.SLEEPING: "going on standby",
    StandbyState.STANDBY: "on standby",
    StandbyState.WAKING: "waking",
    StandbyState.DOWN: "stopped after a failed sleep, so the next request gets a full start",
    StandbyState.UNKNOWN: "its engine has not reported its state yet",
}

DOWNLOAD_WAITS = "the download waits: "
"""Begins the message of a wait whose Pod is not the engine's."""


def window_in_force(schedule: Mapping[str, Any]) -> Mapping[str, Any]:
    """The window that holds and is not overridden; empty if there is none."""
    current = schedule.get("current")
    return current if isinstance(current, Mapping) and not schedule.get("overridden") else {}


def window_text(window: Mapping[str, Any]) -> str:
    """Name a window and its effect, as in `nights: asleep`."""
    return f"{window.get('name', '?')}: {keep_text(window)}"


def keep_text(keep: Mapping[str, Any]) -> str:
    """Say what a pin, a sleep or a window asks for: `asleep`, `awake` or `2 replicas awake`."""
    if keep.get("state") == KeepState.ASLEEP:
        return "asleep"
    return "awake" if keep.get("replicas") == 1 else f"{keep.get('replicas', '?')} replicas awake"


def schedule_lines(schedule: Mapping[str, Any]) -> Iterator[str]:
    """The window that holds and the next one; nothing for a service without schedules."""
    if isinstance(current := schedule.get("current"), Mapping):
        end = f"until {schedule['until']}" if schedule.get("until") else "with no end in sight"
        yield f"{window_text(current)} {end}"
        if schedule.get("overridden"):
            yield "overridden by `noctaya wake`, `pin` or `sleep`"
    elif schedule:
        yield "none applies now"
    if isinstance(following := schedule.get("next"), Mapping):
        yield f"next {window_text(following)} from {schedule.get('nextStart', '?')}"


def state_text(standby: Mapping[str, Any]) -> str:
    """What a resident replica does, and for whom it waits."""
    state, message = str(standby.get("state")), " ".join(str(standby.get("message") or "").split())
    if state == StandbyState.WAITING and message.startswith("waiting"):
        return message
    return ", ".join(filter(None, (_STATES.get(state, state), message)))


def failures_text(standby: Mapping[str, Any]) -> str:
    """The failed wakes and sleeps, as in `2 failed wakes, 1 failed sleep`; empty without any."""
    counts = ((standby.get("failedWakes"), "wake"), (standby.get("failedSleeps"), "sleep"))
    return ", ".join(f"{count} failed {what}{'s' if count != 1 else ''}" for count, what in counts if count)


def standby_text(standby: Mapping[str, Any]) -> str:
    """State and failures together."""
    return "; ".join(filter(None, (state_text(standby), failures_text(standby))))


def is_at_rest(standby: Mapping[str, Any]) -> bool:
    """Whether the service's phase says all there is to say."""
    at_rest = standby.get("state") in (StandbyState.AWAKE, StandbyState.STANDBY)
    return not standby or (at_rest and not standby.get("message") and not failures_text(standby))


def turn_text(turn: Mapping[str, Any], now: datetime) -> str:
    """For whom and why a service waits or yields, and about how long it will wait."""
    text = " ".join(str(turn.get("message") or "").split())
    try:
        left = (datetime.fromisoformat(str(turn.get("expectedAt"))) - now).total_seconds()
    except (ValueError, TypeError):  # no time, or one without a zone
        return text
    return f"{text}; ready {f'in about {_rounded(left)}' if left >= 1 else 'soon'}"


def _rounded(seconds: float) -> str:
    unit, size = next(((unit, size) for limit, unit, size in _UNITS if seconds < limit), ("h", 3600))
    return f"{round(seconds / size)} {unit}"
