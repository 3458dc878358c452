"""`download`: a model from a hub or a bucket, complete and verified, or nothing that looks like it."""

import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path, PurePosixPath

from noctaya_api.model_source import ModelSource, Scheme
from noctaya_service.weights.hub_cache import are_copies_current, are_unchanged

from noctaya_prewarm.cache.disk import check_room, explained
from noctaya_prewarm.cache.gguf_links import has_links, write_links
from noctaya_prewarm.cache.lease import Lease, hold
from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.cache.marker import (
    AGENT,
    AlphaMarker,
    MarkedFile,
    Marker,
    default_marker,
    read_marker,
    remove_marker,
    timestamp,
    write_marker,
)
from noctaya_prewarm.cache.prune import OtherModels, discard_unkept
from noctaya_prewarm.cache.repair import Repair
from noctaya_prewarm.cache.tree import Tree
from noctaya_prewarm.cache.verify import Problem, list_problems
from noctaya_prewarm.cache.workspace import Workspace, unchanged_files
from noctaya_prewarm.errors import BadSettings, IntegrityFault, NoSpace, PrewarmError, RevisionGone
from noctaya_prewarm.http.answers import Changed
from noctaya_prewarm.inspection import check_access
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.choice import Wanted
from noctaya_prewarm.sources.origin import NO_REUSE, UNAVAILABLE, Origin, Reuse, Supply
from noctaya_prewarm.sources.source import parse_source
from noctaya_prewarm.transfer.part import Part
from noctaya_prewarm.transfer.workers import Transfer

# Listed twice: a branch that moves once while it is fetched is bad luck, twice is no state to pin.
_ATTEMPTS = 2

logger = logging.getLogger(__name__)


def download(
    run: Run,
    *,
    source: str,
    target: Path,
    marker: Path | None = None,
    include: tuple[str, ...] = (),
    exclude: tuple[str, ...] = (),
    keep: tuple[str, ...] = (),
    keep_gguf: bool = False,
    prune: bool = False,
    update: bool = False,
    reuse: Reuse = NO_REUSE,
    revision: str = "",
) -> None:
    """Have the model of `source` in `target`, with its marker written last.

    A model that is there and has its marker is checked cheaply and left as it is; nothing is asked of the
    source then, unless `update` is set. What an interrupted run left is taken up.

    Args:
        run: settings, progress and deadline.
        source: URI with the scheme hf, modelscope or s3.
        target: the directory to make; it and `<target>.partial` are the agent's alone.
        marker: the file to write last; `.noctaya-ready` in the target without one.
        include: patterns of files to take. Without any pattern, one copy of the weights is taken.
        exclude: patterns of files to leave out.
        keep: see `Wanted`.
        keep_gguf: see `Wanted`.
        prune: remove the other models of the cache; `cache.prune` says when.
        update: replace a complete model if its source has changed. It stays whole until then.
        reuse: files in Hugging Face's cache are linked instead of downloaded.
        revision: what `resolve` has found; no other content is downloaded.

    Raises:
        PrewarmError: it can't be done; its type says why.
    """
    marker = default_marker(target) if marker is None else marker
    parsed = parse_source(source, run.settings)
    discard_unkept(run, target)
    others = OtherModels(run, target) if prune else None
    try:
        with hold(run, target) as lease:
            wanted = Wanted(include=include, exclude=exclude, keep=keep, keep_gguf=keep_gguf)
            job = _Job(
                run,
                parsed,
                lease,
                source=source,
                target=target,
                marker=marker,
                wanted=wanted,
                reuse=reuse,
                revision=revision,
                others=others,
            )
            if not job.is_there():
                job.fetch_or_keep()
            elif update:
                job.update()
            if others and isinstance(complete := read_marker(marker), Marker):
                others.remove(missing=complete.missing)
    except OSError as error:
        raise explained(error, target) from error


class _Job:
    """One download while the lease is held."""

    def __init__(
        self,
        run: Run,
        parsed: ModelSource,
        lease: Lease,
        *,
        source: str,
        target: Path,
        marker: Path,
        wanted: Wanted,
        reuse: Reuse,
        revision: str,
        others: OtherModels | None,
    ) -> None:
        self._run = run
        self._parsed = parsed
        self._lease = lease
        self._source = source
        self._marker = marker
        self._wanted = wanted
        self._reuse = reuse
        self._revision = revision
        self._others = others
        self._workspace = Workspace(run, target)
        self._target = target
        self._former: frozenset[str] = frozenset()
        """Files of a complete download that is repaired or extended; an engine may rely on any of them."""
        self._extended: Marker | None = None
        """The marker of an intact model that only lacks files; other engines may be using the model."""
        self._optional = False
        """Whether that model lacks nothing, and only its links to Hugging Face's cache are renewed."""
        self._replaced: Marker | None = None
        """The marker of a complete model that stays in use while its successor arrives."""
        self._repair: Repair | None = None

    def is_there(self) -> bool:
        """Whether the model is complete for this run. A marker that is wrong is taken away."""
        self._former = self._workspace.former_files()
        try:
            found = read_marker(self._marker)
        except IntegrityFault as error:
            logger.warning("the marker is replaced: %s", error)
            found = AlphaMarker()
        self._repair = Repair.of(self._run, self._workspace, found)
        if isinstance(found, Marker) and self._is_of_this(found):
            self._former = frozenset(file.path for file in found.files)
        if found is None or self._needs_repair(found):
            return False
        if isinstance(found, Marker) and self._is_of_this(found):
            problems = list_problems(self._run, found, deep=False)
            if not problems and (lacking := self._lacks(found)):
                logger.info("the model is extended: %s", lacking[0], extra={"problems": len(lacking)})
                self._extended = found
                return False
            if not problems and self._is_outdated(found):
                self._extended, self._optional = found, True
                return False
            if not problems:
                self._run.revision = found.revision
                self._run.progress.plan(total=found.total, done=found.total)
                self._workspace.tidy()
                logger.info("the model is there already", extra={"revision": found.revision})
                return True
            logger.warning("the model is repaired: %s", problems[0], extra={"problems": len(problems)})
        elif isinstance(found, Marker) and self._is_intact(found):
            self._replaced = found
            return False
        self._unmark()
        return False

    def fetch_or_keep(self) -> None:
        """Fetch the model. If its links can't be renewed, the old ones serve on."""
        try:
            if self._extended is not None and self._run.settings.in_use:
                self._extend_beside(self._extended)
            else:
                with self._restored_on_failure():
                    self._fetch_as_served()
        except UNAVAILABLE as error:
            if not (self._optional and self._marker.exists()):
                raise
            self._run.notes = (f"the files of the last run stay in use: {error}",)

    def update(self) -> None:
        """Replace the complete model if its source has other files by now. A commit never has."""
        found = read_marker(self._marker)
        if isinstance(found, Marker) and found.revision != self._parsed.revision:
            self._replaced = found
            self._fetch()

    def _needs_repair(self, found: Marker | AlphaMarker) -> bool:
        if self._repair is None:
            return False
        if not isinstance(found, Marker) or not self._is_of_this(found):
            return True
        # The cheap checks come first, so that an attempt at a source that is down reads no weights.
        if self._lacks(found) or list_problems(self._run, found, deep=False):
            return True
        return len(self._repair.intact) < len(found.files)

    def _fetch_as_served(self) -> None:
        """Fetch the revision that has served, if one has and the source still has it; else the newest."""
        marked = self._repair.revision if self._repair else ""
        served = marked or self._run.settings.served_revision
        if not served or self._revision:
            self._fetch()
            return
        try:
            self._fetch(revision=served)
        except RevisionGone:
            self._fetch()
            self._run.notes += (
                f"the source no longer has revision {served}, so its present files were taken",
            )

    def _extend_beside(self, current: Marker) -> None:
        """Add files to a model that stays whole meanwhile, and at its commit if the hub still has that."""
        self._replaced = current
        if self._parsed.scheme is Scheme.HF:
            with suppress(RevisionGone):
                self._fetch(revision=current.revision)
                return
        self._fetch()

    @contextmanager
    def _restored_on_failure(self) -> Iterator[None]:
        """If an intact model can't be extended and its files are unchanged, give it its marker back."""
        if (marker := self._extended) is None:
            yield
            return
        before = _versions(Tree(self._target), marker)
        try:
            yield
        except (PrewarmError, OSError):
            with suppress(PrewarmError, OSError):
                if not self._target.exists() and _versions(self._workspace.partial, marker) == before:
                    self._lease.renew()
                    self._workspace.promote()
                    write_marker(self._marker, marker)
            raise

    def _fetch(self, *, revision: str = "") -> None:
        """Fetch until a listing and what was fetched agree."""
        reuse, intact = self._reuse, self._extended or self._replaced
        if intact is not None and not intact.hub_cache:
            reuse = replace(reuse, cache=None)  # a complete download is not traded for links
        origin = Origin(
            self._run,
            self._parsed,
            self._wanted,
            reuse,
            former=self._former,
            revision=revision or self._revision,
        )
        for attempt in range(1, _ATTEMPTS + 1):
            self._run.progress.begin_attempt(attempt)
            try:
                self._fetch_once(origin)
            except Changed as change:
                if attempt == _ATTEMPTS:
                    raise IntegrityFault(
                        f"the source keeps changing while it is fetched: {change}; pin a revision"
                    ) from change
                logger.warning("the source changed, it is listed again: %s", change)
            else:
                return

    def _fetch_once(self, origin: Origin) -> None:
        self._run.progress.enter(State.LISTING)
        if self._extended is None and self._replaced is not None and self._is_of_this(self._replaced):
            self._fetch_newer(origin, self._replaced)
            return
        supply = origin.supply()
        try:
            self._fetch_listed(origin, supply)
        except UNAVAILABLE as error:  # a gated model is listed without a token, but not served
            self._fetch_listed(origin, origin.fallback(error))

    def _fetch_newer(self, origin: Origin, current: Marker) -> None:
        try:
            supply = origin.newest()
        except UNAVAILABLE as error:
            self._run.notes = (f"the source was not checked for a newer version: {error}",)
            return
        listing = supply.choice.listing
        unchanged = unchanged_files(current, listing)
        if listing.revision != current.revision and not len(unchanged) == len(current.files) == len(
            listing.files
        ):
            self._fetch_listed(origin, supply)

    def _is_intact(self, found: Marker) -> bool:
        """Tell whether the target holds the whole model of a marker."""
        return found.target == str(self._target) and not list_problems(self._run, found, deep=False)

    def _is_outdated(self, found: Marker) -> bool:
        """Whether Hugging Face's cache has changed since the links were made, or the hub may add files."""
        may_ask = not (self._reuse.offline or self._reuse.prefer_offline)
        originals = {file.path: file.link for file in found.files if file.link}
        is_current = are_unchanged(found.stamps) and are_copies_current(self._target, originals)
        return not is_current or (found.provisional and may_ask)

    def _unmark(self) -> None:
        """From here on nobody may take the target for a model."""
        if self._target.is_dir():
            self._workspace.open_again(self._former)
        remove_marker(self._marker)

    def _lacks(self, found: Marker) -> list[Problem]:
        """What this run's engine needs, and the run that wrote the marker did not bring."""
        needed = self._wanted.kept(self._former.union(found.left_out)) - self._former
        problems = [Problem(path, "left out before, and needed now") for path in sorted(needed)]
        if self._parsed.quantization and not has_links(self._target):
            problems.append(Problem("the link to the GGUF file", "missing"))
        return problems

    def _report(self, supply: Supply) -> None:
        choice, listing = supply.choice, supply.choice.listing
        self._run.notes = choice.notes
        self._run.has_left_out = choice.automatic and bool(choice.left_out)
        for note in choice.notes:
            logger.warning("%s", note)
        self._run.revision = listing.revision
        logger.info(
            "listed",
            extra={"revision": listing.revision, "files": len(listing.files), "bytes": listing.total},
        )

    def _fetch_listed(self, origin: Origin, supply: Supply) -> None:
        """Fetch the files beside the cache's other models or, if they must and may go, in their place."""
        self._report(supply)
        if self._repair is not None:
            self._repair_files(self._repair, origin, supply)
            return
        try:
            self._fetch_files(origin, supply)
        except NoSpace:
            outdated = self._outdated_revision()
            if not self._others and outdated is None:
                raise
            listing = supply.choice.listing
            check_access(self._run, origin.hub, listing.files)
            needed = listing.total - self._run.progress.snapshot().bytesDone
            paths = [str(file.path) for file in listing.files]
            if outdated is not None:
                self._remove_changed(outdated, supply)
            elif self._others:
                self._others.make_room(needed, paths, missing=supply.choice.missing)
            self._fetch_files(origin, supply)

    def _outdated_revision(self) -> Marker | None:
        """Find the target's marker, if it is in a spare copy and has another revision."""
        if self._replaced is None or self._revision in {"", self._replaced.revision}:
            return None
        return self._replaced if self._run.settings.spare else None

    def _remove_changed(self, outdated: Marker, supply: Supply) -> None:
        self._unmark()
        unchanged = {file.path for file in unchanged_files(outdated, supply.choice.listing)}
        for path in {file.path for file in outdated.files} - unchanged:
            Tree(self._target).remove(PurePosixPath(path))

    def _fetch_files(self, origin: Origin, supply: Supply) -> None:
        run, workspace, listing = self._run, self._workspace, supply.choice.listing
        run.progress.enter(State.VERIFYING)
        if self._replaced is None:
            if self._extended is not None:
                self._unmark()
            workspace.prepare()
        else:
            workspace.prepare_beside(unchanged_files(self._replaced, listing))
        there: list[MarkedFile] = []
        missing: list[RemoteFile] = []
        linked = [file for file in listing.files if str(file.path) in supply.cached]
        present = sum(file.size for file in linked)
        for file in listing.files:
            run.check()
            if str(file.path) in supply.cached:
                continue
            found = workspace.find(file)
            if found is not None:
                there.append(found)
                present += file.size
            else:
                missing.append(file)
                present += self._present(file)
        run.progress.plan(total=listing.total, done=present)
        if missing:
            check_room(
                workspace.partial.root, needed=listing.total - present, margin=run.settings.disk_margin
            )
            run.progress.enter(State.DOWNLOADING)
            there += Transfer(run, origin.hub, workspace, hold=self._lease.check).fetch(missing)
        run.progress.enter(State.PROMOTING)
        self._lease.renew()
        there += [workspace.link(file, supply.cached[str(file.path)]) for file in linked]
        workspace.sweep(listing)
        self._link_gguf(workspace.partial, supply)
        if self._replaced is not None:
            self._unmark()
            workspace.retire()
        workspace.promote()
        self._lease.renew()
        write_marker(self._marker, self._make_marker(supply, there, stamps=origin.stamps))
        workspace.tidy()

    def _repair_files(self, repair: Repair, origin: Origin, supply: Supply) -> None:
        """Fetch the files that the target lacks. It keeps its marker and all others meanwhile."""
        run, workspace, listing = self._run, self._workspace, supply.choice.listing
        run.progress.enter(State.VERIFYING)
        workspace.prepare_beside(())
        found = {file: workspace.find(file) or repair.find(file) for file in listing.files}
        there = list(filter(None, found.values()))
        missing = [file for file in listing.files if found[file] is None]
        needed = sum(file.size - self._present(file) for file in missing)
        run.progress.plan(total=listing.total, done=listing.total - needed)

        def transfer() -> list[MarkedFile]:
            check_room(workspace.partial.root, needed=needed, margin=run.settings.disk_margin)
            run.progress.enter(State.DOWNLOADING)
            return Transfer(run, origin.hub, workspace, hold=self._lease.check).fetch(missing)

        try:
            there += transfer() if missing else []
        except NoSpace:
            check_access(run, origin.hub, missing)
            repair.make_room(str(file.path) for file in missing)
            there += transfer()
        run.progress.enter(State.PROMOTING)
        self._lease.renew()
        there = repair.install(there)
        self._link_gguf(repair.tree, supply)
        write_marker(self._marker, self._make_marker(supply, there, stamps=origin.stamps))
        workspace.tidy()

    def _link_gguf(self, tree: Tree, supply: Supply) -> None:
        if self._parsed.quantization:
            paths = [str(file.path) for file in supply.choice.listing.files]
            write_links(tree, repository=self._parsed.repository, model=supply.choice.model_file, files=paths)

    def _present(self, file: RemoteFile) -> int:
        if not self._workspace.has_part(file):
            return 0
        part = Part(self._run, self._workspace.partial, self._workspace.part_name(file), file)
        try:
            return part.present
        finally:
            part.close()

    def _make_marker(self, supply: Supply, files: list[MarkedFile], *, stamps: dict[str, int]) -> Marker:
        choice, listing = supply.choice, supply.choice.listing
        if len(files) != len(listing.files):
            raise BadSettings(f"{len(files)} of {len(listing.files)} files are there")
        return Marker(
            source=self._source,
            revision=listing.revision,
            target=str(self._target),
            include=self._wanted.include,
            exclude=self._wanted.exclude,
            files=tuple(sorted(files, key=lambda file: file.path)),
            left_out=tuple(str(file.path) for file in choice.left_out) if choice.automatic else (),
            missing=choice.missing,
            hub_cache=str(self._reuse.cache) if supply.cached else "",
            stamps=stamps if supply.cached else {},
            provisional=supply.provisional,
            total=sum(file.size for file in files),
            agent=AGENT,
            completed_at=timestamp(time.time()),
        )

    def _is_of_this(self, found: Marker) -> bool:
        if self._revision not in {"", found.revision}:
            return False
        return (found.source, found.target, set(found.include), set(found.exclude)) == (
            self._source,
            str(self._target),
            set(self._wanted.include),
            set(self._wanted.exclude),
        )


def _versions(tree: Tree, marker: Marker) -> list[tuple[int, int] | None]:
    """The size and time of each file of a marker; None for one that is missing."""
    found = (tree.stat(PurePosixPath(file.path)) for file in marker.files)
    return [None if status is None else (status.st_size, status.st_mtime_ns) for status in found]
