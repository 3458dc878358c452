"""The dashboards of examples/observability, and their queries as Grafana sends them."""

import json
from collections.abc import Iterator
from pathlib import Path
from string import Template
from typing import Final

from noctaya_kit import Object

EXAMPLE: Final = Path(__file__).resolve().parents[5] / "examples" / "observability"
NAMESPACE: Final = "models"
SERVICE: Final = "chat"


def dashboard(name: str) -> Object:
    """`overview`, `service` or `standby`."""
    return dict(json.loads((EXAMPLE / "dashboards" / f"noctaya-{name}.json").read_text()))


def query(name: str, title: str) -> str:
    """The only expression of a dashboard's panel, with its variables."""
    (panel,) = (each for each in dashboard(name)["panels"] if each["title"] == title)
    (target,) = panel["targets"]
    return str(target["expr"])


def queries(*names: str) -> Iterator[tuple[str, str]]:
    """Yield the panel's title and the filled expression for each query of these dashboards."""
    for name in names:
        for panel in dashboard(name)["panels"]:
            for target in panel["targets"]:
                yield panel["title"], filled(target["expr"], step="1s")


def filled(expression: str, *, span: str = "1h", step: str = "15s", rate_window: str = "1m") -> str:
    """An expression with values for its variables. The defaults are Grafana's for the last hour."""
    times = {"__range": span, "__interval": step, "__rate_interval": rate_window}
    return Template(expression).substitute(times, namespace=NAMESPACE, service=SERVICE)
