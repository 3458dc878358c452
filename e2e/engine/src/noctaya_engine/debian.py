"""Base images out of Debian's packages, for machines that reach no image registry."""

import hashlib
import os
from typing import Final

from noctaya_parts.commands import Report, run
from noctaya_parts.debian import ensure_packages

from .engine import SCRATCH, Engine

SUITE: Final = "bookworm"
PACKAGES: Final = "apt,ca-certificates,netbase,python3-venv"
"""What `python:3.11-slim-bookworm` has too. A further library here would hide that users' builds lack it."""
OPTIONS: Final = (
    "--dpkgopt=force-unsafe-io",
    *(f"--dpkgopt=path-exclude=/usr/share/{folder}/*" for folder in ("man", "locale", "info")),
)


def ensure_python_image(engine: Engine, *, fresh: bool, report: Report) -> str:
    """Return the name of an image with Python."""
    return ensure_debian_image(engine, "python", PACKAGES, fresh=fresh, report=report)


def ensure_debian_image(engine: Engine, name: str, packages: str, *, fresh: bool, report: Report) -> str:
    """Return the image's name. mmdebstrap mounts file systems, so it runs in the engine's namespaces."""
    options = ("--variant=essential", f"--include={packages}", *OPTIONS)
    key = hashlib.sha256(" ".join(options).encode()).hexdigest()[:12]
    reference = f"localhost/noctaya-{name}:{SUITE}-{key}"
    if engine.identity(reference) and not fresh:
        return reference
    report("base image: installing Debian's packages")
    ensure_packages("mmdebstrap", "debian-archive-keyring", report=report)  # Ubuntu lacks Debian's keys
    mirror = os.environ.get("NOCTAYA_DEBIAN_MIRROR", "").rstrip("/")
    sources = [
        f"deb {mirror}/debian {SUITE} main",
        f"deb {mirror}/debian {SUITE}-updates main",
        f"deb {mirror}/debian-security {SUITE}-security main",
    ]
    tar = SCRATCH / "debian.tar"
    command = ["mmdebstrap", *options, SUITE, str(tar), *(sources if mirror else [])]
    run(*engine.enter, *command, env={"TMPDIR": str(SCRATCH)}, label="mmdebstrap")
    engine("import", tar, reference)
    run(*engine.enter, "rm", tar)
    return reference
