"""The settings that docs/reference/clients.md gives for each program."""

import re
from pathlib import Path

PAGE = Path(__file__).parents[2] / "docs/reference/clients.md"
URL = "http://models.default.svc"
KEY = "sk-made-up-for-this-test"


def settings(heading: str, url: str = URL) -> str:
    """The first code block under a heading, for a gateway at `url`."""
    found = re.search(rf"^#+ {heading}\n.*?^```\w+\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    assert found, f"{PAGE.name} has no settings under {heading!r}"
    return re.sub(r"\bKEY\b", KEY, found[1].replace(URL, url))
