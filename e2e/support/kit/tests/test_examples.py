"""What the kit prepares for Hypothesis."""

from pathlib import Path

import pytest
from hypothesis.internal.charmap import intervals_from_codec
from noctaya_kit import examples


def test_hypothesis_reads_the_prepared_table_of_utf_8(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hypothesis.configuration.__hypothesis_home_directory", tmp_path)
    monkeypatch.setattr(examples, "UTF_8_RANGES", ((1, 2),))  # no table that Hypothesis would make itself
    examples.pytest_collection_finish()
    encodable, altered = intervals_from_codec.__wrapped__("utf-8")
    assert (encodable.intervals, altered.intervals) == (((1, 2),), ())
