"""`noctaya status`: a line for each service, problems first, and the gateways that they share. Pure."""

from __future__ import annotations

import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final

from noctaya_cli.text.status_text import schedule_lines
from noctaya_cli.text.table import draw_table
from noctaya_cli.text.terminal import folded
from noctaya_cli.views.cache_copies import places_of, unfinished_copies
from noctaya_cli.views.gateway_view import GatewayView
from noctaya_cli.views.hint import DEFAULT, Target
from noctaya_cli.views.memory import DeviceMemory, draw_memory, memory_json, service_memory_json
from noctaya_cli.views.next_sleep import next_sleep, sleep_json, sleep_text
from noctaya_cli.views.objects import field
from noctaya_cli.views.problems import ENGINE_FAILED, Problem
from noctaya_cli.views.service_advice import advice_on
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.update import UPDATE
from noctaya_cli.views.variants import (
    draw_failures,
    tally,
)

WIDE: Final = 110
"""Columns from which a run with an address for all models also shows each model's own."""
OPTIONAL: Final = frozenset({"KEPT", "LAST WAKE", "SLEEPS", "FALLBACK", "GATEWAY", "UPDATE", "VARIANTS"})
"""Columns that are left out while they have only dashes."""
SPARE: Final = (
    *("CACHE", "LAST COLD START", "QUEUE", "LAST WAKE", "KEPT", "GATEWAY", "FALLBACK"),
    *("DEMAND", "REQUESTS", "SLEEPS", "REPLICAS", "VARIANTS", "UPDATE", "URL"),
)
"""Columns that a narrow terminal does without, the first one first."""


@dataclass(frozen=True, kw_only=True)
class Fleet:
    """All services of one place."""

    services: tuple[ServiceView, ...]
    remark: str = ""
    """Why numbers are missing, if they are."""
    gateways: tuple[GatewayView, ...] = ()
    """Those that services share."""
    target: Target = DEFAULT
    """Where commands in hints have to lead."""
    address: str = ""
    """The URL of all models of a run on this machine."""
    memory: tuple[DeviceMemory, ...] = ()
    """The devices of a run whose services share them by size."""
    file_problems: tuple[str, ...] = ()
    """A sentence for a refused edit of a run's files, and one for each model that the run left out."""
    empty: str = "No models; `noctaya deploy MODEL` adds one."
    """What stands in place of a table without services."""


def draw_fleet(fleet: Fleet, *, now: datetime, everywhere: bool, width: int | None) -> Iterator[str]:
    """Draw the table of services, what they wait for, and the table of the gateways that they share."""
    if fleet.services:
        yield from _draw_services(fleet, now=now, everywhere=everywhere, width=width)
    yield from _draw_notes(fleet, now=now, everywhere=everywhere, width=width)
    if fleet.services and fleet.gateways:
        yield ""
    if fleet.gateways:
        yield from _draw_gateways(fleet.gateways, everywhere=everywhere, width=width)


def draw_run(fleet: Fleet, *, now: datetime, width: int | None, height: int | None) -> Iterator[str]:
    """Draw the problems of a run's files, its services, and the memory of its devices.

    Where `height` is too small for all lines, the bars and the notes stand above the table, without holders.
    """
    fleet = replace(fleet, services=problems_first(fleet.services))
    head = list(draw_file_problems(fleet, width=width)) or ([] if fleet.services else [fleet.empty])
    table = list(_draw_services(fleet, now=now, everywhere=False, width=width)) if fleet.services else []
    notes = list(_draw_notes(fleet, now=now, everywhere=False, width=width))
    lines = [*head, *table, *notes, *([""] if fleet.memory else []), *draw_memory(fleet.memory, width=width)]
    if height is not None and len(lines) > height and fleet.memory:
        lines = [*head, *draw_memory(fleet.memory, width=width, brief=True), *notes, *table]
    yield from lines


def draw_file_problems(fleet: Fleet, *, width: int | None) -> Iterator[str]:
    """Draw what is wrong with a run's files."""
    for problem in fleet.file_problems:
        for number, line in enumerate(problem.splitlines()):
            yield from folded(line, width=width, first="  " if number else "✖ ", rest="  ")


def _draw_notes(fleet: Fleet, *, now: datetime, everywhere: bool, width: int | None) -> Iterator[str]:
    for service in fleet.services:
        name = f"{service.namespace}/{service.name}" if everywhere else service.name
        notes = service.notes(now) + unfinished_copies(service.stored)
        if service.schedule and fleet.target.local:  # a cluster has too many services for a line each
            notes.insert(0, f"schedule {'; '.join(schedule_lines(service.schedule))}")
        for note in notes:
            yield from folded(f"{name}: {note}", width=width, first="", rest="  ")
        yield from draw_failures(name, service.variants, width=width)


def _draw_services(fleet: Fleet, *, now: datetime, everywhere: bool, width: int | None) -> Iterator[str]:
    """Draw the table, and below it what is wrong in full where the terminal has no room for it in a row."""
    services, local = fleet.services, fleet.target.local
    cells: dict[str, Callable[[ServiceView], object]] = {
        "NAMESPACE": lambda each: each.namespace,
        "NAME": lambda each: each.name,
        "STATE": lambda each: each.state + ("*" if each.stale else ""),
        "REPLICAS": lambda each: "-" if each.remote else f"{each.ready}/{each.maximum}",
        "DEMAND": lambda each: each.numbers.demand if each.numbers else "-",
        "REQUESTS": lambda each: each.numbers.running_cell if each.numbers else "-",
        "QUEUE": lambda each: each.numbers.queued if each.numbers else "-",
        "KEPT": lambda each: each.kept(now),
        "LAST COLD START": lambda each: each.cold_start(now),
        "LAST WAKE": lambda each: each.last_wake(now),
        "SLEEPS": lambda each: sleep_text(next_sleep(each, now), now),
        "FALLBACK": lambda each: each.fallback or "-",
        "GATEWAY": lambda each: each.gateway or "-",
        "UPDATE": lambda each: each.update.word if each.update else "-",
        "VARIANTS": lambda each: tally(each.variants) or "-",
        "CACHE": lambda each: ",".join(places_of(each.stored)) or "-",
        "URL": lambda each: each.url,
    }
    wanted = {
        "NAMESPACE": everywhere,
        "REPLICAS": not local or any(each.maximum > 1 for each in services),
        "DEMAND": not local,
        "REQUESTS": local or any(each.numbers and each.numbers.line.running for each in services),
        "CACHE": len({place for each in services for place in places_of(each.stored)}) > 1,
        "URL": local and (width is None or not fleet.address or width >= WIDE),
    }
    columns = {
        title: [str(cell(each)) for each in services]
        for title, cell in cells.items()
        if wanted.get(title, True)
    }
    problems = [each.problem for each in services]
    table, is_short = _table_with_problems(columns, problems, width=width, spare=SPARE)
    yield from table
    wrong = [(each, each.problem) for each in services if each.problem]
    if wrong and is_short:
        yield ""
    for service, problem in wrong:
        if is_short and problem is not service.failure:
            yield from _draw_problem(service.name, problem, width=width)
        # The engine's own error line is never cut.
        if (failure := service.failure) and (advice := advice_on(failure, service, fleet.target)):
            yield from folded(f"✖ {service.name}: {failure.message}", width=width, first="", rest="  ")
            yield from folded(f"→ {advice.action}", width=width, first="  ", rest="    ")
    if wrong and is_short:
        first = wrong[0][0]
        yield fleet.target.hint(f"→ noctaya explain {first.name} -n {first.namespace}")
    if any(each.stale for each in services):
        yield from folded(
            "* the operator has not applied its latest spec yet", width=width, first="", rest="  "
        )


def _draw_gateways(gateways: Sequence[GatewayView], *, everywhere: bool, width: int | None) -> Iterator[str]:
    columns = {
        **({"NAMESPACE": [each.namespace for each in gateways]} if everywhere else {}),
        "GATEWAY": [each.name for each in gateways],
        "URL": [each.url for each in gateways],
        "SERVICES": [str(each.services) for each in gateways],
        "REPLICAS": [f"{each.ready}/{each.replicas}" for each in gateways],
    }
    problems = [next(iter(each.problems), None) for each in gateways]
    table, is_short = _table_with_problems(columns, problems, width=width, spare=("REPLICAS", "SERVICES"))
    yield from table
    for gateway in gateways if is_short else ():
        for problem in gateway.problems:
            yield from _draw_problem(gateway.name, problem, width=width)


def _table_with_problems(
    columns: Mapping[str, Sequence[str]],
    problems: Sequence[Problem | None],
    *,
    width: int | None,
    spare: Sequence[str],
) -> tuple[list[str], bool]:
    """Draw a table with a last column of problems, and say whether it had room only for their reasons."""
    shown = {title: cells for title, cells in columns.items() if title not in OPTIONAL or {*cells} != {"-"}}
    header = (*shown, "PROBLEM")
    reasons = [each.reason if each else "-" for each in problems]
    whole = [
        each.text if each and each.reason != ENGINE_FAILED else reason
        for each, reason in zip(problems, reasons, strict=True)
    ]
    lines = list(draw_table(header, list(zip(*shown.values(), whole, strict=True)), width=None))
    if width is None or max(map(len, lines)) <= width:
        return lines, False
    rows = list(zip(*shown.values(), reasons, strict=True))
    return list(draw_table(header, rows, width=width, spare=spare)), True


def _draw_problem(name: str, problem: Problem, *, width: int | None) -> list[str]:
    line = f"✖ {name}: {problem.text}"
    # A rollback's message ends with the engine's error line.
    max_lines = None if problem.condition == UPDATE else 3
    return textwrap.wrap(
        line, width=width or len(line), subsequent_indent="  ", max_lines=max_lines, placeholder=" …"
    )


def replicas_json(service: ServiceView) -> dict[str, int]:
    """Count a service's replicas for programs."""
    wanted = {"wanted": service.wanted} if service.wanted else {}
    return {"ready": service.ready, **wanted, "max": service.maximum}


def service_json(service: ServiceView, now: datetime) -> dict[str, Any]:
    """Describe a service for programs, as far as `status` and `explain` say the same."""
    return {
        "namespace": service.namespace,
        "name": service.name,
        "phase": service.phase,
        "state": service.state,
        "replicas": replicas_json(service),
        "load": (round(service.numbers.line.load, 2) or None) if service.numbers else None,
        "demand": service.numbers.demand if service.numbers else None,
        "queue": service.numbers.queued if service.numbers else None,
        "running": service.numbers.running if service.numbers else None,
        "room": service.numbers.line.room if service.numbers else None,
        "waiting": service.numbers.line.waiting if service.numbers else None,
        "runtime": service.runtime,
        "model": service.model,
        **({"task": service.task} if service.task else {}),
        "keep": dict(service.keep) or None,
        "schedule": dict(service.schedule) or None,
        "sleep": sleep_json(next_sleep(service, now), now),
        "turn": dict(service.turn) or None,
        **({"podWait": dict(service.pod_wait)} if service.pod_wait else {}),
        **({"remote": dict(service.remote)} if service.remote else {}),
        **({"fallback": service.fallback} if service.fallback else {}),
        **({"update": service.update.json} if service.update else {}),
        **({"cache": cache} if (cache := field(service.stored, "status", "cache")) else {}),
        **({"repair": service.repair.json} if service.repair else {}),
        **({"variants": [each.json for each in service.variants]} if service.variants else {}),
        "gateway": service.gateway or None,
        **({"standby": dict(service.standby) or None} if service.standby_period else {}),
    }


def json_of(fleet: Fleet, *, now: datetime) -> list[dict[str, Any]]:
    """Describe all services for programs."""
    found, devices = [], memory_json(fleet.memory)
    for each in fleet.services:
        last_wake = each.last_wake(now) if each.last_record(resident=True) else None
        found.append(
            {
                **service_json(each, now),
                "stale": each.stale,
                **({"url": each.url, "address": fleet.address or None} if fleet.target.local else {}),
                **({"memory": service_memory_json(devices, each.name)} if devices else {}),
                "lastFailure": {key: value for key, value in each.last_failure.items() if key != "log"}
                or None,
                "lastColdStart": each.cold_start(now) if each.last_record(resident=False) else None,
                **({"lastWake": last_wake} if each.standby_period else {}),
                "problems": [problem.json for problem in each.problems],
            }
        )
    return found


def problems_first(services: Iterable[ServiceView]) -> tuple[ServiceView, ...]:
    """The order of the table."""
    return tuple(sorted(services, key=lambda each: (each.problem is None, each.namespace, each.name)))
