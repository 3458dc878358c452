"""`python -m noctaya_engine build`: the images of this repository as files."""

import argparse
import json
import os
import shutil
import sys
from dataclasses import asdict
from pathlib import Path

from noctaya_parts.commands import exit_code, say

from noctaya_engine import images, released
from noctaya_engine.catalogue import IMAGES
from noctaya_engine.engine import ALIASES, PROGRAMS, VARIABLE


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m noctaya_engine", description=__doc__)
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    build = commands.add_parser("build", help="build images; what is unchanged is not built again")
    build.add_argument("names", nargs="*", metavar="NAME", help=f"default: all of {', '.join(IMAGES)}")
    build.add_argument("--save", type=Path, metavar="DIR", help="put NAME.tar and NAME.cdx.json there")
    build.add_argument("--fresh", action="store_true", help="again, on today's base and packages")
    build.add_argument("--engine", choices=(*PROGRAMS, *ALIASES), help=f"default: {VARIABLE}, or what works")
    build.add_argument("--released", action="store_true", help="also those of the releases to upgrade from")
    build.add_argument("--json", action="store_true", help="print the images as JSON")
    return exit_code("noctaya_engine", lambda: build_images(parser.parse_args()))


def build_images(options: argparse.Namespace) -> None:
    if options.engine:
        os.environ[VARIABLE] = options.engine
    rows = []
    for name, image in images.ensure(*options.names, report=say, fresh=options.fresh).items():
        tar = image.tar
        if options.save:
            options.save.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(image.sbom, options.save / f"{name}.cdx.json")
            tar = shutil.copyfile(image.tar, options.save / f"{name}.tar")
        rows.append(asdict(image) | {"tar": tar})
    if options.released:
        # Beside a busy cluster, a build would take longer than the scenario that needs it may last.
        for commit in released.VERSIONS if os.environ.get("NOCTAYA_TEST_RELEASE") else [released.COMMIT]:
            released.ensure(commit, report=say)
    lines = (f"{row['name']:<17} {row['reference']:<48} {row['tar']}" for row in rows)
    print(json.dumps(rows, indent=1, default=str) if options.json else "\n".join(lines))


if __name__ == "__main__":
    sys.exit(main())
