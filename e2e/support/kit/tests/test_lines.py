"""A file of JSON lines can be read at any moment of its writing."""

from pathlib import Path

from noctaya_kit import json_lines


def test_only_finished_lines_are_read(tmp_path: Path) -> None:
    path = tmp_path / "events"
    assert json_lines(path) == []
    first, second = '{"text": "né\u2028"}\n'.encode(), '{"text": "♥"}\n'.encode()
    for size in range(len(second)):
        path.write_bytes(first + second[:size])
        assert json_lines(path) == [{"text": "né\u2028"}]
    path.write_bytes(first + second)
    assert json_lines(path)[1:] == [{"text": "♥"}]
