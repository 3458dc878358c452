"""The metrics by key name, and those of key files."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from noctaya_api._shared.usage.gateway_usage import NO_KEY, OTHER_KEYS
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.metrics_core import Metric

from noctaya_gateway.keys.limits import NAMED
from noctaya_gateway.keys.usage import Tally
from noctaya_gateway.services.service import Service

Values = tuple[str, ...]


def token_families(services: Mapping[Values, Service], labels: Values, prefix: str) -> Iterator[Metric]:
    """Reported and estimated tokens, and the answers that needed an estimate."""
    tokens = CounterMetricFamily(
        prefix + "tokens",
        "Tokens that the engine reported, by the name of the request's key; input includes cached ones.",
        labels=(*labels, "key", "direction"),
    )
    estimated = CounterMetricFamily(
        prefix + "estimated_tokens",
        "An estimate of the tokens that the engine did not report, by the name of the request's key.",
        labels=(*labels, "key", "direction"),
    )
    missing = CounterMetricFamily(
        prefix + "answers_without_usage",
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


def key_families(services: Mapping[Values, Service], labels: Values, prefix: str) -> Iterator[Metric]:
    """Requests by key name, and the state of the key files."""
    requests = CounterMetricFamily(
        prefix + "key_requests",
        "Requests by the name of their key and what the key's limits said.",
        labels=(*labels, "key", "result"),
    )
    flying = GaugeMetricFamily(
        prefix + "key_in_flight", "Requests under way by the name of their key.", labels=(*labels, "key")
    )
    malformed = GaugeMetricFamily(
        prefix + "key_file_malformed",
        "1 while a line of the key file is invalid; the other lines apply.",
        labels=labels,
    )
    unavailable = GaugeMetricFamily(
        prefix + "key_file_unavailable",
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
