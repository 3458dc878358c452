"""Runs mypy over every package of the repository, then over the scripts outside packages."""

import argparse
import subprocess
import sys
from pathlib import Path

FOLDERS = ("docs/pictures", "e2e/checks", "e2e/docs", "proto", "services/image")

argparse.ArgumentParser(description=__doc__).parse_args()
roots = subprocess.check_output(["git", "ls-files", ":(glob)**/src/*/__init__.py"], text=True).splitlines()
packages = [f"--package={Path(root).parent.name}" for root in roots]
scripts = ["e2e/packages/wheels.py", *(str(file) for folder in FOLDERS for file in Path(folder).glob("*.py"))]
codes = [subprocess.call([sys.executable, "-m", "mypy", *targets]) for targets in (packages, scripts)]
sys.exit(any(codes))
