"""Writes an image's bill of materials (CycloneDX 1.6) from what lies in the folders that it is made of.

    bill.py NAME FOLDER... > FILE

Debian packages by dpkg's records, Python distributions by their metadata, Go modules by the programs that
carry them. Runs in the build stage of an image with nothing but the interpreter.
"""

import email.parser
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path

GO_MARK = b"\xff Go buildinf:"
GO_HEADER = 32
"""Bytes before the two strings, each with its length; https://pkg.go.dev/debug/buildinfo reads the same."""
SENTINEL = 16

Component = dict[str, object]


def component(kind: str, name: str, version: str, suffix: str = "", licence: str | None = None) -> Component:
    """One entry; its package URL says where it comes from."""
    url = f"pkg:{kind}/{name}@{version}{suffix}"
    entry: Component = {"type": "library", "bom-ref": url, "name": name.removeprefix("debian/")}
    entry |= {"version": version, "purl": url}
    return entry | ({"licenses": [{"expression": licence}]} if licence else {})


def debian_packages(folder: Path) -> Iterator[Component]:
    """From the records that runtime.py keeps."""
    for record in folder.glob("var/lib/dpkg/status.d/*"):
        fields = dict(re.findall(r"^([A-Z][\w-]*): (.*)", record.read_text(), re.M))
        suffix = f"?arch={fields['Architecture']}&distro=bookworm"
        if source := fields.get("Source"):
            suffix += f"&upstream={source.split()[0]}"
        yield component("deb", f"debian/{fields['Package']}", fields["Version"], suffix)


def python_distributions(folder: Path) -> Iterator[Component]:
    """From the metadata of every installed distribution, wherever it lies."""
    for file in folder.rglob("*.dist-info/METADATA"):
        metadata = email.parser.BytesParser().parsebytes(file.read_bytes(), headersonly=True)
        name = re.sub(r"[-_.]+", "-", metadata["Name"]).lower()
        yield component("pypi", name, metadata["Version"], licence=metadata["License-Expression"])


def go_modules(folder: Path) -> Iterator[Component]:
    """From the build information inside Go programs."""
    for file in folder.glob("bin/*"):
        program = file.read_bytes()
        at = program.find(GO_MARK)
        if at < 0:
            continue
        _, rest = text(program, at + GO_HEADER)
        information, _ = text(program, rest)
        found: list[tuple[str, str]] = []
        for line in information[SENTINEL:-SENTINEL].decode().splitlines():
            match line.split("\t"):
                case ["mod" | "dep", name, version, *_]:
                    found.append((name, version))
                case ["=>", name, version, *_]:  # a module in place of the one before
                    found[-1] = (name, version)
        yield from (component("golang", name, version) for name, version in found)


def text(program: bytes, at: int) -> tuple[bytes, int]:
    """A string with its length before it, in groups of seven bits; and where it ends."""
    length = shift = 0
    while True:
        length |= (program[at] & 0x7F) << shift
        shift += 7
        at += 1
        if program[at - 1] < 0x80:
            return program[at : at + length], at + length


def main(name: str, folders: list[Path]) -> None:
    """Print the bill."""
    kinds = (debian_packages, python_distributions, go_modules)
    found = [entry for folder in folders for kind in kinds for entry in kind(folder)]
    # That of `python` images belongs to no package of Debian.
    if any(path for folder in folders for path in folder.glob("usr/local/lib/python3*")):
        found.append(component("generic", "python", sys.version.split()[0]))
    bill = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": {"type": "container", "bom-ref": name, "name": name}},
        "components": [entry for _, entry in sorted({str(entry["purl"]): entry for entry in found}.items())],
    }
    json.dump(bill, sys.stdout, indent=1)


if __name__ == "__main__":
    main(sys.argv[1], [Path(folder) for folder in sys.argv[2:]])
