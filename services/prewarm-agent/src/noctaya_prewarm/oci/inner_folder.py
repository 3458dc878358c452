"""Shows a model that was pushed as a folder at the top of its directory, where engines look for it.

The files stay where the artifact has them, and the top gets links. So a service that names the folder works
too, and a complete cache can get the links while an engine reads it.
"""

import logging
import posixpath
from collections.abc import Sequence
from pathlib import PurePosixPath
from typing import Final

from noctaya_prewarm.cache.marker import MarkedFile
from noctaya_prewarm.cache.tree import Tree
from noctaya_prewarm.oci.members import ROOT, WEIGHTS

_CONFIGURATIONS: Final = ("config.json", "model_index.json")

logger = logging.getLogger(__name__)


def link_inner_folder(tree: Tree, files: Sequence[MarkedFile]) -> None:
    """Link the entries of the model's folder at the top of `tree`, except where the name is taken."""
    try:
        for entry in _inner_entries([PurePosixPath(file.path) for file in files]):
            link = PurePosixPath(entry.name)
            if tree.stat(link) is None:
                tree.link(link, to=entry)
    except OSError as error:
        # Some file systems have no links. A service that names the folder needs none.
        logger.warning("the model can't be linked, so name its inner folder", extra={"why": str(error)})


def remove_links(tree: Tree) -> None:
    """Remove the links at the top, which could be in the way of another artifact's folders."""
    for path in tree.root.iterdir():
        if path.is_symlink():
            path.unlink()


def _inner_entries(paths: Sequence[PurePosixPath]) -> set[PurePosixPath]:
    """List what is in the deepest folder that has all weights and configurations, unless that is the top."""
    parents = [path.parent for path in paths if path.suffix in WEIGHTS or path.name in _CONFIGURATIONS]
    folder = PurePosixPath(posixpath.commonpath(parents or [ROOT]))
    if folder == ROOT:
        return set()
    entries = {path.relative_to(folder).parts[0] for path in paths if path.is_relative_to(folder)}
    # No engine reads hidden files, and at the top one could pass for the agent's own.
    return {folder / name for name in entries if not name.startswith(".")}
