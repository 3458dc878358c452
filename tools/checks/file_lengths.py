"""Fails if a Python file is too long."""

import argparse
import subprocess
import sys
from pathlib import Path

LIMIT = 600
# Generated code, and a program that must be one file because it runs in other projects' images.
EXEMPT = ("*_pb2.py", "*_pb2_grpc.py", "*/noctaya_supervisor.py")

argparse.ArgumentParser(description=__doc__).parse_args()
exempt = [f":!{pattern}" for pattern in EXEMPT]
names = subprocess.check_output(["git", "ls-files", "*.py", *exempt], text=True)
lengths = {path: len(path.read_text().splitlines()) for path in map(Path, names.split()) if path.exists()}
if too_long := [f"{path}: {lines} lines" for path, lines in lengths.items() if lines > LIMIT]:
    sys.exit("\n".join([f"Split these files; the limit is {LIMIT} lines:", *too_long]))
