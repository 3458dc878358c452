"""Lists and installs the programs that tests use. Exit 1: installation failed. Exit 2: unknown name."""

import argparse
import sys

from .catalogue import PROGRAMS, UnknownPart, ensure
from .commands import exit_code, say
from .program import is_cached, on_path


def main() -> int:
    parser = argparse.ArgumentParser(prog="noctaya-parts", description=__doc__)
    commands = parser.add_subparsers(dest="command")
    commands.add_parser("list", help="every program and where it is")
    building = commands.add_parser("build", help="install missing programs and print their paths")
    building.add_argument("names", nargs="*", metavar="NAME", default=list(PROGRAMS), help="default: all")
    options = parser.parse_args()

    def build() -> None:
        print(*ensure(*options.names, report=say).values(), sep="\n")

    try:
        return exit_code(parser.prog, build if options.command == "build" else show)
    except UnknownPart as error:
        parser.error(str(error))


def show() -> None:
    for program in PROGRAMS.values():
        cached = f"{'in the cache' if is_cached(program) else 'not here yet'}: {program.source.key}"
        found = on_path(program)
        print(f"{program.name:<24} {found[0] if found else cached}")


if __name__ == "__main__":
    sys.exit(main())
