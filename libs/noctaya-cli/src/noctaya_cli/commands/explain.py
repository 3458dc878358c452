"""`noctaya explain`."""

from __future__ import annotations

from enum import StrEnum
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
    OBSERVER,
    exit_on_error,
    note,
    show,
    show_json,
    terminal_width,
)
from noctaya_cli.errors import ClusterError


class Picture(StrEnum):
    """How `explain` answers."""

    TEXT = "text"
    JSON = "json"
    SVG = "svg"


def explain(  # noqa: PLR0917
    service: Service,
    namespace: Namespace = None,
    output: Annotated[
        Picture, typer.Option("--output", "-o", help="Text, JSON, or the last cold starts as SVG.")
    ] = Picture.TEXT,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
    run: RunId = None,
) -> None:
    """Show where recent cold starts spent their time, what is wrong, and how to fix it."""
    from noctaya_cli.control.choice import Purpose, choose  # noqa: PLC0415
    from noctaya_cli.views import explain as page  # noqa: PLC0415

    place = place_of(namespace, kubeconfig, context, local, run)
    with exit_on_error(role=OBSERVER):
        found = choose(place, service, Purpose.READ, remark=note).explain(service)
        if output is Picture.JSON:
            show_json(page.json_of(found))
        elif output is Picture.SVG:
            if (drawn := page.svg_of(found)) is None:
                raise ClusterError(f"no cold start of {service} is on record")
            typer.echo(drawn, nl=False)
        else:
            show(page.draw_explanation(found, width=terminal_width() or 100))


COMMANDS = {explain: "Show a service's cold starts, problems and fixes."}
