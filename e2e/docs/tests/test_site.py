"""The site builds without a warning, so that every link leads somewhere, and is read without a network."""

from __future__ import annotations

import re
import subprocess
import sys

from noctaya_docs.commands import REPOSITORY


def test_the_site_is_whole_and_loads_nothing_from_elsewhere() -> None:
    site = REPOSITORY / "build" / "docs"
    command = [sys.executable, "-m", "noctaya_docs", "site"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.stderr, done.returncode) == ("", 0)
    pages = list(site.rglob("*.html"))
    assert len(pages) > 60
    loading = re.compile(r"""<(?:script|link|img|iframe)\b[^>]*?(?:src|href)=["'](?:https?:)?//[^"']+""")
    assert [(page.name, found) for page in pages for found in loading.findall(page.read_text("utf-8"))] == []
    sheets = [sheet for sheet in site.rglob("*.css") if re.search(r"url\(['\"]?https?:", sheet.read_text())]
    assert sheets == []
    assert "docs/operate/install" in (site / "searchindex.js").read_text(encoding="utf-8")
