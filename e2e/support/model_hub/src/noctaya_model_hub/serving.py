"""Starts the hub, its CDN and S3, each on its own port, and routes their requests."""

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from urllib.parse import urlencode

from . import control, huggingface, modelscope, s3
from .exchange import Reply, Request, file_reply
from .repository import Hub
from .server import listening


@dataclass
class Served:
    url: str  # for HF_ENDPOINT and MODELSCOPE_ENDPOINT
    cdn_url: str
    s3_url: str


@asynccontextmanager
async def running_hub(
    hub: Hub,
    *,
    host: str = "127.0.0.1",
    ports: tuple[int, int, int] = (0, 0, 0),
    cdn_host: str = "localhost",
    tls: ssl.SSLContext | None = None,
) -> AsyncIterator[Served]:
    """Serve hub, CDN and S3 on `ports`. Without `cdn_host`, links use the host that the client called."""

    def url(name: str, port: int) -> str:
        return f"{'https' if tls else 'http'}://{name or 'localhost'}:{port}"

    def front(request: Request) -> Reply:
        return _route(hub, request, url(cdn_host or request.host.rsplit(":", 1)[0], cdn_port))

    async with (
        listening(partial(_cdn, hub), hub, host, ports[1], tls) as cdn_port,
        listening(partial(s3.answer, hub), hub, host, ports[2], tls) as s3_port,
        listening(front, hub, host, ports[0], tls) as port,
    ):
        yield Served(url(host, port), url(cdn_host or host, cdn_port), url(host, s3_port))


def _cdn(hub: Hub, request: Request) -> Reply:
    request.route = "cdn"
    link = f"{request.url_path}?{urlencode(request.query)}"
    if link not in hub.links:
        return Reply(403, "<Error><Code>AccessDenied</Code></Error>")
    request.path, content = hub.links[link]
    if "authorization" in request.headers:
        return Reply(400, "Only one auth mechanism allowed")
    return file_reply(request, content, request.segments[0], {})


def _route(hub: Hub, request: Request, cdn_url: str) -> Reply:
    hugging_face = partial(huggingface.answer, hub, request, cdn_url)
    match request.segments:
        case ["_hub", collection, *name]:
            return control.answer(hub, request, collection, "/".join(name))
        case ["v2"] | ["v2", ""]:
            return Reply(200, {})
        case ["v2", *name, "manifests" | "blobs" as kind, reference] if name:
            return hub.artifacts["/".join(name)].pull(request, kind, reference)
        case ["api", "v1", "models", owner, model, "repo", *listing]:
            return modelscope.answer(hub, request, cdn_url, f"{owner}/{model}", listing=bool(listing))
        case ["api", "models", owner, model, "tree", revision, *path]:
            return hugging_face("tree", f"{owner}/{model}", revision, "/".join(path))
        case ["api", "models", *name, "revision", revision]:
            return hugging_face("info", "/".join(name), revision)
        case ["api", "models", *name]:
            return hugging_face("info", "/".join(name), "main")
        case ["api", "resolve-cache", "models", *name, revision, file]:
            return hugging_face("cache", "/".join(name), revision, file)
        case [owner, model, "resolve", revision, *path]:
            return hugging_face("resolve", f"{owner}/{model}", revision, "/".join(path))
    return Reply(404, "nothing is served here")
