"""Repositories as a hub keeps them: commits that never change, and names that point to them and may move."""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from noctaya_model_hub.content import Content, as_contents, git_sha1, sha256
from noctaya_model_hub.faults import Faults, RequestLog
from noctaya_model_hub.registry import Artifacts

Files = Mapping[str, Content | bytes | str]

_DEFAULT_BRANCHES = ("main", "master")
"""Hugging Face's and ModelScope's default branch; both names always point to the same commit."""
_LARGE = 10_000_000
_LARGE_SUFFIXES = (".safetensors", ".bin", ".gguf", ".pt", ".onnx")


def is_large(path: str, content: Content) -> bool:
    """Whether a hub keeps the file outside git (LFS): then its ETag is a SHA-256 and a CDN serves it."""
    return path.endswith(_LARGE_SUFFIXES) or content.size > _LARGE


@dataclass(frozen=True, kw_only=True)
class Commit:
    sha: str
    files: Mapping[str, Content]

    def below(self, root: str, *, recursive: bool) -> dict[str, Content | None]:
        """Files and folders below a folder, by path; a folder has no content."""
        prefix = f"{root}/" if root else ""
        found: dict[str, Content | None] = {}
        for path, content in sorted(self.files.items()):
            if path.startswith(prefix):
                parts = path.removeprefix(prefix).split("/")
                folders = [prefix + "/".join(parts[:depth]) for depth in range(1, len(parts))]
                found |= dict.fromkeys(folders if recursive else folders[:1])
                if recursive or not folders:
                    found[path] = content
        return found


@dataclass(kw_only=True)
class Repository:
    """A `gated` one gives files only to `allowed` tokens; a `private` one is hidden from others."""

    name: str
    gated: bool = False
    private: bool = False
    allowed: frozenset[str] = frozenset()
    commits: dict[str, Commit] = field(default_factory=dict)
    refs: dict[str, str] = field(default_factory=dict)

    def commit(self, files: Files, *, branch: str = "main") -> Commit:
        """Add a commit that holds exactly `files` and move the branch to it."""
        contents = as_contents(files)
        tree = {path: git_sha1(content) for path, content in sorted(contents.items())}
        text = json.dumps([self.name, len(self.commits), tree])
        made = Commit(sha=hashlib.sha1(text.encode()).hexdigest(), files=contents)
        self.commits[made.sha] = made
        self.refs |= dict.fromkeys(_DEFAULT_BRANCHES if branch in _DEFAULT_BRANCHES else (branch,), made.sha)
        return made

    def find(self, revision: str) -> Commit | None:
        return self.commits.get(self.refs.get(revision, revision))

    def large_file(self, digest: str) -> tuple[str, Content] | None:
        files = (file for commit in self.commits.values() for file in commit.files.items())
        return next((file for file in files if is_large(*file) and sha256(file[1]) == digest), None)


@dataclass(kw_only=True)
class S3Habits:
    """What differs between S3 services."""

    domain: str = ""  # buckets have host names below it
    refuses_paths: str = ""  # the error code for a bucket that is named in the path
    region: str = ""  # refuses signatures for other regions
    lists_by_marker: bool = False  # knows only the first version of ListObjects
    headers: Mapping[str, str] = field(default_factory=dict)  # sent with every object


@dataclass(kw_only=True)
class Hub:
    """Everything that the hub serves. A test may change it at any time."""

    repositories: dict[str, Repository] = field(default_factory=dict)
    artifacts: dict[str, Artifacts] = field(default_factory=dict)
    buckets: dict[str, dict[str, Content]] = field(default_factory=dict)
    s3: S3Habits = field(default_factory=S3Habits)
    s3_keys: dict[str, str] = field(default_factory=dict)  # without any, the buckets are public
    s3_roles: dict[str, str] = field(default_factory=dict)  # by identity token
    s3_sessions: dict[str, str] = field(default_factory=dict)  # session tokens by temporary access key
    tokens: set[str] = field(default_factory=set)  # any other token is invalid
    page_size: int = 1000  # of Hugging Face's and S3's listings
    truncate_at: int = 3000  # ModelScope's listing silently ends here
    faults: Faults = field(default_factory=Faults)
    requests: RequestLog = field(default_factory=RequestLog)

    def create(self, name: str, files: Files, *, tokens: Iterable[str] = (), **access: Any) -> Repository:
        """Make or replace a repository, `gated` or `private` for all but `tokens`."""
        repository = Repository(name=name, allowed=frozenset(tokens), **access)
        repository.commit(files)
        self.tokens |= repository.allowed
        self.repositories[name] = repository
        return repository

    def bucket(self, name: str, objects: Files) -> dict[str, Content]:
        self.buckets[name] = as_contents(objects)
        return self.buckets[name]

    def artifact(
        self, name: str, files: Files, *, tag: str = "latest", users: Mapping[str, str] | None = None
    ) -> str:
        """Push an OCI artifact; returns its digest."""
        repository = self.artifacts.setdefault(name, Artifacts())
        if users is not None:
            repository.users = users
        return repository.push(as_contents(files), tag=tag)
