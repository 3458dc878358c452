"""The hub's state: repositories, buckets, artifacts and credentials."""

import hashlib
import json
import threading
from collections import defaultdict
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from .content import Content, git_sha1, sha256
from .exchange import RequestLog
from .faults import Faults
from .registry import Artifacts

Files = Mapping[str, Content | bytes | str]


def is_large(path: str, content: Content) -> bool:
    """Whether a hub keeps the file in LFS. Then its ETag is a SHA-256 and a CDN serves it."""
    return path.endswith((".safetensors", ".bin", ".gguf", ".pt", ".onnx")) or content.size > 10_000_000


@dataclass
class Commit:
    sha: str
    files: Mapping[str, Content]

    def below(self, root: str, *, recursive: bool) -> dict[str, Content | None]:
        """The entries of a folder, by path. A subfolder has no content."""
        prefix = f"{root}/" if root else ""
        entries: dict[str, Content | None] = {}
        for path in sorted(path for path in self.files if path.startswith(prefix)):
            parts = path.removeprefix(prefix).split("/")
            for depth in range(len(parts) if recursive else 1):
                entry = prefix + "/".join(parts[: depth + 1])
                entries[entry] = self.files.get(entry)
        return entries


class Repository:
    """Without one of `tokens`, a `gated` repository refuses downloads and a `private` one is hidden."""

    def __init__(
        self, name: str, tokens: Collection[str], gated: bool = False, private: bool = False
    ) -> None:
        self.name, self.tokens, self.gated, self.private = name, tokens, gated, private
        self.commits: dict[str, Commit] = {}
        self.refs: dict[str, str] = {}

    def commit(self, files: Files) -> None:
        """Replace all files on the default branch, which ModelScope calls master."""
        contents = {path: Content.of(value) for path, value in files.items()}
        tree = {path: git_sha1(content) for path, content in sorted(contents.items())}
        sha = hashlib.sha1(json.dumps([self.name, len(self.commits), tree]).encode()).hexdigest()
        self.commits[sha] = Commit(sha, contents)
        self.refs["main"] = self.refs["master"] = sha

    def find(self, revision: str) -> Commit | None:
        return self.commits.get(self.refs.get(revision, revision))


class Hub:
    """Everything that the hub serves. A test may change it at any time."""

    def __init__(self) -> None:
        self.repositories: dict[str, Repository] = {}
        self.tokens: set[str] = set()  # any other token is invalid
        self.links: dict[str, tuple[str, Content]] = {}  # the CDN's files and their paths, by signed link
        self.artifacts: dict[str, Artifacts] = defaultdict(Artifacts)
        self.buckets: dict[str, dict[str, Content]] = {}
        self.s3_keys: dict[str, str] = {}  # without any, the buckets are public
        self.s3_public = False  # they are public also with keys, but a wrong signature is refused
        self.s3_roles: dict[str, str] = {}  # by identity token or access key
        self.s3_sessions: dict[str, str] = {}  # session tokens by temporary access key
        self.s3_key_seconds = 3600  # how long temporary keys last
        self.s3_may_list = True  # else only objects can be read, as with a policy of s3:GetObject alone
        self.s3_range_status = 206  # rclone sends a range with 200
        self.s3_domain = ""  # buckets have host names below it
        self.s3_path_style_error = ""  # the error code for a bucket that is named in the path
        self.s3_region = ""  # signatures for other regions are refused
        self.s3_lists_by_marker = False  # only the first version of ListObjects works
        self.s3_headers: Mapping[str, str] = {}  # sent with every object
        self.page_size = 1000  # of Hugging Face's and S3's listings
        self.truncate_at = 3000  # ModelScope's listing silently ends here
        self.deciding = threading.RLock()  # held from the check that a client is there until the log entry
        self._faults = Faults()
        self._requests = RequestLog()

    @property
    def faults(self) -> Faults:
        """Give the faults once no request of a client that has left can meet them any more."""
        with self.deciding:
            return self._faults

    @property
    def requests(self) -> RequestLog:
        """Give the log once no request of a client that has left can enter it any more."""
        with self.deciding:
            return self._requests

    def create(self, name: str, files: Files, *, tokens: Collection[str] = (), **access: bool) -> None:
        repository = Repository(name, tokens, **access)
        repository.commit(files)
        self.tokens.update(tokens)
        self.repositories[name] = repository

    def bucket(self, name: str, objects: Files) -> dict[str, Content]:
        self.buckets[name] = {key: Content.of(value) for key, value in objects.items()}
        return self.buckets[name]

    def signed_link(self, path: str, content: Content) -> str:
        signature = hashlib.sha1(path.encode()).hexdigest()
        link = f"/{sha256(content)}?Expires=1900000000&Signature={signature}"
        self.links[link] = path, content
        return link
