"""The pulls of an OCI registry, for cluster scenarios that need a private one inside the cluster."""

import base64
import json
from collections.abc import Mapping

from noctaya_model_hub.content import Content, sha256
from noctaya_model_hub.exchange import Reply, Request, file_reply, json_reply

_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
_TITLE = "org.opencontainers.image.title"


class Artifacts:
    """One repository; without `users` (passwords by name) it is public."""

    def __init__(self) -> None:
        self.users: Mapping[str, str] = {}
        self._tags: dict[str, str] = {}
        self._blobs: dict[str, Content] = {}

    def push(self, files: Mapping[str, Content], *, tag: str) -> str:
        """Add plain files as oras does; returns the digest."""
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
        route = "oci-manifest" if kind == "manifests" else "oci-blob"
        logins = [base64.b64encode(":".join(login).encode()).decode() for login in self.users.items()]
        if logins and request.headers.get("authorization", "").removeprefix("Basic ") not in logins:
            headers = {"WWW-Authenticate": 'Basic realm="hub"'}
            return json_reply(route, {"errors": [{"code": "UNAUTHORIZED"}]}, status=401, headers=headers)
        digest = self._tags.get(reference, reference)
        if digest not in self._blobs:
            return json_reply(route, {"errors": [{"code": "MANIFEST_UNKNOWN"}]}, status=404)
        headers = {"Docker-Content-Digest": digest}
        if kind == "manifests":
            headers["Content-Type"] = _MANIFEST
        return file_reply(route, reference, self._blobs[digest], request, etag=digest, headers=headers)

    def _add(self, content: Content, media_type: str) -> dict[str, object]:
        digest = f"sha256:{sha256(content)}"
        self._blobs[digest] = content
        return {"mediaType": media_type, "digest": digest, "size": content.size}
