"""The pulls of an OCI registry, for cluster scenarios that need a private one inside the cluster."""

import base64
import json

from .content import Content, sha256
from .exchange import Reply, Request, file_reply

_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
_TITLE = "org.opencontainers.image.title"


class Artifacts:
    """One repository; without `users` (passwords by name) it is public."""

    def __init__(self) -> None:
        self.users: dict[str, str] = {}
        self._tags: dict[str, str] = {}
        self._blobs: dict[str, Content] = {}

    def push(
        self, files: dict[str, Content], tag: str = "latest", users: dict[str, str] | None = None
    ) -> str:
        """Add plain files as oras does; returns the digest."""
        self.users = self.users if users is None else users
        manifest = {
            "schemaVersion": 2,
            "mediaType": _MANIFEST,
            "artifactType": "application/vnd.unknown.artifact.v1",
            "config": self._add(Content(b"{}"), "application/vnd.oci.empty.v1+json"),
            "layers": [
                self._add(content, "application/octet-stream") | {"annotations": {_TITLE: path}}
                for path, content in files.items()
            ],
        }
        self._tags[tag] = str(self._add(Content(json.dumps(manifest).encode()), _MANIFEST)["digest"])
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
            headers["Content-Type"] = _MANIFEST
        return file_reply(request, self._blobs[digest], digest, headers)

    def _add(self, content: Content, media_type: str) -> dict[str, object]:
        digest = f"sha256:{sha256(content)}"
        self._blobs[digest] = content
        return {"mediaType": media_type, "digest": digest, "size": content.size}
