"""The metrics of services with standby; each family is absent until it has a sample."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import accumulate

from noctaya_api._shared.standby.messages import SupervisorState
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric

from noctaya_gateway.services.counts import SWAP_BUCKETS
from noctaya_gateway.services.service import Service


def standby_families(
    services: Mapping[tuple[str, ...], Service], labels: tuple[str, ...], prefix: str
) -> Iterator[Metric]:
    """The families, with the services by their values for `labels`, and `prefix` before each name."""
    states = GaugeMetricFamily(
        prefix + "standby_state", "1 for the state of the replica's supervisor.", labels=(*labels, "state")
    )
    memory = GaugeMetricFamily(
        prefix + "standby_device_memory_bytes",
        "Memory in use on the whole device, as the supervisor read it last.",
        labels=(*labels, "device"),
    )
    failures = CounterMetricFamily(
        prefix + "standby_failures",
        "Failed wakes and sleeps of the replica's supervisor.",
        labels=(*labels, "kind"),
    )
    phases = HistogramMetricFamily(
        prefix + "swap_phase_seconds", "Seconds in each phase of a swap.", labels=(*labels, "phase")
    )
    bounds = (*map(str, SWAP_BUCKETS), "+Inf")
    for values, service in services.items():
        for phase, counts in service.counts.swap_phases.items():
            buckets = list(zip(bounds, accumulate(counts), strict=True))
            phases.add_metric((*values, phase), buckets, sum_value=service.counts.swap_sums[phase])
        if service.standby is None or (reply := service.standby.reply) is None:
            continue
        for state in SupervisorState:
            states.add_metric((*values, state.value), state is reply.state)
        failures.add_metric((*values, "wake"), reply.failed_wakes)
        failures.add_metric((*values, "sleep"), reply.failed_sleeps)
        if reply.device_memory_bytes is not None:
            memory.add_metric((*values, reply.device), reply.device_memory_bytes)
    yield from (states, memory, failures, phases)
