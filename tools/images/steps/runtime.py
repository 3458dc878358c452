"""Copies what a service runs on into a folder: this Python, the libraries it loads, certificates.

    runtime.py TARGET [NAME...]

Each NAME is a further program or library (`sh`, `libgomp.so.1`). Nothing else comes along, so an image made
of the folder has no shell, no package manager and nothing setuid. Runs in the build stage of an image, on
`python:3.11-slim-bookworm` as well as on Debian's own Python.
"""

import functools
import os
import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

LIBRARIES = (
    "libdl.so.2",
    "libgcc_s.so.1",
    "libpthread.so.0",
    "libresolv.so.2",
    "librt.so.1",
    "libstdc++.so.6",
    "libutil.so.1",
)
"""Compiled packages from the package index expect them on every system (PEP 600)."""
PROGRAMS = ("env",)
"""The commands start through it; stoppable.py says why."""
DATA = (
    "/etc/debian_version",
    "/etc/group",
    "/etc/ld.so.conf",
    "/etc/ld.so.conf.d",
    "/etc/mime.types",
    "/etc/nsswitch.conf",
    "/etc/os-release",
    "/etc/passwd",
    "/etc/protocols",
    "/etc/services",
    "/etc/ssl/certs/ca-certificates.crt",
    "/usr/lib/locale/C.utf8",
    "/usr/lib/ssl/openssl.cnf",
)
GENERATED = {"/etc/ssl/certs/ca-certificates.crt": "ca-certificates"}
"""Files that a package makes when it is installed, so that its list of files lacks them."""
LINKS = {
    "usr/lib/ssl/cert.pem": "/etc/ssl/certs/ca-certificates.crt",
    "usr/lib/ssl/certs": "/etc/ssl/certs",
}
FOLDERS = ("dev", "home", "mnt", "opt", "proc", "root", "run", "sys", "tmp", "var/tmp")
NOT_NEEDED = re.compile(
    r"test|tests|idlelib|tkinter|turtledemo|ensurepip|lib2to3|pydoc_data|config-3.*|(site|dist)-packages|"
    r"_tkinter.*|__pycache__|EXTERNALLY-MANAGED"
)
"""Parts of the standard library. The official base has `_tkinter` without the libraries that it needs."""
DPKG = Path("/var/lib/dpkg")
USER = 65532


class Root:
    """The folder that becomes the root of an image."""

    def __init__(self, target: Path) -> None:
        self.target = target
        self.copied: set[Path] = set()
        for folder in FOLDERS:
            (target / folder).mkdir(parents=True)
        for folder in ("tmp", "var/tmp"):
            (target / folder).chmod(0o1777)
        for link in Path("/").iterdir():  # /bin, /lib and the like lead into /usr
            if link.is_symlink():
                (target / link.readlink()).mkdir(parents=True, exist_ok=True)
                (target / link.name).symlink_to(link.readlink())

    def add(self, path: Path) -> None:
        """A file at its own place, with what it links to; a folder with all that a service may need of it."""
        real = located(path)
        place = self.target / real.relative_to("/")
        if real in self.copied or not os.path.lexists(real):
            return
        if real.is_dir() and not real.is_symlink():
            for inside in real.iterdir():
                if not NOT_NEEDED.fullmatch(inside.name):
                    self.add(inside)
            return
        self.copied.add(real)
        place.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(real, place, follow_symlinks=False)
        if real.is_symlink():
            self.add(real.parent / real.readlink())
        else:
            place.chmod(real.stat().st_mode & 0o755)

    def add_libraries(self) -> None:
        """The shared libraries of everything that is there."""
        programs = [path for path in self.copied if not path.is_symlink() and is_elf(path)]
        said = subprocess.run(["ldd", *programs], capture_output=True, text=True, check=False).stdout
        for library in sorted(set(re.findall(r"(/\S+) \(0x", said))):
            self.add(Path(library))

    def record_packages(self) -> None:
        """What the files belong to, where scanners look for it in images without dpkg, and the licences."""
        status = (DPKG / "status").read_text().strip().split("\n\n")
        records = {re.search(r"^Package: (.+)", record, re.M)[1]: record for record in status}  # type: ignore[index]
        found = {GENERATED[name] for name in GENERATED if Path(name) in self.copied}
        for listing in (DPKG / "info").glob("*.list"):
            if any(located(Path(line)) in self.copied for line in listing.read_text().splitlines()[1:]):
                found.add(listing.stem.partition(":")[0])
        (self.target / "var/lib/dpkg/status.d").mkdir(parents=True)
        for name in found:
            (self.target / "var/lib/dpkg/status.d" / name).write_text(records[name] + "\n")
            self.add(Path("/usr/share/doc", name, "copyright"))


def located(path: Path) -> Path:
    """The path without links in its folders."""
    return Path(folder_of(str(path.parent)), path.name)


@functools.cache
def folder_of(folder: str) -> str:
    """A folder without links in it."""
    return os.path.realpath(folder)


def is_elf(path: Path) -> bool:
    """Whether it is a compiled program or library."""
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def find(name: str) -> Path:
    """Return the path of a program or library, or exit if the base lacks it."""
    places = [Path("/usr/bin", name), *Path("/usr/lib").glob(f"*-linux-gnu/{name}")]
    for path in places:
        if path.exists():
            return path
    sys.exit(f"the base image lacks {name}; install its package in the Dockerfile")


def main(target: Path, names: list[str]) -> None:
    """Make the folder."""
    named = [find(name) for name in (*PROGRAMS, *LIBRARIES, *names)]
    root = Root(target)
    python = Path(sys.base_prefix, "bin/python3")
    standard_library = Path(sysconfig.get_path("stdlib"))
    for path in (python, standard_library, *map(Path, DATA), *named):
        root.add(path)
    root.add_libraries()
    root.record_packages()
    for link, destination in LINKS.items():
        (target / link).symlink_to(destination)
    with (target / "etc/passwd").open("a") as users, (target / "etc/group").open("a") as groups:
        users.write(f"nonroot:x:{USER}:{USER}:nonroot:/tmp:/sbin/nologin\n")
        groups.write(f"nonroot:x:{USER}:\n")
    subprocess.run(["ldconfig", "-r", target], check=True)
    compiled: list[str | Path] = [
        "-m",
        "compileall",
        "-q",
        "-j0",
        "--invalidation-mode=unchecked-hash",
        "-s",
        target,
        "-p",
        "/",
    ]
    subprocess.run([sys.executable, *compiled, target / standard_library.relative_to("/")], check=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
