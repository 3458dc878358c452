"""The settings that the manual gives for each program."""

import re
from pathlib import Path

DOCS = Path(__file__).parents[3] / "docs"
GUIDE, REFERENCE = DOCS / "guides/coding-agents.md", DOCS / "reference/clients.md"
URLS = re.compile(r"http://(127\.0\.0\.1:8080|models\.default\.svc)")
KEY = "sk-made-up-for-this-test"


def read_block(heading: str) -> str:
    """Read the first code block under a heading."""
    text = GUIDE.read_text() + REFERENCE.read_text()
    found = re.search(rf"^#+ {heading}\n.*?^```\w+\n(.*?)^```", text, re.MULTILINE | re.DOTALL)
    assert found, f"the manual has no code under {heading!r}"
    return found[1]


def settings(heading: str, url: str) -> str:
    """Read a program's settings, for a gateway at `url`."""
    return re.sub(r"\bKEY\b", KEY, URLS.sub(url, read_block(heading)))
