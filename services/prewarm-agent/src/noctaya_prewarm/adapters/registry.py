"""The files of an OCI artifact, without a pull container: a Pod can't have one for each of 500 adapters."""

import hashlib
import io
import posixpath
import tarfile
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from pathlib import Path, PurePosixPath
from typing import Any, Final

from noctaya_api.gguf_names import first_shard, is_model
from noctaya_api.messages.adapters import Location
from noctaya_api.model_source import ModelSource
from noctaya_service.weights import safetensors_header
from noctaya_service.weights.gguf_header import Stream
from noctaya_service.weights.listing_reader import MAX_CONFIG_BYTES

from noctaya_prewarm.adapters.files import BLOCK, Files, LocalFiles, RemoteFiles
from noctaya_prewarm.cache.digest import Digest, Kind
from noctaya_prewarm.cache.disk import check_room, write_synced
from noctaya_prewarm.cache.listing import Listing, RemoteFile
from noctaya_prewarm.cache.marker import default_marker
from noctaya_prewarm.errors import NotAuthorised, NotFound
from noctaya_prewarm.http.transport import Request
from noctaya_prewarm.oci.archive import Budget, TarStream
from noctaya_prewarm.oci.artifact import Content, plan_content
from noctaya_prewarm.oci.layout import blob_path
from noctaya_prewarm.oci.manifest import Layer
from noctaya_prewarm.oci.manifest_check import Declined, Repository, open_repository, read_manifest
from noctaya_prewarm.oci.source import parse_oci_source, registry_of
from noctaya_prewarm.oci.stage import stage
from noctaya_prewarm.process.run import Run

_LOGIN_SECONDS: Final = 30.0
"""A registry's token lasts for a minute or longer."""
_GGUF_HEAD: Final = 32 * 2**20


@contextmanager
def open_artifact(run: Run, location: Location, scratch: Path | None) -> Iterator[Files]:
    """Archives are unpacked in `scratch`; without it, only their headers are kept. Raises PrewarmError."""
    model = parse_oci_source(location.uri)
    if model.tag and location.commit:
        model = model.pinned(location.commit)
    config = Path(location.secret_dir, ".dockerconfigjson") if location.secret_dir else None
    plain_http = location.endpoint.startswith("http://")
    with closing(open_repository(run, model, config=config, plain_http=plain_http)) as repository:
        try:
            artifact = _Artifact(run, repository, model)
        except Declined as error:
            if error.status in {401, 403}:
                raise NotAuthorised(f"{error}; check the pull Secret") from error
            if error.status == 404:
                raise NotFound(str(error)) from error
            raise
        files = artifact.files(scratch)
        files.commit = artifact.digest
        yield files


class _Artifact:
    """A source whose files are the layers of one manifest."""

    def __init__(self, run: Run, repository: Repository, model: ModelSource) -> None:
        self._run = run
        self._repository = repository
        self._model = model
        digest, self._found = read_manifest(repository, model)
        self.digest = f"sha256:{digest}"
        self._logged_in = run.clock()
        self._lock = threading.Lock()

    def list(self) -> Listing:
        blobs = (_file(blob_path(layer.digest), layer) for layer in self._found.manifest.layers)
        return Listing(revision=self.digest, files=tuple(blobs))

    def request(self, file: RemoteFile) -> Request:
        with self._lock:
            if self._run.clock() - self._logged_in > _LOGIN_SECONDS:
                self._repository.log_in_again(self.digest)
                self._logged_in = self._run.clock()
            return self._repository.blob_request(str(file.digest))

    def files(self, scratch: Path | None) -> Files:
        content = plan_content(self._found.manifest)
        named = tuple(_file(file.path, file.layer) for file in content.files)
        plain = RemoteFiles(self._run, self, Listing(revision=self.digest, files=named))
        if not content.packed:
            return plain
        blobs = RemoteFiles(self._run, self, self.list())
        return _Headers(content, plain, blobs) if scratch is None else self._unpacked(blobs, scratch)

    def _unpacked(self, blobs: Files, scratch: Path) -> Files:
        run, layout, target = self._run, scratch / "layout", scratch / "unpacked"
        digest = hashlib.sha256(self._found.content).hexdigest()
        write_synced(layout / blob_path(digest), self._found.content)
        check_room(scratch, needed=sum(blobs.sizes.values()), margin=run.settings.disk_margin)
        blobs.copy(run, {path: layout / path for path in blobs.sizes}, scratch)
        source = f"oci://{'/'.join(registry_of(self._model))}@sha256:{digest}"
        marker = str(default_marker(target))
        stage(layout=layout, source=source, target=str(target), marker=marker, prune=False, run=run)
        return LocalFiles.at(target)


class _Headers(Files):
    """The beginnings of a model's files. Its archives pass through memory, since no disk may hold them."""

    def __init__(self, content: Content, plain: Files, blobs: Files) -> None:
        self._plain = plain
        self._heads: dict[str, bytes] = {}
        self.sizes = dict(plain.sizes)
        budget = Budget(stored=content.packed)
        for archive in (*content.archives, *content.layers):
            with blobs.open(str(blob_path(archive.layer.digest))) as stream:
                self._scan(TarStream(_Raw(stream), budget=budget, what=str(archive.layer)), archive.layer)

    def open(self, path: str) -> AbstractContextManager[Stream]:
        return io.BytesIO(self._heads[path]) if path in self._heads else self._plain.open(path)

    def _scan(self, archive: TarStream, layer: Layer) -> None:
        for member in archive:
            path = posixpath.normpath(member.name).lstrip("/")
            if head := _head(path, archive):
                self._heads[path], self.sizes[path] = head, member.size
            rest = layer.size - member.offset_data - member.size
            if layer.media_type.endswith(".tar") and 0 <= rest < 4 * tarfile.BLOCKSIZE:
                return  # only the end mark follows, so these weights need not be read


class _Raw(io.RawIOBase):
    def __init__(self, stream: Stream) -> None:
        self._stream = stream

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._stream.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)


def _head(path: str, archive: TarStream) -> bytes:
    if path.endswith(".safetensors"):
        start = archive.read(safetensors_header.LENGTH_BYTES)
        return start + archive.read(min(int.from_bytes(start, "little"), safetensors_header.MAX_HEADER_BYTES))
    if is_model(path):
        return archive.read(_GGUF_HEAD if path == first_shard(path) else BLOCK)
    return archive.read(MAX_CONFIG_BYTES) if posixpath.basename(path) == "config.json" else b""


def _file(path: PurePosixPath, layer: Layer) -> RemoteFile:
    return RemoteFile(path=path, size=layer.size, digest=Digest(kind=Kind.SHA256, value=layer.digest))
