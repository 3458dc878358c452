"""The saved conversations on this machine, in $XDG_CACHE_HOME/noctaya/prompt-cache.

An engine's folder is prompts-MODEL/FINGERPRINT.OWNER. Several runs may have a model of the same name, so a
run deletes only its owner's files, and those that have expired. The folders of 0.9.0 have no owner.
A run holds a shared lock on the folder of each engine that runs, so that the folder is never deleted.
"""

import fcntl
import hashlib
import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_api.messages.prompt_cache import KEEP_SECONDS, OUTLINE_SUFFIX, SLOT_SUFFIX

from noctaya_cli.weights.weights_cache import Entry, InUse, cache_directory

_PREFIX: Final = "prompts-"
_LONGEST_SAVE: Final = 600.0
"""Seconds after which a file without its outline is the rest of a save that was cut."""


def root_folder() -> Path:
    """Name the folder of all models."""
    return cache_directory().with_name("prompt-cache")


def model_folder(service: str) -> Path:
    """Name the folder of one model."""
    return root_folder() / f"{_PREFIX}{service}"


def owner_of(origin: Path | str) -> str:
    """Name the owner of a model's conversations: its models file, or its source on a command line."""
    return _owner(os.path.realpath(origin) if isinstance(origin, Path) else origin)


def former_owners(file: Path) -> tuple[str, ...]:
    """Name the owners that a models file was before it, or a folder above it, moved behind a link."""
    path = file.absolute()
    places = (Path(os.path.realpath(folder), path.relative_to(folder)) for folder in path.parents)
    return tuple(sorted(set(map(_owner, places)) - {owner_of(file)}))


def _owner(name: Path | str) -> str:
    return hashlib.sha256(os.fsencode(name)).hexdigest()[:16]


def create(
    service: str, fingerprint: str, owner: str, former: Iterable[str] = (), earlier_owners: Iterable[str] = ()
) -> Path:
    """Make an engine's private folder. Raises OSError.

    It takes over the conversations of earlier owners or of none, also under its `former` fingerprints.
    """
    folder = model_folder(service) / f"{fingerprint}.{owner}"
    for each in (root_folder(), folder.parent, folder):
        each.mkdir(mode=0o700, parents=True, exist_ok=True)
        each.chmod(0o700)
        os.utime(each)  # or a sweep could take it for expired
    others = [each for each in _within_reach(folder.parent, owner, *earlier_owners) if each != folder]
    names = {fingerprint, *former} if others else set()
    for other in others:
        if other.stem in names and not _is_held(other):
            with suppress(OSError):  # another run was faster
                for file in other.iterdir():
                    file.rename(folder / file.name)
                other.rmdir()
    return folder


def lock(folder: Path, kind: int = fcntl.LOCK_SH) -> int:
    """Return a locked descriptor of an engine's folder. Raises OSError."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, kind)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def list_saved() -> list[Entry]:
    """List the models that have files, as entries of the cache."""
    entries = []
    for model in _subfolders(root_folder(), f"{_PREFIX}*"):
        if files := [status for folder in _subfolders(model) for _, status in _files(folder)]:
            entry = Entry(
                directory=model,
                source=f"the prompt cache of {model.name.removeprefix(_PREFIX)}",
                size=sum(each.st_size for each in files),
                used=max(each.st_mtime for each in files),
                complete=True,
                in_use=_is_in_use(model),
            )
            entries.append(entry)
    return entries


def delete(model: Path, *, also_in_use: bool = True) -> None:
    """Delete all files in a model's folder. An engine that runs can go on saving. Raises InUse or OSError."""
    if not also_in_use and _is_in_use(model):
        raise InUse
    _delete_files(model, _subfolders(model))


def delete_owned(service: str, *owners: str) -> int:
    """Delete a model's files, except those of other owners, and return their bytes. Raises OSError."""
    model = model_folder(service)
    return _delete_files(model, _within_reach(model, *owners))


def sweep(budgets: Mapping[tuple[str, str], int]) -> None:
    """Delete what has expired, and the oldest conversations beyond the budget of each service and owner."""
    expired = time.time() - KEEP_SECONDS
    for model in _subfolders(root_folder(), f"{_PREFIX}*"):
        with suppress(OSError):
            _trim(_subfolders(model), float("inf"), expired=expired)
            _delete_empty([*_subfolders(model), model], before=expired)
    for (service, owner), budget in budgets.items():
        model = model_folder(service)
        own = _subfolders(model, f"*.{owner}")
        with suppress(OSError):
            if budget:
                _trim(own, budget, expired=expired)
            elif own and not any(map(_is_held, own)):  # another run of the same file may still save
                _delete_files(model, own)


def _within_reach(model: Path, *owners: str) -> list[Path]:
    """List a model's folders, except those of other owners."""
    return [each for each in _subfolders(model) if each.suffix.removeprefix(".") in {"", *owners}]


def _delete_files(model: Path, folders: Sequence[Path]) -> int:
    freed = 0
    for folder in folders:
        for path, status in _files(folder):
            path.unlink(missing_ok=True)
            freed += status.st_size
    _delete_empty([*folders, model], before=float("inf"))
    return freed


def _trim(folders: Sequence[Path], room: float, *, expired: float) -> None:
    conversations = []
    for folder in folders:
        files = dict(_files(folder))
        for slot in [path for path in files if path.suffix == SLOT_SUFFIX]:
            if (outline := slot.with_suffix(OUTLINE_SUFFIX)) in files:
                status = files.pop(slot)
                conversations.append((status.st_mtime, status.st_size + files.pop(outline).st_size, slot))
        for path, status in files.items():
            if status.st_mtime < time.time() - _LONGEST_SAVE:
                path.unlink(missing_ok=True)
    for changed, size, slot in sorted(conversations, reverse=True):
        if changed < expired or size > room:
            slot.with_suffix(OUTLINE_SUFFIX).unlink(missing_ok=True)
            slot.unlink(missing_ok=True)
        else:
            room -= size


def _delete_empty(folders: Sequence[Path], *, before: float) -> None:
    for folder in folders:
        with suppress(OSError):
            if folder.stat().st_mtime < before and not _is_held(folder):
                folder.rmdir()


def _is_in_use(model: Path) -> bool:
    return any(map(_is_held, _subfolders(model)))


def _is_held(folder: Path) -> bool:
    try:
        os.close(lock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB))
    except OSError:
        return True
    return False


def _subfolders(folder: Path, pattern: str = "*") -> list[Path]:
    with suppress(OSError):
        return sorted(each for each in folder.glob(pattern) if each.is_dir() and not each.is_symlink())
    return []


def _files(folder: Path) -> Iterator[tuple[Path, os.stat_result]]:
    for path in folder.glob("*"):
        with suppress(FileNotFoundError):  # the gateway renames and deletes files
            yield path, path.lstat()
