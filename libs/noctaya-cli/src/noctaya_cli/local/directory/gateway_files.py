"""The files by which one service of a run talks to the gateway."""

import json
import time
import uuid
from collections.abc import Callable
from pathlib import Path

from noctaya_api.messages.probe import FILE_SUFFIX, ProbeNotice

from noctaya_cli.local.directory.machine import ControlFile
from noctaya_cli.local.plan.gateway_plan import endpoints_file, failure_file, notice_file, running_file


class GatewayFiles:
    """Backend addresses, the reason why a start is doomed, and the notice why none begins."""

    def __init__(self, directory: Path, service: str, *, failed: Callable[[OSError], None]) -> None:
        self._endpoints = ControlFile(endpoints_file(directory, service), failed=failed)
        self._failure = ControlFile(failure_file(directory, service), failed=failed)
        self._notice = ControlFile(notice_file(directory, service), failed=failed, is_optional=True)
        probe_file = Path(f"{running_file(directory, service)}{FILE_SUFFIX}")
        self._probe = ControlFile(probe_file, failed=failed, is_optional=True)
        self._all = self._endpoints, self._failure, self._notice, self._probe
        self._update_notice = ProbeNotice()
        self._closed: dict[str, str] = {}
        self._generation = ""
        self._restart_at = 0.0

    @property
    def are_written(self) -> bool:
        """Whether no text waits for the disk."""
        return all(file.is_written for file in self._all)

    def endpoints(self, addresses: list[str]) -> None:
        """Name the replicas that may get requests."""
        self._endpoints.tell_if_new("".join(f"{address}\n" for address in addresses))

    def notice(self, text: str) -> None:
        """Say why no replica starts; empty when one may."""
        self._notice.tell_if_new(text)

    def probe(self, notice: ProbeNotice) -> None:
        """Say which replicas of an update get a test request, and which get no client."""
        self._update_notice = notice
        self._write_probe_notice()

    def close_replicas(self, closed: dict[str, str]) -> None:
        """Name the suspect replicas that get no new requests; see `ProbeNotice.closed`."""
        if closed != self._closed:
            self._closed = closed
            self._write_probe_notice()

    def _write_probe_notice(self) -> None:
        notice = self._update_notice.model_copy(update={"closed": self._closed})
        self._probe.tell_if_new(notice.text() if notice.id or notice.barred or notice.closed else "")

    def refuse(self, reason: str, *, restart_in: float = 0.0) -> None:
        """End the wait of the held requests. No engine starts for the next `restart_in` seconds."""
        self._restart_at = time.time() + restart_in
        members = {"message": reason, "generation": self._generation, "restartAt": self._restart_at}
        self._failure.tell(json.dumps(members))

    def end_pause(self) -> None:
        """Take back a `restart_in` that is not over, since an engine may start sooner."""
        if time.time() < self._restart_at:
            self.refuse("")

    def forget_failures(self) -> None:
        """Let a request start an engine at once, although earlier starts have failed."""
        self._generation = uuid.uuid4().hex
        self._restart_at = 0.0
        self._failure.tell(json.dumps({"message": "", "generation": self._generation}))

    def retry(self) -> None:
        """Write what a full disk has refused."""
        for file in self._all:
            file.retry()
