"""The events of one service."""

from pathlib import Path

from noctaya_api._shared.scaling.override import Override

from noctaya_cli.local.events import EventKind, EventLog, note_event
from noctaya_cli.local.plan.service_plan import ServicePlan


class ServiceLog:
    """Emits events under a service's name. `directory` is the run's."""

    def __init__(self, events: EventLog, service: str, *, directory: Path) -> None:
        self._events = events
        self._service = service
        self._directory = directory

    def emit(self, kind: EventKind, **details: object) -> None:
        """Any event."""
        self._events.emit(kind, details, service=self._service)

    def warn(self, text: str) -> None:
        """A warning."""
        self.emit(EventKind.WARNING, text=text)

    def opened(self, plan: ServicePlan, *, url: str) -> None:
        """The service serves, with the notes of its plan."""
        self.emit(EventKind.SERVICE_STARTED, url=url, runtime=plan.runtime, model=plan.model)
        for kind, text in map(note_event, plan.notes):
            self.emit(kind, text=text)
        if plan.warning:
            self.warn(plan.warning)

    def override_changed(self, before: Override | None, now: Override, *, has_schedules: bool) -> None:
        """What is new about its pin, its sleep or its schedule."""
        keep, agenda = now.keep, now.agenda
        if keep != (before and before.keep):
            self.emit(EventKind.NOTE, text=f"kept {keep.text}" if keep else "no longer kept awake or asleep")
        if has_schedules and agenda.message != (before and before.agenda.message):
            self.emit(EventKind.SCHEDULE, text=agenda.message, name=agenda.current and agenda.current.name)

    def write_failed(self, error: OSError) -> None:
        """A control file can't be written."""
        cause = f"{error.strerror or error} ({self._directory})"
        self.emit(EventKind.NOTE, text=f"can't write to the run's directory, trying again: {cause}")
