"""Charts as they were released, and what `helm upgrade --reuse-values` makes of them."""

import shutil
from pathlib import Path
from typing import Final

from noctaya_charts.generated import REPOSITORY
from noctaya_charts.helm import Helm

RELEASED: Final = REPOSITORY / "e2e/charts/released"


def released_charts(name: str) -> list[Path]:
    """Every released archive of a chart, by the name of its folder in `charts`."""
    prefix = "noctaya" if name == "operator" else f"noctaya-{name}"
    return sorted(RELEASED.rglob(f"{prefix}-[0-9]*.tgz"))


def reused_values(helm: Helm, chart: Path, *, former: Path, folder: Path) -> Path:
    """A copy of `chart` in `folder` with the defaults of `former`, as `--reuse-values` renders it."""
    copy = Path(shutil.copytree(chart, folder / chart.name))
    (copy / "values.yaml").write_text(helm.run("show", "values", former))
    return copy
