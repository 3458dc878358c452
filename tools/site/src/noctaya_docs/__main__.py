"""Builds the documentation site. A warning, such as a broken link, is an error."""

import argparse
import subprocess
import sys
from pathlib import Path

from noctaya_pages.commands import REPOSITORY


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m noctaya_docs", description=__doc__)
    commands = parser.add_subparsers(required=True)
    parser.set_defaults(output=REPOSITORY / "build" / "docs")
    site = commands.add_parser("site", help="build the site")
    site.add_argument("--output", type=Path, default=argparse.SUPPRESS, help="default: build/docs")
    site.set_defaults(builder="html")
    commands.add_parser("links", help="only check the links").set_defaults(builder="dummy")
    options = parser.parse_args()
    sphinx = [sys.executable, "-m", "sphinx", "-b", options.builder, "-E", "-W", "--keep-going", "-q"]
    places = ["-d", "build/doctrees", "-c", "tools/site", ".", options.output.absolute()]
    return subprocess.call([*sphinx, *places], cwd=REPOSITORY)


if __name__ == "__main__":
    sys.exit(main())
