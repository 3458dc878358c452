"""The saved conversations on this machine: $XDG_CACHE_HOME/noctaya/prompt-cache/prompts-MODEL/FINGERPRINT.

A run holds a shared lock on the folder of each engine that runs, so that the folder is never deleted.
"""

import fcntl
import os
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from noctaya_api._shared.prompt_cache import KEEP_SECONDS, OUTLINE_SUFFIX, SLOT_SUFFIX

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


def create(service: str, fingerprint: str) -> Path:
    """Make an engine's private folder. Raises OSError."""
    folder = model_folder(service) / fingerprint
    for each in (root_folder(), folder.parent, folder):
        each.mkdir(mode=0o700, parents=True, exist_ok=True)
        each.chmod(0o700)
        os.utime(each)  # or a sweep could take it for expired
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
    for folder in _subfolders(model):
        for path, _ in _files(folder):
            path.unlink(missing_ok=True)
    _delete_empty(model, before=float("inf"))


def sweep(budgets: Mapping[str, int]) -> None:
    """Delete what has expired, and the oldest conversations beyond the budgets of these services."""
    expired = time.time() - KEEP_SECONDS
    for model in _subfolders(root_folder(), f"{_PREFIX}*"):
        budget = budgets.get(model.name.removeprefix(_PREFIX))
        with suppress(OSError):
            # The engine of another run may have the same name.
            if budget == 0 and not _is_in_use(model):
                delete(model)
            else:
                _trim(model, budget or float("inf"), expired=expired)
                _delete_empty(model, before=expired)


def _trim(model: Path, room: float, *, expired: float) -> None:
    conversations = []
    for folder in _subfolders(model):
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


def _delete_empty(model: Path, *, before: float) -> None:
    for folder in (*_subfolders(model), model):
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
