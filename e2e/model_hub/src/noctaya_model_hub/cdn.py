"""The content network: large files of both hubs by signed links, on another host, without credentials."""

from noctaya_model_hub.content import Content, sha256
from noctaya_model_hub.exchange import Reply, Request, file_reply, text_reply
from noctaya_model_hub.repository import Hub


def signed_link(cdn_url: str, repository: str, content: Content) -> str:
    digest = sha256(content)
    return f"{cdn_url}/{repository}/{digest}?Expires=1900000000&Signature={digest[:16]}"


def answer(hub: Hub, request: Request) -> Reply:
    *name, digest = request.segments
    repository = hub.repositories.get("/".join(name))
    if repository is None or (found := repository.large_file(digest)) is None:
        return text_reply("cdn", 404, "<Error><Code>NoSuchKey</Code></Error>")
    path, content = found
    if "authorization" in request.headers:
        return text_reply("cdn", 400, "Only one auth mechanism allowed", path=path)
    if request.query.get("Signature") != digest[:16]:
        return text_reply("cdn", 403, "<Error><Code>AccessDenied</Code></Error>", path=path)
    return file_reply("cdn", path, content, request, etag=digest)
