"""One repository in the cache of Hugging Face's own tools. It is only ever read.

    models--ORG--NAME/refs/<branch or tag>          a commit
                      snapshots/<commit>/<path>     a link to a blob, or the file itself
                      blobs/<digest>                a complete file; an unfinished one has a suffix
                      trees/<commit>.json           all files of the commit; not every client writes it

Anything that can't be read counts as absent. huggingface_hub is not used for this, because its functions lock
and update the cache, and its scan rejects a whole repository for one broken link.
"""

import json
import os
import re
import stat
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import Any, Final

from noctaya_service.weights.hub_cache import modified, repository_folder

from noctaya_prewarm.cache.digest import new_hasher
from noctaya_prewarm.cache.listing import RemoteFile
from noctaya_prewarm.cache.safe_path import safe_path
from noctaya_prewarm.cache.verify import hash_file
from noctaya_prewarm.errors import Refused
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.copies import is_weights

_COMMIT: Final = re.compile(r"[0-9a-f]{40}")
_DIGEST: Final = re.compile(r"[0-9a-f]{40}|[0-9a-f]{64}")
_MAX_JSON_BYTES: Final = 64 * 2**20


@dataclass(frozen=True, kw_only=True)
class CachedFile:
    """A readable file of the cache."""

    location: Path
    size: int
    mtime_ns: int


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """What the cache has of one commit. Keys are paths in the repository."""

    commit: str
    files: Mapping[str, CachedFile]
    broken: frozenset[str]
    """Links that lead nowhere, and files that are cut off or unreadable."""
    listed: Mapping[str, int] | None
    """Size of every file of the commit; None if the cache doesn't have that list."""

    def indexed(self, index: str) -> set[str]:
        """The shards that a `*.index.json` among the files names."""
        try:
            names = _read_json(self.files[index].location)["weight_map"].values()
            return {str(PurePosixPath(index).parent / name) for name in set(names)}
        except (KeyError, TypeError, AttributeError):
            return set()


class HubCache:
    """A repository's folder in the cache at `root`; neither need exist."""

    def __init__(self, root: Path, repository: str, revision: str) -> None:
        self._folder = repository_folder(root, repository)
        self._revision = revision or "main"
        self._ref = self._folder / "refs" / self._revision

    def commits(self) -> list[str]:
        """The commits that have a snapshot."""
        with suppress(OSError):
            names = (path.name for path in (self._folder / "snapshots").iterdir())
            return sorted(filter(_COMMIT.fullmatch, names))
        return []

    def stamps(self) -> dict[str, int]:
        """Modification times that change when the revision moves or its snapshot gains a file."""
        folders = [folder for folder, _, _ in os.walk(self._snapshot_folder(self._commit()))]
        return {path: modified(path) for path in (str(self._ref), *folders)}

    def snapshot(self) -> Snapshot | None:
        """The snapshot of the revision; None if there is none."""
        commit = self._commit()
        if commit not in self.commits():
            return None
        tree, files, broken = self._tree(commit), {}, set()
        for path in _paths_below(self._snapshot_folder(commit)):
            found = _readable(self._snapshot_folder(commit) / path)
            if found and _is_whole(path, found, tree[path][0] if tree and path in tree else None):
                files[path] = found
            else:
                broken.add(path)
        for path, (size, digest) in (tree or {}).items():
            if path not in files and (found := self._blob(digest, size)):
                files[path] = found
        listed = None if tree is None else {path: size for path, (size, _) in tree.items()}
        return Snapshot(commit=commit, files=files, broken=frozenset(broken - files.keys()), listed=listed)

    def find(self, run: Run, file: RemoteFile, commit: str) -> CachedFile | None:
        """A file that the hub lists for `commit`, also if it was downloaded for another commit."""
        found = _readable(self._snapshot_folder(commit) / file.path) if _COMMIT.fullmatch(commit) else None
        if found and _is_whole(str(file.path), found, file.size):
            return found
        if file.digest is None:
            return None
        if found := self._blob(file.digest.value, file.size):
            return found
        # Without symbolic links there are no blobs, and only the content says which version a file is.
        for other in self.commits():
            found = _readable(self._snapshot_folder(other) / file.path)
            if found and found.size == file.size and not found.location.is_symlink():
                hasher = new_hasher(file.digest, size=file.size)
                with suppress(OSError), found.location.open("rb") as content:
                    hash_file(run, content.fileno(), hasher, count=False)
                if hasher.digest() == file.digest:
                    return found
        return None

    def _commit(self) -> str:
        if _COMMIT.fullmatch(self._revision):
            return self._revision
        with suppress(OSError, ValueError), self._ref.open(encoding="ascii") as ref:
            if _COMMIT.fullmatch(commit := ref.read(100).strip()):
                return commit
        return "none"

    def _snapshot_folder(self, commit: str) -> Path:
        return self._folder / "snapshots" / commit

    def _blob(self, digest: str, size: int) -> CachedFile | None:
        found = _readable(self._folder / "blobs" / digest) if _DIGEST.fullmatch(digest) else None
        return found if found and found.size == size else None

    def _tree(self, commit: str) -> dict[str, tuple[int, str]] | None:
        """Size and digest of each file of a commit."""
        document = _read_json(self._folder / "trees" / f"{commit}.json")
        with suppress(KeyError, TypeError, ValueError, AttributeError, Refused):
            if document["format_version"] == 1:
                return {
                    str(safe_path(path)): (int(file["size"]), str(file.get("lfs_sha256") or file["blob_id"]))
                    for path, file in document["files"].items()
                }
        return None


def _is_whole(path: str, file: CachedFile, listed_size: int | None) -> bool:
    """Weights must have their listed size. Other files need not: users edit a config.json in place."""
    if is_weights(path):
        return file.size > 0 if listed_size is None else file.size == listed_size
    return file.size > 0 or not listed_size


def _paths_below(folder: Path) -> Iterator[str]:
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(Refused):
                yield str(safe_path(str(Path(parent, name).relative_to(folder))))


def _readable(path: Path) -> CachedFile | None:
    with suppress(OSError):
        status = path.stat()
        if stat.S_ISREG(status.st_mode) and os.access(path, os.R_OK):
            return CachedFile(location=path, size=status.st_size, mtime_ns=status.st_mtime_ns)
    return None


def _read_json(path: Path) -> Any:
    with suppress(OSError, ValueError, RecursionError), path.open("rb") as file:
        return json.loads(file.read(_MAX_JSON_BYTES))
    return None
