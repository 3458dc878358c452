"""Controls a hub in another process. The README lists the routes."""

import base64
import json
from typing import Any

from .content import Content, Hollow, Pattern, sha256
from .exchange import Reply, Request
from .faults import Effect, Match
from .repository import Hub

LOGGED = ("route", "path", "method", "target", "range", "authorization", "status", "sent")


def answer(hub: Hub, request: Request, collection: str, name: str) -> Reply:
    request.route = "control"
    try:
        return Reply(200, _apply(hub, request.method, collection, name, json.loads(request.body or "{}")))
    except (ValueError, KeyError, TypeError) as error:
        return Reply(400, {"error": f"{request.method} {request.target}: {error!r}"})


def _apply(hub: Hub, method: str, collection: str, name: str, body: dict[str, Any]) -> object:
    def pop_files(field: str) -> dict[str, Content]:
        return {path: _content(value) for path, value in body.pop(field).items()}

    match method, collection:
        case "GET", "healthz":
            return {"repositories": sorted(hub.repositories), "buckets": sorted(hub.buckets)}
        case "GET", "requests":
            return [{field: getattr(request, field) for field in LOGGED} for request in hub.requests]
        case "PUT", "repositories" if name:
            files = pop_files("files")
            if body.pop("commit", False) and name in hub.repositories:
                hub.repositories[name].commit(files)
            else:
                hub.create(name, files, **body)
            digests = {path: sha256(content) for path, content in files.items()}
            return {"sha": hub.repositories[name].refs["main"], "files": digests}
        case "PUT", "buckets" if name:
            hub.s3_keys |= body.get("keys", {})
            return sorted(hub.bucket(name, pop_files("objects")))
        case "PUT", "artifacts" if name:
            return {"digest": hub.artifacts[name].push(pop_files("files"), **body)}
        case "POST", "faults":
            hub.faults.add(Match(**body["on"]), Effect(**body["effect"], then=None))
            return {"faults": len(hub.faults)}
        case "DELETE", "faults" | "requests":
            getattr(hub, collection).clear()
            return {}
    raise ValueError("no such control")


def _content(value: Any) -> Content:
    if isinstance(value, str):
        return Content.of(value)
    if "hollow" in value:
        return Hollow(size=value["hollow"], head=base64.b64decode(value.get("base64", ""), validate=True))
    return (
        Content(base64.b64decode(value["base64"], validate=True)) if "base64" in value else Pattern(**value)
    )
