"""Which members of archives become files of the model, and under which paths. Pure.

An artifact's archives hold the model and nothing else. An image's layers are a file system, of which the
model is one directory, and in which a later layer replaces or deletes what earlier ones hold.
"""

import tarfile
from pathlib import PurePosixPath
from typing import Final

from noctaya_prewarm.cache.safe_path import PathSet, safe_path, shown
from noctaya_prewarm.errors import Refused
from noctaya_prewarm.oci.artifact import Archive
from noctaya_prewarm.oci.manifest import MAX_LAYERS

MAX_MEMBERS: Final = MAX_LAYERS
"""Files, directories and whiteouts of the model, in all archives together."""
MAX_BASE_MEMBERS: Final = 500_000
"""Members of an image that are passed over. A base image has some ten thousand."""
MODELS: Final = PurePosixPath("models")
"""Where a KServe modelcar has its model."""
ROOT: Final = PurePosixPath()
_WHITEOUT: Final = ".wh."
_OPAQUE: Final = ".wh..wh..opq"
WEIGHTS: Final = (".gguf", ".safetensors", ".bin", ".onnx", ".pt", ".pth")
_KINDS: Final = {
    tarfile.LNKTYPE: "a hard link",
    tarfile.SYMTYPE: "a symbolic link",
    tarfile.CHRTYPE: "a character device",
    tarfile.BLKTYPE: "a block device",
    tarfile.FIFOTYPE: "a pipe",
}


class WeightsAtRoot(Exception):
    """An image has weights in its root directory, so that its model is not below /models."""


class ArtifactMembers:
    """The members of an artifact's archives: plain files and directories, each path once.

    Args:
        taken: paths of the model; those of members are added.
    """

    def __init__(self, taken: PathSet) -> None:
        self._taken = taken
        self._count = 0

    def place(self, member: tarfile.TarInfo, archive: Archive) -> PurePosixPath | None:
        """The path to write a member to; None if there is nothing to write.

        Raises:
            Refused: it is no plain file or directory, has an unacceptable name, or is one too many.
        """
        path = _path_of(member.name, member, archive)
        if any(part.startswith(_WHITEOUT) for part in path.parts):
            raise Refused(
                f"{archive.layer} deletes files of other layers ({shown(member.name)}), which only the "
                "layers of an image may do"
            )
        if not path.is_relative_to(archive.folder):
            raise Refused(
                f"{archive.layer} holds {shown(str(path))}, which is outside of its directory "
                f"{shown(str(archive.folder))}"
            )
        return self._admit(path, member, archive)

    def _admit(self, path: PurePosixPath, member: tarfile.TarInfo, archive: Archive) -> PurePosixPath | None:
        self._count_one()
        if member.isdir():
            self._taken.add_folder(path)
            return None
        if not member.isreg():
            kind = _KINDS.get(
                member.type, f"a member of the unknown kind {shown(member.type.decode('latin-1'))}"
            )
            raise Refused(
                f"{archive.layer} contains {kind}, {shown(member.name)}; a model may hold only files and "
                "directories"
            )
        self._taken.add_file(path)
        return path

    def _count_one(self) -> None:
        self._count += 1
        if self._count > MAX_MEMBERS:
            raise Refused(f"the archives hold more than {MAX_MEMBERS} files and directories")


class ImageMembers(ArtifactMembers):
    """The members of an image's layers, newest layer first, so that nothing replaced is ever written.

    Args:
        taken: paths of the model; those of members are added.
        root: the image's directory that is the model.
    """

    def __init__(self, taken: PathSet, *, root: PurePosixPath) -> None:
        super().__init__(taken)
        self.only_files = True
        """Whether all members so far were plain files and directories."""
        self.has_weights = self.has_weights_elsewhere = False
        """Whether weights were seen within `root`, and outside it."""
        self._root = root
        self._passed_over = 0
        self._archive: Archive | None = None
        self._newer, self._current = _Changes(), _Changes()

    def place(self, member: tarfile.TarInfo, archive: Archive) -> PurePosixPath | None:
        """The path to write a member to; None if it is outside the model, replaced or deleted.

        Raises:
            Refused: as for an artifact, but only for what is part of the model.
            WeightsAtRoot: `root` is the wrong guess.
        """
        if archive is not self._archive:
            self._newer.add(self._current)
            self._archive, self._current = archive, _Changes()
        # Container runtimes take an absolute name as relative to the image.
        name = member.name.lstrip("/").removeprefix("./") or "."
        self.only_files &= member.isreg() or member.isdir()
        if not self._concerns_model(name):
            self._pass_over()
            if member.isreg() and "/" not in name and name.endswith(WEIGHTS):
                self._note_weights_at_root(name)
            elif member.isreg() and name.endswith((".gguf", ".safetensors")):  # a base has .bin and .pth too
                self.has_weights_elsewhere = True
            return None
        path = _path_of(name, member, archive)
        if self._newer.hides(path):
            self._pass_over()
        elif path.name.startswith(_WHITEOUT):
            self._count_one()
            self._current.note_whiteout(path)
        elif not member.isdir() and path in self._newer.folders:
            self._count_one()
            self._current.replaced.add(path)
        elif path != ROOT or not member.isdir():
            self._current.note_member(path, is_folder=member.isdir())
            self.has_weights |= name.endswith(WEIGHTS)
            return self._admit(path.relative_to(self._root), member, archive)
        return None

    def _concerns_model(self, name: str) -> bool:
        """Names elsewhere are not checked: those of a base image may hold backslashes, for example."""
        top = name.partition("/")[0]
        return self._root == ROOT or top in {self._root.name, _WHITEOUT + self._root.name, _OPAQUE}

    def _note_weights_at_root(self, name: str) -> None:
        if name.startswith(_WHITEOUT):
            self._count_one()
            self._current.note_whiteout(PurePosixPath(name))
        elif not self._newer.hides(PurePosixPath(name)):
            raise WeightsAtRoot

    def _pass_over(self) -> None:
        self._passed_over += 1
        if self._passed_over > MAX_BASE_MEMBERS:
            raise Refused(f"the image holds more than {MAX_BASE_MEMBERS} files beside the model")


class _Changes:
    """What some layers do to the layers below them."""

    def __init__(self) -> None:
        self.replaced: set[PurePosixPath] = set()
        """Files and whiteouts: each hides its path and all below it."""
        self.emptied: set[PurePosixPath] = set()
        """Opaque directories: each hides all below it."""
        self.folders: set[PurePosixPath] = set()

    def note_member(self, path: PurePosixPath, *, is_folder: bool) -> None:
        (self.folders if is_folder else self.replaced).add(path)
        self.folders.update(path.parents)

    def note_whiteout(self, path: PurePosixPath) -> None:
        if path.name == _OPAQUE:
            self.emptied.add(path.parent)
        else:
            self.replaced.add(path.parent / path.name.removeprefix(_WHITEOUT))

    def add(self, other: "_Changes") -> None:
        self.replaced |= other.replaced
        self.emptied |= other.emptied
        self.folders |= other.folders

    def hides(self, path: PurePosixPath) -> bool:
        return path in self.replaced or any(up in self.replaced or up in self.emptied for up in path.parents)


def _path_of(name: str, member: tarfile.TarInfo, archive: Archive) -> PurePosixPath:
    # `tar -C folder -c .` writes the directory "." and names that begin with "./".
    if member.isdir() and name == ".":
        return ROOT
    return safe_path(name.removeprefix("./"), what=f"a name in {archive.layer},")
