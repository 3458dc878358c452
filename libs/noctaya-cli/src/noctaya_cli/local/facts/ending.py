"""Why the process of a replica has ended. Pure.

The replica records the cause, and the rules for failures and for memory read it. `describe_ending` makes the
sentence for logs and the status.
"""

import contextlib
import signal
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Exit:
    """How a process ended: an exit code, or the signal that killed it."""

    code: int = 0
    signal: int | None = None

    @property
    def clean(self) -> bool:
        """Exit code 0."""
        return self.signal is None and self.code == 0

    def __str__(self) -> str:
        if self.signal is None:
            return f"exit code {self.code}"
        with contextlib.suppress(ValueError):
            return f"killed by {signal.Signals(self.signal).name}"
        return f"killed by signal {self.signal}"


@dataclass(frozen=True, slots=True)
class Detached:
    """A `command` has exited with code 0 before it was ready, as a server does that detaches."""


@dataclass(frozen=True, slots=True)
class NotStarted:
    """The program could not be started at all."""

    error: str


@dataclass(frozen=True, slots=True)
class Unhealthy:
    """The run has ended the process, because it failed a probe or was frozen."""

    finding: str


@dataclass(frozen=True, slots=True)
class NeverReady:
    """The process was still loading when the requests that waited for it gave up."""

    seconds: float


Ending = Exit | Detached | NotStarted | Unhealthy | NeverReady


def exit_code_of(ending: Ending) -> int | None:
    """Return the code of a process that has exited by itself; None for every other ending."""
    if isinstance(ending, Detached):
        return 0
    if isinstance(ending, Exit) and ending.signal is None:
        return ending.code
    return None


def describe_ending(ending: Ending) -> str:
    """Say how a process has ended, such as `exit code 1`."""
    match ending:
        case Exit():
            return str(ending)
        case Detached():
            return "exit code 0 before it was ready; keep the server in the foreground, without & or -d"
        case NotStarted():
            return ending.error
        case Unhealthy():
            return ending.finding
        case NeverReady():
            return f"not ready within {ending.seconds:g} s (scaling.activationTimeout)"


def describe_crash_loop(last: Ending, *, count: int) -> str:
    """Say that a replica's process has ended again and again."""
    was_killed = isinstance(last, Exit) and last.signal is not None
    how = describe_ending(last) if was_killed else f"with {describe_ending(last)}"
    return f"ended {count} times, the last time {how}"
