"""The site builds without a warning, so that every link leads somewhere, and is read without a network."""

from __future__ import annotations

import re
import runpy
import subprocess
import sys

from noctaya_pages.commands import REPOSITORY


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
    guide = (site / "docs/guides/keys.html").read_text(encoding="utf-8")
    sidebar = re.findall(r'<li class="toctree-l1([^"]*)"><a [^>]*href="([^"]+)">(.*?)</a>', guide)
    assert [link for marks, link, _ in sidebar if "current-page" in marks] == ["#"]
    assert "../operate/install.html" in {link for _, link, _ in sidebar}
    assert [link for _, link, title in sidebar if "no title" in title] == []
    assert "docs/operate/install" in (site / "searchindex.js").read_text(encoding="utf-8")
    for old, new in runpy.run_path(str(REPOSITORY / "tools/site/conf.py"))["MOVED"].items():
        forward = re.search(r'url=([^"]+)"', (site / old / "README.html").read_text(encoding="utf-8"))
        assert forward is not None, old
        assert (site / old / forward[1]).samefile(site / new / "README.html")
