"""Repairs a model's directory file by file, while engines may read it.

The new files arrive in the partial directory first, so a source that fails costs nothing. Files that no
download has listed stay, and a file that somebody may have changed is renamed, not overwritten.
"""

import logging
import os
import shutil
from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property
from pathlib import PurePosixPath

from noctaya_service.weights.gguf_header import BadHeader, UnknownVersion, read_header
from noctaya_service.weights.safetensors_header import read_tensors

from noctaya_prewarm.cache.disk import sync_directory
from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.cache.marker import MarkedFile, Marker
from noctaya_prewarm.cache.prune import is_model_name
from noctaya_prewarm.cache.safe_path import safe_path
from noctaya_prewarm.cache.tree import Tree
from noctaya_prewarm.cache.verify import expected_digest, problem_of
from noctaya_prewarm.cache.workspace import Workspace, has_same_content, marked_file
from noctaya_prewarm.errors import Refused
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.copies import is_weights

_ASIDE = ".changed-"

logger = logging.getLogger(__name__)


def aside_name(name: str, status: os.stat_result) -> str:
    """Name a file that is set aside, so that no engine takes it for a part of the model."""
    return f"{name}{_ASIDE}{int(status.st_mtime)}"


class Repair:
    """One repair, while the lease is held. Its methods raise OSError and PrewarmError."""

    def __init__(self, run: Run, workspace: Workspace, marker: Marker | None) -> None:
        self._run = run
        self._partial = workspace.partial
        self._listed = marker.files if marker else ()
        self.revision = marker.revision if marker else ""
        self.tree = Tree(workspace.target)

    @classmethod
    def of(cls, run: Run, workspace: Workspace, marker: object) -> "Repair | None":
        """Begin a repair, if the run is one and the target is a directory that an agent has made."""
        target = workspace.target
        if not run.settings.repair or not target.is_dir():
            return None
        if isinstance(marker, Marker):
            return cls(run, workspace, marker)
        return cls(run, workspace, None) if is_model_name(target.name) else None

    @cached_property
    def intact(self) -> dict[str, MarkedFile]:
        """The files that are as they were downloaded, by their paths."""
        return {file.path: file for file in self._listed if self._holds(file)}

    def find(self, file: RemoteFile) -> MarkedFile | None:
        """Return the file of the target, if it needs no download."""
        if known := self.intact.get(str(file.path)):
            return known if has_same_content(known, file) else None
        if file.digest is None:
            return None
        wanted = marked_file(file, file.digest, 0)
        return wanted if self._holds(wanted) else None

    def make_room(self, paths: Iterable[str]) -> None:
        """Remove the weights among files that are about to be replaced, and their copies that were set aside.

        The caller has found the disk full and the source readable. What a person may have edited stays.
        """
        weights = set(filter(is_weights, paths))
        listed = {file.path: file for file in self._listed if file.path in weights}
        for path, status in list(self.tree.files()):
            download = listed.get(str(path).partition(_ASIDE)[0])
            if download is None:
                continue
            if str(path) in self.intact or self._is_plain_damage(path, status, download):
                self.tree.remove(path)
                self.intact.pop(str(path), None)
                self._run.notes += (f"{path} was deleted, because the cache has no room for two copies",)

    def _is_plain_damage(self, path: PurePosixPath, status: os.stat_result, download: MarkedFile) -> bool:
        """Tell whether a file that differs from its download was cut short, or changed without a write."""
        if status.st_size >= download.size:
            return status.st_mtime_ns == download.mtime_ns
        read = read_header if download.path.endswith(".gguf") else read_tensors
        with (
            suppress(BadHeader, UnknownVersion, Refused),
            os.fdopen(self.tree.open_file(path, os.O_RDONLY), "rb") as file,
        ):
            read(file, status.st_size)
            return False  # smaller weights, such as somebody's quantisation
        return True

    def install(self, files: Iterable[MarkedFile]) -> list[MarkedFile]:
        """Move the files that have arrived into the target. Returns all files, for the marker."""
        installed = [self._install(file) for file in files]
        for path in self.intact.keys() - {file.path for file in installed}:
            self.tree.remove(safe_path(path))  # it belongs to a revision that the source has lost
        for folder in self.tree.folders():
            sync_directory(folder)
        shutil.rmtree(self._partial.root)
        return installed

    def _install(self, file: MarkedFile) -> MarkedFile:
        path = safe_path(file.path)
        if self._partial.stat(path) is not None and not self._has_already(file):
            self._set_aside(file)
            self.tree.move(path, path, origin=self._partial)
        status = self.tree.stat(path)
        return file.model_copy(update={"mtime_ns": status.st_mtime_ns if status else 0})

    def _has_already(self, file: MarkedFile) -> bool:
        if known := self.intact.get(file.path):
            return expected_digest(known) == expected_digest(file)
        return self._holds(file)

    def _set_aside(self, file: MarkedFile) -> None:
        path = safe_path(file.path)
        status = self.tree.stat(path)
        if status is None or file.path in self.intact:
            return
        aside = path.with_name(aside_name(path.name, status))
        self.tree.move(path, aside)
        self._run.notes += (f"the changed {path} was set aside as {aside.name}",)
        logger.warning("set aside", extra={"file": str(aside)})

    def _holds(self, file: MarkedFile) -> bool:
        return not problem_of(self._run, self.tree, file, deep=True)
