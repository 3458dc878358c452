"""`./dev demo --picture` writes what docs/pictures/draw.py draws."""

import json
import runpy
from pathlib import Path

from noctaya_demo.picture import picture_data
from noctaya_demo.story import Timing

DRAW = Path(__file__).parents[3] / "docs" / "pictures" / "draw.py"


def test_the_bars_are_those_of_the_first_start_of_the_model_that_was_asked(tmp_path: Path) -> None:
    timing = Timing("chat", sent=100.0, heartbeats=[100.5], tokens=[102.0, 102.5, 103.0])
    history = [
        ("other", "activated", 99.0),
        ("chat", "activated", 100.1),
        ("chat", "process_started", 100.2),
        ("chat", "replica_ready", 101.5),
        ("chat", "activated", 200.0),
    ]
    events = [{"service": service, "event": kind, "monotonic": at} for service, kind, at in history]
    file = tmp_path / "cold-start.json"
    file.write_text(json.dumps(picture_data(timing, events)))

    picture = runpy.run_path(str(DRAW))["load"](file)

    bars = [(span.start, span.end) for span in picture.spans]
    assert bars == [(0, 2), (2, 3), (0, 0.1), (0.2, 1.5), (1.5, 3)]
    assert picture.heartbeats == (0.5,)
