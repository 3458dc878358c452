"""`noctaya explain`."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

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

if TYPE_CHECKING:
    from noctaya_cli.control.choice import Place
    from noctaya_cli.views.explain import Explanation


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
    from noctaya_cli.views import explain as page  # noqa: PLC0415
    from noctaya_cli.views.variants import draw_variant  # noqa: PLC0415

    place = place_of(namespace, kubeconfig, context, local, run)
    with exit_on_error(role=OBSERVER):
        found = _look_at(place, service)
        if output is Picture.JSON:
            show_json(page.json_of(found))
        elif output is Picture.SVG:
            if (drawn := page.svg_of(found)) is None:
                raise ClusterError(f"no cold start of {service} is on record")
            typer.echo(drawn, nl=False)
        else:
            width = terminal_width() or 100
            if variant := found.service.variant(service):
                show([*draw_variant(variant, found.service.name, width=width), ""])
            show(page.draw_explanation(found, width=width))


def _look_at(place: Place, name: str) -> Explanation:
    """Explain the service of this name, or else the one that has such a variant."""
    from noctaya_cli.control.choice import Purpose, choose, find_base  # noqa: PLC0415

    try:
        return choose(place, name, Purpose.READ, remark=note).explain(name)
    except ClusterError:
        if (found := find_base(place, name)) is None:
            raise
    control, base = found
    return control.explain(base.name)


COMMANDS = {explain: "Show a service's cold starts, problems and fixes."}
