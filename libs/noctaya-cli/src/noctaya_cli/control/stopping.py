"""`noctaya stop SERVICE`: waiting for a stop, and what would undo it."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from noctaya_api.keep import KeepState

from noctaya_cli.control.interface import Control
from noctaya_cli.control.keeping import WaitTimeout
from noctaya_cli.text.schedule_text import window_in_force
from noctaya_cli.views.service_view import ServiceView

INTERVAL: Final = 0.25


def restart_cause(service: ServiceView) -> str:
    """What starts a stopped service again without a request; empty if nothing does."""
    window = window_in_force(service.schedule)
    if (service.keep or window).get("state") == KeepState.ASLEEP:
        return ""
    if service.keep:
        return "`noctaya wake` or `noctaya pin`"
    if window:
        return f"the schedule {window.get('name')}"
    return "spec.scaling.min" if service.minimum else ""


def follow_stop(
    control: Control,
    name: str,
    token: str,
    *,
    timeout: float,
    clock: Callable[[], float],
    pause: Callable[[float], None],
) -> Iterator[str]:
    """A line whenever something changes, until the replicas are gone. Raises `WaitTimeout`."""
    deadline, last_line = clock() + timeout, ""
    while True:
        line, done = control.stop_progress(name, token)
        if line != last_line:
            last_line = line
            yield line
        if done:
            return
        if clock() >= deadline:
            raise WaitTimeout(f"{name}: not stopped within {timeout:g} s; last seen: {line}")
        pause(INTERVAL)
