"""Admission webhooks on loopback, which the real API server calls for one namespace."""

import json
import ssl
import threading
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final, Literal

import trustme
from noctaya_kit import Object
from noctaya_kit.local_server import Handler, LocalServer

from . import hami
from .world import World

ADMISSION: Final = "admissionregistration.k8s.io/v1"
NEW_PODS: Final = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}


def patched(operations: list[Object]) -> Object:
    """Make the response that admits an object with a JSON patch."""
    patch = b64encode(json.dumps(operations).encode()).decode()
    return {"allowed": True, "patchType": "JSONPatch", "patch": patch}


@contextmanager
def webhook(
    world: World,
    judge: Callable[[Object], Object],
    *,
    kind: Literal["Mutating", "Validating"],
    name: str,
    rule: Object = NEW_PODS,
    away: threading.Event | None = None,
) -> Iterator[None]:
    """Let `judge` answer each request for admission. The API server learns of it a moment late.

    With `away`, the webhook fails open, and it fails while that is set.
    """

    class Reviewer(Handler):
        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if away is not None and away.is_set():
                self.reply(503, b"{}")
                return
            request = review.pop("request")
            review["response"] = {"uid": request["uid"], **judge(request)}
            self.reply(200, json.dumps(review).encode())

    authority = trustme.CA()
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    authority.issue_cert("127.0.0.1").configure_cert(tls)
    with LocalServer(Reviewer, tls=tls) as server:
        hook = {
            "name": name,
            "clientConfig": {"url": server.url, "caBundle": b64encode(authority.cert_pem.bytes()).decode()},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": world.namespace}},
            "rules": [rule],
            "admissionReviewVersions": ["v1"],
            "failurePolicy": "Fail" if away is None else "Ignore",
            "sideEffects": "None",
            "timeoutSeconds": 30,
        }
        path = f"/apis/{ADMISSION}/{kind.lower()}webhookconfigurations"
        world.api.request("POST", path, {"metadata": {"name": world.namespace}, "webhooks": [hook]})
        try:
            yield
        finally:
            world.api.delete(f"{path}/{world.namespace}")


@contextmanager
def hami_webhook(world: World, *, quota: int) -> Iterator[threading.Event]:
    """Answer as HAMi does, with a quota in MiB. HAMi is away while the yielded event is set."""

    def judge(request: Object) -> Object:
        others = world.api.items(f"/api/v1/namespaces/{world.namespace}/pods")
        if hami.exceeds_quota(request["object"], others, quota):
            status = {"code": 403, "reason": "Forbidden", "message": "exceeding resource quota"}
            return {"allowed": False, "status": status}
        return patched(hami.changes(request["object"]))

    away = threading.Event()
    with webhook(world, judge, kind="Mutating", name="vgpu.hami.io", away=away):
        yield away
