"""Prometheus metrics under controller-runtime's and client-go's names, so that existing dashboards work."""

from __future__ import annotations

from functools import partial

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

from noctaya_operator.kube.errors import ApiError
from noctaya_operator.kube.resources import Resource
from noctaya_operator.kube.transport import RequestDone

QUEUE_BUCKETS = (1e-8, 1e-7, 1e-6, 1e-5, 1e-4, 1e-3, 1e-2, 0.1, 1.0, 10.0, 100.0, 1000.0)
RECONCILE_BUCKETS = (
    *(0.005, 0.01, 0.025, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5, 0.6, 0.7, 0.8, 0.9, 1.0),
    *(1.25, 1.5, 1.75, 2.0, 2.5, 3.0, 3.5, 4.0, 4.5, 5.0, 6.0, 7.0, 8.0, 9.0, 10.0, 15.0, 20.0, 25.0),
    *(30.0, 40.0, 50.0, 60.0),
)
REQUEST_BUCKETS = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)
OUTCOMES = ("success", "requeue_after", "error", "requeue")


class KubeMetrics:
    """Every metric of the controller runtime, in one registry."""

    def __init__(self, registry: CollectorRegistry) -> None:
        counter = partial(Counter, registry=registry)
        gauge = partial(Gauge, registry=registry)
        histogram = partial(Histogram, registry=registry)
        queue = ["name", "controller"]
        self.depth = gauge("workqueue_depth", "Keys waiting.", queue)
        self.adds = counter("workqueue_adds", "Keys queued.", queue)
        self.retries = counter("workqueue_retries", "Keys queued again after a failure.", queue)
        self.queue_duration = histogram(
            "workqueue_queue_duration_seconds", "How long keys wait.", queue, buckets=QUEUE_BUCKETS
        )
        self.work_duration = histogram(
            "workqueue_work_duration_seconds", "How long work on a key takes.", queue, buckets=QUEUE_BUCKETS
        )
        self.unfinished = gauge(
            "workqueue_unfinished_work_seconds", "Seconds of work in progress, all keys.", queue
        )
        self.longest = gauge(
            "workqueue_longest_running_processor_seconds", "Seconds of the longest work in progress.", queue
        )
        controller = ["controller"]
        self.reconciles = counter(
            "controller_runtime_reconcile", "Reconciles by result.", ["controller", "result"]
        )
        self.reconcile_errors = counter(
            "controller_runtime_reconcile_errors", "Reconciles that failed.", controller
        )
        self.terminal_errors = counter(
            "controller_runtime_terminal_reconcile_errors",
            "Reconciles that failed and are not tried again.",
            controller,
        )
        self.panics = counter(
            "controller_runtime_reconcile_panics", "Reconciles that failed in an unforeseen way.", controller
        )
        self.timeouts = counter(
            "controller_runtime_reconcile_timeouts", "Reconciles ended for taking too long.", controller
        )
        self.reconcile_time = histogram(
            "controller_runtime_reconcile_time_seconds",
            "How long a reconcile takes.",
            controller,
            buckets=RECONCILE_BUCKETS,
        )
        self.workers = gauge("controller_runtime_max_concurrent_reconciles", "Workers.", controller)
        self.active = gauge("controller_runtime_active_workers", "Workers at work.", controller)
        self.master = gauge("leader_election_master_status", "1 while this process leads.", ["name"])
        self.client_requests = counter(
            "rest_client_requests", "Requests to the API server.", ["code", "method", "host"]
        )
        self.client_duration = histogram(
            "rest_client_request_duration_seconds",
            "Until the head of the answer arrived.",
            ["verb", "host"],
            buckets=REQUEST_BUCKETS,
        )
        self.kind_requests = counter(
            "kube_client_requests",
            "Requests to the API server by verb and kind; code 0 means no answer.",
            ["verb", "resource", "code"],
        )
        self.watch_failures = counter(
            "kube_reflector_failures", "Failed lists and watches.", ["resource", "reason"]
        )
        self.events = counter("kube_events", "Events written, failed or dropped.", ["result"])

    def request_done(self, done: RequestDone) -> None:
        """Count a request; give it to `KubeClient` as `observe`."""
        code = str(done.status) if done.status else "<error>"
        self.client_requests.labels(code, done.method, done.host).inc()
        if done.verb != "watch":
            self.client_duration.labels(done.verb, done.host).observe(done.seconds)
        self.kind_requests.labels(done.verb, str(done.resource), str(done.status)).inc()

    def reflector_failed(self, resource: Resource, error: ApiError) -> None:
        """Count a failed list or watch; give it to `Reflector` as `on_failure`."""
        self.watch_failures.labels(str(resource), error.reason or str(error.status)).inc()

    def event_result(self, result: str) -> None:
        """Count an event; give it to `EventRecorder` as `on_result`."""
        self.events.labels(result).inc()

    def leading(self, name: str, leading: bool) -> None:
        """Say whether this process leads."""
        self.master.labels(name).set(int(leading))


class QueueMetrics:
    """The series of one work queue."""

    def __init__(self, metrics: KubeMetrics, name: str) -> None:
        self.adds = metrics.adds.labels(name, name)
        self.retries = metrics.retries.labels(name, name)
        self.waited = metrics.queue_duration.labels(name, name)
        self.worked = metrics.work_duration.labels(name, name)
        self.depth = metrics.depth.labels(name, name)
        self.unfinished = metrics.unfinished.labels(name, name)
        self.longest = metrics.longest.labels(name, name)


class ControllerMetrics:
    """Observer of one controller."""

    def __init__(self, metrics: KubeMetrics, name: str) -> None:
        self._metrics = metrics
        self._name = name
        for outcome in OUTCOMES:
            metrics.reconciles.labels(name, outcome)
        self._errors = metrics.reconcile_errors.labels(name)
        metrics.terminal_errors.labels(name)  # stays 0: every failure is retried
        self._panics = metrics.panics.labels(name)
        self._timeouts = metrics.timeouts.labels(name)
        self._time = metrics.reconcile_time.labels(name)
        self._active = metrics.active.labels(name)

    def started(self, workers: int) -> None:
        """The controller runs with so many workers."""
        self._metrics.workers.labels(self._name).set(workers)

    def began(self) -> None:
        """A reconcile began."""
        self._active.inc()

    def ended(self, outcome: str, seconds: float) -> None:
        """A reconcile ended."""
        self._active.dec()
        self._time.observe(seconds)
        result = outcome if outcome in OUTCOMES else "error"
        self._metrics.reconciles.labels(self._name, result).inc()
        if result == "error":
            self._errors.inc()
        if outcome == "panic":
            self._panics.inc()
        elif outcome == "timeout":
            self._timeouts.inc()
