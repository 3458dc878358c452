"""The routes of Hugging Face that downloads use, with the statuses and headers of the public service."""

import urllib.parse
from collections.abc import Mapping

from noctaya_model_hub.cdn import signed_link
from noctaya_model_hub.content import Content, git_sha1, sha256
from noctaya_model_hub.exchange import Reply, Request, file_reply, json_reply
from noctaya_model_hub.repository import Commit, Hub, is_large


def answer(
    hub: Hub, request: Request, cdn_url: str, route: str, name: str, revision: str, path: str = ""
) -> Reply:
    repository, token = hub.repositories.get(name), request.bearer
    if token and token not in hub.tokens:
        return _error(route, 401, "", "Invalid credentials in Authorization header")
    if repository is None or (repository.private and token not in repository.allowed):
        return _error(route, 404 if token else 401, "RepoNotFound", "Repository not found")
    if route in {"resolve", "cache"} and repository.gated and token not in repository.allowed:
        return _error(route, 403 if token else 401, "GatedRepo", f"Access to {name} is restricted.")
    if (commit := repository.find(revision)) is None:
        return _error(route, 404, "RevisionNotFound", f"Invalid rev id: {revision}")
    if route == "info":
        siblings = [{"rfilename": file} for file in sorted(commit.files)]
        return json_reply(route, {"id": name, "sha": commit.sha, "siblings": siblings})
    if route == "tree":
        return _tree(commit, path, request, hub.page_size)
    if (content := commit.files.get(path)) is None:
        return _error(route, 404, "EntryNotFound", "Entry not found", path=path)
    if route == "cache":
        headers = {"X-Repo-Commit": commit.sha}
        return file_reply(route, path, content, request, etag=git_sha1(content), headers=headers)
    return _redirect(cdn_url, name, commit, path)


def _tree(commit: Commit, folder: str, request: Request, page_size: int) -> Reply:
    found = commit.below(folder, recursive=request.query.get("recursive", "").lower() in {"1", "true"})
    if folder and not found:
        return _error("tree", 404, "EntryNotFound", f"{folder} does not exist")
    offset = int(request.query.get("cursor", "0"))
    page = [_entry(commit, *item) for item in list(found.items())[offset : offset + page_size]]
    headers = {}
    if offset + page_size < len(found):
        query = urllib.parse.urlencode({**request.query, "cursor": offset + page_size})
        headers["Link"] = f'<{request.base}{request.path}?{query}>; rel="next"'
    return json_reply("tree", page, path=folder, headers=headers)


def _redirect(cdn_url: str, name: str, commit: Commit, path: str) -> Reply:
    content = commit.files[path]
    if is_large(path, content):
        status, etag, target = 302, sha256(content), signed_link(cdn_url, name, content)
    else:
        status, etag = 307, git_sha1(content)
        target = f"/api/resolve-cache/models/{name}/{commit.sha}/{urllib.parse.quote(path, safe='')}"
    headers = {
        "X-Repo-Commit": commit.sha,
        "Location": target,
        "ETag": f'"{etag}"',
        "X-Linked-Etag": f'"{etag}"',
        "X-Linked-Size": str(content.size),
        "Accept-Ranges": "bytes",
    }
    return Reply(route="resolve", path=path, status=status, headers=headers)


def _error(route: str, status: int, code: str, text: str, *, path: str = "") -> Reply:
    headers = {"X-Error-Message": text} | ({"X-Error-Code": code} if code else {})
    return json_reply(route, {"error": text}, status=status, headers=headers, path=path)


def _entry(commit: Commit, path: str, content: Content | None) -> Mapping[str, object]:
    if content is None:
        return {"type": "directory", "oid": commit.sha, "size": 0, "path": path}
    entry = {"type": "file", "oid": git_sha1(content), "size": content.size, "path": path}
    if not is_large(path, content):
        return entry
    return entry | {"lfs": {"oid": sha256(content), "size": content.size, "pointerSize": 134}}
