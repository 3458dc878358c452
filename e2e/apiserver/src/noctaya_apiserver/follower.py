"""A list and watch of one collection, on a thread."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import httpx
from noctaya_kit import ApiClient, Object, Refused

PASSING = {404, 409, 410, 429, 500, 503}
"""Temporary refusals: the object has changed, its kind is not served yet, or the server is starting."""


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
                with _ignoring_passing(), suppress(httpx.TransportError):
                    for obj in self._objects():
                        with _ignoring_passing():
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
def _ignoring_passing() -> Iterator[None]:
    try:
        yield
    except Refused as error:
        if error.status not in PASSING:
            raise
