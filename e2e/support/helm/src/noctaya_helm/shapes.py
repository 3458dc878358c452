"""Each chart in its usual shapes: sets of values from `shapes.yaml`."""

from pathlib import Path
from typing import Any, Final

import yaml

Values = dict[str, Any]

SHAPES: Final[dict[str, dict[str, Values]]] = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_bytes())
del SHAPES["parts"]  # what several of them have in common
CASES: Final = [(chart, shape) for chart, shapes in SHAPES.items() for shape in shapes]
