"""Fails if a compiled file of an image needs a shared library that the image lacks.

    libraries.py FOLDER...

The folders together become the image. A library that only the build stage has doesn't count.
"""

import re
import subprocess
import sys
from pathlib import Path


def needed_by(file: Path) -> set[str]:
    """Return the names of the libraries that a file loads, whether this system has them or not."""
    with file.open("rb") as content:
        if content.read(4) != b"\x7fELF":
            return set()
    # ldd fails on a static program, which needs nothing.
    listing = subprocess.run(["ldd", file], capture_output=True, text=True, check=False).stdout
    return set(re.findall(r"([^\s/]+) => ", listing))


def main(folders: list[Path]) -> None:
    """Exit with a line for each missing library."""
    paths = sorted(path for folder in folders for path in folder.rglob("*"))
    present = {path.name for path in paths}
    problems = [
        f"{path} needs {library}, which the image lacks"
        for path in paths
        if path.is_file() and not path.is_symlink()
        for library in sorted(needed_by(path) - present)
    ]
    if problems:
        advice = "Install each library in the Dockerfile, and pass its name to runtime.py."
        sys.exit("\n".join([*problems, advice]))


if __name__ == "__main__":
    main([Path(name) for name in sys.argv[1:]])
