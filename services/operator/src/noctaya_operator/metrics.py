"""Metrics of the operator's own work, beside those of the controller runtime."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial

from noctaya_api import names
from noctaya_api.conditions import Phase
from noctaya_api.v1alpha1.llmservice_status import TurnState
from noctaya_api.v1alpha1.llmservice_usage import UsageAmounts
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
        for family in (self.activation, self.activations, self.wake, self.wakes, self.turns):
            family.remove_by_labels(dict(zip(_SERVICE, (service.namespace, service.name), strict=True)))

    def watch_tasks(self, supervisor: Supervisor) -> None:
        """Count the background tasks that failed and started again."""
        self._registry.register(_Tasks(supervisor))

    def watch_scaled_objects(self, scaled_objects: Cache) -> None:
        """Show which services are paused, so that nobody is alarmed when KEDA does not listen to them."""
        self._registry.register(_Paused(scaled_objects))

    def watch_services(self, services: Cache) -> None:
        """Show services by phase, and the progress of downloads, from what is cached at each scrape."""
        self._registry.register(_Services(services))

    def watch_usage(self, totals: Usages) -> None:
        """Show the time that services have held, saved and waited, as `totals` gives it at each scrape."""
        self._registry.register(_Usage(totals))


class _Usage(Collector):
    def __init__(self, totals: Usages) -> None:
        self._totals = totals

    def describe(self) -> Iterable[Metric]:
        return [*self._families(), self._held()]

    def collect(self) -> Iterable[Metric]:
        families = accelerators, accelerators_saved, replicas, replicas_saved, waited = self._families()
        holding = self._held()
        for service, totals, rates in self._totals():
            labels = [service.namespace, service.name]
            for state, amount in (
                ("starting", rates.starting),
                ("awake", rates.idle),
                ("standby", rates.standby),
            ):
                holding.add_metric([*labels, state], amount)
            for held, saved, seconds in (
                (accelerators, accelerators_saved, totals.accelerator_seconds),
                (replicas, replicas_saved, totals.replica_seconds),
            ):
                # Whole seconds, so that rounding in the ledger does not show as a fall.
                for state in STATES:
                    held.add_metric([*labels, state], int(getattr(seconds, state)))
                saved.add_metric(labels, int(seconds.saved))
            waited.add_metric(labels, int(totals.wait_seconds))
        return [*families, holding]

    def _held(self) -> GaugeMetricFamily:
        text = "Accelerators held now; a share counts as its part."
        return GaugeMetricFamily("noctaya_operator_accelerators", text, labels=[*_SERVICE, "state"])

    def _families(self) -> list[CounterMetricFamily]:
        by_state = (*_SERVICE, "state")
        return [
            CounterMetricFamily(f"noctaya_operator_{name}", text, labels=labels)
            for name, text, labels in (
                ("accelerator_seconds", "Accelerator time held; a share counts as its part.", by_state),
                ("accelerator_saved_seconds", "Accelerator time saved against staying on.", _SERVICE),
                ("replica_seconds", "Time of replicas with a node, also on CPUs.", by_state),
                ("replica_saved_seconds", "Replica time saved against staying on.", _SERVICE),
                ("accelerator_wait_seconds", "Time waited for accelerators.", _SERVICE),
            )
        ]


class _Tasks(Collector):
    def __init__(self, supervisor: Supervisor) -> None:
        self._supervisor = supervisor

    def describe(self) -> Iterable[Metric]:
        return []

    def collect(self) -> Iterable[Metric]:
        return self._supervisor.collect("noctaya_operator_task_failures")


class _Paused(Collector):
    def __init__(self, scaled_objects: Cache) -> None:
        self._scaled_objects = scaled_objects

    def describe(self) -> Iterable[Metric]:
        return [self._family()]

    def collect(self) -> Iterable[Metric]:
        family = self._family()
        for obj in self._scaled_objects:
            if paused_by(obj) and names.LABEL_LLMSERVICE in labels_of(obj):
                family.add_metric([key_of(obj).namespace, labels_of(obj)[names.LABEL_LLMSERVICE]], 1)
        return [family]

    def _family(self) -> GaugeMetricFamily:
        text = "1 for each service whose ScaledObject is paused: KEDA listens to none of them."
        return GaugeMetricFamily("noctaya_operator_autoscaling_paused", text, labels=list(_SERVICE))


class _Services(Collector):
    def __init__(self, services: Cache) -> None:
        self._services = services

    def describe(self) -> Iterable[Metric]:
        return [self._phases(), *self._bytes(), self._waiting(), self._updates()]

    def collect(self) -> Iterable[Metric]:
        phases, done, total = self._phases(), *self._bytes()
        waiting = self._waiting()
        updates = self._updates()
        counts = dict.fromkeys([*map(str, Phase), ""], 0)
        for service in self._services:
            status = service.get("status")
            status = status if isinstance(status, Mapping) else {}
            phase = str(status.get("phase") or "")
            counts[phase] = counts.get(phase, 0) + 1
            labels = [str(service["metadata"].get(name, "")) for name in ("namespace", "name")]
            turn = status.get("turn")
            if isinstance(turn, Mapping) and turn.get("state") == TurnState.WAITING:
                waiting.add_metric(labels, 1)
            update = status.get("update")
            if isinstance(update, Mapping):
                updates.add_metric([*labels, str(update.get("state")), str(update.get("reason") or "")], 1)
            prewarm = status.get("prewarm")
            if isinstance(prewarm, Mapping):
                for family, field in ((done, "bytesDone"), (total, "bytesTotal")):
                    if isinstance(prewarm.get(field), int):
                        family.add_metric(labels, prewarm[field])
        for phase, count in counts.items():
            phases.add_metric([phase], count)
        return [phases, done, total, waiting, updates]

    def _updates(self) -> GaugeMetricFamily:
        text = "1 for the state of the last update of each service whose policy is Rollback or Verify."
        return GaugeMetricFamily("noctaya_operator_update_state", text, labels=[*_SERVICE, "state", "reason"])

    def _waiting(self) -> GaugeMetricFamily:
        text = "1 for each service that waits for accelerators that others have."
        return GaugeMetricFamily("noctaya_operator_waiting_for_accelerators", text, labels=list(_SERVICE))

    def _phases(self) -> GaugeMetricFamily:
        return GaugeMetricFamily(
            "noctaya_operator_services",
            "LLMServices by phase; empty before the first pass.",
            labels=["phase"],
        )

    def _bytes(self) -> tuple[GaugeMetricFamily, GaugeMetricFamily]:
        labels = list(_SERVICE)
        return (
            GaugeMetricFamily("noctaya_operator_prewarm_bytes_done", "Bytes downloaded.", labels=labels),
            GaugeMetricFamily("noctaya_operator_prewarm_bytes_total", "Bytes of the model.", labels=labels),
        )
