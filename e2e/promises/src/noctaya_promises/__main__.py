"""`python -m noctaya_promises`: add today's new entries to the committed lists. It never removes one."""

import argparse

from .offered import FOLDER, SURFACES, read_offers

if __name__ == "__main__":
    argparse.ArgumentParser(prog="python -m noctaya_promises", description=__doc__).parse_args()
    for surface, offered in SURFACES.items():
        file = FOLDER / f"{surface}.txt"
        listed, new = file.read_text().splitlines(), set(offered()) - read_offers(surface).keys()
        file.write_text("".join(f"{line}\n" for line in sorted([*listed, *new])))
        print(f"{surface}: {len(listed)} entries, {len(new)} added")
