"""A list and watch of one collection, on a thread."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import httpx
from noctaya_kit import ApiClient, Object, Refused

OUTDATED = {404, 409}
"""Refusals of a write to an object that has gone or changed. The watch shows what became of it."""
PASSING = OUTDATED | {410, 429, 500, 503, 504}
"""Temporary refusals, such as for a kind that is not served yet, or by a server that is starting or slow."""


class Follower(threading.Thread):
    """Calls `handle` with each added or changed object. `stop` raises any error that was not temporary."""

    def __init__(self, client: ApiClient, path: str, handle: Callable[[Object], None]) -> None:
        super().__init__(name=f"follow {path}", daemon=True)
        self._client, self._path, self._on_object = client, path, handle
        self._stopping = threading.Event()
        self._error: Exception | None = None

    def stop(self) -> None:
        self._stopping.set()
        self.join(timeout=11)
        if self._error is not None:
            raise self._error

    def run(self) -> None:
        try:
            while not self._stopping.is_set():
                # No event may follow a write that the server was too busy for, so a new list repeats it.
                with _ignoring(PASSING), suppress(httpx.TransportError):
                    for obj in self._objects():
                        with _ignoring(OUTDATED):
                            self._on_object(obj)
                self._stopping.wait(0.1)
        except Exception as error:  # noqa: BLE001  `stop` raises it
            self._error = error

    def _objects(self) -> Iterator[Object]:
        listed = self._client.get(self._path)
        yield from listed["items"]
        version = listed["metadata"]["resourceVersion"]
        while not self._stopping.is_set():
            for event in self._client.watch(self._path, timeoutSeconds="1", resourceVersion=version):
                if event["type"] == "ERROR" or self._stopping.is_set():
                    return
                version = event["object"]["metadata"]["resourceVersion"]
                if event["type"] in {"ADDED", "MODIFIED"}:
                    yield event["object"]


@contextmanager
def _ignoring(statuses: set[int]) -> Iterator[None]:
    try:
        yield
    except Refused as error:
        if error.status not in statuses:
            raise
