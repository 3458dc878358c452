"""Writes all files that are generated from the source and committed."""

import argparse
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
WITH_CHECK = (
    "proto/generate.py",
    "tools/generators/pod_fields.py",
    "-m noctaya_api.crd --output charts/operator/files/crds",
    "-m noctaya_cli.views.remedies_page --output docs/reference/troubleshooting.md",
    "-m noctaya_docs.options",
    "docs/pictures/draw.py",
    "docs/pictures/dashboards.py",
    "docs/pictures/explain.py",
)
"""Python's arguments for the generators that take `--check`."""
CHECKED_BY_TESTS = (
    "-m noctaya_cli.models.file.schema docs/reference/models-file.md",
    "-m noctaya_charts write",
    "-m noctaya_promises",  # last, because it reads the charts' schemas
)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev generate", description=__doc__)
    parser.add_argument("--check", action="store_true", help="only compare the files that no test compares")
    if parser.parse_args().check:
        commands = [f"{command} --check" for command in WITH_CHECK]
    else:
        commands = [*WITH_CHECK, *CHECKED_BY_TESTS]
    for command in commands:
        if subprocess.call([sys.executable, *command.split()], cwd=ROOT):
            print(f"failed: python {command}", file=sys.stderr)
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
