"""A thread that is shown every object of a kind, and again whenever it changes: half a controller."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final

import httpx
from noctaya_kit import ApiClient, Object, Refused

PAUSE: Final = 0.1
WATCH_SECONDS: Final = 1
PASSING: Final = frozenset({404, 409, 410, 429, 500, 503})
"""The object moved on, the kind is not there (yet), or the server is starting."""


class Follower:
    """Calls `seen` with each added or changed object of a collection, on a thread that owns `client`.

    It ignores PASSING refusals. Any other error ends the thread and is raised by `stop`.
    """

    def __init__(self, client: ApiClient, path: str, seen: Callable[[Object], None]) -> None:
        self._client = client
        self._path = path
        self._seen = seen
        self._stopping = threading.Event()
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._run, name=f"follow {path}", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._stopping.set()
        self._thread.join(WATCH_SECONDS + 10)
        if self._error is not None:
            raise self._error

    def _run(self) -> None:
        version = ""
        try:
            while not self._stopping.is_set():
                try:
                    version = self._follow(version) if version else self._list()
                except httpx.TransportError:  # the server restarts
                    self._stopping.wait(PAUSE)
                except Refused as error:
                    _raise_unless_passing(error)
                    version = ""
                    self._stopping.wait(PAUSE)
        except Exception as error:  # noqa: BLE001  whatever it is belongs to the thread that waits for us
            self._error = error

    def _list(self) -> str:
        found = self._client.get(self._path)
        for item in found["items"]:
            self._show(item)
        return str(found["metadata"]["resourceVersion"])

    def _follow(self, version: str) -> str:
        """Follow from a version until the server ends the watch; returns the version to go on from."""
        with self._client.watch(self._path, seconds=WATCH_SECONDS, resourceVersion=version) as events:
            for event in events:
                if event["type"] == "ERROR":
                    return ""
                if event["type"] in {"ADDED", "MODIFIED"}:
                    self._show(event["object"])
                version = str(event["object"]["metadata"]["resourceVersion"])
                if self._stopping.is_set():
                    break
        return version

    def _show(self, obj: Object) -> None:
        try:
            self._seen(obj)
        except Refused as error:
            _raise_unless_passing(error)


def _raise_unless_passing(error: Refused) -> None:
    if error.status not in PASSING:
        raise error
