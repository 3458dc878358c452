"""The folder of documents through which a run tells its gateway which services there are."""

import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

from noctaya_api import names

from noctaya_cli.local.machine import write_atomically
from noctaya_cli.local.plan.gateway_plan import (
    Route,
    left_out_notice_file,
    removed_notice_file,
    service_document,
)

REVISION = "run"
"""The name under which the gateway reports the revision of the documents in force."""
REMOVED = json.dumps({"state": names.NOTICE_ASLEEP, "message": "the service was removed from this run"})
LEFT_OUT = json.dumps(
    {"state": names.NOTICE_FAILED, "message": "the model is left out for now; `noctaya status` says why"}
)


class Documents:
    """One file for each service, in a folder of the run's `directory`. Raises OSError."""

    def __init__(self, directory: Path, *, overrides: Mapping[str, str]) -> None:
        self.folder = directory / "services"
        self.revision = 0
        """Of what `describe` was told last."""
        self._directory = directory
        self._overrides = overrides
        self._began = datetime.now(UTC)
        self._routes: Sequence[Route] = ()
        self._namespaces: dict[str, str] = {}
        self._wanted: dict[str, str] = {}
        self._written: dict[str, str] = {}
        self._written_revision = 0
        self.folder.mkdir(exist_ok=True)
        write_atomically(removed_notice_file(directory), REMOVED)
        write_atomically(left_out_notice_file(directory), LEFT_OUT)

    @property
    def services(self) -> Mapping[str, str]:
        """The namespace of each service that is described, by its name."""
        return self._namespaces

    def file(self, service: str) -> Path:
        """The document of a service."""
        return self.folder / f"{service}.json"

    def describe(self, routes: Sequence[Route]) -> None:
        """Replace all services, from the next `write` on."""
        if routes == self._routes:
            return
        self._routes, wanted = routes, {}
        self._namespaces = {route.plan.name: route.plan.namespace for route in routes}
        for number, route in enumerate(routes):
            # Of two services that serve a model of one name, the one that was given first has it.
            created = self._began + timedelta(milliseconds=number)
            document = service_document(
                route, directory=self._directory, created=created, overrides=self._overrides
            )
            wanted[route.plan.name] = json.dumps(document, indent=2) + "\n"
        if wanted != self._wanted:
            self._wanted = wanted
            self.revision += 1

    def write(self) -> None:
        """Write what is not on the disk yet. After an OSError the next call goes on from there."""
        if self._written_revision == self.revision:
            return
        for service, text in self._wanted.items():
            if self._written.get(service) != text:
                write_atomically(self.file(service), text)
                self._written[service] = text
        for service in self._written.keys() - self._wanted.keys():
            self.file(service).unlink(missing_ok=True)
            del self._written[service]
        write_atomically(self.folder / f"{REVISION}.revision", str(self.revision))
        self._written_revision = self.revision
