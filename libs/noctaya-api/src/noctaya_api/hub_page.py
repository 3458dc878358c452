"""What the address of a page on a hub names: a repository, a revision, and a file or folder. Pure."""

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import parse_qsl, unquote

from noctaya_api.gguf_names import QUANTIZATION, is_gguf

_HUGGING_FACE: Final = r"huggingface\.co|hf\.co|hf-mirror\.com"
_MODELSCOPE: Final = r"modelscope\.(?:cn|ai)"
_VIEWS: Final = r"tree|commits?|blob|blame|raw|resolve|file/view"
_ADDRESS: Final = re.compile(
    r"(?:https?://)?(?:www\.)?"
    rf"(?:(?P<hf>{_HUGGING_FACE})|(?P<modelscope>{_MODELSCOPE})(?:(?:/api/v1)?/models)?+)"
    r"/(?!(?:datasets|spaces|studios|collections|docs|models)(?:/|$))"
    r"(?P<repository>[\w.-]+(?:/(?!(?:tree|blob|resolve)/)[\w.-]+)?)(?P<tag>:[\w.-]+)?"
    rf"(?:/(?P<view>{_VIEWS})/(?P<revision>refs/pr/\d+|[^/]+))?"
    r"(?:/(?P<path>.*))?",
    re.IGNORECASE,
)
_TABS: Final = re.compile(r"files|summary|feedback|repo|tree|commits|settings|discussions(?:/.*)?")
"""Pages about the whole repository."""
_FILE_PARAMETERS: Final = ("show_file_info", "show_tensors", "filename", "filepath")
_REVISION_PARAMETERS: Final = ("revision", "version")
_MIRRORS: Final = frozenset({"hf-mirror.com", "modelscope.ai"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Page:
    """A model's page, as a URI and what a URI can't say."""

    uri: str
    mirror: str
    """The URL of the hub, unless it is the usual one."""
    files: str
    """The path of the page's file, or a pattern for its folder, if the URI doesn't select it."""


def read_address(address: str) -> Page | None:
    """Read the address of a model's page; None for any other text."""
    location, _, query = address.strip().partition("#")[0].partition("?")
    found = _ADDRESS.fullmatch(location)
    if found is None:
        return None
    scheme, default_branch = ("hf", "main") if found["hf"] else ("modelscope", "master")
    parameters = {name.lower(): value for name, value in parse_qsl(query.replace("+", "%2B"))}
    file = next(filter(None, map(parameters.get, _FILE_PARAMETERS)), "")
    path = unquote(found["path"] or "").strip("/")
    if found["view"] == "tree":
        folder = path
    else:
        folder = ""
        file = file or ("" if not found["view"] and _TABS.fullmatch(path) else path)
    selector, files = _selection(found["repository"], file=file, folder=folder)
    uri = f"{scheme}://{found['repository'].removesuffix('.git')}{selector or found['tag'] or ''}"
    revision = next(filter(None, map(parameters.get, _REVISION_PARAMETERS)), unquote(found["revision"] or ""))
    if revision not in {"", default_branch}:
        uri += f"@{revision}"
    host = found[scheme].lower()
    return Page(uri=uri, mirror=f"https://{host}" if host in _MIRRORS else "", files=files)


def _selection(repository: str, *, file: str, folder: str) -> tuple[str, str]:
    """Return what follows the repository in the URI, or else the pattern that selects the file or folder."""
    has_owner = "/" in repository
    if file:
        return (f"/{file}", "") if has_owner and is_gguf(file) and "@" not in file else ("", file)
    if has_owner and QUANTIZATION.fullmatch(folder):
        return f":{folder}", ""
    return "", f"{folder}/*" if folder else ""
