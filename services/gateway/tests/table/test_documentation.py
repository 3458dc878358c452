from __future__ import annotations

import re
from pathlib import Path

from noctaya_gateway.documents.reader import FIELDS

PROTOCOLS = Path(__file__).parents[4] / "docs" / "internals" / "protocols.md"


def test_each_field_of_a_document_is_documented() -> None:
    section = (
        PROTOCOLS.read_text(encoding="utf-8").partition("## Documents of services")[2].partition("\n## ")[0]
    )
    documented = set(re.findall(r"`([a-z]+(?:[A-Z][a-z]+)*)`", section)) - {"none", "default", "llmservice"}
    assert documented == set(FIELDS)
