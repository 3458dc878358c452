"""Base images out of Debian's packages, for machines that reach no image registry."""

import hashlib
from pathlib import Path
from typing import Final

from noctaya_parts.cache import locked
from noctaya_parts.commands import Report, run
from noctaya_parts.debian import SUITE, bootstrap_command, root_options

from .engine import SCRATCH, Engine, cache_folder, private_namespaces

PACKAGES: Final = "apt,ca-certificates,netbase,python3-venv"
"""What `python:3.11-slim-bookworm` has too. A further library here would hide that users' builds lack it."""
PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def ensure_python_image(engine: Engine, *, fresh: bool, report: Report) -> str:
    """Return the name of an image with Python."""
    return ensure_debian_image(engine, "python", PACKAGES, fresh=fresh, report=report)


def ensure_debian_image(engine: Engine, name: str, packages: str, *, fresh: bool, report: Report) -> str:
    """Put an image with these packages into Docker or podman, and return its name. Making it needs root."""
    reference = f"localhost/noctaya-{name}:{SUITE}-{_key(packages)}"
    if fresh or not engine.identity(reference):
        archive = ensure_archive(name, packages, fresh=fresh, report=report)
        engine("import", f"--change=ENV PATH={PATH}", archive, reference)
    return reference


def ensure_archive(name: str, packages: str, *, fresh: bool, report: Report) -> Path:
    """Return a Debian root with these packages. It is cached, because the tests' engines start empty."""
    archive = cache_folder() / "bases" / f"{name}-{_key(packages)}.tar"
    with locked(archive.with_suffix(".lock"), waiting=lambda: report("base image: waiting for its build")):
        if fresh or not archive.exists():
            _bootstrap(archive, packages, report)
    return archive


def _key(packages: str) -> str:
    return hashlib.sha256(" ".join(root_options(packages)).encode()).hexdigest()[:12]


def _bootstrap(archive: Path, packages: str, report: Report) -> None:
    report("base image: installing Debian's packages")
    unfinished = archive.with_suffix(".partial.tar")
    command = bootstrap_command(packages, unfinished, report=report)
    # mmdebstrap mounts file systems, which a killed run must not leave behind.
    with private_namespaces(archive.with_suffix(".log")) as enter:
        run(*enter, *command, env={"TMPDIR": str(SCRATCH)}, label="mmdebstrap")
    unfinished.replace(archive)
