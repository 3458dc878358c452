"""The API server's audit log: who asked for what. Bodies are left out, watches are logged when they begin."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

POLICY: Final = """\
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived, Panic]
rules:
  - level: None
    nonResourceURLs: ["/*"]
  - level: Metadata
    omitManagedFields: true
"""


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
    """When it came in: RFC 3339 with microseconds, so texts compare as times do."""
    group: str = ""
    answered_at: str = ""

    @property
    def writes(self) -> bool:
        return self.verb not in {"get", "list", "watch"}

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
        """Every request so far, in the order of their answers. The last line may be in the making."""
        with self._file.open("rb") as file:
            file.seek(self._read)
            *lines, _ = file.read().split(b"\n")
        self._read += sum(len(line) + 1 for line in lines)
        for event in map(json.loads, lines):
            # A watch has two stages; its start is the one that is there while it lasts.
            if (event["stage"], event["verb"]) != ("ResponseComplete", "watch"):
                self._requests.append(_request(event))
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
        **parts,
    )
