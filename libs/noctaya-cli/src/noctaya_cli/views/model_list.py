"""The tables and JSON of `noctaya list` and `noctaya ps`. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final

from noctaya_api.conditions import Phase
from rich.filesize import decimal

from noctaya_cli.text.table import draw_table
from noctaya_cli.text.terminal import folded
from noctaya_cli.views.memory import RAM, amount_json, amount_text
from noctaya_cli.views.next_sleep import next_sleep, sleep_json, sleep_text
from noctaya_cli.views.remedies import CommandReason
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.state import REMOTE_PHASE, State
from noctaya_cli.views.status import Fleet, replicas_json
from noctaya_cli.views.variants import (
    VariantView,
    draw_failures,
    tally,
    worst_first,
)

ESTIMATE_NOTE: Final = "~ marks an estimate of the most that a model takes; it may be using less."
_VARIANTS_SHOWN: Final = 10
_JSON_STATES: Final[Mapping[str, str]] = {
    Phase.PREWARMING: "downloading",
    Phase.SCALED_TO_ZERO: "not loaded",
    Phase.LOADING: "loading",
    Phase.READY: "loaded",
    Phase.STANDBY: "on standby",
    Phase.DEGRADED: "failing",
    REMOTE_PHASE: State.REMOTE,
}
"""The values of `state` that programs rely on; any other phase is `pending`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ModelRow:
    """A model under its name in the models file, with the service that serves it, if one does."""

    name: str
    service: str
    source: str
    view: ServiceView | None = None
    unserved: State = State.NOT_SERVED
    """Its state if it has no `view`."""
    problem: str = ""
    url: str = ""
    fallback: str = ""
    size: int | None = None
    """Bytes of its files; None if unknown."""
    variants: tuple[VariantView, ...] = ()

    @property
    def state(self) -> State:
        """The word for what it is doing."""
        return self.view.state if self.view else self.unserved


def rows_of(fleet: Fleet) -> list[ModelRow]:
    """Make a row for each service."""
    return [
        ModelRow(
            name=each.name,
            service=each.name,
            source=each.model,
            view=each,
            problem=problem.message if (problem := each.failure or each.problem) else "",
            url=fleet.address or each.url,
            fallback=each.fallback,
            variants=each.variants,
        )
        for each in fleet.services
    ]


def draw_list(rows: Sequence[ModelRow], *, width: int | None) -> Iterator[str]:
    """The table of `list`, and each problem in full."""
    titles = ["NAME", "SIZE", "STATE", "FALLBACK", "SOURCE"]
    if not any(row.fallback for row in rows):
        titles.remove("FALLBACK")
    lines = [[cells.get(title) or "-" for title in titles] for row in rows for cells in _list_cells(row)]
    yield from draw_table(titles, lines, width=width)
    for row in rows:
        if row.problem:
            yield from folded(f"✖ {row.name}: {row.problem}", width=width, first="", rest="  ")
        yield from draw_failures(row.name, row.variants, width=width)


def _list_cells(row: ModelRow) -> Iterator[dict[str, str]]:
    """Yield the cells of a model's line, and of its first variants."""
    size = decimal(row.size) if row.size else ""
    yield {"NAME": row.name, "SIZE": size, "STATE": row.state, "FALLBACK": row.fallback, "SOURCE": row.source}
    variants = worst_first(row.variants)
    for each in variants[:_VARIANTS_SHOWN]:
        yield {"NAME": f"  {each.name}", "STATE": each.state, "SOURCE": each.source}
    if rest := variants[_VARIANTS_SHOWN:]:
        yield {"NAME": f"  {len(rest)} more", "SOURCE": f"{tally(rest)}; -o json lists all"}


def draw_loaded(rows: Sequence[ModelRow], *, now: datetime, width: int | None) -> Iterator[str]:
    """Draw the table of `ps`."""
    has_replicas = any(view.maximum > 1 for _, view in _loaded(rows))
    cells = [
        (
            row.name,
            view.state,
            *([f"{view.ready}/{view.maximum}"] if has_replicas else []),
            _processor(view) or "-",
            amount_text([each for name, each in view.memory.items() if name != RAM and not each.is_unused]),
            amount_text([each for name, each in view.memory.items() if name == RAM]),
            str(view.context or "-"),
            sleep_text(next_sleep(view, now), now),
        )
        for row, view in _loaded(rows)
    ]
    header = (
        "NAME",
        "STATE",
        *(["REPLICAS"] if has_replicas else []),
        "PROCESSOR",
        "GPU MEMORY",
        "RAM",
        "CONTEXT",
        "SLEEPS",
    )
    yield from draw_table(header, cells, width=width, spare=("CONTEXT", "PROCESSOR", "SLEEPS", "REPLICAS"))
    if any(not each.is_measured for _, view in _loaded(rows) for each in view.memory.values()):
        yield from folded(ESTIMATE_NOTE, width=width, first="", rest="  ")
    for row, view in _loaded(rows):
        for problem in (each for each in view.problems if each.reason == CommandReason.RUNS_ON_CPU):
            yield from folded(f"✖ {row.name}: {problem.message}", width=width, first="", rest="  ")


def list_json(rows: Sequence[ModelRow]) -> list[dict[str, Any]]:
    """Describe the rows of `list` for programs."""
    return [
        {
            **_common_json(row),
            "bytes": row.size,
            "problem": row.problem or None,
            **({"variants": [each.json for each in row.variants]} if row.variants else {}),
            **({"fallback": row.fallback} if row.fallback else {}),
        }
        for row in rows
    ]


def loaded_json(rows: Sequence[ModelRow], now: datetime) -> list[dict[str, Any]]:
    """Describe the rows of `ps` for programs."""
    return [
        {
            **_common_json(row),
            "replicas": replicas_json(view),
            "memoryBytes": sum(each.size for each in view.memory.values()) or None,
            "memoryByDevice": {name: amount_json(each) for name, each in view.memory.items()},
            "processor": _processor(view) or None,
            "context": view.context,
            "sleep": sleep_json(next_sleep(view, now), now),
        }
        for row, view in _loaded(rows)
    ]


def _loaded(rows: Sequence[ModelRow]) -> Iterator[tuple[ModelRow, ServiceView]]:
    """Yield the models that take memory."""
    for row in rows:
        if row.view and (
            row.view.memory or row.view.is_running or row.view.phase in {Phase.LOADING, Phase.READY}
        ):
            yield row, row.view


def _processor(view: ServiceView) -> str:
    cards = ", ".join(name for name, each in view.memory.items() if name != RAM and not each.is_unused)
    return cards or ("CPU" if view.vendor == "cpu" else "GPU" if view.vendor else "")


def _common_json(row: ModelRow) -> dict[str, Any]:
    state = _JSON_STATES.get(row.view.phase, "pending") if row.view else row.unserved
    return {name: getattr(row, name) or None for name in ("name", "service", "source", "url")} | {
        "state": state
    }
