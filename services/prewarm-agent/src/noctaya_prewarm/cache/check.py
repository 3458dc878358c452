"""`check`: after a failed start, find damaged weights, or else remove the compiled kernels.

It asks no source and deletes no weights. What it finds goes into the termination message.
"""

import hashlib
import logging
import os
import re
import secrets
import shutil
from pathlib import Path

from noctaya_api import names
from noctaya_api.model_source import parse_model_source
from noctaya_service.weights.hub_cache import repository_folder

from noctaya_prewarm.cache.gguf_links import has_links
from noctaya_prewarm.cache.marker import AlphaMarker, MarkedFile, read_marker
from noctaya_prewarm.cache.prune import is_model_name
from noctaya_prewarm.cache.repair import aside_name
from noctaya_prewarm.cache.verify import list_problems
from noctaya_prewarm.errors import BadSettings, IntegrityFault
from noctaya_prewarm.process.progress import State
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.copies import is_weights

_CACHE = Path(names.CACHE_MOUNT)
_SHA256 = re.compile("[0-9a-f]{64}")
_COMPILED = Path(names.COMPILE_CACHE_DIR).name

logger = logging.getLogger(__name__)


def check(
    run: Run,
    *,
    marker: Path | None,
    kernels: Path | None,
    repository: str = "",
    loaded_at: int = 0,
    cache: Path = _CACHE,
) -> None:
    """Hash a model. Unless it is damaged, remove the directory `kernels`.

    The model is that of `marker`, or a `repository` that an engine has downloaded into the `cache`.
    An engine has loaded it at the Unix time `loaded_at`, so what people had changed by then is no damage.

    Raises:
        BadSettings: `kernels` is no directory for compiled code.
    """
    if kernels is not None and _COMPILED not in kernels.parts[-3:-1]:
        raise BadSettings(f"--kernels needs a directory like {names.COMPILE_CACHE_DIR}/NAME, not {kernels}")
    run.outcome = "the cache was checked"
    if marker is not None:
        run.findings += _check_weights(run, marker, loaded_at)
    if repository:
        run.findings += _check_blobs(run, cache, repository, loaded_at)
    is_intact = {names.FINDING_DAMAGED, names.FINDING_SET_ASIDE}.isdisjoint(run.findings)
    if kernels is not None and is_intact and not run.obstacle:
        run.findings += _remove_kernels(run, kernels)


def _check_weights(run: Run, marker: Path, loaded_at: int) -> list[str]:
    try:
        found = read_marker(marker)
    except IntegrityFault:
        found = None
    if found is None:
        return [names.FINDING_DAMAGED]
    if isinstance(found, AlphaMarker):
        return [names.FINDING_DAMAGED] if _was_emptied(marker, loaded_at) else []  # it lists no files

    run.progress.enter(State.VERIFYING)
    run.progress.plan(total=found.total)
    target = Path(found.target)
    suspects = tuple(file for file in found.files if not _is_working_patch(target, file, loaded_at))
    problems = list_problems(run, found.model_copy(update={"files": suspects}), deep=True)
    run.notes += tuple(map(str, problems))
    lacks_links = parse_model_source(found.source).quantization and not has_links(target)
    if lacks_links or any(is_weights(problem.path) for problem in problems):
        return [names.FINDING_DAMAGED]
    return [names.FINDING_PATCHED] if problems else []


def _was_emptied(marker: Path, loaded_at: int) -> bool:
    """Tell whether an empty marker is neither the alpha's nor one with which the model has loaded."""
    folder = marker.parent.name
    is_download = is_model_name(folder) and not folder.startswith("sha256-")
    return is_download and marker.stat().st_mtime >= loaded_at


def _is_working_patch(target: Path, file: MarkedFile, loaded_at: int) -> bool:
    """Tell whether a file was edited or deleted before the model last loaded. A bad disk changes no time."""
    path = target / file.path
    try:
        status = (path if path.exists() else path.parent).stat()
    except OSError:
        return False
    return file.mtime_ns not in {0, status.st_mtime_ns} and status.st_mtime < loaded_at


def _check_blobs(run: Run, cache: Path, repository: str, loaded_at: int) -> list[str]:
    """Rename the damaged weights in Hugging Face's layout, so that the engine downloads them again."""
    roots = (root for folder in cache.iterdir() for root in (folder, folder / "hub"))
    folders = (repository_folder(root, repository) for root in roots)
    blobs = {blob for folder in folders for blob in _weight_blobs(folder, loaded_at)}
    findings = []
    for blob in sorted(blobs):
        run.check()
        with blob.open("rb") as file:
            if hashlib.file_digest(file, "sha256").hexdigest() == blob.name:
                continue
        try:
            aside = blob.rename(blob.with_name(aside_name(blob.name, blob.stat())))
        except OSError as error:
            _report_obstacle(run, blob, error)
            break
        run.notes += (f"damaged weights were set aside as {aside}",)
        findings = [names.FINDING_SET_ASIDE]
    return findings


def _weight_blobs(folder: Path, loaded_at: int) -> list[Path]:
    """List a repository's files of weights that are named after their SHA-256, except working patches."""
    if not os.access(folder, os.R_OK):
        return []
    links = [path for path in folder.glob("snapshots/**/*") if is_weights(path.name) and path.is_file()]
    # A link is made when its blob is complete, so a later write is a person's.
    patches = {link.resolve() for link in links if link.lstat().st_mtime < link.stat().st_mtime < loaded_at}
    linked = {link.resolve() for link in links} - patches
    blobs = (path for path in linked if path.parent == folder.resolve() / "blobs")
    return [blob for blob in blobs if _SHA256.fullmatch(blob.name)]


def _remove_kernels(run: Run, kernels: Path) -> list[str]:
    try:
        # An engine can write here, so a link could lead to anybody's files.
        if any(path.is_symlink() for path in (kernels, *kernels.parents[:2])):
            return []
        if not any(kernels.iterdir()):
            return []
        # After the rename, an engine that starts meanwhile can't find half of the files.
        kernels.rename(kernels.with_name(f"{kernels.name}.old-{secrets.token_hex(4)}"))
    except (FileNotFoundError, NotADirectoryError):
        return []
    except OSError as error:
        _report_obstacle(run, kernels, error)
        return []
    for old in kernels.parent.glob(f"{kernels.name}.old-*"):
        shutil.rmtree(old, ignore_errors=True)
    logger.info("removed", extra={"directory": str(kernels)})
    return [names.FINDING_KERNELS]


def _report_obstacle(run: Run, path: Path, error: OSError) -> None:
    """Report that a path can't be removed, and which user may be able to."""
    run.obstacle = f"{path} can't be removed: {error.strerror}"
    run.notes += (run.obstacle,)
    if isinstance(error, PermissionError):
        visible = next(filter(os.path.lexists, (path, *path.parents)))
        run.owner = visible.lstat().st_uid
