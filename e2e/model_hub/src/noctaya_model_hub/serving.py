"""The stand-in as a whole: hub, content network and S3, each on an address of its own."""

import ssl
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from functools import partial

from noctaya_model_hub import cdn, control, huggingface, modelscope, s3
from noctaya_model_hub.exchange import Reply, Request, json_reply, text_reply
from noctaya_model_hub.registry import Artifacts
from noctaya_model_hub.repository import Hub
from noctaya_model_hub.server import Answer, Server


@dataclass(frozen=True, kw_only=True)
class Served:
    """Where the running stand-in is; `url` is for HF_ENDPOINT and MODELSCOPE_ENDPOINT alike."""

    hub: Hub
    url: str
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
        name = cdn_host or request.headers.get("host", "").rsplit(":", 1)[0]
        return _route(hub, request, url(name, cdn_port))

    async def serve(answer: Answer, port: int) -> int:
        server = Server(answer, faults=hub.faults, log=hub.requests)
        return await stack.enter_async_context(server.listening(host, port, tls))

    async with AsyncExitStack() as stack:
        cdn_port = await serve(partial(cdn.answer, hub), ports[1])
        s3_url = url(host, await serve(partial(s3.answer, hub), ports[2]))
        hub_url = url(host, await serve(front, ports[0]))
        yield Served(hub=hub, url=hub_url, cdn_url=url(cdn_host or host, cdn_port), s3_url=s3_url)


def _route(hub: Hub, request: Request, cdn_url: str) -> Reply:
    hugging_face = partial(huggingface.answer, hub, request, cdn_url)
    match request.segments:
        case ["_hub", _, *_]:
            return control.answer(hub, request)
        case ["v2"] | ["v2", ""]:
            return json_reply("oci-ping", {})
        case ["v2", *name, "manifests" | "blobs" as kind, reference] if name:
            return hub.artifacts.get("/".join(name), Artifacts()).pull(request, kind, reference)
        case ["api", "v1", "models", owner, model, "repo", *listing]:
            route = "ms-files" if listing else "ms-file"
            return modelscope.answer(hub, request, cdn_url, route, f"{owner}/{model}")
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
    return text_reply("unknown", 404, "nothing is served here")
