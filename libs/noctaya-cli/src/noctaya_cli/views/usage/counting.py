"""The usage report, from LLMServices and the pages of their gateways. Pure.

A page counts only for the services that its gateway may serve, whatever it names.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import reduce
from operator import add
from typing import Final, NamedTuple

from noctaya_api.messages.gateway_usage import (
    GatewayUsage,
    ServiceUsage,
)
from noctaya_api.v1alpha1.llmservice_usage import UsageStatus
from noctaya_service.usage.ledger import STATES, totals

from noctaya_cli.text.words import listed
from noctaya_cli.views.demand import MAX_COUNT
from noctaya_cli.views.objects import Object, field, key_of
from noctaya_cli.views.usage.report import (
    NO_ENGINE,
    FallbackRow,
    Hours,
    KeyRow,
    ServiceRow,
    Span,
    Timeline,
    Traffic,
    UsageReport,
    time_text,
)

NAMES_SHOWN: Final = 3
REMOVED: Final = "(removed)"
"""Stands for removed keys without a name, where their numbers differ among gateway replicas."""
_NUMBERED: Final = re.compile(r"key-[0-9]+")

Key = tuple[str, str]
"""Namespace and name of a service."""


@dataclass(frozen=True, kw_only=True)
class Reading:
    """The answer of one gateway replica."""

    services: Sequence[Key]
    """Those that it serves."""
    shared: bool
    """Whether its page tells services apart."""
    page: GatewayUsage | None
    """None if it could not be read."""


def report_of(
    objects: Sequence[Object], readings: Iterable[Reading], *, now: datetime, notes: Sequence[str] = ()
) -> UsageReport:
    """The report on the LLMServices `objects`. `notes` say why readings are missing."""
    ledgers = {key_of(each): _ledger(each, now) for each in objects}
    totals_by_service = defaultdict[Key, list[Traffic]](list)
    by_key = defaultdict[Key, defaultdict[str, list[Traffic]]](lambda: defaultdict(list))
    by_variant = defaultdict[Key, defaultdict[str, list[Traffic]]](lambda: defaultdict(list))
    unread: set[Key] = set()
    entries: list[tuple[Key, ServiceUsage]] = []
    readings = list(readings)
    for reading in readings:
        if reading.page is None:
            unread.update(reading.services)
        else:
            entries += entries_of(reading, reading.page)
    renumbered = _ambiguous_namespaces(entries)
    for service, entry in entries:
        period = Traffic(since=entry.since, all_since=entry.since)
        totals_by_service[service].append(period)
        for name, usage in entry.keys.items():
            shown = _shown_name(entry, name, renumber=service[0] in renumbered)
            by_key[service][shown].append(replace(period, counts=usage))
        for name, usage in (entry.variants or {}).items():
            by_variant[service][name].append(replace(period, counts=usage))
    if renumbered:
        notes = (*notes, "keys without name= are numbered as in their file now; logs may have older numbers")
    rows = []
    for service, ledger in sorted(ledgers.items()):
        traffic, keys_of_service, variants = None, {}, {}
        if periods := totals_by_service.get(service):
            # A key that one replica never saw was still counted there, so all share the service's period.
            nothing = replace(reduce(add, periods), partial=service in unread)
            keys_of_service = {name: sum(each, nothing) for name, each in sorted(by_key[service].items())}
            variants = {name: sum(each, nothing) for name, each in sorted(by_variant[service].items())}
            traffic = sum(keys_of_service.values(), nothing)
        hours = None if ledger is None else ledger.hours
        rows.append(
            ServiceRow(
                namespace=service[0],
                name=service[1],
                hours=hours,
                traffic=traffic,
                keys=keys_of_service,
                variants=variants,
            )
        )
    return UsageReport(
        now=now,
        services=tuple(rows),
        keys=key_rows(rows),
        accelerators=_timelines(filter(None, ledgers.values())),
        notes=(*notes, *gaps(rows)),
        fallbacks=_fallback_rows(readings),
    )


def _fallback_rows(readings: Iterable[Reading]) -> tuple[FallbackRow, ...]:
    """Sum what the services have answered as fallbacks, and what fallbacks have answered for them."""
    parts = defaultdict[tuple[str, str, str, str], list[tuple[int, int, int]]](list)
    for reading in readings:
        served = set(reading.services)
        for entry in reading.page.services if reading.page else ():
            for each in entry.fallback_for or ():
                if {(entry.namespace, entry.name), (entry.namespace, each.model)} & served:
                    counts = (each.requests, each.input_tokens, each.output_tokens)
                    parts[entry.namespace, each.model, entry.name, each.reason].append(counts)
    return tuple(
        FallbackRow._make(("", *key, *map(sum, zip(*parts[key], strict=True)))) for key in sorted(parts)
    )


def some_of(names: Sequence[str]) -> str:
    """The first few names, and the number of the others."""
    return listed(names, most=NAMES_SHOWN)


def entries_of(reading: Reading, page: GatewayUsage) -> Iterator[tuple[Key, ServiceUsage]]:
    """Each service of a gateway, with its counters."""
    by_key = {(each.namespace, each.name): each for each in page.services}
    for service in reading.services:
        entry = by_key.get(service) if reading.shared else next(iter(page.services), None)
        yield service, entry or ServiceUsage(namespace=service[0], name=service[1], since=page.started)


def _ambiguous_namespaces(entries: Iterable[tuple[Key, ServiceUsage]]) -> set[str]:
    """Namespaces in which gateways have one `key-N` for two keys, or two for one key, as after one of them
    has started with a changed key file."""
    meanings = defaultdict[Key, set[str]](set)
    numbers = defaultdict[Key, set[str]](set)
    for (namespace, _), entry in entries:
        for name in filter(_NUMBERED.fullmatch, entry.keys):
            current = (entry.renamed or {}).get(name, name)
            meanings[namespace, name].add(current)
            if _NUMBERED.fullmatch(current):
                numbers[namespace, current].add(name)
    return {namespace for (namespace, _), found in (*meanings.items(), *numbers.items()) if len(found) > 1}


def _shown_name(entry: ServiceUsage, name: str, *, renumber: bool) -> str:
    """The row of a key: the `name=` that it has got since, or with `renumber` its present number."""
    current = (entry.renamed or {}).get(name)
    if current is None:
        return name
    if renumber:
        return current or REMOVED
    return current if current and not _NUMBERED.fullmatch(current) else name


class _Ledger(NamedTuple):
    hours: Hours
    spans: Sequence[tuple[tuple[str, str], Span]]
    """Each with its node and device."""


def _ledger(service: Object, now: datetime) -> _Ledger | None:
    """From `status.usage`; None if that is absent or can't be counted with."""
    if field(service, "spec", "remote"):
        nothing = UsageStatus(since=time_text(now), as_of=time_text(now))
        return _Ledger(replace(_hours(nothing, now), unit=NO_ENGINE), ())
    try:
        usage = service["status"]["usage"]
        history = usage.get("history") or ()
        # The totals need only the open spans, and models of all would take a second for 1,000 services.
        open_spans = [span for span in history if not span.get("until")]
        hours = _hours(UsageStatus.model_validate({**usage, "history": open_spans}), now)
        key = key_of(service)
        spans = [
            ((str(span.get("node") or ""), str(span.get("device") or "")), _span(key, span))
            for span in history
        ]
    except (KeyError, TypeError, AttributeError, ValueError, OverflowError):
        return None
    amounts = (hours.held, hours.saved, *(span.accelerators for _, span in spans))
    return _Ledger(hours, spans) if all(0 <= amount <= MAX_COUNT for amount in amounts) else None


def _span(service: Key, span: Object) -> Span:
    return Span(
        namespace=service[0],
        service=service[1],
        state=span["state"].lower(),
        start=datetime.fromisoformat(span["from"]).astimezone(UTC),
        end=datetime.fromisoformat(span["until"]).astimezone(UTC) if span.get("until") else None,
        accelerators=float(span.get("accelerators") or 0),
    )


def _hours(status: UsageStatus, now: datetime) -> Hours:
    counted = totals(status, now)
    amounts = (*vars(counted.accelerator_seconds).values(), *vars(status.accelerators).values())
    seconds = counted.accelerator_seconds if any(amounts) else counted.replica_seconds
    return Hours(
        since=counted.since.astimezone(UTC),
        unit="accelerator" if any(amounts) else "replica",
        by_state={state: getattr(seconds, state) / 3600 for state in STATES},
        saved=seconds.saved / 3600,
        starts=counted.starts,
        wakes=counted.wakes,
        accelerator_waits=counted.waits,
        accelerator_wait_seconds=counted.wait_seconds,
    )


def key_rows(rows: Iterable[ServiceRow]) -> tuple[KeyRow, ...]:
    """Keys belong to a namespace. Their sums lack whatever its unread services have counted."""
    used = defaultdict[Key, dict[str, Traffic]](dict)
    incomplete = set()
    for row in rows:
        if row.traffic is None or row.traffic.partial:
            incomplete.add(row.namespace)
        for name, traffic in row.keys.items():
            used[row.namespace, name][row.name] = traffic
    return tuple(
        KeyRow(
            namespace=namespace,
            name=name,
            services=tuple(services),
            traffic=replace(reduce(add, services.values()), partial=namespace in incomplete),
        )
        for (namespace, name), services in sorted(used.items())
    )


def _timelines(ledgers: Iterable[_Ledger]) -> tuple[Timeline, ...]:
    places = defaultdict[tuple[str, str], list[Span]](list)
    for ledger in ledgers:
        for place, span in ledger.spans:
            places[place].append(span)
    return tuple(
        Timeline(node=node, device=device, spans=tuple(sorted(spans, key=lambda span: span.start)))
        for (node, device), spans in sorted(places.items())
    )


def gaps(rows: Sequence[ServiceRow]) -> Iterator[str]:
    """Notes about the hours and tokens that the rows lack."""
    if unknown := [row.name for row in rows if row.hours is None]:
        yield (
            f"the hours of {some_of(unknown)} are unknown: there is no valid status.usage, "
            "as with an operator or a run of an older release"
        )
    lacking = [(row.name, row.traffic.counts.answers_without_usage) for row in rows if row.traffic]
    if count := sum(without for _, without in lacking):
        answers = "1 answer" if count == 1 else f"{count} answers"
        where = some_of([name for name, without in lacking if without])
        yield f"{answers} of {where} came without usage, so tokens are missing from the sums"
