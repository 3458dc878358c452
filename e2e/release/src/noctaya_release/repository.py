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

HOME: Final = "https://github.com/noctaya/noctaya"
"""Where the sources are when neither the environment nor git tells."""
GITHUB: Final = re.compile(r"github\.com[:/]([\w.-]+)/([\w.-]+?)(?:\.git)?/?$")
NAMED: Final = ("values.yaml", "values.schema.json", "README.md")
"""Files of a chart that say where images are."""


@dataclass(frozen=True)
class Repository:
    url: str
    registry: Destination

    @classmethod
    def of(cls, env: Mapping[str, str], *, remote: str = "") -> Repository:
        """The one whose workflow this is, else the one that a clone came from."""
        url = HOME
        if env.get("GITHUB_REPOSITORY"):
            url = f"{env.get('GITHUB_SERVER_URL', 'https://github.com')}/{env['GITHUB_REPOSITORY']}"
        elif match := GITHUB.search(remote):
            url = f"https://github.com/{match[1]}/{match[2]}"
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
    for chart in (target / "charts").iterdir():
        for file in (chart / name for name in NAMED if (chart / name).is_file()):
            file.write_text(file.read_text().replace(REGISTRY, str(registry)))
