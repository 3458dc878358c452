"""`noctaya logs`."""

from __future__ import annotations

import sys
from typing import Annotated

import typer

from noctaya_cli.commands.options import (
    Context,
    Kubeconfig,
    Local,
    Namespace,
    RunId,
    Service,
    place_of,
)
from noctaya_cli.commands.output import (
    exit_on_error,
    note,
    show,
)


def logs(  # noqa: PLR0917
    service: Service,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Keep printing, also after a restart.")
    ] = False,
    tail: Annotated[
        int | None,
        typer.Option("--tail", metavar="N", min=0, max=10**9, help="Only each engine's last N lines."),
    ] = None,
    failed: Annotated[bool, typer.Option("--failed", help="The last engine that failed.")] = False,
    namespace: Namespace = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Print the output of a service's engines, or of the last one if none runs."""
    from noctaya_cli.control.choice import Purpose, choose  # noqa: PLC0415
    from noctaya_cli.text.terminal import plain  # noqa: PLC0415

    if follow and failed:
        raise typer.BadParameter(
            "the log of a failed start can't be followed: leave out --follow or --failed"
        )
    place = place_of(namespace, kubeconfig, context, local, run)
    on_terminal, shown = sys.stdout.isatty(), ""
    with exit_on_error():
        control = choose(place, service, Purpose.READ_LOGS, remark=note)
        for replica, line in control.logs(service, follow=follow, tail=tail, failed=failed, remark=note):
            if replica != shown:
                shown = replica
                sys.stdout.flush()
                show([f"==> {replica} <=="], err=True)
            print(plain(line) if on_terminal else line, flush=follow)
        sys.stdout.flush()


COMMANDS = {logs: "Print the output of a service's engines."}
