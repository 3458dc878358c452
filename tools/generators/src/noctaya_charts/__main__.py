"""`python -m noctaya_charts write|check`: renew the generated files of the charts, or say which are stale."""

import argparse
import difflib
import sys
from collections.abc import Sequence

from noctaya_charts.generated import REPOSITORY, generated_files
from noctaya_charts.values import ChartFault


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="noctaya-charts", description="Generated files of the Helm charts.")
    parser.add_argument("action", choices=("write", "check"))
    action = parser.parse_args(arguments).action
    try:
        files = dict(generated_files())
    except ChartFault as fault:
        print(fault, file=sys.stderr)
        return 1
    stale = False
    for path, text in files.items():
        name, current = str(path.relative_to(REPOSITORY)), path.read_text("utf-8") if path.exists() else ""
        if current != text and action == "write":
            path.write_text(text, "utf-8")
            print(f"wrote {name}")
        elif current != text:
            stale = True
            sys.stderr.writelines(difflib.unified_diff(current.splitlines(True), text.splitlines(True), name))
            print(f"{name} is stale; run: python -m noctaya_charts write", file=sys.stderr)
    return int(stale)


if __name__ == "__main__":
    sys.exit(main())
