"""ModelScope's download routes. A listing has no pages and silently ends at a limit."""

from .content import Content, git_sha1, sha256
from .exchange import Reply, Request, file_reply
from .repository import Commit, Hub, is_large


def answer(hub: Hub, request: Request, cdn_url: str, name: str, *, listing: bool) -> Reply:
    repository, token, query = hub.repositories.get(name), request.bearer, request.query
    path = query.get("Root", "").strip("/") if listing else query.get("FilePath", "")
    request.route, request.path = "ms-files" if listing else "ms-file", path
    if token and token not in hub.tokens:
        return _error(401, "the access token is invalid")
    if repository is None or (repository.private and token not in repository.tokens):
        return _error(404, f"record not found: {name}")
    if (commit := repository.find(query.get("Revision") or "master")) is None:
        return _error(404, f"revision {query['Revision']} not found")
    if listing:
        entries = commit.below(path, recursive=query.get("Recursive", "").lower() == "true")
        files = [_entry(commit, *item) for item in entries.items()]
        data = {"Files": files[: hub.truncate_at], "LatestCommitter": {"Revision": commit.sha}}
        return Reply(200, {"Code": 200, "Data": data, "Message": "success", "Success": True})
    if repository.gated and token not in repository.tokens:
        return _error(403, f"no access to {name}")
    if (content := commit.files.get(path)) is None:
        return _error(404, f"file {path} not found")
    headers = {"X-Linked-ETag": f'"{sha256(content)}"'}
    if is_large(path, content):
        return Reply(302, headers=headers | {"Location": cdn_url + hub.signed_link(path, content)})
    return file_reply(request, content, sha256(content), headers)


def _entry(commit: Commit, path: str, content: Content | None) -> dict[str, object]:
    name = path.rpartition("/")[2]
    entry = {"Name": name, "Path": path, "Revision": commit.sha, "CommittedDate": 1767225600}
    if content is None:
        return entry | {"Type": "tree", "Size": 0, "IsLFS": False, "Sha256": "", "Id": commit.sha}
    hashes = {"Sha256": sha256(content), "Id": git_sha1(content)}
    return entry | {"Type": "blob", "Size": content.size, "IsLFS": is_large(path, content), **hashes}


def _error(status: int, text: str) -> Reply:
    code = 10010205001 if status == 404 else 10010203003
    return Reply(status, {"Code": code, "Data": None, "Message": text, "RequestId": "0", "Success": False})
