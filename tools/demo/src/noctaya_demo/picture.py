"""A measured cold start as the data that docs/pictures/draw.py draws."""

from collections.abc import Mapping, Sequence
from typing import Any

from noctaya_demo.story import Timing

CLIENT, DEMAND, PROCESS = "client", "demand seen", "model process"


def picture_data(timing: Timing, events: Sequence[Mapping[str, Any]]) -> dict[str, object]:
    """Bars in seconds since the request. `events` are those of `noctaya run --events`."""

    def elapsed(moment: float) -> float:
        return round(moment - timing.sent, 3)

    def first(kind: str) -> float:
        matches = (event for event in events if (event["event"], event["service"]) == (kind, timing.model))
        return elapsed(next(matches)["monotonic"])

    activated, started, ready = map(first, ("activated", "process_started", "replica_ready"))
    first_token, end = elapsed(timing.tokens[0]), elapsed(timing.tokens[-1])
    bars = [
        (CLIENT, 0.0, first_token, "wait", "held, with heartbeats"),
        (CLIENT, first_token, end, "work", "tokens"),
        (DEMAND, 0.0, activated, "signal", f"after {activated * 1000:.0f} ms"),
        (PROCESS, started, ready, "start", "starts and loads the weights"),
        (PROCESS, ready, end, "work", "serves"),
    ]
    return {
        "title": "A cold start as the client sees it",
        "source": f"An illustration, not a benchmark: {timing.model} in ./dev demo",
        "lanes": [CLIENT, DEMAND, PROCESS],
        "spans": [dict(zip(("lane", "start", "end", "kind", "label"), bar, strict=True)) for bar in bars],
        "heartbeats": list(map(elapsed, timing.heartbeats)),
    }
