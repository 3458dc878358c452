"""The folder of one service's adapters. Its methods raise OSError.

<root>/NAME-DIGEST/               one version; it appears and disappears by one rename
<root>/.noctaya/NAME/BASE.json    the last good version for one base, and where it came from
<root>/.noctaya/NAME/work/        a version on its way, under a lease
"""

import filecmp
import hashlib
import logging
import re
import secrets
import shutil
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from noctaya_api.messages.adapters import DIGEST_LENGTH, RECORDS_FOLDER, AdapterResult
from pydantic import BaseModel

from noctaya_prewarm.cache.disk import sync_directory, write_synced
from noctaya_prewarm.cache.lease import hold, is_held
from noctaya_prewarm.process.run import Run

_FOLDER: Final = re.compile(rf"[^.].*-[0-9a-f]{{{DIGEST_LENGTH}}}")

logger = logging.getLogger(__name__)


class Record(BaseModel):
    """The last good version of a name."""

    result: AdapterResult
    origin: str
    """The source and version that it was ordered with."""
    stamp: str
    """How the files looked, if they were on a disk."""


class Store:
    """The adapters in `root` that are made for the engine and model that `base` names."""

    def __init__(self, root: Path, *, base: str) -> None:
        self.root = root
        self._state = root / RECORDS_FOLDER
        self._base = hashlib.sha256(base.encode()).hexdigest()[:DIGEST_LENGTH]

    def recall(self, name: str) -> Record | None:
        """The record of a name, if it can be read."""
        with suppress(OSError, ValueError):
            return Record.model_validate_json(self._record_file(name).read_bytes())
        return None

    def remember(self, record: Record) -> None:
        """Replace the record of a name."""
        write_synced(self._record_file(record.result.name), record.model_dump_json().encode())

    @contextmanager
    def scratch(self, run: Run, name: str) -> Iterator[Path]:
        """An empty folder, once no other agent works on this name. Also raises PrewarmError."""
        work = self._state / name / "work"
        with hold(run, work):
            shutil.rmtree(work, ignore_errors=True)
            # An agent that has lost its lease can't write into the folder of its successor.
            own = work / secrets.token_hex(4)
            own.mkdir(parents=True)
            try:
                yield own
            finally:
                shutil.rmtree(own, ignore_errors=True)

    def digest_of(self, draft: Path) -> str:
        """The DIGEST of a version's files."""
        total = hashlib.sha256(self._base.encode())
        for path in sorted(draft.iterdir()):
            with path.open("rb") as file:
                total.update(hashlib.file_digest(file, "sha256").digest())
        return total.hexdigest()[:DIGEST_LENGTH]

    def publish(self, draft: Path, folder: str) -> None:
        """Put a version in place. If it is there, only damaged files are replaced, as engines may read it."""
        target = self.root / folder
        if target.exists():
            for path in list(draft.iterdir()):
                present = target / path.name
                if not (present.is_file() and filecmp.cmp(path, present, shallow=False)):
                    path.replace(present)
        else:
            draft.rename(target)
        sync_directory(target)
        sync_directory(self.root)

    def folders(self) -> set[str]:
        """The versions of all names, for all bases."""
        named = (path for path in self.root.iterdir() if _FOLDER.fullmatch(path.name))
        return {path.name for path in named if path.is_dir() and not path.is_symlink()}

    def remove(self, folders: Iterable[str]) -> None:
        """Delete versions, and the records of names that have none left. Other names are passed over."""
        removed = self.folders().intersection(folders)
        for folder in sorted(removed):
            with suppress(FileNotFoundError):  # another agent was quicker
                (self.root / folder).rename(self.root / f".removed-{secrets.token_hex(8)}")
            logger.info("removed", extra={"directory": folder})
        for path in list(self.root.glob(".removed-*")):
            shutil.rmtree(path, ignore_errors=True)
        for name in _names(removed) - _names(self.folders()):
            with suppress(OSError):
                if not is_held(self._state / name / "work"):
                    shutil.rmtree(self._state / name)

    def _record_file(self, name: str) -> Path:
        return self._state / name / f"{self._base}.json"


def _names(folders: Iterable[str]) -> set[str]:
    return {folder.rpartition("-")[0] for folder in folders}
