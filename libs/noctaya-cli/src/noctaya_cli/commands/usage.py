"""`noctaya usage`."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta
from enum import StrEnum
from functools import partial
from typing import TYPE_CHECKING, Annotated, Final

import typer

from noctaya_cli.commands.completion import service_names
from noctaya_cli.commands.options import (
    Context,
    Everywhere,
    Kubeconfig,
    Local,
    Namespace,
    RunId,
    named,
    place_of,
    service_or_model,
)
from noctaya_cli.commands.output import OBSERVER, exit_on_error, note, show, show_json, terminal_width
from noctaya_cli.errors import ClusterError

if TYPE_CHECKING:
    from noctaya_cli.control.choice import Place
    from noctaya_cli.control.cluster import ClusterControl
    from noctaya_cli.control.local_usage import Query
    from noctaya_cli.views.usage.report import UsageReport

_SECONDS: Final = {"w": 604_800, "d": 86_400, "h": 3600, "m": 60, "s": 1}
_NO_DAYS: Final = (
    "--since was not applied: a cluster keeps no days, so these are its sums since counting began; "
    "Prometheus can answer for a period"
)


class UsageFormat(StrEnum):
    """How `usage` answers."""

    TEXT = "text"
    JSON = "json"
    CSV = "csv"


def usage(  # noqa: PLR0917 - typer turns parameters into options
    service: Annotated[
        str | None,
        typer.Argument(
            metavar="[SERVICE]",
            help="Only this LLMService.",
            callback=named(service_or_model),
            autocompletion=service_names,
        ),
    ] = None,
    everywhere: Everywhere = False,
    namespace: Namespace = None,
    output: Annotated[UsageFormat, typer.Option("--output", "-o", help="Output format.")] = UsageFormat.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
    since: Annotated[
        str | None,
        typer.Option(
            metavar="WHEN",
            help="Only whole days from then on, also by day: 7d, 24h or a date. Not on a cluster.",
        ),
    ] = None,
    current: Annotated[
        bool, typer.Option("--current", help="On this machine, count only the runs that are going on.")
    ] = False,
) -> None:
    """Show accelerator hours held and saved, starts, waits, and tokens by service and by key.

    On this machine it includes earlier runs, and needs no running one.
    """
    from noctaya_cli.control.choice import local_controls  # noqa: PLC0415
    from noctaya_cli.control.local_usage import Query  # noqa: PLC0415
    from noctaya_cli.views.usage.report import json_of, merged  # noqa: PLC0415
    from noctaya_cli.views.usage.spreadsheet import csv_of  # noqa: PLC0415

    place = place_of(namespace, kubeconfig, context, local, run)
    if everywhere and service is not None:
        raise typer.BadParameter("a service is in one namespace: leave out -A, or name it with -n")
    if since is not None and (run is not None or current):
        option = "--current" if current else "--run"
        raise typer.BadParameter(f"days are kept for all runs together: leave out {option} or --since")
    first_day = None if since is None else parse_since(since, datetime.now(UTC))
    with exit_on_error(role=OBSERVER):
        query = Query(service=service, since=first_day, days_by_service=output is not UsageFormat.TEXT)
        here, cluster = _sources(place, query, everywhere=everywhere, current=current)
        if output is UsageFormat.TEXT:
            for index, (title, report) in enumerate(here):
                empty = f"no usage is recorded{f' since {first_day}' if first_day else ''}"
                _show(title, report, first=not index, empty=empty)
            if cluster is not None:
                inside = "" if everywhere or service else f"namespace {cluster.namespace} of "
                title, report = f"In {inside}{cluster.cluster.name}", _of_cluster(cluster, query)
                _show(title, report, first=not here, empty="there is no service", everywhere=everywhere)
            return
        # As with `status`, programs get one kind of place: the cluster if there is one.
        if cluster is not None and here:
            note("this is the cluster's usage; add --local for this machine's")
        elif len(runs := local_controls(place)) > 1 and run is None and cluster is None:
            options = " or ".join(f"--run {each.target.run}" for each in runs)
            note(f"these are the rows of all runs; add {options} for those of one")
        report = merged([each for _, each in here]) if cluster is None else _of_cluster(cluster, query)
        if output is UsageFormat.JSON:
            show_json(json_of(report))
            return
        typer.echo(csv_of(report), nl=False)
        for text in report.notes:
            note(text)


def parse_since(text: str, now: datetime) -> date:
    """The local date that `--since` names, or into which it reaches back from `now`."""
    try:
        if re.fullmatch(r"([0-9]+[wdhms])+", text):
            seconds = sum(int(count) * _SECONDS[unit] for count, unit in re.findall(r"(\d+)(.)", text))
            return (now - timedelta(seconds=seconds)).astimezone().date()
        day = date.fromisoformat(text)
    except (ValueError, OverflowError) as error:
        expected = "a time such as 7d or 24h, or a date such as 2026-01-31"
        raise typer.BadParameter(f"--since takes {expected}, not {text[:40]!r}") from error
    if day > now.astimezone().date():
        raise typer.BadParameter(f"--since: {day} is in the future")
    return day


def _sources(
    place: Place, query: Query, *, everywhere: bool, current: bool
) -> tuple[list[tuple[str, UsageReport]], ClusterControl | None]:
    """This machine's reports with their titles, and the cluster to ask. At least one of them is there."""
    from noctaya_cli.control.choice import NO_RUN, find_base, local_controls  # noqa: PLC0415
    from noctaya_cli.control.local_usage import HERE, current_usage, machine_usage, run_title  # noqa: PLC0415
    from noctaya_cli.views.usage.report import UsageReport  # noqa: PLC0415

    if place.only_cluster:
        return [], place.cluster(everywhere=everywhere)
    runs = local_controls(place)
    if place.run is not None:
        if not (runs := [each for each in runs if each.run.state.pid == place.run]):
            raise ClusterError(f"{NO_RUN} as process {place.run}")
        if query.service is not None and not runs[0].run.service(query.service):
            raise ClusterError(f"process {place.run} serves no {query.service}")
        return [(run_title(runs[0]), runs[0].usage(query.service))], None
    cluster_of = partial(place.cluster_to_list, beside_runs=True, everywhere=everywhere)
    try:
        here = current_usage(runs, query) if current else machine_usage(runs, query)
    except ClusterError as error:
        if query.since or (cluster := cluster_of()) is None:
            raise
        note(str(error))
        return [], cluster
    # Only this machine keeps days, so `--since` means a cluster only where one is asked for.
    cluster = None if here and query.since and not everywhere else cluster_of()
    if here and cluster is not None and query.service is not None:
        return ([], cluster) if _is_in(cluster, query.service) else (here, None)
    if here or cluster is not None:
        return here, cluster
    if query.service is not None and (found := find_base(place, query.service)):
        base = found[1].name
        raise ClusterError(f"{query.service} is a variant of {base}, so `noctaya usage {base}` counts it")
    if current:
        raise ClusterError(f"no run serves {query.service}" if runs else NO_RUN)
    if query.service is not None:
        raise ClusterError(
            f"no usage of {query.service} is recorded on this machine; `noctaya usage` lists all"
        )
    return [(HERE, UsageReport(now=datetime.now(UTC), services=()))], None


def _is_in(cluster: ClusterControl, name: str) -> bool:
    """Whether a name that this machine knows is the cluster's too, which then comes first."""
    try:
        found = cluster.has(name)
    except ClusterError as error:
        note(f"this is the {name} on this machine; the cluster gave no answer: {error}")
        return False
    if found:
        note(f"this is the {name} in {cluster.cluster.name}; add --local for the one on this machine")
    return found


def _of_cluster(cluster: ClusterControl, query: Query) -> UsageReport:
    report = cluster.usage(query.service)
    return replace(report, notes=(_NO_DAYS, *report.notes)) if query.since else report


def _show(title: str, report: UsageReport, *, first: bool, empty: str, everywhere: bool = False) -> None:
    from noctaya_cli.views.usage.table import draw_usage  # noqa: PLC0415

    show([] if first else [""])
    lines = draw_usage(report, everywhere=everywhere, width=terminal_width())
    show([f"{title}:", *lines] if report.services else [f"{title} {empty}."])


COMMANDS: dict[Callable[..., None], str] = {usage: "Show accelerator hours, starts, waits and tokens."}
"""Each with a line for the list of commands."""
