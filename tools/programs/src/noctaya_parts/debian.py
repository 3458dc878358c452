"""Installs the Debian packages that don't work when only unpacked, such as podman and iptables."""

import os
import platform
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from .cache import locked
from .commands import Report, ToolError, ToolMissing, probe, run
from .program import which

POLICY = Path("/usr/sbin/policy-rc.d")
"""Debian runs this before it starts a service; exit code 101 forbids the start."""
MARK = "# by noctaya_parts:"
OPTIONS = ("--yes", "--quiet", "--no-remove", "--no-install-recommends", "--option=DPkg::Lock::Timeout=300")
SUITE = "bookworm"
ROOT_OPTIONS = (
    "--hook-dir=/usr/share/mmdebstrap/hooks/merged-usr",  # else usrmerge brings Perl's libraries
    "--dpkgopt=force-unsafe-io",
    *(f"--dpkgopt=path-exclude=/usr/share/{folder}/*" for folder in ("man", "locale", "info")),
)


def is_debian() -> bool:
    """Whether this machine runs Debian itself. On Ubuntu, apt knows no mirror of Debian."""
    try:
        return platform.freedesktop_os_release()["ID"] == "debian"
    except OSError:
        return False


def ensure_packages(*names: str, report: Report = print) -> None:
    """Install the missing packages, without starting a service or removing another package."""
    if not (missing := _missing(names)):
        return
    listed = " ".join(missing)
    if not which("apt-get"):
        raise ToolMissing(f"no apt-get here: install the equivalent of Debian's {listed}")
    if os.geteuid() != 0:
        raise ToolMissing(f"missing; please run: sudo apt-get install {listed}")
    lock = Path(tempfile.gettempdir()) / "noctaya-apt.lock"
    install = ("apt-get", "install", *OPTIONS, *missing)
    env = {"DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C"}
    with locked(lock, waiting=lambda: report("waiting for another installation")), no_service_starts():
        report(f"installing {listed}")
        try:
            run(*install, env=env)
        except ToolError:  # usually the package lists are missing or old
            run("apt-get", "update", "--quiet", env=env)
            run(*install, env=env, label=f"apt-get install {listed}")
    if missing := _missing(names):
        raise ToolMissing(f"{' '.join(missing)} is still missing after apt-get has installed it")


def _missing(names: Sequence[str]) -> list[str]:
    """A program of the same name counts as the package: Docker's packages also bring runc."""
    status = ("dpkg-query", "--show", "--showformat=${db:Status-Status}")
    return [name for name in names if not which(name) and probe(*status, name) != "installed"]


@contextmanager
def no_service_starts() -> Iterator[None]:
    if POLICY.exists() and MARK not in POLICY.read_text():  # the machine has its own policy
        yield
        return
    # If we are killed, the file stays but forbids nothing.
    POLICY.write_text(
        f"#!/bin/sh\n{MARK} no service starts while process {os.getpid()} installs packages\n"
        f"kill -0 {os.getpid()} 2>/dev/null && exit 101\nexit 0\n"
    )
    POLICY.chmod(0o755)
    try:
        yield
    finally:
        POLICY.unlink(missing_ok=True)


def root_options(packages: str) -> list[str]:
    return ["--variant=essential", f"--include={packages}", *ROOT_OPTIONS]


def bootstrap_command(packages: str, tar: Path, *, report: Report) -> list[str]:
    """Return the command that writes a Debian root with these packages. It mounts file systems."""
    ensure_packages("mmdebstrap", "debian-archive-keyring", report=report)  # Ubuntu lacks Debian's keys
    command = ["mmdebstrap", *root_options(packages), SUITE, str(tar)]
    if mirror := os.environ.get("NOCTAYA_DEBIAN_MIRROR", "").rstrip("/"):
        command += [
            f"deb {mirror}/debian {SUITE} main",
            f"deb {mirror}/debian {SUITE}-updates main",
            f"deb {mirror}/debian-security {SUITE}-security main",
        ]
    return command
