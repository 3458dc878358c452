"""A source that installs one package of npm's registry into the cache."""

import re
from pathlib import Path

from .commands import Report, run
from .program import Source


def npm_package(spec: str) -> Source:
    """`spec` is `NAME@VERSION`. Its install script runs, since it picks the program for this machine."""

    def fill(folder: Path, report: Report) -> None:
        run("npm", "install", "--no-audit", "--no-fund", f"--prefix={folder}", spec, cwd=folder)

    return Source("npm-" + re.sub(r"[^\w.]+", "-", spec).strip("-"), fill)
