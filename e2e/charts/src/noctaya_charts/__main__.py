"""`python -m noctaya_charts write|check`: renew the generated files of the charts, or say which are stale."""

from __future__ import annotations

import argparse
import difflib
import sys
from collections.abc import Sequence
from pathlib import Path

from noctaya_charts.generated import REPOSITORY, generated_files
from noctaya_charts.values import ChartFault


def main(arguments: Sequence[str] | None = None) -> int:
    """0 when all is as it should be, 1 when `check` found a difference or a chart can't be read."""
    parser = argparse.ArgumentParser(prog="noctaya-charts", description="Generated files of the Helm charts.")
    parser.add_argument("action", choices=("write", "check"))
    action = parser.parse_args(arguments).action
    try:
        files = {path: text for path, text in generated_files() if _current(path) != text}
    except ChartFault as fault:
        print(fault, file=sys.stderr)
        return 1
    for path, text in files.items():
        name = str(path.relative_to(REPOSITORY))
        if action == "write":
            path.write_text(text, encoding="utf-8")
            print(f"wrote {name}")
        else:
            lines = (_current(path).splitlines(keepends=True), text.splitlines(keepends=True))
            sys.stderr.writelines(difflib.unified_diff(*lines, name, f"{name} (generated)"))
    if files and action == "check":
        print("generated files are stale; run: python -m noctaya_charts write", file=sys.stderr)
        return 1
    return 0


def _current(path: Path) -> str:
    return path.read_text(encoding="utf-8") if path.exists() else ""


if __name__ == "__main__":
    sys.exit(main())
