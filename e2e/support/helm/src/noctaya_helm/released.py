"""Charts as they were released, and what `helm upgrade --reuse-values` makes of them."""

import shutil
from pathlib import Path
from typing import Any, Final

import pytest
from noctaya_charts.generated import REPOSITORY

from noctaya_helm.helm import Helm

RELEASED: Final = REPOSITORY / "e2e/control_plane/charts/released"
_COMMITS: Final = (
    "70e6642a",
    "5886975e",
    "a277aef9",
    "b89481d3",
    "3134a243",
    "7b2340cf",
    "dd57bbe9",
    "1cb7b655",
    "37efa8a7",
)
FOLDERS: Final = (RELEASED, *(RELEASED / commit for commit in _COMMITS))
"""The folders of the archives, oldest first."""


def released_charts(name: str) -> list[Path]:
    """List the released archives of a chart, oldest first. `name` is the chart's folder in `charts`."""
    prefix = "noctaya" if name == "operator" else f"noctaya-{name}"
    return [archive for folder in FOLDERS for archive in sorted(folder.glob(f"{prefix}-[0-9]*.tgz"))]


def upgrade_cases(name: str, *arguments: object) -> list[Any]:
    """Make a test case of `arguments` and each released archive of a chart.

    Upgrades on an API server are slow, so all but the newest are marked `release`.
    """
    archives = released_charts(name)
    return [
        pytest.param(
            *arguments,
            archive,
            id=str(archive.relative_to(RELEASED)),
            marks=pytest.mark.release if archive in archives[:-1] else (),
        )
        for archive in archives
    ]


def reused_values(helm: Helm, chart: Path, *, former: Path, folder: Path) -> Path:
    """A copy of `chart` in `folder` with the defaults of `former`, as `--reuse-values` renders it."""
    copy = Path(shutil.copytree(chart, folder / chart.name))
    (copy / "values.yaml").write_text(helm.run("show", "values", former))
    return copy
