"""Fails when a Python file outgrows 400 lines: then it holds more than one idea."""

import subprocess
import sys
from pathlib import Path

LIMIT = 400
GENERATED = ("_pb2.py", "_pb2.pyi", "_pb2_grpc.py")


def main() -> int:
    failed = False
    for path in map(Path, subprocess.check_output(["git", "ls-files", "*.py"], text=True).splitlines()):
        lines = len(path.read_text().splitlines()) if path.exists() else 0
        if lines > LIMIT and not path.name.endswith(GENERATED):
            print(f"{path}: {lines} lines, the limit is {LIMIT}: split it by idea", file=sys.stderr)
            failed = True
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
