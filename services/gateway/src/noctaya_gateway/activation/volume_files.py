"""How the files of a Kubernetes volume are written: all of them anew, in a folder beside those of before, to
which one link then leads. So a file there is always whole, and its time says nothing about its content."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path

from noctaya_service.process.file_events import SWAPPED


def version_of(folder: Path) -> str:
    """Where the link leads, another place after each change; empty for a folder that is no volume."""
    try:
        return os.readlink(folder / SWAPPED)  # noqa: PTH115  a text is wanted
    except OSError:
        return ""


def lacks_links(folder: Path, names: Iterable[str]) -> bool:
    """Whether the volume has files that its listing `names` lacks: the kubelet links them after the swap."""
    try:
        return not set(names).issuperset(os.listdir(folder / SWAPPED))  # noqa: PTH208  names are wanted
    except OSError:
        return False
