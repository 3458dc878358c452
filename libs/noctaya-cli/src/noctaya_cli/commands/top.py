"""`noctaya top`."""

from __future__ import annotations

import math
import sys
import textwrap
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated

import typer

from noctaya_cli.commands.options import (
    Context,
    Everywhere,
    Kubeconfig,
    Local,
    Namespace,
)
from noctaya_cli.commands.output import (
    MIN_WIDTH,
    OBSERVER,
    exit_on_error,
    terminal_width,
)
from noctaya_cli.commands.status import draw_runs
from noctaya_cli.errors import ClusterError

if TYPE_CHECKING:
    from noctaya_cli.control.cluster import ClusterControl
    from noctaya_cli.views.status import Fleet


def number(value: float) -> float:
    """A number as typer calls it; `nan` passes for one, and for one within any bounds."""
    if value is not None and math.isnan(value):
        raise typer.BadParameter("nan is not a number of seconds")
    return value


def top(  # noqa: PLR0917
    everywhere: Everywhere = False,
    namespace: Namespace = None,
    interval: Annotated[
        float, typer.Option(min=0.5, max=3600, help="Seconds between refreshes.", callback=number)
    ] = 2.0,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    local: Local = False,
) -> None:
    """Watch the services on this machine and in the cluster until Ctrl-C."""
    from rich.live import Live  # noqa: PLC0415
    from rich.text import Text  # noqa: PLC0415

    from noctaya_cli.control.choice import Place, local_controls  # noqa: PLC0415
    from noctaya_cli.text.terminal import plain  # noqa: PLC0415

    place = Place(namespace=namespace, kubeconfig=kubeconfig, context=context, local=local)
    with exit_on_error(role=OBSERVER):
        beside_runs = bool(local_controls(place))
        cluster = place.cluster_to_list(beside_runs=beside_runs, everywhere=everywhere)
        if not sys.stdout.isatty():
            raise ClusterError("top needs a terminal; use `noctaya status -o json` in scripts")
        try:
            view = None if cluster is None else _ClusterView(cluster, everywhere=everywhere)
            if view is not None and not beside_runs:
                view.read()
            with Live(auto_refresh=False, screen=True) as live:
                while True:
                    runs, lines = local_controls(place), list[str]()
                    if runs or view is None:
                        drawn = draw_runs(runs, height=live.console.height - 1)
                        lines += [time.strftime("%H:%M:%S"), *drawn, ""]
                    lines += view.draw() if view is not None else ()
                    live.update(Text("\n".join(map(plain, lines)), no_wrap=True), refresh=True)
                    time.sleep(interval if view is None or view.asked else 0)
                    if view is not None:
                        view.refresh()
        except KeyboardInterrupt:
            return


class _ClusterView:
    """The cluster's part of `top`: the last answer stays while there is no new one."""

    def __init__(self, control: ClusterControl, *, everywhere: bool) -> None:
        self.asked = False
        self._control = control
        self._everywhere = everywhere
        self._fleet: Fleet | None = None
        self._seen = datetime.now(UTC)
        self._silence = ""

    def read(self) -> None:
        """Ask the cluster. Raises ClusterError."""
        self.asked = True
        self._fleet, self._seen, self._silence = self._control.fleet(), datetime.now(UTC), ""

    def refresh(self) -> None:
        """Ask the cluster, and remember why it gave no answer."""
        try:
            self.read()
        except ClusterError as error:
            self._silence = f"as it was at that time; since then: {error}" if self._fleet else str(error)

    def draw(self) -> Iterator[str]:
        """A title, the table and remarks."""
        from noctaya_cli.views.status import draw_fleet  # noqa: PLC0415

        fleet, width = self._fleet, terminal_width()
        if fleet is not None:
            count = f"{len(fleet.services)} service{'s' if len(fleet.services) != 1 else ''}"
            yield from (f"{self._seen.astimezone():%H:%M:%S}  {self._control.cluster.name}  {count}", "")
            yield from draw_fleet(fleet, now=self._seen, everywhere=self._everywhere, width=width)
        for remark in filter(None, (fleet.remark if fleet else "", self._silence)):
            yield from ("", *textwrap.wrap(f"({remark})", width=width or MIN_WIDTH))


COMMANDS = {top: "Watch services live."}
