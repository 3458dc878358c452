"""The pulls of an OCI registry, for cluster scenarios that need a private one inside the cluster."""

import base64
import gzip
import io
import json
import tarfile

from .content import Content, sha256
from .exchange import Reply, Request, file_reply

_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
_INDEX = "application/vnd.oci.image.index.v1+json"
_TITLE = "org.opencontainers.image.title"


class Artifacts:
    """One repository; without `users` (passwords by name) it is public."""

    def __init__(self) -> None:
        self.users: dict[str, str] = {}
        self._tags: dict[str, str] = {}
        self._blobs: dict[str, Content] = {}
        self._media_types: dict[str, str] = {}

    def push(
        self,
        files: dict[str, Content],
        tag: str = "latest",
        users: dict[str, str] | None = None,
        *,
        modelcar: bool = False,
    ) -> str:
        """Add plain files as oras does, or as a modelcar image for two platforms; returns the digest."""
        self.users = self.users if users is None else users
        self._tags[tag] = str((self._modelcar(files) if modelcar else self._artifact(files))["digest"])
        return self._tags[tag]

    def pull(self, request: Request, kind: str, reference: str) -> Reply:
        request.route, request.path = "oci-manifest" if kind == "manifests" else "oci-blob", reference
        logins = [base64.b64encode(":".join(login).encode()).decode() for login in self.users.items()]
        if logins and request.authorization.removeprefix("Basic ") not in logins:
            return Reply(401, {"errors": [{"code": "UNAUTHORIZED"}]}, {"WWW-Authenticate": "Basic realm=hub"})
        digest = self._tags.get(reference, reference)
        if digest not in self._blobs:
            return Reply(404, {"errors": [{"code": "MANIFEST_UNKNOWN"}]})
        headers = {"Docker-Content-Digest": digest}
        if kind == "manifests":
            headers["Content-Type"] = self._media_types[digest]
        return file_reply(request, self._blobs[digest], digest, headers)

    def _artifact(self, files: dict[str, Content]) -> dict[str, object]:
        return self._add_document(
            _MANIFEST,
            artifactType="application/vnd.unknown.artifact.v1",
            config=self._add(Content(b"{}"), "application/vnd.oci.empty.v1+json"),
            layers=[
                self._add(content, "application/octet-stream") | {"annotations": {_TITLE: path}}
                for path, content in files.items()
            ],
        )

    def _modelcar(self, files: dict[str, Content]) -> dict[str, object]:
        model = {f"models/{path}": b"".join(one.pieces(0, one.size)) for path, one in files.items()}
        entries = []
        for architecture in ("arm64", "amd64"):
            platform = {"os": "linux", "architecture": architecture}
            archives = [
                _tar({"bin/busybox": architecture.encode()}, links={"bin/sh": "busybox"}),
                _tar(model),
            ]
            digests = [f"sha256:{sha256(Content(archive))}" for archive in archives]
            config = json.dumps({**platform, "rootfs": {"type": "layers", "diff_ids": digests}})
            image = self._add_document(
                _MANIFEST,
                config=self._add(Content.of(config), "application/vnd.oci.image.config.v1+json"),
                layers=[
                    self._add(
                        Content(gzip.compress(one, 1, mtime=0)), "application/vnd.oci.image.layer.v1.tar+gzip"
                    )
                    for one in archives
                ],
            )
            entries.append(image | {"platform": platform})
        return self._add_document(_INDEX, manifests=entries)

    def _add_document(self, media_type: str, **fields: object) -> dict[str, object]:
        document = {"schemaVersion": 2, "mediaType": media_type, **fields}
        return self._add(Content.of(json.dumps(document)), media_type)

    def _add(self, content: Content, media_type: str) -> dict[str, object]:
        digest = f"sha256:{sha256(content)}"
        self._blobs[digest], self._media_types[digest] = content, media_type
        return {"mediaType": media_type, "digest": digest, "size": content.size}


def _tar(files: dict[str, bytes], links: dict[str, str] | None = None) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
        for name, target in (links or {}).items():
            member = tarfile.TarInfo(name)
            member.type, member.linkname = tarfile.SYMTYPE, target
            archive.addfile(member)
    return buffer.getvalue()
