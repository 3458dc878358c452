"""S3 and what speaks like it. Requests are signed in the URL, so the transfer knows nothing of signatures.

Objects are asked for with If-Match: one replaced after the listing is noticed. What proves its content, in
this order: a SHA-256 or CRC-32 that the uploader stored over the whole object, an ETag that is an MD5, or an
ETag over the MD5s of equal parts. Where there is none of these (an object encrypted with a customer's key,
say) the size and the ETag are all that can be checked.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from noctaya_api.gguf_names import shards
from noctaya_api.model_source import ModelSource

from noctaya_prewarm.cache.digest import Digest, Kind
from noctaya_prewarm.cache.listing import MAX_FILES, Listing, RemoteFile, digest_of
from noctaya_prewarm.cache.safe_path import safe_path
from noctaya_prewarm.errors import BadSettings, NetworkFault, NotAuthorised, NotFound, Refused
from noctaya_prewarm.http.transport import Request
from noctaya_prewarm.process.settings import AgentSettings
from noctaya_prewarm.sources.s3_answers import digest_of_head, is_archived, parts_of
from noctaya_prewarm.sources.s3_client import S3Client


@dataclass(frozen=True, kw_only=True)
class _Object:
    key: str
    size: int
    etag: str


class Bucket:
    """The objects of a bucket below a prefix; where there are none, the object that has it as its key.

    Args:
        source: the parsed URI.
        settings: Secret, region, authorities.
    """

    def __init__(self, source: ModelSource, settings: AgentSettings) -> None:
        self._client = S3Client(source, settings)
        self._key = source.prefix
        self._prefix = f"{source.prefix}/" if source.prefix else ""
        self._bucket = f"s3://{source.bucket}"
        self._folder = self._prefix
        """What the keys of the last listing have before their files' paths."""

    def list(self) -> Listing:
        """The objects at this moment. Errors as `Source.list`."""
        with self._client.sender.keep_alive():
            try:
                return self._list()
            except (NotAuthorised, BadSettings):
                # A default profile that is stale, or for another service, must not lock a public bucket.
                if self._client.keys.is_implicit:
                    self._client.keys.forget()
                    with suppress(NotAuthorised):
                        return self._list()
                raise

    def request(self, file: RemoteFile) -> Request:
        """A URL, signed for an hour, and the ETag that the object must still have."""
        url = self._client.link(f"{self._folder}{file.path}")
        return Request(url=url, headers={"If-Match": f'"{file.pin}"'} if file.pin else {})

    def _list(self) -> Listing:
        try:
            folder, objects = self._prefix, self._below_prefix()
        except (NotFound, NotAuthorised):
            # One object can be read without the right to list its bucket.
            objects = self._named_by_key()
            if not objects:
                raise
            folder = self._key[: self._key.rfind("/") + 1]
        files = tuple(self._file(listed, folder) for listed in objects)
        self._folder = folder
        return Listing(revision=digest_of(files), files=files)

    def _below_prefix(self) -> tuple[_Object, ...]:
        objects = tuple(self._objects())
        if not objects:
            named = f", and none named {self._key}" if self._key else ""
            raise NotFound(f"there is no object below {self._bucket}/{self._prefix}{named}")
        folders = {listed.key[:end] for listed in objects for end in _slashes(listed.key)}
        # Some tools make "folders" without a slash at their end.
        return tuple(listed for listed in objects if listed.size or listed.key not in folders)

    def _named_by_key(self) -> tuple[_Object, ...]:
        """The object that the URI names, with the other shards of a split GGUF file; nothing without it."""
        try:
            named = self._described(self._key) if self._key else None
        except (NotFound, NotAuthorised):
            return ()
        if named is None or not named.size:  # an empty one is such a folder
            return ()
        return tuple(named if key == self._key else self._described(key) for key in shards(self._key))

    def _described(self, key: str) -> _Object:
        head = self._head(key)
        size = head.get("content-length", "")
        if not size.isdecimal():
            raise NetworkFault(f"the S3 server tells no size of {self._bucket}/{key}")
        return _Object(key=key, size=int(size), etag=head.get("etag", "").strip('"'))

    def _objects(self) -> Iterator[_Object]:
        operation, position = "list_objects_v2", dict[str, str]()
        count = 0
        while True:
            page = self._client.call(operation, Prefix=self._prefix, **position)
            contents = page.get("Contents", [])
            for item in contents:
                if "Key" not in item or "Size" not in item:
                    raise NetworkFault("the S3 server lists an object without a key or a size")
                # Consoles make "folders": empty objects whose names end with a slash.
                if not item["Key"].endswith("/"):
                    count += 1
                    yield _Object(key=item["Key"], size=item["Size"], etag=item.get("ETag", "").strip('"'))
            if count > MAX_FILES:
                raise Refused(
                    f"{self._bucket}/{self._prefix} has more than {MAX_FILES} objects; name a longer prefix"
                )
            if not page.get("IsTruncated"):
                return
            if token := page.get("NextContinuationToken"):
                position = {"ContinuationToken": token}
            elif contents:  # the server knows only the first version of listings
                operation, position = "list_objects", {"Marker": contents[-1]["Key"]}
            else:
                raise NetworkFault("the S3 server says that its listing goes on, and not where")

    def _file(self, listed: _Object, folder: str) -> RemoteFile:
        path = safe_path(listed.key.removeprefix(folder), what="object")
        head = self._head(listed.key, ChecksumMode="ENABLED")
        digest = digest_of_head(head, listed.etag)
        if digest is None and (parts := parts_of(listed.etag, head)):
            digest = self._digest_of_parts(listed, parts)
        obstacle = "is in an archive: restore it, or exclude it by files.exclude" if is_archived(head) else ""
        return RemoteFile(path=path, size=listed.size, digest=digest, pin=listed.etag, obstacle=obstacle)

    def _digest_of_parts(self, listed: _Object, parts: int) -> Digest | None:
        head = self._head(listed.key, PartNumber=1)
        first = head.get("content-length", "")
        if head.get("x-amz-mp-parts-count") != str(parts) or not first.isdigit() or int(first) < 1:
            return None
        # Only equal parts, but for the last, can be told apart again.
        if not int(first) * (parts - 1) < listed.size <= int(first) * parts:
            return None
        return Digest(kind=Kind.S3_ETAG, value=listed.etag, part_size=int(first))

    def _head(self, key: str, **parameters: object) -> Mapping[str, str]:
        response = self._client.call("head_object", Key=key, **parameters)
        headers: Mapping[str, str] = response["ResponseMetadata"]["HTTPHeaders"]
        return headers


def _slashes(key: str) -> Iterator[int]:
    return (position for position, letter in enumerate(key) if letter == "/")
