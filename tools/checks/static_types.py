"""Runs mypy over every package of the repository, then over the scripts outside packages, then for macOS."""

import argparse
import subprocess
import sys
from pathlib import Path

FOLDERS = ("docs/pictures", "tools/checks", "tools/generators", "tools/site", "proto", "tools/images/steps")
LOCAL = ("libs/*/src/*.py", "services/gateway/src/*.py", "services/prewarm-agent/src/*.py")
"""What `noctaya run` loads or starts."""
SYSTEM_IMPORT = (
    r"^ *(import|from) (errno|fcntl|mmap|os|resource|select|selectors|signal|socket|termios|time)( |$)"
)


def check_macos() -> int:
    """Print the names that macOS lacks in the standard library; 1 if there are any.

    Only files that call the system are read, without their imports, which takes seconds instead of minutes.
    Other findings come from the missing imports.
    """
    files = subprocess.check_output(["git", "grep", "-lE", SYSTEM_IMPORT, "--", *LOCAL], text=True).split()
    options = ["--platform=darwin", "--config-file=", "--cache-dir=/dev/null", "--no-site-packages"]
    options += ["--follow-imports=skip", "--ignore-missing-imports", "--check-untyped-defs"]
    command = [sys.executable, "-m", "mypy", *options, *files]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    broken = done.returncode not in (0, 1)
    lines = [line for line in done.stdout.splitlines() if broken or ": error: Module " in line]
    print("\n".join(f"on macOS: {line}" for line in lines) or f"macOS has all that {len(files)} files use")
    return int(broken or bool(lines))


argparse.ArgumentParser(description=__doc__).parse_args()
roots = subprocess.check_output(["git", "ls-files", ":(glob)**/src/*/__init__.py"], text=True).splitlines()
packages = [f"--package={Path(root).parent.name}" for root in roots]
scripts = [
    "tools/release/wheels.py",
    *(str(file) for folder in FOLDERS for file in Path(folder).glob("*.py")),
]
codes = [subprocess.call([sys.executable, "-m", "mypy", *targets]) for targets in (packages, scripts)]
sys.exit(any([*codes, check_macos()]))
