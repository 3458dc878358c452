"""`noctaya run` with one model and keys, in a home folder of its own."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from noctaya_kit import Child, json_lines, until


class Run:
    """Starts at once, and waits only when it is asked for a port, so that several runs start together."""

    def __init__(self, home: Path, words: Sequence[str], keys: str, env: Mapping[str, str | None]) -> None:
        self._events = home / "events"
        (home / "keys").write_text(keys)
        options = ["--port=0", f"--events={self._events}", f"--api-key-file={home / 'keys'}"]
        folders = {f"XDG_{name}_HOME": str(home / name.lower()) for name in ("CONFIG", "CACHE", "STATE")}
        argv = [sys.executable, "-m", "noctaya_cli", "run", *options, *words]
        self.child = Child("noctaya run", argv, log=home / "log", env={**env, **folders})

    def port(self) -> int:
        return int(urlsplit(self._wait_for("service_started", 1)[0]["url"]).port)

    def engine_ports(self, replicas: int) -> list[int]:
        self._wait_for("replica_ready", replicas)
        return [event["port"] for event in self._wait_for("process_started", replicas)[-replicas:]]

    def _wait_for(self, kind: str, count: int) -> list[Any]:
        def find() -> list[Any]:
            self.child.check_running()
            events = [event for event in json_lines(self._events) if event["event"] == kind]
            return events if len(events) >= count else []

        return until(find, what=f"the event {kind} of `noctaya run`", within=600)
