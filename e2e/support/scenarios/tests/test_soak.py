"""What the soak says of a series: growth in the last quarter, whatever happened in the first."""

from __future__ import annotations

import pytest
from noctaya_scenarios.soak import FILES, MEMORY, report_growth


@pytest.mark.parametrize(
    ("values", "grown"),
    [
        ([50, 80, 80, 80, 80, 81, 81, 81], []),
        ([50, 50, 80, 80, 90, 95, 99, 100], ["gateway grew from 80.0 to 99.5 MiB"]),
        ([80, 80, 80, 80, 80, 80, 80, 500, 80, 80, 80, 80], []),
        ([80], []),
    ],
)
def test_growth_is_named(values: list[float], grown: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert report_growth({("gateway", MEMORY): values, ("scaler", FILES): [21.0]}) == grown
    lines = capsys.readouterr().out.splitlines()
    assert lines[2].endswith("| GROWS |" if grown else "| flat |")
    assert lines[3] == "| scaler | 21.0 open files | 21.0 open files | flat |"
