"""`noctaya status`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated

import typer

from noctaya_cli.commands.options import (
    Context,
    Everywhere,
    Format,
    Kubeconfig,
    Local,
    Namespace,
    Output,
)
from noctaya_cli.commands.output import (
    OBSERVER,
    exit_on_error,
    show,
    show_json,
    terminal_width,
)

if TYPE_CHECKING:
    from noctaya_cli.control.cluster import ClusterControl
    from noctaya_cli.control.local import LocalControl

Runtime = Annotated[
    str | None,
    typer.Option(
        "--runtime",
        metavar="NAME",
        help="Show which services of this InferenceRuntime are verified, untried or rolled back.",
    ),
]


def status(  # noqa: PLR0917 - typer turns parameters into options
    everywhere: Everywhere = False,
    namespace: Namespace = None,
    output: Output = Format.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    runtime: Runtime = None,
) -> None:
    """List the services on this machine and in the cluster, problems first."""
    from noctaya_cli.control.choice import Place, local_controls  # noqa: PLC0415
    from noctaya_cli.views.status import draw_file_problems, json_of  # noqa: PLC0415

    place = Place(namespace=namespace, kubeconfig=kubeconfig, context=context, local=local)
    if runtime is not None and local:
        raise typer.BadParameter(
            "update policies apply only on a cluster; omit --local", param_hint="--runtime"
        )
    with exit_on_error(role=OBSERVER):
        if runtime is not None:
            _show_runtime(place.cluster(everywhere=everywhere), runtime, everywhere=everywhere, output=output)
            return
        runs = local_controls(place)
        if output is Format.TEXT and (runs or local):
            show(draw_runs(runs))
        cluster = place.cluster_to_list(beside_runs=bool(runs), everywhere=everywhere)
        if output is Format.JSON:
            here = [run.fleet() for run in runs]
            fleets = here if cluster is None else [cluster.fleet()]
            show_json([each for fleet in fleets for each in json_of(fleet, now=datetime.now(UTC))])
            show((line for fleet in here for line in draw_file_problems(fleet, width=None)), err=True)
        elif cluster is not None:
            _show_cluster(cluster, everywhere=everywhere, below=bool(runs))


def draw_runs(runs: Sequence[LocalControl], *, height: int | None = None) -> Iterator[str]:
    """A line about each run, its services and its memory. `height` is the screen's, if it can't scroll."""
    from noctaya_cli.views.status import draw_run  # noqa: PLC0415

    if not runs:
        yield "No `noctaya run` is running here."
    for index, run in enumerate(runs):
        fleet = run.fleet()
        if index:
            yield ""
        which = f" (--run {run.target.run})" if run.target.run else ""
        which += ", stopping" if run.run.state.stopping else ""
        yield f"On this machine{which}" + (f", all models at {fleet.address}:" if fleet.address else ":")
        room = height and height // len(runs) - 1
        yield from draw_run(fleet, now=run.now(), width=terminal_width(), height=room)


def _show_cluster(control: ClusterControl, *, everywhere: bool, below: bool) -> None:
    """Show the services of a cluster; `below` something else they get a title."""
    from noctaya_cli.cluster.absent import elsewhere  # noqa: PLC0415
    from noctaya_cli.views.status import draw_fleet  # noqa: PLC0415

    fleet = control.fleet()
    if below:
        show(["", f"In {control.cluster.name}:"])
    if not fleet.services:
        where = "this cluster" if everywhere else f"namespace {control.namespace}"
        hint = "" if everywhere else elsewhere(control.cluster)
        show([f"There is no LLMService in {where}.{hint}"])
    show(draw_fleet(fleet, now=datetime.now(UTC), everywhere=everywhere, width=terminal_width()))
    if fleet.remark:
        show([f"({fleet.remark})"], err=True)


def _show_runtime(control: ClusterControl, runtime: str, *, everywhere: bool, output: Format) -> None:
    """Show the updates of a runtime's services. Raises ClusterError if it has no services."""
    from noctaya_cli.errors import ClusterError  # noqa: PLC0415
    from noctaya_cli.views.runtime_status import draw_updates, of_runtime  # noqa: PLC0415
    from noctaya_cli.views.status import json_of  # noqa: PLC0415

    whole = control.fleet()
    fleet = of_runtime(whole, runtime)
    if not fleet.services:
        # To a script, an empty list for a mistyped name would mean that no update has failed.
        where = "this cluster" if everywhere else f"namespace {control.namespace}"
        message = f"no LLMService in {where} uses the runtime {runtime!r}"
        if in_use := sorted({each.runtime for each in whole.services} - {"-"}):
            message += f"; in use: {', '.join(in_use)}"
        raise ClusterError(message if everywhere else f"{message}; -A looks in all namespaces")
    if output is Format.JSON:
        show_json(json_of(fleet, now=datetime.now(UTC)))
    else:
        show(draw_updates(fleet, everywhere=everywhere, width=terminal_width()))


COMMANDS = {status: "List local and cluster services, problems first."}
