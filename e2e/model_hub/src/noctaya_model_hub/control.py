"""Control over HTTP, for tests whose hub is another process: the README has paths and bodies."""

import base64
import dataclasses
import json
from collections.abc import Mapping
from typing import Any

from noctaya_model_hub.content import Content, Pattern, sha256
from noctaya_model_hub.exchange import Reply, Request, json_reply
from noctaya_model_hub.faults import Effect, Match
from noctaya_model_hub.repository import Hub


def answer(hub: Hub, request: Request) -> Reply:
    try:
        return json_reply("control", _apply(hub, request, json.loads(request.body or b"{}")))
    except (ValueError, KeyError, TypeError) as error:
        text = f"{request.method} {request.path}: {type(error).__name__}: {error}"
        return json_reply("control", {"error": text}, status=400)


def _apply(hub: Hub, request: Request, body: dict[str, Any]) -> object:
    def contents(field: str) -> dict[str, Content]:
        return {path: _content(value) for path, value in body[field].items()}

    name = "/".join(request.segments[2:])
    match request.method, request.segments[1]:
        case "GET", "healthz":
            return {"repositories": sorted(hub.repositories), "buckets": sorted(hub.buckets)}
        case "GET", "requests":
            return [dataclasses.asdict(entry) for entry in hub.requests]
        case "PUT", "repositories" if name:
            files = contents("files")
            if body.get("commit") and name in hub.repositories:
                hub.repositories[name].commit(files)
            else:
                options = {key: body[key] for key in ("gated", "private", "tokens") if key in body}
                hub.create(name, files, **options)
            digests = {path: sha256(content) for path, content in files.items()}
            return {"sha": hub.repositories[name].refs["main"], "files": digests}
        case "PUT", "buckets" if name:
            hub.s3_keys |= body.get("keys", {})
            return sorted(hub.bucket(name, contents("objects")))
        case "PUT", "artifacts" if name:
            tag = str(body.get("tag", "latest"))
            return {"digest": hub.artifact(name, contents("files"), tag=tag, users=body.get("users"))}
        case "POST", "faults":
            hub.faults.add(Match(**body["on"]), _effect(body["effect"]))
            return {"faults": len(hub.faults)}
        case "DELETE", "faults" | "requests" as collection:
            getattr(hub, collection).clear()
            return {}
    raise ValueError("no such control")


def _content(value: Any) -> Content:
    if isinstance(value, str):
        return Content(value.encode())
    if "base64" in value:
        return Content(base64.b64decode(value["base64"], validate=True))
    return Pattern(size=int(value["size"]), seed=int(value.get("seed", 0)))


def _effect(value: Mapping[str, Any]) -> Effect:
    if "then" in value:
        raise ValueError("an effect over HTTP can't call code")
    headers = tuple((str(name), str(text)) for name, text in value.get("headers", {}).items())
    return Effect(**{**value, "headers": headers, "body": str(value.get("body", "")).encode()})
