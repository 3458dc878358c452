"""`/healthz`, `/metrics` and `/progress` while a run lasts."""

import json
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any

from noctaya_api.names import PATH_HEALTHZ, PATH_METRICS
from noctaya_service.process.metrics import render
from prometheus_client import CollectorRegistry
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric

from noctaya_prewarm.process.progress import Progress, State

PATH_PROGRESS = "/progress"
_Send = Callable[[Mapping[str, Any]], Awaitable[None]]


class StatusApp:
    """The ASGI application: three documents, for GET and HEAD."""

    def __init__(self, progress: Progress, registry: CollectorRegistry) -> None:
        self._progress = progress
        self._registry = registry
        self.result: dict[str, object] | None = None
        """The termination message of a run that has ended, which `/progress` then answers with."""

    async def __call__(self, scope: Mapping[str, Any], receive: object, send: _Send) -> None:
        """Answer one request."""
        status, kind, body = self._answer(scope["method"], scope["path"])
        headers = [
            (b"content-type", kind.encode()),
            (b"content-length", str(len(body)).encode()),
            (b"cache-control", b"no-store"),
        ]
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": b"" if scope["method"] == "HEAD" else body})

    def _answer(self, method: str, path: str) -> tuple[int, str, bytes]:
        if method not in {"GET", "HEAD"}:
            return 405, "text/plain; charset=utf-8", b"only GET\n"
        if path == PATH_HEALTHZ:
            return 200, "text/plain; charset=utf-8", b"ok\n"
        if path == PATH_PROGRESS:
            report = self.result or self._progress.snapshot().as_json()
            return 200, "application/json", json.dumps(report).encode() + b"\n"
        if path == PATH_METRICS:
            body, kind = render(self._registry)
            return 200, kind, body
        return 404, "text/plain; charset=utf-8", b"there are /healthz, /metrics and /progress\n"


class ProgressCollector:
    """Renders the metrics of one run from its progress, at each scrape."""

    def __init__(self, progress: Progress) -> None:
        self._progress = progress

    def collect(self) -> Iterator[Metric]:
        """All families."""
        now = self._progress.snapshot()
        for name, text, value in (
            ("noctaya_prewarm_bytes", "Bytes of the model that are here.", now.bytesDone),
            (
                "noctaya_prewarm_bytes_expected",
                "Bytes of the whole model; 0 before it is listed.",
                now.bytesTotal,
            ),
            ("noctaya_prewarm_bytes_per_second", "Rate of the last seconds.", now.bytesPerSecond),
            ("noctaya_prewarm_attempt", "Number of the try of this process, from 1.", now.attempt),
        ):
            yield GaugeMetricFamily(name, text, value=value)
        if now.etaSeconds is not None:
            yield GaugeMetricFamily(
                "noctaya_prewarm_eta_seconds", "Time left at this rate.", value=now.etaSeconds
            )
        states = GaugeMetricFamily(
            "noctaya_prewarm_state", "1 for the state the run is in.", labels=["state"]
        )
        for state in State:
            states.add_metric([state.value], 1 if state.value == now.state else 0)
        yield states
        for name, text, count in (
            ("noctaya_prewarm_received_bytes", "Bytes received and written.", self._progress.moved),
            ("noctaya_prewarm_retries", "Requests that were tried again.", self._progress.retries),
            (
                "noctaya_prewarm_stalls",
                "Ranges that came too slowly and were restarted.",
                self._progress.stalls,
            ),
        ):
            yield CounterMetricFamily(name, text, value=count)
