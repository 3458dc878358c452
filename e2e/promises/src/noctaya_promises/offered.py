"""The committed lists: one file a surface, one line an entry."""

from pathlib import Path

from . import commands, python_api, resources, services, tools

FOLDER = Path(__file__).parents[2] / "offered"
GONE = "  # gone: "
SURFACES = {
    "python": python_api.offered,
    "commands": commands.options,
    "environment": commands.variables,
    "resources": resources.crd_fields,
    "charts": resources.chart_values,
    "routes": services.routes,
    "metrics": services.metrics,
    "tools": tools.offered,
}
"""The functions that yield today's entries."""


def read_offers(surface: str) -> dict[str, str]:
    """Each listed entry, with the reason why it is gone, if it is."""
    lines = (FOLDER / f"{surface}.txt").read_text().splitlines()
    return {entry: reason.strip() for entry, _, reason in (line.partition(GONE) for line in lines)}
