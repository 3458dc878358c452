"""A user without root who has Podman, as on a new Ubuntu.

The account, its mounts and its processes exist only in private namespaces, so they end with the tests.
"""

import os
import stat
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from noctaya_engine.catalogue import ROOT
from noctaya_engine.debian import PACKAGES, PATH, ensure_archive
from noctaya_engine.engine import SCRATCH, private_namespaces
from noctaya_engine.package_index import machine_settings
from noctaya_parts.commands import run
from noctaya_parts.debian import ensure_packages

NAME: Final = "newcomer"
ID: Final = 61000
RUNTIME_FOLDER: Final = SCRATCH / NAME
PYTHON_IMAGE: Final = "docker.io/library/python:3.11-slim-bookworm"
"""A base from Debian's packages gets this name."""
NO_DOCKER_HUB: Final = '[[registry]]\nlocation = "docker.io"\nblocked = true\n'
SETTINGS: Final = """\
network.network_config_dir = "{home}/cni"
engine.runtime = "{programs}/runc"
"""
"""conda-forge's Podman would write into its own folder, and prefer the machine's runtime to its own."""
MOUNT_FLAGS: Final = {
    "/dev": "nosuid",
    "/dev/shm": "nosuid,nodev",
    "/proc": "nosuid,nodev,noexec",
    "/sys": "nosuid,nodev,noexec",
    str(SCRATCH): "nosuid,nodev",
}
"""As systemd sets them. They matter, because a user namespace may not drop them."""
WAY_TO_PACKAGES: Final = ("PIP_", "UV_INDEX", "UV_DEFAULT_INDEX", "SSL_CERT_", "REQUESTS_CA_")
"""Beginnings of the variables that the user gets from us."""


@dataclass(frozen=True)
class RootlessUser:
    home: Path
    podman: Path
    enter: tuple[str, ...]

    def run(self, command: str, stdin: str = "") -> str:
        """Run a shell command in the home folder, and return its output."""
        become = ("setpriv", f"--reuid={ID}", f"--regid={ID}", "--clear-groups")
        variables = [f"{name}={value}" for name, value in self._environment().items()]
        shell = ("env", "--ignore-environment", f"--chdir={self.home}", *variables, "sh", "-ec", command)
        return run(*self.enter, *become, *shell, stdin=stdin, label=command)

    def write(self, name: str, text: str) -> None:
        """Write a file that the user may also run."""
        self.run(f"install -D /dev/null {name} && cat > {name}", stdin=text)

    def _environment(self) -> dict[str, str]:
        return {
            **{name: value for name, value in os.environ.items() if name.startswith(WAY_TO_PACKAGES)},
            **machine_settings().proxies,
            "HOME": str(self.home),
            "USER": NAME,
            "LANG": "C.UTF-8",
            "PATH": f"{self.home}/bin:{self.podman.parent}:/usr/bin:{PATH}",
            "TMPDIR": f"{self.home}/tmp",
            "XDG_RUNTIME_DIR": str(RUNTIME_FOLDER),
            "DOCKER_HOST": f"unix://{self.home}/no-docker",
        }


@contextmanager
def rootless_user(podman: Path, *, home_flags: str = "defaults") -> Iterator[RootlessUser]:
    """Make a user who has this Podman and the base image, and can read this checkout and its Python."""
    ensure_packages("uidmap")
    base = ensure_archive("python", PACKAGES, fresh=False, report=print)
    # Only root may enter pytest's own folders.
    with TemporaryDirectory(prefix="rootless-") as name, private_namespaces(Path(name, "log")) as enter:
        home = _add_account(Path(name), enter)
        run(*enter, "mount", "--bind", f"--options={home_flags}", home, home)
        _share([home, ROOT, Path(sys.base_prefix), podman.parents[1], base.parent], enter)
        user = RootlessUser(home, podman, enter)
        user.write(".config/containers/registries.conf", NO_DOCKER_HUB)
        user.write(".config/containers/containers.conf", SETTINGS.format(home=home, programs=podman.parent))
        user.run(f"podman import --change='ENV PATH={PATH}' {base} {PYTHON_IMAGE}")
        yield user


def _add_account(folder: Path, enter: tuple[str, ...]) -> Path:
    """Make the account, and return its home."""
    folder.chmod(0o755)
    home = folder / "home"
    files = {
        "passwd": Path("/etc/passwd").read_text() + f"{NAME}:x:{ID}:{ID}::{home}:/bin/sh\n",
        "subuid": f"{NAME}:10000000:65536\n",
        "subgid": f"{NAME}:10000000:65536\n",
    }
    for name, text in files.items():
        (folder / name).write_text(text)
        run(*enter, "mount", "--bind", folder / name, f"/etc/{name}")
    for place, flags in MOUNT_FLAGS.items():
        run(*enter, "mount", f"--options=remount,bind,{flags}", place)
    run(*enter, "chmod", "1777", "/dev/shm")
    owned = (home, home / "tmp", RUNTIME_FOLDER)
    run(*enter, "install", "--directory", f"--owner={ID}", f"--group={ID}", "--mode=750", *owned)
    return home


def _share(folders: list[Path], enter: tuple[str, ...]) -> None:
    """Cover each closed parent of these folders, such as /root, with one that holds only them."""
    covers: dict[Path, Path] = {}
    for folder in folders:
        closed = [parent for parent in folder.parents if not parent.stat().st_mode & stat.S_IXOTH]
        if closed:
            outermost = closed[-1]
            cover = covers.setdefault(outermost, SCRATCH / f"cover-{len(covers)}")
            run(*enter, "mount", "--bind", "--mkdir", folder, cover / folder.relative_to(outermost))
    for parent, cover in covers.items():
        run(*enter, "mount", "--rbind", cover, parent)
