"""What Prometheus reads of a gateway; the README of this service documents every name.

Nothing is kept here: figures are read from their owners when `/metrics` is asked for. Families with a label
of their own are absent until they have a first sample; that is contract. A gateway with a table of services
puts the labels `namespace` and `service` on what belongs to one. Each bucket of the wait's histogram has the
last request that fell into it as its exemplar, for readers that ask for OpenMetrics.

The page of a thousand services takes a while, so it is made in small parts, between which requests go on. Of
a service to which nothing has happened yet it has the demand alone.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, chain
from typing import Any, Final

from noctaya_api.messages.gateway_usage import NO_KEY, OTHER_KEYS
from noctaya_api.messages.standby import SupervisorState
from noctaya_service.process.metrics import render
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, HistogramMetricFamily
from prometheus_client.metrics_core import Metric
from prometheus_client.samples import Exemplar

from noctaya_gateway.keys.limits import NAMED
from noctaya_gateway.keys.usage import Tally
from noctaya_gateway.reports.status import fallback_usage
from noctaya_gateway.reports.time_slice import TimeSlice
from noctaya_gateway.services.counts import SWAP_BUCKETS, WAIT_BUCKETS, Counts
from noctaya_gateway.services.service import Service

PREFIX = "noctaya_gateway_"
SERVICE_LABELS = ("namespace", "service")

Values = tuple[str, ...]

PART: Final = 20
"""Services of which one family is written at a time."""
_HEADED: Final = PREFIX + "last_activation_timestamp_seconds"
"""The family whose head is there before its first sample."""
_HEAD: Final = re.compile(rb"(?:#.*\n)*")

GAUGES: tuple[tuple[str, str, Callable[[Service], float]], ...] = (
    ("pending", "Admitted requests, held or in flight.", lambda service: service.demand.pending),
    ("demand", "Effective demand, what KEDA sees.", lambda service: service.demand.effective),
    ("held", "Requests waiting for a start.", lambda service: service.held),
    ("running", "Requests that take room at a replica.", lambda service: service.room.running),
    ("waiting", "Requests waiting for room at a ready replica.", lambda service: service.waiting),
    (
        "undelivered_demand_seconds",
        "Seconds there has been demand that the scaler was not told of; 0 when delivered.",
        lambda service: service.delivery.undelivered_seconds,
    ),
)
LABELLED_GAUGES: tuple[tuple[str, str, str, Callable[[Service], Mapping[str, float]]], ...] = (
    (
        "backends",
        "Backend addresses by state; the Service's own only while it stands in for all of them.",
        "state",
        lambda service: {
            "ready": len(service.balancer.ready_addresses),
            "unready": service.balancer.unready,
        },
    ),
    (
        "last_activation_timestamp_seconds",
        "Unix time of the moments of the current or last activation.",
        "moment",
        lambda service: service.timeline.moments(),
    ),
)
COUNTERS: tuple[tuple[str, str, Callable[[Service], float]], ...] = (
    ("activation_events", "Times effective demand rose from 0.", lambda service: service.demand.activations),
    (
        "replays",
        "Requests sent once more because the connection had ended before they reached the backend.",
        lambda service: service.counts.replays,
    ),
)
LABELLED_COUNTERS: tuple[tuple[str, str, str, Callable[[Counts], Mapping[Any, int]]], ...] = (
    ("requests", "Responses by HTTP status.", "code", lambda counts: counts.responses),
    ("rejections", "Requests refused by the gateway.", "reason", lambda counts: counts.rejections),
    (
        "demand_reports",
        "Demand reports sent to the aggregate scaler.",
        "result",
        lambda counts: counts.reports,
    ),
    ("upstream_errors", "Requests the backend failed.", "kind", lambda counts: counts.upstream_errors),
    (
        "client_disconnects",
        "Clients that left before their response ended.",
        "phase",
        lambda counts: counts.disconnects,
    ),
    (
        "control_reconnects",
        "Control connections given up after an error.",
        "kind",
        lambda counts: counts.reconnects,
    ),
    ("activations", "Activations by outcome.", "result", lambda counts: counts.activations),
    (
        "swaps",
        "Activations of a service with standby that got the device.",
        "kind",
        lambda counts: counts.swaps,
    ),
)


class GatewayMetrics:
    """The families of this moment: a collector of prometheus_client.

    Args:
        services: those that are there now.
        labelled: whether there may be several, which labels tell apart.
        unrouted: counts of the requests that named none of several; their labels are empty.
        alone: whether one service gets every request now, so that it needs no labels.
    """

    def __init__(
        self,
        services: Callable[[], Iterable[Service]],
        *,
        labelled: bool = False,
        unrouted: Counts | None = None,
        alone: Callable[[], bool] = lambda: False,
    ) -> None:
        self._unrouted: dict[Values, Counts] = (
            {("", ""): unrouted} if labelled and unrouted is not None else {}
        )
        self._services = services
        self._several = labelled
        self._alone = alone
        self._process: list[Callable[[], Iterable[Metric]]] = []

    @property
    def _labelled(self) -> bool:
        return self._several and not self._alone()

    def gauge(self, name: str, documentation: str, read: Callable[[], float]) -> None:
        """Export `read()`, which belongs to the process, as the gauge `noctaya_gateway_<name>`."""
        self.families(lambda: (GaugeMetricFamily(PREFIX + name, documentation, value=read()),))

    def counter(self, name: str, documentation: str, read: Callable[[], float]) -> None:
        """Export a value that never falls as the counter `noctaya_gateway_<name>_total`."""
        self.families(lambda: (CounterMetricFamily(PREFIX + name, documentation, value=read()),))

    def families(self, collect: Callable[[], Iterable[Metric]]) -> None:
        """Export the families that `collect()` makes, names and all."""
        self._process.append(collect)

    async def page(self, accept: str | None) -> tuple[bytes, str]:
        """Body and content type of the answer to a reader with this `Accept` header."""
        if not self._labelled:
            return render(self, accept)
        time_slice = TimeSlice()
        end, content_type = render(_Families(()), accept)
        lines, name = [], ""
        services = list(self._by_labels().items())
        parts = [dict(services[first : first + PART]) for first in range(0, len(services) or 1, PART)]
        for family in chain(_in_parts(parts, self._unrouted), self._of_process()):
            if family.samples:
                text = render(_Families((family,)), accept)[0].removesuffix(end)
                lines.append(_HEAD.sub(b"", text, count=1) if family.name == name else text)
                name = family.name
            await time_slice.pause()
        return b"".join((*lines, end)), content_type

    def collect(self) -> Iterator[Metric]:
        """Every family."""
        labels = SERVICE_LABELS if self._labelled else ()
        for family in service_families(self._by_labels(), labels, self._unrouted if labels else {}):
            if family.samples or family.name == _HEADED:
                yield family
        yield from self._of_process()

    def _by_labels(self) -> dict[Values, Service]:
        return {
            (service.namespace, service.name) if self._labelled else (): service
            for service in self._services()
        }

    def _of_process(self) -> Iterator[Metric]:
        return chain.from_iterable(collect() for collect in self._process)


class _Families(tuple[Metric, ...]):
    """Some families as a collector."""

    __slots__ = ()

    def collect(self) -> Iterable[Metric]:
        """All of them."""
        return self


def _in_parts(
    parts: Sequence[Mapping[Values, Service]], unrouted: Mapping[Values, Counts]
) -> Iterator[Metric]:
    """The families of each part of the services; those with one name follow each other."""
    readers = [service_families(part, SERVICE_LABELS, unrouted if part is parts[0] else {}) for part in parts]
    while readers:
        for reader in readers:
            family = next(reader, None)
            if family is None:
                return
            yield family


def service_families(
    services: Mapping[Values, Service], labels: Values, unrouted: Mapping[Values, Counts]
) -> Iterator[Metric]:
    """What there is to say about services, by the values that they have for `labels`; always as many
    families, some perhaps without a sample."""
    everyone = services
    if labels:
        services = {values: service for values, service in everyone.items() if not _is_new(service)}
    for name, documentation, read in GAUGES:
        gauge = GaugeMetricFamily(PREFIX + name, documentation, labels=labels)
        for values, service in (everyone if name == "demand" else services).items():
            gauge.add_metric(values, read(service))
        yield gauge
    for name, documentation, label, read_all in LABELLED_GAUGES:
        gauge = GaugeMetricFamily(PREFIX + name, documentation, labels=(*labels, label))
        for values, service in services.items():
            for value, number in read_all(service).items():
                gauge.add_metric((*values, value), number)
        yield gauge
    for name, documentation, read in COUNTERS:
        counter = CounterMetricFamily(PREFIX + name, documentation, labels=labels)
        for values, service in services.items():
            counter.add_metric(values, read(service))
        yield counter
    counts = {values: service.counts for values, service in services.items()}
    yield from _labelled_counters({**counts, **unrouted}, labels)
    yield from _key_families(services, labels)
    yield from _token_families(services, labels)
    yield _waits(services, labels)
    yield from _room_families(services, labels)
    yield from _standby_families(services, labels)
    yield from _fallback_families(everyone, labels)


def _is_new(service: Service) -> bool:
    """Whether nothing has happened to a service yet."""
    used = service.demand.pending or service.demand.activations or service.counts.anything
    bad_keys = service.auth.look() or service.auth.malformed
    return not (used or service.balancer.ready or service.balancer.unready or bad_keys)


def _labelled_counters(counts: Mapping[Values, Counts], labels: Values) -> Iterator[Metric]:
    for name, documentation, label, read in LABELLED_COUNTERS:
        family = CounterMetricFamily(PREFIX + name, documentation, labels=(*labels, label))
        for values, counted in counts.items():
            for value, count in read(counted).items():
                family.add_metric((*values, str(value)), count)
        yield family


def _waits(services: Mapping[Values, Service], labels: Values) -> Metric:
    family = HistogramMetricFamily(
        PREFIX + "activation_wait_seconds",
        "Seconds a held request waited until it was released to a ready backend.",
        labels=labels,
    )
    bounds = (*map(str, WAIT_BUCKETS), "+Inf")
    for values, service in services.items():
        counts, total = service.counts, 0
        buckets: list[tuple[str, float] | tuple[str, float, Exemplar]] = []
        for bound, count, example in zip(bounds, counts.waits, counts.examples, strict=True):
            total += count
            buckets.append((bound, total) if example is None else (bound, total, Exemplar(*example)))
        family.add_metric(values, buckets, sum_value=counts.wait_sum)
    return family


def _room_families(services: Mapping[Values, Service], labels: Values) -> Iterator[Metric]:
    """Make the families about room, of the services that have a limit or have had a wait for room."""
    room = GaugeMetricFamily(
        PREFIX + "room", "Requests that the ready replicas take at once, from all gateways.", labels=labels
    )
    load = GaugeMetricFamily(
        PREFIX + "load", "Replicas that this gateway's requests would fill.", labels=labels
    )
    waits = HistogramMetricFamily(
        PREFIX + "line_wait_seconds", "Seconds a request waited for room at a ready replica.", labels=labels
    )
    bounds = (*map(str, WAIT_BUCKETS), "+Inf")
    for values, service in services.items():
        counts, total = service.counts, service.room.total
        if total is not None:
            room.add_metric(values, total)
            load.add_metric(values, service.demand.replicas_filled)
        if total is not None or any(counts.line_waits):
            buckets = list(zip(bounds, accumulate(counts.line_waits), strict=True))
            waits.add_metric(values, buckets, sum_value=counts.line_wait_sum)
    yield from (room, load, waits)


def _token_families(services: Mapping[Values, Service], labels: Values) -> Iterator[Metric]:
    """Reported and estimated tokens, and the answers that needed an estimate."""
    tokens = CounterMetricFamily(
        PREFIX + "tokens",
        "Tokens that the engine reported, by the name of the request's key; input includes cached ones.",
        labels=(*labels, "key", "direction"),
    )
    estimated = CounterMetricFamily(
        PREFIX + "estimated_tokens",
        "An estimate of the tokens that the engine did not report, by the name of the request's key.",
        labels=(*labels, "key", "direction"),
    )
    missing = CounterMetricFamily(
        PREFIX + "answers_without_usage",
        "Successful or abandoned answers whose tokens the engine did not report, or only in part.",
        labels=(*labels, "key"),
    )
    for values, service in services.items():
        for key, tallies in _by_label(service).items():
            tokens.add_metric((*values, key, "input"), sum(tally.input for tally in tallies))
            tokens.add_metric((*values, key, "output"), sum(tally.output for tally in tallies))
            estimated.add_metric((*values, key, "input"), sum(tally.estimated_input for tally in tallies))
            estimated.add_metric((*values, key, "output"), sum(tally.estimated_output for tally in tallies))
            missing.add_metric((*values, key), sum(tally.without_usage for tally in tallies))
    yield from (tokens, estimated, missing)


def _by_label(service: Service) -> dict[str, list[Tally]]:
    """A service's tallies by the value of `key`. Each is there from its first request's arrival on, because
    `rate()` can't see the first value of a series."""
    tallies, found = service.limits.tallies(), {}
    if tallies.pop(NO_KEY, None) or (service.admission.pending and not service.auth.enabled):
        found[NO_KEY] = [service.limits.keyless]
    for number, (name, tally) in enumerate(tallies.items()):
        found.setdefault(name if number < NAMED else OTHER_KEYS, []).append(tally)
    return found


def _key_families(services: Mapping[Values, Service], labels: Values) -> Iterator[Metric]:
    """Requests by key name, and the state of the key files."""
    requests = CounterMetricFamily(
        PREFIX + "key_requests",
        "Requests by the name of their key and what the key's limits said.",
        labels=(*labels, "key", "result"),
    )
    flying = GaugeMetricFamily(
        PREFIX + "key_in_flight", "Requests under way by the name of their key.", labels=(*labels, "key")
    )
    malformed = GaugeMetricFamily(
        PREFIX + "key_file_malformed",
        "1 while a line of the key file is invalid; the other lines apply.",
        labels=labels,
    )
    unavailable = GaugeMetricFamily(
        PREFIX + "key_file_unavailable",
        "1 while all requests are refused because a key file can't be read.",
        labels=labels,
    )
    for values, service in services.items():
        if service.auth.enabled:
            malformed.add_metric(values, service.auth.malformed)
        if service.auth.enabled or service.auth.engine is not None:
            unavailable.add_metric(values, bool(service.auth.look()))
        for key, (results, in_flight) in service.limits.usage().items():
            for result, count in results.items():
                requests.add_metric((*values, key, result), count)
            flying.add_metric((*values, key), in_flight)
    yield from (requests, flying, malformed, unavailable)


def _fallback_families(services: Mapping[Values, Service], labels: Values) -> Iterator[Metric]:
    """Make the families about fallbacks, whose `labels` name the service that was asked for."""
    requests = CounterMetricFamily(
        PREFIX + "fallback_requests",
        "Requests that a fallback answered in place of the service.",
        labels=(*labels, "fallback", "reason"),
    )
    tokens = CounterMetricFamily(
        PREFIX + "fallback_tokens",
        "Reported and estimated tokens of the requests that a fallback answered.",
        labels=(*labels, "fallback", "reason", "direction"),
    )
    failures = CounterMetricFamily(
        PREFIX + "fallback_failures",
        "Requests that the fallback did not take or answer, and that went back to the service.",
        labels=(*labels, "fallback"),
    )
    missing = GaugeMetricFamily(
        PREFIX + "fallback_missing",
        "1 while the gateway does not have the service's fallback.",
        labels=labels,
    )
    for values, service in services.items():
        for usage in fallback_usage(service):
            marks = (*((service.namespace, usage.model) if labels else ()), service.name, usage.reason)
            requests.add_metric(marks, usage.requests)
            tokens.add_metric((*marks, "input"), usage.input_tokens)
            tokens.add_metric((*marks, "output"), usage.output_tokens)
        if (fallback := service.fallback) is not None:
            missing.add_metric(values, fallback.target is None)
            for name, count in {fallback.name: 0, **fallback.failures}.items():
                failures.add_metric((*values, name), count)
    yield from (requests, tokens, failures, missing)


def _standby_families(services: Mapping[Values, Service], labels: Values) -> Iterator[Metric]:
    """The families of services with standby."""
    states = GaugeMetricFamily(
        PREFIX + "standby_state", "1 for the state of the replica's supervisor.", labels=(*labels, "state")
    )
    memory = GaugeMetricFamily(
        PREFIX + "standby_device_memory_bytes",
        "Memory in use on the whole device, as the supervisor read it last.",
        labels=(*labels, "device"),
    )
    failures = CounterMetricFamily(
        PREFIX + "standby_failures",
        "Failed wakes and sleeps of the replica's supervisor.",
        labels=(*labels, "kind"),
    )
    phases = HistogramMetricFamily(
        PREFIX + "swap_phase_seconds", "Seconds in each phase of a swap.", labels=(*labels, "phase")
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
