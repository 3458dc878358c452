"""What is wrong with a service of this machine: its engine's last failure, and a cluster's reason for it.

The output of an engine that has failed is kept for `noctaya logs --failed`.
"""

import contextlib
import signal
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum
from pathlib import Path
from typing import Final

from noctaya_api.conditions import ObservationReason
from noctaya_api.gateway_services import SILENT_AFTER, UNRESPONSIVE_AFTER, ListedService
from noctaya_core.engine.errors import Cause, error_line, known_cause, log_excerpt
from noctaya_core.engine.families import FAMILIES
from noctaya_core.examination import Standing
from noctaya_core.replacement import UNANSWERED_AFTER, describe_case, reason_of

from noctaya_cli.local.directory.machine import failed_log, write_atomically
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.plan.ports import LOOPBACK
from noctaya_cli.local.replicas.child import Exit
from noctaya_cli.local.replicas.ending import Ending, NeverReady, describe_ending
from noctaya_cli.local.replicas.log_tail import read_end
from noctaya_cli.local.replicas.replica import Replica, ReplicaPhase
from noctaya_cli.views.remedies import REPLICA_FAILED, RUN_UNRESPONSIVE
from noctaya_cli.views.waterfall import age

KEPT_BYTES = 1 << 20
_KILLED: Final = frozenset({Exit(signal=signal.SIGKILL), Exit(code=128 + signal.SIGKILL)})
"""SIGKILL, as the kernel reports it and as a shell around the engine does."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """One process that ended by itself, failed a probe or never became ready."""

    replica: str
    ending: Ending
    said: str = ""
    """Its own error line; empty if it printed nothing."""
    log: str = ""
    """An excerpt of its output."""
    cause: Cause | None = None
    at: float = 0.0
    """Unix time."""
    of_start: bool = False
    """Whether the process never was ready, or ended like the one before it."""

    @property
    def said_why(self) -> bool:
        """Whether its last line is its error. A process that was ended, or has detached, gives none."""
        return bool(self.said) and isinstance(self.ending, Exit) and self.ending.signal is None

    def message(self, reason: str = "") -> str:
        """All of it in a line; `reason` replaces the words for its ending."""
        how = f"{self.replica}: {reason or describe_ending(self.ending)}"
        return f"{how}; it said: {self.said}" if self.said else how


def keep_output(replica: Replica, file: Path) -> str:
    """Return the output of a replica's last process, and replace `file` with it."""
    output = read_end(replica.log, start=replica.log_start, limit=KEPT_BYTES)
    with contextlib.suppress(OSError):  # a full disk loses the copy, and the error line is still shown
        write_atomically(file, f"{replica.name}\n{output}")
    return output


def record_failure(replica: Replica, ending: Ending, *, keep_in: Path) -> Failure:
    """The failure of a replica's last process, whose output replaces the file `keep_in`."""
    output = keep_output(replica, keep_in)
    said = error_line(output)
    return Failure(
        replica=replica.name,
        ending=ending,
        said=said,
        log=log_excerpt(output),
        cause=known_cause(said),
        at=time.time(),
        of_start=not replica.was_ready or replica.crash_looping,
    )


class Lack(Enum):
    """Which memory did not suffice."""

    DEVICE = "device"
    HOST = "host"


_CAUSES: Final = {
    "AcceleratorInUse": Lack.DEVICE,
    "AcceleratorMemory": Lack.DEVICE,
    "ContextTooLarge": Lack.DEVICE,
    "HostMemory": Lack.HOST,
}


def find_lack(output: str, *, ending: Ending | None = None, kernel_killed: bool = False) -> Lack | None:
    """Find the memory that an engine lacked; None for a failure with another cause.

    `ending` is how a process ended that was not ready yet. SIGKILL may come from a user, so it counts only
    if the `kernel_killed` a process for lack of memory meanwhile.
    """
    text, cause = output.lower(), known_cause(output)
    if cause is not None and cause.name not in _CAUSES:
        return None
    # A runtime need not name its family, and the words of one don't occur in another's log.
    if any(sign in text for traits in FAMILIES.values() for sign in traits.device_memory_signs):
        return Lack.DEVICE
    if cause is not None:
        return _CAUSES[cause.name]
    if not kernel_killed:
        return None
    if any(sign in text for traits in FAMILIES.values() for sign in traits.killed_worker_signs):
        return Lack.HOST
    # The kernel gives no time for last words. SGLang kills itself after any error.
    return Lack.HOST if ending in _KILLED and "Error" not in error_line(output) else None


@dataclass(frozen=True, slots=True)
class Trouble:
    """The reason and the message of the condition `Degraded`."""

    reason: str
    message: str

    @property
    def stalls(self) -> bool:
        """Whether running answers have come to a halt."""
        return self.reason in {
            ObservationReason.ENGINE_UNRESPONSIVE,
            ObservationReason.ENGINE_SILENT,
            ObservationReason.STREAM_SILENT,
            RUN_UNRESPONSIVE,
        }


class FailureWatch:
    """`last` is the failure of the service that is still news, if there is one."""

    def __init__(self, service: str, *, directory: Path, timelines: TimelineRecorder) -> None:
        self.last: Failure | None = None
        self._service = service
        self._log = failed_log(directory, service)
        self._timelines = timelines

    def replica_event(self, kind: EventKind, replica: Replica, *, start_limit: float | None) -> None:
        """Follow a replica. `start_limit` is the seconds it had to become ready; None if it was held back."""
        if kind is EventKind.REPLICA_READY:
            self.last = None
        elif kind is EventKind.REPLICA_EXITED and replica.ending is not None:
            self._failed(replica, replica.ending)
        elif kind is EventKind.REPLICA_GONE and start_limit is not None:
            self._gone(replica, limit=start_limit)

    def spec_changed(self) -> None:
        """The last failure no longer predicts the next start."""
        self.last = self.last and replace(self.last, of_start=False)

    def _failed(self, replica: Replica, ending: Ending) -> None:
        """A replica's process has ended by itself, or failed a probe."""
        self.last = record_failure(replica, ending, keep_in=self._log)
        if (activation := self._timelines.last(self._service)) is not None and not activation.ready:
            activation.obstacle = f"{replica.name}: {describe_ending(ending)}"

    def _gone(self, replica: Replica, *, limit: float) -> None:
        """A replica is gone for lack of demand. It has failed if it was not ready within `limit` seconds."""
        activation = self._timelines.last(self._service)
        if activation is None or activation.ready or not activation.placed:
            return
        known = self.last is not None and self.last.replica == replica.name
        if not known and time.monotonic() - activation.placed >= limit:
            self._failed(replica, NeverReady(limit))


def gateway_trouble(silent_seconds: float) -> Trouble | None:
    """The trouble of every service whose gateway has not answered for so long."""
    if silent_seconds < UNRESPONSIVE_AFTER:
        return None
    return Trouble(RUN_UNRESPONSIVE, "the process that takes requests does not answer")


def find_trouble(
    replicas: Sequence[Replica], stats: ListedService | None, failure: Failure | None
) -> Trouble | None:
    """The worst that is wrong; `replicas` are all that are not gone, and `failure` is the last one."""
    for replica in replicas:
        if why := replica.unresponsive or _unanswered_probes(replica, stats):
            return Trouble(ObservationReason.ENGINE_UNRESPONSIVE, f"{replica.name} does not answer: {why}")
    live = [replica for replica in replicas if not replica.stopping]
    if trouble := _failed_test_request(live) or _silence(stats):
        return trouble
    if ready := [replica for replica in live if replica.phase is ReplicaPhase.READY]:
        return _server_errors(ready, stats)
    how = "" if failure is None else f"{failure.replica}: {describe_ending(failure.ending)}"
    for replica in live:
        if replica.phase is ReplicaPhase.BACKOFF or replica.crash_looping:
            return Trouble(REPLICA_FAILED, how or replica.name)
    if not live and failure is not None and failure.of_start:
        return Trouble(ObservationReason.START_FAILED, how)
    return None


def _unanswered_probes(replica: Replica, stats: ListedService | None) -> str:
    """The gateway probes more often than the run, and so notices first."""
    if stats is not None and replica.phase is ReplicaPhase.READY:
        is_busy = any(each.requests for each in stats.replicas if each.address == replica.address)
        limit = max(UNRESPONSIVE_AFTER, replica.busy_limit if is_busy else 0)
        for each in stats.unresponsive:
            if each.address == replica.address and each.seconds >= limit:
                return "it fails its health checks"
    return ""


def _server_errors(ready: Sequence[Replica], stats: ListedService | None) -> Trouble | None:
    failing = {each.address: each for each in stats.failing if each.lasting} if stats is not None else {}
    for replica in ready:
        if (errors := failing.get(f"{LOOPBACK}:{replica.port}")) is not None:
            message = f"{replica.name} answers every request with a server error ({errors.status})"
            return Trouble(ObservationReason.REQUESTS_FAILING, message)
    return None


def _failed_test_request(live: Sequence[Replica]) -> Trouble | None:
    for replica in live:
        if (case := replica.case) is not None and case.standing is not Standing.ASKED:
            service = replica.name.rpartition("-")[0]
            remedy = f"the run leaves it alone, and `noctaya stop {service} --now --local` ends it"
            return Trouble(reason_of(case), describe_case(case, replica.name, remedy=remedy))
    return None


def _silence(stats: ListedService | None) -> Trouble | None:
    if stats is None:
        return None
    if stats.silent_seconds >= SILENT_AFTER:
        message = f"a running answer has had no output for {age(stats.silent_seconds)}"
        return Trouble(ObservationReason.STREAM_SILENT, message)
    quiet = stats.progress_seconds is None or stats.progress_seconds >= SILENT_AFTER
    if quiet and stats.unanswered_seconds >= UNANSWERED_AFTER:
        message = f"a request has waited {age(stats.unanswered_seconds)} for its answer to begin"
        return Trouble(ObservationReason.ENGINE_SILENT, message)
    return None
