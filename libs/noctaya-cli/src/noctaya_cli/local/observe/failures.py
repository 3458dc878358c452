"""Remembers how the engines of a service have failed, and keeps their output for `noctaya logs --failed`."""

import contextlib
import time
from dataclasses import replace
from pathlib import Path

from noctaya_api.v1alpha1.llmservice_repair import ReplacedEngine
from noctaya_core.engine.errors import error_line, known_cause, log_excerpt

from noctaya_cli.local.directory.machine import failed_log, write_atomically
from noctaya_cli.local.facts.ending import Ending, NeverReady, describe_ending
from noctaya_cli.local.facts.facts import Repair
from noctaya_cli.local.facts.failure import Failure
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.journal.timeline import TimelineRecorder
from noctaya_cli.local.replicas.log_tail import read_end
from noctaya_cli.local.replicas.replica import Replica

KEPT_BYTES = 1 << 20


def _keep_output(replica: Replica, file: Path) -> str:
    """Return the output of a replica's last process, and replace `file` with it."""
    output = read_end(replica.log, start=replica.log_start, limit=KEPT_BYTES)
    with contextlib.suppress(OSError):  # a full disk loses the copy, and the error line is still shown
        write_atomically(file, f"{replica.name}\n{output}")
    return output


def _record_failure(replica: Replica, ending: Ending, *, keep_in: Path) -> Failure:
    """The failure of a replica's last process, whose output replaces the file `keep_in`."""
    output = _keep_output(replica, keep_in)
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


class FailureWatch:
    """`last` is the failure of the service that is still news, if there is one."""

    def __init__(self, service: str, *, directory: Path, timelines: TimelineRecorder) -> None:
        self.last: Failure | None = None
        self.repair = Repair()
        self._service = service
        self._log = failed_log(directory, service)
        self._timelines = timelines

    def replica_event(self, kind: EventKind, replica: Replica, *, start_limit: float | None) -> None:
        """Follow a replica. `start_limit` is the seconds it had to become ready; None if it was held back."""
        if kind is EventKind.REPLICA_READY:
            self.last = None
        elif kind is EventKind.REPLICA_EXITED and replica.ending is not None:
            self._failed(replica, replica.ending)
        elif (
            kind is EventKind.REPLICA_GONE
            and start_limit is not None
            and not replica.was_delayed(start_limit)
        ):
            self._gone(replica, limit=start_limit)

    def spec_changed(self) -> None:
        """The last failure no longer predicts the next start."""
        self.last = self.last and replace(self.last, of_start=False)

    def engine_changed(self) -> None:
        """What the former engines have shown says nothing of those of an edit."""
        self.repair = replace(self.repair, last=None, has_answered_probe=False)

    def keep_replaced(self, replica: Replica, record: ReplacedEngine) -> None:
        """Keep the output of an engine that is replaced for not answering, with an excerpt in its record."""
        excerpt = log_excerpt(_keep_output(replica, self._log))
        self.repair = replace(self.repair, last=record.model_copy(update={"log": excerpt or None}))

    def _failed(self, replica: Replica, ending: Ending) -> None:
        """A replica's process has ended by itself, or failed a probe."""
        self.last = _record_failure(replica, ending, keep_in=self._log)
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
