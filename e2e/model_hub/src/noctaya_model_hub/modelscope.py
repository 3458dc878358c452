"""The routes of ModelScope that downloads use. A listing has no pages and silently ends at a limit."""

from noctaya_model_hub.cdn import signed_link
from noctaya_model_hub.content import Content, git_sha1, sha256
from noctaya_model_hub.exchange import Reply, Request, file_reply, json_reply
from noctaya_model_hub.repository import Commit, Hub, is_large

_NOT_FOUND = 10010205001
_NO_ACCESS = 10010203003


def answer(hub: Hub, request: Request, cdn_url: str, route: str, name: str) -> Reply:
    repository, token, query = hub.repositories.get(name), request.bearer, request.query
    if token and token not in hub.tokens:
        return _failed(route, 401, _NO_ACCESS, "the access token is invalid")
    if repository is None or (repository.private and token not in repository.allowed):
        return _failed(route, 404, _NOT_FOUND, f"record not found: {name}")
    revision = query.get("Revision") or "master"
    if (commit := repository.find(revision)) is None:
        return _failed(route, 404, _NOT_FOUND, f"revision {revision} not found")
    if route == "ms-files":
        root = query.get("Root", "").strip("/")
        found = commit.below(root, recursive=query.get("Recursive", "").lower() == "true")
        entries = [_entry(commit, *item) for item in found.items()]
        data = {"Files": entries[: hub.truncate_at], "LatestCommitter": {"Revision": commit.sha}}
        body = {"Code": 200, "Data": data, "Message": "success", "Success": True}
        return json_reply(route, body, path=root)
    if repository.gated and token not in repository.allowed:
        return _failed(route, 403, _NO_ACCESS, f"no access to {name}")
    path = query.get("FilePath", "")
    if (content := commit.files.get(path)) is None:
        return _failed(route, 404, _NOT_FOUND, f"file {path} not found", path=path)
    headers = {"X-Linked-ETag": f'"{sha256(content)}"'}
    if is_large(path, content):
        headers["Location"] = signed_link(cdn_url, name, content)
        return Reply(route=route, path=path, status=302, headers=headers)
    return file_reply(route, path, content, request, etag=sha256(content), headers=headers)


def _failed(route: str, status: int, code: int, text: str, *, path: str = "") -> Reply:
    body = {"Code": code, "Data": None, "Message": text, "RequestId": "0", "Success": False}
    return json_reply(route, body, status=status, path=path)


def _entry(commit: Commit, path: str, content: Content | None) -> dict[str, object]:
    return {
        "Name": path.rsplit("/", 1)[-1],
        "Path": path,
        "Type": "tree" if content is None else "blob",
        "Size": 0 if content is None else content.size,
        "Sha256": "" if content is None else sha256(content),
        "Id": commit.sha if content is None else git_sha1(content),
        "Revision": commit.sha,
        "CommittedDate": 1767225600,
        "IsLFS": content is not None and is_large(path, content),
    }
