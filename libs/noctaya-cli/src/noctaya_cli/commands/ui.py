"""`noctaya ui`."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Annotated

import typer

from noctaya_cli.commands.options import Context, Everywhere, Kubeconfig, Local, Namespace, place_of
from noctaya_cli.commands.output import OBSERVER, exit_on_error
from noctaya_cli.errors import NoCluster


def ui(  # noqa: PLR0917 - typer turns parameters into options
    everywhere: Everywhere = False,
    namespace: Namespace = None,
    port: Annotated[int, typer.Option(min=0, max=65535, help="Port on 127.0.0.1; 0 picks a free one.")] = 0,
    browse: Annotated[
        bool, typer.Option("--open/--no-open", help="Open a browser, if run in a desktop's terminal.")
    ] = True,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: Annotated[
        int | None, typer.Option("--run", metavar="PID", min=1, help="Only this `noctaya run`.")
    ] = None,
) -> None:
    """Serve a page about the services on this machine and in the cluster, until Ctrl-C."""
    import asyncio  # noqa: PLC0415 - `--help` does without these

    from noctaya_cli.control.choice import NO_RUN  # noqa: PLC0415
    from noctaya_cli.ui.places import Places  # noqa: PLC0415
    from noctaya_cli.ui.server import has_desktop, serve  # noqa: PLC0415

    place = place_of(namespace, kubeconfig, context, local, run)
    with exit_on_error(role=OBSERVER):
        places = Places(options=place)
        if run is not None and not places.runs():
            raise NoCluster(f"{NO_RUN} as process {run}")
        cluster = place.cluster_to_list(beside_runs=bool(places.runs()), everywhere=everywhere)
        places = Places(options=place, cluster=cluster, everywhere=everywhere)
        browse = browse and sys.stdout.isatty() and has_desktop()
        asyncio.run(serve(places, port=port, browse=browse, announce=_announce))


def _announce(url: str) -> None:
    typer.echo(f"{url}\nAnyone on this machine who has this address can act as you. Ctrl-C ends it.")


COMMANDS: dict[Callable[..., None], str] = {ui: "Open a page with services, timelines, usage and logs."}
"""Each with a line for the list of commands."""
