"""`stage`: from the layout that was pulled to a model that can be trusted.

The manifest is checked against the digest, everything else against the manifest, and nothing is promoted
before all of it is right. A kill at any moment leaves a partial directory that the next run takes up.
"""

import logging
import shutil
import time
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Final

from noctaya_prewarm.cache.digest import Digest, Kind
from noctaya_prewarm.cache.disk import check_room, explained, shortfall, used_bytes
from noctaya_prewarm.cache.lease import Lease, hold, is_held
from noctaya_prewarm.cache.listing import Listing, RemoteFile
from noctaya_prewarm.cache.marker import (
    AGENT,
    AlphaMarker,
    MarkedFile,
    Marker,
    read_marker,
    remove_marker,
    timestamp,
    write_marker,
)
from noctaya_prewarm.cache.prune import OtherModels, discard_unkept
from noctaya_prewarm.cache.repair import Repair
from noctaya_prewarm.cache.tree import Tree
from noctaya_prewarm.cache.verify import list_problems
from noctaya_prewarm.cache.workspace import STATE, Workspace
from noctaya_prewarm.errors import BadSettings, IntegrityFault, NoSpace, Refused
from noctaya_prewarm.oci.artifact import Content, plan_content
from noctaya_prewarm.oci.inner_folder import link_inner_folder, remove_links
from noctaya_prewarm.oci.layout import Layout
from noctaya_prewarm.oci.members import MODELS
from noctaya_prewarm.oci.source import parse_oci_source
from noctaya_prewarm.oci.unpacking import DryRun, Unpacker
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run

PLACEHOLDER: Final = "{digest}"
"""In a target and a marker: replaced by the digest, which nobody knows before a tag is pulled."""

logger = logging.getLogger(__name__)


def stage(*, layout: Path, source: str, target: str, marker: str, prune: bool, run: Run) -> None:
    """Verify a pulled artifact and put it in place; return at once when it is there already.

    Args:
        layout: OCI image layout that the pull container wrote.
        source: the oci:// URI, by digest or by tag.
        target: directory to make; for a tag it must contain the placeholder.
        marker: file to write last.
        prune: remove the cache's other models; `cache.prune` says when.
        run: is told the digest, for the termination message.

    Raises:
        IntegrityFault: what was pulled is not what the digest says.
        Refused: the artifact holds something that is never written.
        PrewarmError: no room, another agent, a bad argument, or the run was aborted.
    """
    model = parse_oci_source(source)
    if model.tag and PLACEHOLDER not in target:
        raise BadSettings(f"the target of a tag must contain {PLACEHOLDER}, or two contents would share it")
    run.progress.enter(State.LISTING)
    pulled = Layout(run, layout)
    digest = model.digest or pulled.pulled_digest()
    pinned = model.pinned(digest) if model.tag else model
    run.digest = run.revision = f"sha256:{digest}"
    staging = _Staging(
        run,
        layout=pulled,
        digest=digest,
        source=f"oci://{pinned.reference}",
        target=_filled_in(target, digest),
        marker=_filled_in(marker, digest),
    )
    discard_unkept(run, staging.target)
    needs_lease = prune or run.settings.repair
    if not needs_lease and staging.is_done() and not staging.is_untidy():
        staging.add_links()
        return
    others = OtherModels(run, staging.target) if prune else None
    with hold(run, staging.target) as lease:
        try:
            staging.perform(lease, others)
            if others:
                others.remove()
        except OSError as error:
            raise explained(error, staging.target) from error


class _Staging:
    def __init__(
        self, run: Run, *, layout: Layout, digest: str, source: str, target: Path, marker: Path
    ) -> None:
        self._run = run
        self._layout = layout
        self._digest = digest
        self._source = source
        self._marker = marker
        self.target = target

    def is_done(self) -> bool:
        """Whether the marker is there, is that of this digest, and its files still look as it says."""
        found = self._read_marker()
        if not isinstance(found, Marker):
            return False
        if found.revision != self._run.revision or found.target != str(self.target):
            return False
        self._run.progress.enter(State.VERIFYING)
        self._run.progress.plan(total=found.total)
        problems = list_problems(self._run, found, deep=self._run.settings.repair)
        if problems:
            logger.warning("staged again, a file has changed", extra={"problem": str(problems[0])})
            return False
        if self._has_packed_layers(found):
            logger.warning("staged again, an older agent kept layers of the image as files")
            return False
        logger.info("the artifact is there already", extra={"target": str(self.target)})
        return True

    def is_untidy(self) -> bool:
        """Whether a run was killed after the marker and before it had put away its notes and its lease."""
        return (self.target / STATE).exists() or is_held(self.target)

    def add_links(self) -> None:
        """Give a complete model the links that an older agent did not make, or that a copy has lost."""
        if isinstance(found := self._read_marker(), Marker):
            link_inner_folder(Tree(self.target), found.files)

    def perform(self, lease: Lease, others: OtherModels | None) -> None:
        """Do what is still to be done, whatever an earlier run or another agent has left."""
        workspace = Workspace(self._run, self.target)
        if self.is_done():
            self.add_links()
            workspace.tidy()
            return
        content = self._plan()
        found = self._read_marker()
        if isinstance(found, AlphaMarker) and self._adopt(content):
            self.add_links()
            return
        if repair := Repair.of(self._run, workspace, found):
            self._repair(repair, content, lease, workspace)
            return
        is_marked = isinstance(found, Marker) and self.target.is_dir()
        is_another = isinstance(found, Marker) and found.revision != self._run.revision
        beside = is_marked and is_another and self._fits_beside(content, lease, workspace)
        if beside:
            workspace.prepare_beside(())
        else:
            if is_marked:
                workspace.open_again()
            remove_marker(self._marker)
            workspace.prepare()
        try:
            files = self._unpack_with_room(content, lease, workspace, others)
        except Refused:
            # The next attempt would refuse it again; until then it need not fill the cache.
            shutil.rmtree(workspace.partial.root)
            raise
        self._run.progress.enter(State.PROMOTING)
        lease.check()
        if beside:
            workspace.open_again()
            remove_marker(self._marker)
            workspace.retire()
        workspace.promote()
        self._write_marker(files)
        workspace.tidy()
        logger.info("staged", extra={"target": str(self.target), "files": len(files)})

    def _repair(self, repair: Repair, content: Content, lease: Lease, workspace: Workspace) -> None:
        """Unpack beside the target, and move only the files that it lacks."""
        plain = {str(file.path) for file in content.files}
        kept = plain & repair.intact.keys()
        workspace.prepare_beside(repair.intact[path] for path in kept)
        needed, paths = self._measure(content, lease, workspace)
        if shortfall(self.target.parent, needed=needed, margin=self._run.settings.disk_margin):
            repair.make_room(set(paths) - kept)  # an archive can only be unpacked as a whole
        files = self._unpack(content, lease, workspace)
        self._run.progress.enter(State.PROMOTING)
        lease.check()
        if (workspace.partial.root / MODELS).is_symlink():
            with suppress(OSError):
                (self.target / MODELS).symlink_to(".")
        self._write_marker(repair.install(files))
        self.add_links()
        workspace.tidy()

    def _plan(self) -> Content:
        return plan_content(self._layout.read_manifest(self._digest), is_tar=self._layout.is_tar)

    def _has_packed_layers(self, marker: Marker) -> bool:
        try:
            packed = {one.layer.digest for one in self._plan().layers}
        except (IntegrityFault, Refused):
            return False  # a complete cache needs nothing from the pull
        return any(file.sha256 in packed for file in marker.files)

    def _measure(self, content: Content, lease: Lease, workspace: Workspace) -> tuple[int, list[str]]:
        """Verify the artifact without writing it. Returns the bytes still to be written, and its paths."""
        files = DryRun(self._run, content, lease=lease, layout=self._layout, workspace=workspace).files()
        size = max(content.total, sum(file.size for file in files))
        return max(0, size - used_bytes(workspace.partial.root)), [file.path for file in files]

    def _fits_beside(self, content: Content, lease: Lease, workspace: Workspace) -> bool:
        """Tell whether the target's model can stay meanwhile. Raises NoSpace if its room would not help."""
        needed, _ = self._measure(content, lease, workspace)
        margin = self._run.settings.disk_margin
        check_room(self.target.parent, needed=max(0, needed - used_bytes(self.target)), margin=margin)
        return not shortfall(self.target.parent, needed=needed, margin=margin)

    def _unpack_with_room(
        self, content: Content, lease: Lease, workspace: Workspace, others: OtherModels | None
    ) -> list[MarkedFile]:
        """Unpack beside the cache's other models or, if they must and may go, in their place."""
        try:
            return self._unpack(content, lease, workspace)
        except (NoSpace, OSError) as error:
            cause = explained(error, self.target) if isinstance(error, OSError) else error
            if not (others and isinstance(cause, NoSpace)):
                raise
        needed, paths = self._measure(content, lease, workspace)
        others.make_room(needed, paths)
        return self._unpack(content, lease, workspace)

    def _unpack(self, content: Content, lease: Lease, workspace: Workspace) -> list[MarkedFile]:
        remove_links(workspace.partial)
        wanted = {file.path: _remote(file.path, file.layer.size, file.layer.digest) for file in content.files}
        workspace.sweep(Listing(revision=self._run.revision, files=tuple(wanted.values())))
        self._run.progress.enter(State.VERIFYING)
        present = {path: found for path, one in wanted.items() if (found := workspace.find(one))}
        done = sum(found.size for found in present.values())
        check_room(self.target.parent, needed=content.total - done, margin=self._run.settings.disk_margin)
        self._run.progress.plan(total=content.total, done=done)
        self._run.progress.enter(State.STAGING)
        unpacker = Unpacker(self._run, content, lease=lease, layout=self._layout, workspace=workspace)
        files = [present.get(file.path) or unpacker.copy(file) for file in content.files]
        files += unpacker.unpack()
        complete = tuple(_remote(PurePosixPath(file.path), file.size, file.sha256) for file in files)
        workspace.sweep(Listing(revision=self._run.revision, files=complete))
        if unpacker.was_below_models:
            # Services from that time name their files as `{{ .Model.Path }}/models/...`. The link is a
            # courtesy: the model may have a directory of that name, or the file system no links.
            with suppress(OSError):
                (workspace.partial.root / MODELS).symlink_to(".")
        link_inner_folder(workspace.partial, files)
        return files

    def _adopt(self, content: Content) -> bool:
        """Vouch for what the v0.4 alpha staged, without moving it from under a server that reads it."""
        if content.archives or content.layers:
            return False
        files = [
            MarkedFile(path=str(file.path), size=file.layer.size, sha256=file.layer.digest)
            for file in content.files
        ]
        self._run.progress.enter(State.VERIFYING)
        self._run.progress.plan(total=content.total)
        if list_problems(self._run, self._describe(files), deep=True):
            return False
        tree = Tree(self.target)
        known = []
        for file in files:
            status = tree.stat(PurePosixPath(file.path))
            known.append(file.model_copy(update={"mtime_ns": status.st_mtime_ns if status else 0}))
        self._write_marker(known)
        logger.info("adopted what an older version staged", extra={"target": str(self.target)})
        return True

    def _read_marker(self) -> Marker | AlphaMarker | None:
        try:
            return read_marker(self._marker)
        except IntegrityFault as error:
            logger.warning("the marker is not believed", extra={"why": str(error)})
        except OSError as error:
            raise explained(error, self._marker) from error
        return None

    def _write_marker(self, files: list[MarkedFile]) -> None:
        write_marker(self._marker, self._describe(files))

    def _describe(self, files: list[MarkedFile]) -> Marker:
        return Marker(
            source=self._source,
            revision=self._run.revision,
            target=str(self.target),
            files=tuple(files),
            total=sum(file.size for file in files),
            agent=AGENT,
            completed_at=timestamp(time.time()),
        )


def _remote(path: PurePosixPath, size: int, sha256: str) -> RemoteFile:
    return RemoteFile(path=path, size=size, digest=Digest(kind=Kind.SHA256, value=sha256))


def _filled_in(text: str, digest: str) -> Path:
    path = Path(text.replace(PLACEHOLDER, digest))
    if not path.is_absolute() or ".." in path.parts:
        raise BadSettings(f"{text} is not an absolute path without ..")
    return path
