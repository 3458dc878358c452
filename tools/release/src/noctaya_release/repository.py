"""The repository that a release is made from: images, charts and hints carry its names."""

from __future__ import annotations

import re
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_engine.catalogue import GIT, REGISTRY, ROOT, VERSION
from noctaya_parts.commands import ToolError, run

from noctaya_release.destination import Destination

GITHUB: Final = re.compile(r"github\.com[:/]([\w.-]+)/([\w.-]+?)(?:\.git)?/?$")
NAMED: Final = (
    "charts/*/values.yaml",
    "charts/*/values.schema.json",
    "charts/*/README.md",
    "charts/*/templates/_shared.tpl",
    "services/operator/src/noctaya_operator/defaults.py",
)
"""Files that say where images are."""


@dataclass(frozen=True)
class Repository:
    url: str
    """Empty if it is not known."""
    registry: Destination

    @classmethod
    def of(cls, env: Mapping[str, str], *, remote: str = "") -> Repository:
        """The one whose workflow this is, else the one that a clone came from.

        Elsewhere than on GitHub no registry belongs to it, and images keep the name that nobody can own.
        """
        if env.get("GITHUB_REPOSITORY"):
            url = f"{env.get('GITHUB_SERVER_URL', 'https://github.com')}/{env['GITHUB_REPOSITORY']}"
        elif match := GITHUB.search(remote):
            url = f"https://github.com/{match[1]}/{match[2]}"
        else:
            return cls("", Destination.parse(REGISTRY))
        owner = url.split("/")[-2].lower()
        return cls(url, Destination("ghcr.io", owner))


def check_tag(env: Mapping[str, str]) -> None:
    """Raises ToolError when a workflow runs for a tag that names another version than the packages."""
    tag = env.get("GITHUB_REF_NAME", "") if env.get("GITHUB_REF_TYPE") == "tag" else ""
    if tag and tag != f"v{VERSION}":
        raise ToolError(f"the tag is {tag}, the packages are {VERSION}: give them the same version first")


def copy_sources(target: Path, *, registry: Destination) -> None:
    """The files of this checkout, with charts that take their images from `registry`.

    The wheel of the command has the operator's chart in it, so both are made from this copy.
    """
    listing = run(*GIT, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    for name in filter(None, listing.split("\0")):
        source, place = ROOT / name, target / name
        if source.is_symlink() or source.is_file():
            place.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(source, place, follow_symlinks=False)
    for pattern in NAMED:
        for file in target.glob(pattern):
            file.write_text(file.read_text().replace(REGISTRY, str(registry)))
