"""Remove the other models of a cache, when a service's cache is deliberately replaced.

They go when the new model is complete. They go earlier only if it is readable, and fits only without them.
During an update the operator names the model that has served instead, and all others go first.

Only directories that agents make are ever touched: their names are fixed (`<scheme>-<16 hex>`,
`sha256-<64 hex>`, also as `.partial` and `.old`), they lie below `models` or `oci` of the same cache, and
nobody works on them.
"""

import logging
import re
import shutil
from collections.abc import Collection, Iterator
from pathlib import Path

from noctaya_api import names

from noctaya_prewarm.cache.disk import explained, human, shortfall, used_bytes
from noctaya_prewarm.cache.lease import has_live_holder
from noctaya_prewarm.cache.marker import default_marker, remove_marker
from noctaya_prewarm.errors import BadSettings, NoSpace
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.completeness import missing_part

_PARENTS = ("models", "oci")
_MODEL = re.compile(
    r"(?P<model>(?:hf|modelscope|s3)-[0-9a-f]{16}|sha256-[0-9a-f]{64})(?:\.partial|\.old-[0-9a-f]+)?"
)

logger = logging.getLogger(__name__)


class OtherModels:
    """The models that share a cache with `target`. Its methods raise PrewarmError and OSError.

    Raises:
        BadSettings: the target lies in no cache of the known layout.
    """

    def __init__(self, run: Run, target: Path) -> None:
        if target.parent.name not in _PARENTS or _MODEL.fullmatch(target.name) is None:
            raise BadSettings(
                f"--prune needs a target such as /cache/models/hf-0123456789abcdef, not {target}"
            )
        self._run = run
        self._target = target

    def __bool__(self) -> bool:
        """Tell whether there are any."""
        return any(self._folders())

    def make_room(self, needed: int, files: Collection[str], *, missing: str = "") -> None:
        """Remove as few as let the new model fit. The caller has found the disk full and the model readable.

        Args:
            needed: bytes still to be written.
            files: the paths of the new model.
            missing: the part of the new model that the file selection leaves out, if any.

        Raises:
            NoSpace: nothing was removed, because the new model would not fit or not work.
        """
        sizes = {folder: used_bytes(folder) for folder in self._unused()}
        if objection := _objection(sizes, files, missing):
            raise NoSpace(f"the cache is full, and {objection}; check the source and the file patterns")
        # A quota can be full while the file system reports room.
        short = shortfall(self._target.parent, needed=needed, margin=self._run.settings.disk_margin) or needed
        if (beyond := short - sum(sizes.values())) > 0:
            raise NoSpace(
                "the model would not fit even without the former weights, so they stay; make the cache "
                f"larger by at least {human(beyond)}"
            )
        for folder, size in sizes.items():
            if short <= 0:
                break
            self._remove(folder)
            short -= size

    def remove(self, *, missing: str = "") -> None:
        """Remove all, now that the target is complete. See `make_room` for `missing`."""
        folders = self._unused()
        if folders and (objection := _objection(folders, _file_names(self._target), missing)):
            logger.warning("%s", objection)
            self._run.notes = (objection, *self._run.notes)
            return
        for folder in folders:
            self._remove(folder)

    def discard(self) -> None:
        """Remove all, whatever the state of the target."""
        for folder in self._unused():
            self._remove(folder)

    def _folders(self) -> Iterator[tuple[Path, Path]]:
        """Yield each directory, with the target that it belongs to."""
        for name in _PARENTS:
            parent = self._target.parent.parent / name
            if parent.is_symlink() or not parent.is_dir():
                continue
            for entry in parent.iterdir():
                found = _MODEL.fullmatch(entry.name)
                if found is None or entry.is_symlink() or not entry.is_dir():
                    continue
                if (model := entry.with_name(found["model"])) not in {
                    self._target,
                    Path(self._run.settings.keep_only),
                }:
                    yield entry, model

    def _unused(self) -> list[Path]:
        """List the directories that no agent works on: unfinished downloads first, then the oldest models."""
        folders = [folder for folder, model in self._folders() if not has_live_holder(self._run, model)]
        return sorted(folders, key=_completed_at)

    def _remove(self, folder: Path) -> None:
        # A Job is stopped when its owner goes back to the former model.
        self._run.check()
        try:
            # Without its marker first, a half-removed model is never taken for a whole one.
            remove_marker(default_marker(folder))
            shutil.rmtree(folder)
        except OSError as error:
            raise explained(error, folder) from error
        logger.info("removed", extra={"directory": str(folder)})


def discard_unkept(run: Run, target: Path) -> None:
    """Apply the settings `spare` and `keep_only` to the other models. Raises PrewarmError."""
    if run.settings.spare:
        try:
            OtherModels(run, target).discard()
        except OSError as error:
            raise explained(error, target) from error
    if not run.settings.keep_only:
        return
    kept = Path(run.settings.keep_only)
    parents = [target.parent.parent / name for name in _PARENTS]
    if kept.parent not in parents or not is_model_name(kept.name):
        raise BadSettings(f"{names.ENV_PREWARM_KEEP_ONLY} must name a model of the same cache, not {kept}")
    try:
        if default_marker(kept).exists():
            OtherModels(run, target).discard()
        else:
            logger.warning("nothing is removed, because %s is no complete model", kept)
    except OSError as error:
        raise explained(error, target) from error


def is_model_name(name: str) -> bool:
    """Whether a directory's name is one that only agents give."""
    found = _MODEL.fullmatch(name)
    return found is not None and found["model"] == name


def _objection(folders: Collection[Path], files: Collection[str], missing: str) -> str:
    """Say why a model with these files can't take the place of those in `folders`; empty if it can."""
    former = [name for folder in folders for name in _file_names(folder)]
    missing = missing or missing_part(files, former=former)
    return f"the former weights stay, because the new model lacks {missing}" if missing else ""


def _file_names(folder: Path) -> list[str]:
    return [path.name for path in folder.rglob("*")]


def _completed_at(folder: Path) -> float:
    marker = default_marker(folder)
    return marker.stat().st_mtime if marker.exists() else 0.0
