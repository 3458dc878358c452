"""From verified layers to files in the partial directory of a model.

A layer that is a file is hashed while it is copied. A layer that is an archive is hashed as a whole before
its first byte is interpreted, and its members are hashed as they are written: the marker vouches for them.
"""

import copy
import hashlib
import io
import os
from collections.abc import Iterable
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Final

from noctaya_prewarm.cache.digest import Digest, Kind
from noctaya_prewarm.cache.disk import write_all
from noctaya_prewarm.cache.lease import Lease
from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.cache.marker import MarkedFile
from noctaya_prewarm.cache.safe_path import PathSet
from noctaya_prewarm.cache.workspace import Workspace
from noctaya_prewarm.errors import IntegrityFault, Refused
from noctaya_prewarm.oci.archive import Budget, TarStream
from noctaya_prewarm.oci.artifact import Archive, Content, PlainFile
from noctaya_prewarm.oci.layout import Layout
from noctaya_prewarm.oci.manifest import ANNOTATION_TITLE, check_digest
from noctaya_prewarm.oci.members import MODELS, ROOT, ArtifactMembers, ImageMembers, WeightsAtRoot
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

_BLOCK: Final = 1 << 20


class Unpacker:
    """Writes the files of one artifact. Whoever uses it holds the lease.

    Args:
        run: ends the work when it ends.
        content: what the artifact consists of.
        lease: is checked before every write.
        layout: where the layers are.
        workspace: where the files go.
    """

    def __init__(
        self, run: Run, content: Content, *, lease: Lease, layout: Layout, workspace: Workspace
    ) -> None:
        self._run = run
        self._content = content
        self._budget = Budget(stored=content.packed)
        self._lease = lease
        self._layout = layout
        self._workspace = workspace
        self._checked: set[str] = set()
        self.was_below_models = False
        """Whether the agents that unpacked images whole put this model into a directory `models`."""

    def copy(self, file: PlainFile) -> MarkedFile:
        """Copy one layer to its place.

        Raises:
            IntegrityFault: it is not what the manifest says.
            OSError: it can't be written.
        """
        source = self._layout.open_layer(file.layer)
        try:
            digest = Digest(kind=Kind.SHA256, value=file.layer.digest)
            wanted = RemoteFile(path=file.path, size=file.layer.size, digest=digest)
            return self._write(wanted, _Blob(self._run, source), file.layer.digest, str(file.layer))
        finally:
            os.close(source)

    def unpack(self) -> list[MarkedFile]:
        """Unpack all archives, beside the layers that are files.

        Raises:
            Refused: an archive holds something that is never written, or a file that another layer holds.
            IntegrityFault: it is not what the manifest says.
            OSError: it can't be written.
        """
        taken = PathSet()
        for file in self._content.files:
            taken.add_file(file.path)
        files = self._unpack_all(self._content.archives, ArtifactMembers(taken))
        if self._content.layers:
            files += self._unpack_image(taken)
        if not (files or self._content.files):
            raise Refused("the artifact's archives hold no file")
        return files

    def _unpack_image(self, taken: PathSet) -> list[MarkedFile]:
        """The files below /models or, if the model is not there, all files of the image."""
        layers = self._content.layers[::-1]
        budget, done = copy.copy(self._budget), self._run.progress.snapshot().bytesDone
        members = ImageMembers(copy.deepcopy(taken), root=MODELS)
        try:
            files = self._unpack_all(layers, members)
            if files and (members.has_weights or not members.has_weights_elsewhere):
                titled = any(ANNOTATION_TITLE in one.layer.annotations for one in layers)
                self.was_below_models = members.only_files and not titled
                return files
            hint = (
                f"the image has no {'weights' if files else 'files'} below /models, so all of it is the model"
            )
        except WeightsAtRoot:
            hint = "the image has weights in its root directory, so all of it is taken as the model"
        self._budget = budget
        self._run.progress.take_back(self._run.progress.snapshot().bytesDone - done)
        try:
            return self._unpack_all(layers, ImageMembers(taken, root=ROOT))
        except Refused as error:
            raise Refused(f"{hint}, and {error}") from error

    def _unpack_all(self, archives: Iterable[Archive], members: ArtifactMembers) -> list[MarkedFile]:
        return [file for archive in archives for file in self._unpack_one(archive, members)]

    def _unpack_one(self, archive: Archive, members: ArtifactMembers) -> list[MarkedFile]:
        what = str(archive.layer)
        handle = self._layout.open_layer(archive.layer)
        try:
            if archive.layer.digest not in self._checked:
                self._layout.check_layer(archive.layer, handle)
                self._checked.add(archive.layer.digest)
            blob = _Blob(self._run, handle)
            stream = TarStream(blob, budget=self._budget, what=what, hashed=bool(archive.tar_digest))
            written = [
                self._write(RemoteFile(path=path, size=member.size), stream, "", what)
                for member in stream
                if (path := members.place(member, archive)) is not None
            ]
            if archive.tar_digest:
                check_digest(stream.digest, archive.tar_digest, f"the unpacked {what}")
            return written
        finally:
            os.close(handle)

    def _write(self, wanted: RemoteFile, source: "_Blob | TarStream", expected: str, what: str) -> MarkedFile:
        self._run.progress.at(str(wanted.path))
        name = PurePosixPath(f"{self._workspace.part_name(wanted)}.part")
        tree = self._workspace.partial
        tree.remove(name)
        handle = tree.open_file(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, create_parents=True)
        try:
            found = self._fill(handle, source, wanted.size, what)
            if expected:
                check_digest(found, expected, what)
            os.fsync(handle)
            mtime_ns = os.fstat(handle).st_mtime_ns
        except BaseException:
            # Nothing of it can be taken up: it would have to be hashed from its beginning anyway.
            tree.remove(name)
            raise
        finally:
            os.close(handle)
        return self._workspace.accept(wanted, name, Digest(kind=Kind.SHA256, value=found), mtime_ns)

    def _fill(self, handle: int | None, source: "_Blob | TarStream", size: int, what: str) -> str:
        """Copy `size` bytes, or only read them without a `handle`; gives their SHA-256."""
        digest = hashlib.sha256()
        left = size
        while left:
            self._run.check()
            self._lease.check()
            piece = source.read(min(_BLOCK, left))
            if not piece:
                raise IntegrityFault(f"{what} became shorter while it was read")
            digest.update(piece)
            if handle is not None:
                write_all(handle, piece)
            left -= len(piece)
        return digest.hexdigest()


class DryRun(Unpacker):
    """Verifies and refuses as an `Unpacker` does, but writes nothing."""

    def files(self) -> list[MarkedFile]:
        """List the model's files with their unpacked sizes. Raises Refused and IntegrityFault."""
        self._run.progress.enter(State.VERIFYING)
        self._run.progress.plan(total=self._content.total)
        return [*map(self.copy, self._content.files), *self.unpack()]

    def _write(self, wanted: RemoteFile, source: "_Blob | TarStream", expected: str, what: str) -> MarkedFile:
        found = self._fill(None, source, wanted.size, what)
        if expected:
            check_digest(found, expected, what)
        return MarkedFile(path=str(wanted.path), size=wanted.size, sha256=found)


class _Blob(io.RawIOBase):
    """Reads an open file from its beginning and counts what it reads as progress."""

    def __init__(self, run: Run, handle: int) -> None:
        self._run = run
        self._handle = handle
        self._position = 0

    def readable(self) -> bool:
        """Always."""
        return True

    def read(self, count: int = -1, /) -> bytes:
        """At most `count` bytes; none at the end."""
        piece = os.pread(self._handle, count, self._position)
        self._advance(len(piece))
        return piece

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        """Fill `buffer`. Returns the number of bytes, 0 at the end."""
        count = os.preadv(self._handle, [buffer], self._position)
        self._advance(count)
        return count

    def _advance(self, count: int) -> None:
        self._position += count
        self._run.check()
        self._run.progress.add(count)
