"""The API server's audit log."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Request:
    user: str
    verb: str
    resource: str
    subresource: str
    namespace: str
    name: str
    code: int
    at: str
    """The time of arrival in RFC 3339 with microseconds, which sorts as text."""
    group: str = ""
    answered_at: str = ""
    dry_run: bool = False

    @property
    def writes(self) -> bool:
        return self.verb not in {"get", "list", "watch"} and not (self.dry_run and self.resource == "pods")

    @property
    def right(self) -> tuple[str, str, str]:
        """What RBAC calls it: API group, resource with subresource, verb."""
        return self.group, "/".join(filter(None, (self.resource, self.subresource))), self.verb


class AuditLog:
    """Reads the log as it grows."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._read = 0
        self._requests: list[Request] = []

    def requests(self) -> list[Request]:
        """Every request so far, in the order of their answers. Skips an unfinished last line."""
        with self._file.open("rb") as file:
            file.seek(self._read)
            *lines, _ = file.read().split(b"\n")
        self._read += sum(len(line) + 1 for line in lines)
        self._requests += map(_request, map(json.loads, lines))
        return list(self._requests)


def _request(event: dict[str, Any]) -> Request:
    target = event.get("objectRef") or {}
    parts = {name: target.get(name, "") for name in ("resource", "subresource", "namespace", "name")}
    return Request(
        user=event["user"]["username"],
        verb=event["verb"],
        code=(event.get("responseStatus") or {}).get("code", 0),
        at=event["requestReceivedTimestamp"],
        answered_at=event["stageTimestamp"],
        group=target.get("apiGroup", ""),
        dry_run="dryRun=" in event.get("requestURI", ""),
        **parts,
    )
