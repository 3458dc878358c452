"""Resolves constraints.txt for the whole repository. Keeps existing pins and drops unused ones."""

import argparse
import subprocess
import sys
import tomllib
from pathlib import Path

FILE = Path("constraints.txt")
TOOLS = ("pre-commit", "pytest-cov", "hatchling", "editables")


def requirements() -> list[str]:
    """The third-party requirements of every package and extra, of the tests, and of the tools."""
    lines = [*TOOLS, *Path("e2e/requirements.txt").read_text().splitlines()]
    files = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "*/pyproject.toml"]
    for file in subprocess.check_output(files, text=True).splitlines():
        project = tomllib.loads(Path(file).read_text())["project"]
        for group in (project.get("dependencies", []), *project.get("optional-dependencies", {}).values()):
            lines += group
    return [line for line in lines if not line.startswith(("-e ", "noctaya"))]


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--upgrade", action="append", default=[], metavar="NAME")
parser.add_argument("--upgrade-all", action="store_true")
options = parser.parse_args()
command = [sys.executable, "-m", "uv", "pip", "compile", "-", f"--output-file={FILE}", "--quiet"]
command += ["--universal", "--python-version=3.11", "--no-header", "--no-annotate", "--no-emit-index-url"]
command += ["--upgrade"] if options.upgrade_all else [f"--upgrade-package={name}" for name in options.upgrade]
if code := subprocess.run(command, input="\n".join(requirements()), text=True, check=False).returncode:
    sys.exit(code)
FILE.write_text("".join(sorted(FILE.read_text().splitlines(keepends=True))))
