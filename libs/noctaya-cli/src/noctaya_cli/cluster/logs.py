"""`noctaya logs` on a cluster: the lines of a service's engines, of its download, or of its last failure."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from queue import Empty, Full, Queue
from threading import Event, Thread
from typing import Final
from urllib.parse import quote

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_api.v1alpha1.llmservice_status import PrewarmState
from noctaya_core.engine.errors import LOG_IS_GONE

from noctaya_cli.cluster.absent import read_service
from noctaya_cli.cluster.access import Cluster, core_path
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere
from noctaya_cli.views.cache_copies import unfinished_copies
from noctaya_cli.views.objects import Object

POLL_INTERVAL: Final = 1.0
"""Seconds between two looks for new containers while following."""
MAX_QUEUED_LINES: Final = 1000
ONE_SECOND: Final = timedelta(seconds=1)
"""`sinceTime` has whole seconds; without this the last lines of a container that ends would come twice."""

Line = tuple[str, str]
"""The name of a Pod, and a line as it was printed."""


@dataclass(frozen=True, kw_only=True)
class _Source:
    """One run of one container."""

    namespace: str
    pod: str
    container: str
    restarts: int
    engine: bool
    running: bool = field(compare=False)

    def lines(self, cluster: Cluster, query: Mapping[str, str]) -> Iterator[Line]:
        path = f"{core_path('pods', self.namespace)}/{quote(self.pod, safe='')}/log"
        return ((self.pod, line) for line in cluster.lines(path, {"container": self.container, **query}))


def read_logs(
    cluster: Cluster,
    namespace: str,
    name: str,
    *,
    follow: bool,
    tail: int | None,
    failed: bool,
    remark: Callable[[str], None],
) -> Iterator[Line]:
    """The log of the engines; without any, of an unfinished download or else of the last failure.

    `tail` counts for each container, and `failed` selects the last failure. `follow` never ends, and takes in
    containers that start later. `remark` gets a sentence about what is shown. Raises ClusterError.
    """
    service = read_service(cluster, namespace, name)
    status = service.get("status") or {}
    failure = status.get("lastFailure")
    query = {} if tail is None else {"tailLines": str(tail)}
    if failed:
        update = status.get("update") or {}
        # `lastFailure` is cleared once the last good revision serves again.
        failure = failure or update.get("failure") or (status.get("repair") or {}).get("replaced")
        if not failure and update.get("reason"):
            raise ClusterError(f"{namespace}/{name} has no log of a failed engine; {update.get('message')}")
        if not failure:
            raise ClusterError(f"{namespace}/{name} has no failed start on record")
        yield from _failure_log(cluster, namespace, name, failure, tail=tail, remark=remark)
        return
    sources = _sources(cluster, namespace, name)
    shown = [source for source in sources if source.engine]
    if not shown and sources and (status.get("prewarm") or {}).get("state") != PrewarmState.COMPLETE:
        remark("No engine runs; this is the log of the download.")
        shown = [source for source in sources if source.pod == sources[-1].pod]
    if not (shown or failure) and unfinished_copies(service):
        shown = [source for source in sources if source.pod.startswith(f"{names.copy_job_name(name)}-")]
        if shown:
            remark("No engine runs; this is the log of the download into a copy of the cache.")
    if not shown and failure:
        yield from _stored_log(failure, tail=tail, remark=remark)
    elif not shown:
        remark(f"No engine of {name} runs{'; waiting for one' if follow else ''}.")
    if follow:
        ended = {source for source in sources if source not in shown and not source.running}
        yield from _Follower(cluster, ended, dict.fromkeys(shown, query)).lines(namespace, name, remark)
        return
    for source in shown:
        with suppress(NotThere):  # its Pod has just gone
            yield from source.lines(cluster, query)


def _failure_log(
    cluster: Cluster,
    namespace: str,
    name: str,
    failure: Object,
    *,
    tail: int | None,
    remark: Callable[[str], None],
) -> Iterator[Line]:
    """The whole log while the Pod has it and the user may read it; else the excerpt in the status."""
    query = {} if tail is None else {"tailLines": str(tail)}
    lines: Iterator[Line] = iter(())
    first = None
    with suppress(ClusterError):
        for source in _sources(cluster, namespace, name):
            if source.engine and source.pod == failure.get("pod"):
                lines = source.lines(cluster, query | ({"previous": "true"} if source.running else {}))
                first = next(lines, None)
    if first is None or first[1].startswith(LOG_IS_GONE):
        yield from _stored_log(failure, tail=tail, remark=remark)
    else:
        yield first
        yield from lines


def _stored_log(failure: Object, *, tail: int | None, remark: Callable[[str], None]) -> Iterator[Line]:
    remark(f"This is what the status has kept of the engine that failed at {failure.get('time')}.")
    lines = str(failure.get("log") or failure.get("message")).split("\n")
    start = 0 if tail is None else max(0, len(lines) - tail)
    return ((str(failure.get("pod")), line) for line in lines[start:])


def _sources(cluster: Cluster, namespace: str, name: str) -> list[_Source]:
    """The containers of engines and downloads that have started, those of the oldest Pod first."""
    pods = cluster.items(core_path("pods", namespace), labels=f"{names.LABEL_LLMSERVICE}={name}")
    sources = []
    for pod in sorted(pods, key=lambda pod: str(pod["metadata"].get("creationTimestamp"))):
        status, labels = pod.get("status") or {}, pod["metadata"].get("labels") or {}
        engine = names.LABEL_RUNTIME in labels
        if labels.keys() & {names.LABEL_GATEWAY, names.LABEL_SCALER}:
            continue
        for entry in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
            states = {*(entry.get("state") or ()), *(entry.get("lastState") or ())}
            started = states & {"running", "terminated"}
            serves = entry["name"] == names.CONTAINER_SERVING
            downloads = entry["name"] == names.CONTAINER_PREWARM and status.get("phase") == "Pending"
            if started and (serves or downloads or not engine):
                source = _Source(
                    namespace=namespace,
                    pod=pod["metadata"]["name"],
                    container=entry["name"],
                    restarts=entry.get("restartCount", 0),
                    engine=serves,
                    running="running" in (entry.get("state") or ()),
                )
                sources.append(source)
    return sources


class _Follower:
    """Reads each container in a thread of its own.

    Args:
        cluster: the API server.
        ended: the sources that are not to be read.
        queries: where to begin with a source; at its start if it has no entry.
    """

    def __init__(self, cluster: Cluster, ended: set[_Source], queries: dict[_Source, dict[str, str]]) -> None:
        self._cluster = cluster
        self._seen = ended
        self._queries = queries
        self._interrupted: set[_Source] = set()
        self._broken: set[_Source] = set()
        self._queue: Queue[Line | tuple[_Source, ClusterError | None]] = Queue(MAX_QUEUED_LINES)
        self._closed = Event()

    def lines(self, namespace: str, name: str, remark: Callable[[str], None]) -> Iterator[Line]:
        try:
            while True:
                self._start_readers(_sources(self._cluster, namespace, name))
                next_look = time.monotonic() + POLL_INTERVAL
                with suppress(Empty):
                    while (left := next_look - time.monotonic()) > 0:
                        first, second = self._queue.get(timeout=left)
                        if isinstance(first, str):
                            yield first, str(second)
                        else:
                            self._ended(first, second, remark)
        finally:
            self._closed.set()

    def _start_readers(self, sources: list[_Source]) -> None:
        for source in sources:
            # A proxy may close the silent stream of a container that still runs.
            if source not in self._seen or (source in self._interrupted and source.running):
                self._seen.add(source)
                query = {**self._queries.get(source, {}), "follow": "true"}
                Thread(target=self._read, args=(source, query), daemon=True).start()
        self._interrupted.clear()

    def _ended(self, source: _Source, error: object, remark: Callable[[str], None]) -> None:
        if isinstance(error, NotAllowed):
            raise error
        self._interrupted.add(source)
        if error is not None and not isinstance(error, NotThere) and source not in self._broken:
            self._broken.add(source)
            remark(f"The log of {source.pod} broke off: {error}")

    def _read(self, source: _Source, query: Mapping[str, str]) -> None:
        error, got_any = None, False
        try:
            for line in source.lines(self._cluster, query):
                got_any = True
                if not self._put(line):
                    return
        except ClusterError as failure:
            error = failure
        if got_any or error is None:
            self._queries[source] = {"sinceTime": time_text(self._cluster.now() + ONE_SECOND)}
        self._put((source, error))

    def _put(self, item: Line | tuple[_Source, ClusterError | None]) -> bool:
        """Wait for room in the queue; False once the reader has closed it."""
        while not self._closed.is_set():
            with suppress(Full):
                self._queue.put(item, timeout=POLL_INTERVAL)
                return True
        return False
