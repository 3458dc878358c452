"""The events about one service's downloads."""

import time
from typing import Final

from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.plan.service_plan import Download, ServicePlan
from noctaya_cli.local.report.sentences import describe_progress
from noctaya_cli.local.weights.downloads import Transfer, describe_location

PROGRESS_INTERVAL: Final = 10.0
"""Seconds between two events about the progress of one download."""


class DownloadLog:
    """Reports each step of a download once. With `retries`, a failed one is tried again without an edit."""

    def __init__(self, service: str, events: EventLog, *, retries: bool) -> None:
        self._service = service
        self._events = events
        self._retries = retries
        self._reported: set[EventKind] = set()
        self._reported_at = 0.0
        self._location = ""

    def begin(self) -> None:
        """Turn to another download."""
        self._reported.clear()
        self._reported_at = time.monotonic()

    def report_state(self, transfer: Transfer, *, serving: ServicePlan | None) -> None:
        """Publish what is new. `serving` is the plan that answers meanwhile."""
        model = transfer.download.uri
        now = time.monotonic()
        if transfer.downloading and EventKind.DOWNLOAD_STARTED not in self._reported:
            self._emit(EventKind.DOWNLOAD_STARTED, model=model)
        if transfer.error is not None:
            if EventKind.DOWNLOAD_FAILED not in self._reported:
                text = f"{transfer.error.message}\n{self._after_failure(transfer, serving)}"
                self._emit(EventKind.DOWNLOAD_FAILED, model=model, reason=transfer.error.reason, text=text)
        elif EventKind.DOWNLOAD_STARTED in self._reported and now - self._reported_at >= PROGRESS_INTERVAL:
            self._reported_at = now
            progress = transfer.progress
            text = describe_progress(progress)
            self._emit(EventKind.DOWNLOAD_PROGRESS, done=progress.done, total=progress.total, text=text)

    def report_end(self, transfer: Transfer) -> None:
        """Publish that the weights are there."""
        if EventKind.DOWNLOAD_STARTED in self._reported:
            self._emit(EventKind.DOWNLOAD_FINISHED, model=transfer.download.uri)
        self.report_location(transfer.download)
        if transfer.notes:
            self._emit(EventKind.NOTE, text=transfer.notes)

    def report_location(self, weights: Download | None) -> None:
        """Say where downloaded weights are, unless that was the last place named."""
        if weights is not None and (location := describe_location(weights)) != self._location:
            self._location = location
            self._emit(EventKind.NOTE, text=location)

    def _after_failure(self, transfer: Transfer, serving: ServicePlan | None) -> str:
        retry = "To try again, save a manifest of this run or start the run again."
        if self._retries:
            retry = "It will be tried again."
        if serving is not None and serving.weights != transfer.download:
            return f"{serving.model} goes on serving. {retry}"
        return retry

    def _emit(self, kind: EventKind, **details: object) -> None:
        self._reported.add(kind)
        self._events.emit(kind, details, service=self._service)
