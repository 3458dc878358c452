"""Models files and folders mean what they meant to each release, apart from the listed corrections."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_promises.corpus import read_cases
from noctaya_promises.plans import differences, record

STORED = Path(__file__).parents[1] / "stored"
CASES = read_cases()
RECORDS = {
    path.parent.name: json.loads(path.read_text(encoding="utf-8")) for path in STORED.glob("*/plans.json")
}
CORRECTIONS: dict[str, dict[str, dict[str, Any]]] = yaml.safe_load(
    (STORED.parent / "corrections.yaml").read_text(encoding="utf-8")
)


@pytest.mark.parametrize("name", CASES)
def test_a_case_means_what_it_meant(name: str, tmp_path: Path) -> None:
    now = record(CASES[name], tmp_path)
    found = {release: differences(records[name], now) for release, records in RECORDS.items()}
    assert found == {release: CORRECTIONS[release].get(name, {}).get("now", []) for release in RECORDS}


def test_each_case_ran_with_a_release_and_each_correction_has_its_case_and_reason() -> None:
    assert (
        RECORDS.keys()
        == CORRECTIONS.keys()
        >= {"a277aef9", "b89481d3", "3134a243", "7b2340cf", "dd57bbe9", "1cb7b655", "37efa8a7"}
    )
    assert [name for name in CASES if not any(records[name] for records in RECORDS.values())] == []
    for release, corrections in CORRECTIONS.items():
        assert corrections.keys() <= RECORDS[release].keys() == CASES.keys()
        assert all(each["corrects"] and each["now"] for each in corrections.values())
