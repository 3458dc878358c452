"""Compares the output that a page shows with what a command really printed."""

import re
from typing import Final

ANSWER: Final = "The capital of France is Paris."
"""Stands for a model's own words in the pages."""
_AMOUNT: Final = r"\d(?:[\d.,]*\d)?(?: ?[KMGT]i?B\b|ms|[smhd](?![a-z]))?"
_NUMBER: Final = re.compile(f"{_AMOUNT}(?:-?{_AMOUNT})*")
"""Also a duration such as `1h5m`, a range or a date."""
_BAR: Final = re.compile(r"[▏▎▍▌▋▊▉█←]")
_ANY_TEXT: Final = re.compile(f"…|{re.escape(ANSWER)}")


def missing_lines(shown: str, printed: str) -> list[str]:
    """List the shown lines that the output lacks.

    A page may leave out lines, but not change their order. Numbers with their units, bars and the width of
    spaces may differ. `…` and ANSWER stand for any text within a line.
    """
    lines = [_plain(line) for line in printed.splitlines() if line.strip()]
    missing = []
    for line in shown.splitlines():
        if line.strip() in {"", "…"}:
            continue
        pattern = re.compile(".*".join(map(re.escape, _ANY_TEXT.split(_plain(line)))))
        found = next((index for index, each in enumerate(lines) if pattern.fullmatch(each)), None)
        if found is None:
            missing.append(line)
        else:
            del lines[: found + 1]
    return missing


def _plain(line: str) -> str:
    return " ".join(_NUMBER.sub("0", _BAR.sub("", line)).split())
