"""Metrics of the operator's own work, beside those of the controller runtime."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial

from noctaya_api import names
from noctaya_api.conditions import Phase
from noctaya_api.v1alpha1.llmservice_status import TurnState
from noctaya_api.v1alpha1.llmservice_usage import UsageAmounts
from noctaya_core.manifests.readable import mapping
from noctaya_service.process.supervisor import Supervisor
from noctaya_service.usage.ledger import STATES, Totals
from prometheus_client import CollectorRegistry, Counter, Histogram
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from noctaya_operator.kube.cache import Cache
from noctaya_operator.kube.objects import Key, key_of, labels_of
from noctaya_operator.kube.resources import Resource
from noctaya_operator.plan.autoscaling import paused_by

ACTIVATION_BUCKETS = (0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 3600)
"""From a process that is there already to the longest wait for a node."""


Usages = Callable[[], Iterable[tuple[Key, Totals, UsageAmounts]]]
"""Gives each service with its totals and the accelerators that it holds."""
_SERVICE = ("namespace", "llmservice")


class OperatorMetrics:
    """Every metric of the operator itself, in one registry."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._registry = registry
        counter = partial(Counter, registry=registry)
        histogram = partial(Histogram, registry=registry)
        self.writes = counter(
            "noctaya_operator_writes", "Objects written, by kind and verb.", ["resource", "verb"]
        )
        self.activation = histogram(
            "noctaya_activation_phase_seconds",
            "Time of activations by phase; phase total is the whole until ready.",
            [*_SERVICE, "phase"],
            buckets=ACTIVATION_BUCKETS,
        )
        self.activations = counter(
            "noctaya_operator_activations", "Activations by outcome.", [*_SERVICE, "outcome"]
        )
        self.wake = histogram(
            "noctaya_wake_phase_seconds",
            "Time of activations from standby by phase; phase total is the whole until ready.",
            [*_SERVICE, "phase"],
            buckets=ACTIVATION_BUCKETS,
        )
        self.wakes = counter(
            "noctaya_operator_wakes", "Activations from standby by outcome.", [*_SERVICE, "outcome"]
        )
        self.turns = counter(
            "noctaya_operator_turns",
            "Turns in which a service had to give its accelerators to another.",
            _SERVICE,
        )
        self.replacements = counter(
            "noctaya_operator_engine_replacements",
            "Running engines that were replaced because they had stopped answering.",
            [*_SERVICE, "reason"],
        )

    def replaced(self, service: Key, reason: str) -> None:
        """Count the replacement of an engine."""
        self.replacements.labels(service.namespace, service.name, reason).inc()

    def gives(self, service: Key) -> None:
        """Count a turn."""
        self.turns.labels(service.namespace, service.name).inc()

    def wrote(self, resource: Resource, verb: str) -> None:
        """Count a write."""
        self.writes.labels(str(resource), verb).inc()

    def activated(self, service: Key, outcome: str, *, wake: bool = False) -> None:
        """Count an activation that came to an end. Wakes are counted apart from cold starts."""
        (self.wakes if wake else self.activations).labels(service.namespace, service.name, outcome).inc()

    def phases(
        self, service: Key, phases: Mapping[str, float], *, activation_id: str | None, wake: bool = False
    ) -> None:
        """Count the seconds of phases of an activation; its id, where known, becomes their exemplar."""
        exemplar = {"trace_id": activation_id} if activation_id else None
        histogram = self.wake if wake else self.activation
        for phase, seconds in phases.items():
            histogram.labels(service.namespace, service.name, phase).observe(seconds, exemplar)

    def forget(self, service: Key) -> None:
        """Drop the series of a service that is gone."""
        families = (self.activation, self.activations, self.wake, self.wakes, self.turns, self.replacements)
        for family in families:
            family.remove_by_labels(dict(zip(_SERVICE, (service.namespace, service.name), strict=True)))

    def watch_tasks(self, supervisor: Supervisor) -> None:
        """Count the background tasks that failed and started again."""
        self._registry.register(_AtScrape(partial(supervisor.collect, "noctaya_operator_task_failures")))

    def watch_scaled_objects(self, scaled_objects: Cache) -> None:
        """Show which services are paused, so that nobody is alarmed when KEDA does not listen to them."""
        self._registry.register(_AtScrape(partial(_paused, scaled_objects)))

    def watch_services(self, services: Cache) -> None:
        """Show services by phase, and the progress of downloads, from what is cached at each scrape."""
        self._registry.register(_AtScrape(partial(_of_services, services)))

    def watch_usage(self, totals: Usages) -> None:
        """Show the time that services have held, saved and waited, as `totals` gives it at each scrape."""
        self._registry.register(_AtScrape(partial(_usage, totals)))


class _AtScrape(Collector):
    def __init__(self, compute: Callable[[], Iterable[Metric]]) -> None:
        self._compute = compute

    def collect(self) -> Iterable[Metric]:
        return self._compute()


def _usage(usages: Usages) -> list[Metric]:
    accelerators = _counter(
        "accelerator_seconds", "Accelerator time held; a share counts as its part.", "state"
    )
    accelerators_saved = _counter("accelerator_saved_seconds", "Accelerator time saved against staying on.")
    replicas = _counter("replica_seconds", "Time of replicas with a node, also on CPUs.", "state")
    replicas_saved = _counter("replica_saved_seconds", "Replica time saved against staying on.")
    waited = _counter("accelerator_wait_seconds", "Time waited for accelerators.")
    holding = _gauge("accelerators", "Accelerators held now; a share counts as its part.", "state")
    for service, totals, rates in usages():
        holding.add_metric([*service, "starting"], rates.starting)
        holding.add_metric([*service, "awake"], rates.idle)
        holding.add_metric([*service, "standby"], rates.standby)
        for held, saved, seconds in (
            (accelerators, accelerators_saved, totals.accelerator_seconds),
            (replicas, replicas_saved, totals.replica_seconds),
        ):
            # Whole seconds, so that rounding in the ledger does not show as a fall.
            for state in STATES:
                held.add_metric([*service, state], int(getattr(seconds, state)))
            saved.add_metric(service, int(seconds.saved))
        waited.add_metric(service, int(totals.wait_seconds))
    return [accelerators, accelerators_saved, replicas, replicas_saved, waited, holding]


def _paused(scaled_objects: Cache) -> list[Metric]:
    text = "1 for each service whose ScaledObject is paused: KEDA listens to none of them."
    paused = _gauge("autoscaling_paused", text)
    for obj in scaled_objects:
        if paused_by(obj) and names.LABEL_LLMSERVICE in labels_of(obj):
            paused.add_metric([key_of(obj).namespace, labels_of(obj)[names.LABEL_LLMSERVICE]], 1)
    return [paused]


def _of_services(services: Cache) -> list[Metric]:
    phases = GaugeMetricFamily(
        "noctaya_operator_services", "LLMServices by phase; empty before the first pass.", labels=["phase"]
    )
    done = _gauge("prewarm_bytes_done", "Bytes downloaded.")
    total = _gauge("prewarm_bytes_total", "Bytes of the model.")
    waiting = _gauge(
        "waiting_for_accelerators", "1 for each service that waits for accelerators that others have."
    )
    text = "1 for the state of the last update of each service whose policy is Rollback or Verify."
    updates = _gauge("update_state", text, "state", "reason")
    counts = dict.fromkeys([*map(str, Phase), ""], 0)
    for service in services:
        key = key_of(service)
        status = mapping(service.get("status"))
        phase = str(status.get("phase") or "")
        counts[phase] = counts.get(phase, 0) + 1
        if mapping(status.get("turn")).get("state") == TurnState.WAITING:
            waiting.add_metric(key, 1)
        update = status.get("update")
        if isinstance(update, Mapping):
            updates.add_metric([*key, str(update.get("state")), str(update.get("reason") or "")], 1)
        prewarm = mapping(status.get("prewarm"))
        for family, field in ((done, "bytesDone"), (total, "bytesTotal")):
            if isinstance(prewarm.get(field), int):
                family.add_metric(key, prewarm[field])
    for phase, count in counts.items():
        phases.add_metric([phase], count)
    return [phases, done, total, waiting, updates]


def _gauge(name: str, text: str, *labels: str) -> GaugeMetricFamily:
    return GaugeMetricFamily(f"noctaya_operator_{name}", text, labels=[*_SERVICE, *labels])


def _counter(name: str, text: str, *labels: str) -> CounterMetricFamily:
    return CounterMetricFamily(f"noctaya_operator_{name}", text, labels=[*_SERVICE, *labels])
