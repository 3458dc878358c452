"""Hugging Face's download routes, with the statuses and headers of the public service."""

from urllib.parse import quote, urlencode

from .content import Content, git_sha1, sha256
from .exchange import Reply, Request, file_reply
from .repository import Commit, Hub, is_large


def answer(
    hub: Hub, request: Request, cdn_url: str, route: str, name: str, revision: str, path: str = ""
) -> Reply:
    request.route, request.path = route, path
    repository, token = hub.repositories.get(name), request.bearer
    if token and token not in hub.tokens:
        return _error(401, "", "Invalid credentials in Authorization header")
    if repository is None or (repository.private and token not in repository.tokens):
        return _error(404 if token else 401, "RepoNotFound", "Repository not found")
    if route in {"resolve", "cache"} and repository.gated and token not in repository.tokens:
        return _error(403 if token else 401, "GatedRepo", f"Access to {name} is restricted.")
    if (commit := repository.find(revision)) is None:
        return _error(404, "RevisionNotFound", f"Invalid rev id: {revision}")
    if route == "info":
        siblings = [{"rfilename": file} for file in sorted(commit.files)]
        return Reply(200, {"id": name, "sha": commit.sha, "siblings": siblings})
    if route == "tree":
        return _tree(commit, request, hub.page_size)
    if (content := commit.files.get(path)) is None:
        return _error(404, "EntryNotFound", "Entry not found")
    etag = sha256(content) if is_large(path, content) else git_sha1(content)
    headers = {"X-Repo-Commit": commit.sha, "Accept-Ranges": "bytes"}
    if route == "cache":
        return file_reply(request, content, etag, headers)
    headers |= {"ETag": f'"{etag}"', "X-Linked-Etag": f'"{etag}"', "X-Linked-Size": str(content.size)}
    if is_large(path, content):
        return Reply(302, headers=headers | {"Location": cdn_url + hub.signed_link(path, content)})
    cached = f"/api/resolve-cache/models/{name}/{commit.sha}/{quote(path, safe='')}"
    return Reply(307, headers=headers | {"Location": cached})


def _tree(commit: Commit, request: Request, page_size: int) -> Reply:
    entries = commit.below(
        request.path, recursive=request.query.get("recursive", "").lower() in {"1", "true"}
    )
    if request.path and not entries:
        return _error(404, "EntryNotFound", f"{request.path} does not exist")
    offset = int(request.query.get("cursor", "0"))
    reply = Reply(200, [_entry(commit, *item) for item in list(entries.items())[offset : offset + page_size]])
    if offset + page_size < len(entries):
        query = urlencode({**request.query, "cursor": offset + page_size})
        reply.headers["Link"] = f'<http://{request.host}{request.url_path}?{query}>; rel="next"'
    return reply


def _entry(commit: Commit, path: str, content: Content | None) -> dict[str, object]:
    if content is None:
        return {"type": "directory", "oid": commit.sha, "size": 0, "path": path}
    entry = {"type": "file", "oid": git_sha1(content), "size": content.size, "path": path}
    if is_large(path, content):
        entry["lfs"] = {"oid": sha256(content), "size": content.size, "pointerSize": 134}
    return entry


def _error(status: int, code: str, text: str) -> Reply:
    return Reply(
        status, {"error": text}, {"X-Error-Message": text} | ({"X-Error-Code": code} if code else {})
    )
