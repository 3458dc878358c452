"""What the dashboards show of a day that was played in minutes, for `docs/pictures/dashboards.py` to draw.

The queries' windows are shortened and the accelerator hours multiplied by the speed of the play. Rates,
counts and durations stay as they were measured.
"""

import math
import re
from collections.abc import Iterator
from typing import Any, Final

from noctaya_kit import Object

from .pace import divided
from .prometheus import Prometheus
from .queries import dashboard, filled

DAY: Final = 24 * 3600
POINTS: Final = 96
"""Steps of a graph: one for each quarter of an hour."""
SHORTEST_WINDOW: Final = 6.0
"""Seconds. A rate needs several scrapes, also when a busy machine misses one."""
HOURS: Final = "suffix: h"


def answers(prometheus: Prometheus, *, start: float, seconds: float) -> dict[str, Any]:
    """The panels of all dashboards with their series, for the day that took `seconds` from `start`."""
    speed, step = DAY / seconds, seconds / POINTS

    def points(target: Object) -> Iterator[tuple[Object, dict[int, float]]]:
        expression = divided(filled(target["expr"], span="1d", step="1s"), speed, least=SHORTEST_WINDOW)
        if target.get("instant"):
            for result in prometheus.get("query", query=expression, time=start + seconds)["result"]:
                yield result["metric"], {0: float(result["value"][1])}
            return
        found = prometheus.get("query_range", query=expression, start=start, end=start + seconds, step=step)
        for result in found["result"]:
            yield result["metric"], {round((at - start) / step): float(text) for at, text in result["values"]}

    def series(target: Object, factor: float) -> Iterator[Object]:
        for labels, found in points(target):
            known = {
                at: float(f"{value * factor:.4g}") for at, value in found.items() if math.isfinite(value)
            }
            if known:
                count = 1 if target.get("instant") else POINTS + 1
                yield {"name": legend(target, labels), "values": [known.get(at) for at in range(count)]}

    def record(panel: Object) -> Object:
        look = panel["fieldConfig"]["defaults"]
        factor = speed if look["unit"] == HOURS else 1.0
        return {
            "title": panel["title"],
            "kind": panel["type"],
            "unit": look["unit"],
            "stacked": look["custom"]["stacking"]["mode"] == "normal",
            "place": panel["gridPos"],
            "series": [line for target in panel["targets"] for line in series(target, factor)],
        }

    boards = [
        {"uid": board["uid"], "title": board["title"], "panels": list(map(record, board["panels"]))}
        for board in map(dashboard, ("overview", "service", "standby"))
    ]
    return {"seconds": seconds, "dashboards": boards}


def legend(target: Object, labels: Object) -> str:
    return re.sub(r"\{\{(\w+)\}\}", lambda match: labels.get(match[1], ""), target["legendFormat"])
