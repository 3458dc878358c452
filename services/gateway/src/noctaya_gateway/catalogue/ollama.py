"""Requests and answers of Ollama's API that its clients use beside chats (rule G16)."""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, Final

from noctaya_api.messages.model_description import NEVER, ModelDescription
from noctaya_api.v1alpha1.task import Task
from pydantic_core import from_json

from noctaya_gateway.catalogue.entries import Entry, json_text
from noctaya_gateway.catalogue.model_names import text_reply, with_tag
from noctaya_gateway.client.dialects import JSON_LINES
from noctaya_gateway.client.responses import Reply, json_reply

TAGS_PATH: Final = b"/api/tags"
RUNNING_PATH: Final = b"/api/ps"
VERSION_PATH: Final = b"/api/version"
SHOW_PATH: Final = b"/api/show"
GENERATE_PATHS: Final = frozenset((b"/api/generate", b"/api/chat"))
DELETE_PATH: Final = b"/api/delete"
PULL_PATH: Final = b"/api/pull"
MANAGEMENT_PATHS: Final = frozenset((DELETE_PATH, PULL_PATH, b"/api/push", b"/api/create", b"/api/copy"))
"""Here `model` is a model to change, not one to use."""

API_VERSION: Final = "0.24.0"
"""The release that these answers follow; it is given as the version until an engine has stated its own."""
LARGEST_BODY: Final = 64 * 1024
"""Bytes of a request that the gateway answers itself."""

TASK_CAPABILITIES: Final[dict[Task | None, tuple[str, ...]]] = {
    Task.EMBED: ("embedding",),
    Task.RERANK: (),
    Task.TRANSCRIBE: (),
}
"""Of models that don't generate. One that does may have more than `completion`, such as `tools`."""
REMOTE_CAPABILITIES: Final = ("tools", "thinking", "vision")
"""What a remote model may have. Clients don't offer what is not listed, and the provider refuses the rest."""
_NO_EXPIRY: Final = "9999-01-01T00:00:00Z"
_USUAL_IDLE_TIME: Final = 300
"""Seconds: the default of both Ollama and an LLMService."""
_SCALER_DELAY: Final = 30
"""Seconds within which a model stops after its idle time, unless something keeps it awake."""
_ZERO: Final = re.compile(r"0+(\.0*)?(ms|s|m|h)?")


def parse_request(body: bytes) -> dict[str, Any]:
    """The members of a request's body; empty if it is no JSON object."""
    try:
        document = from_json(body.removeprefix(b"\xef\xbb\xbf"))
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}


def requested_model(request: dict[str, Any]) -> str:
    """The model of a request; the `ollama` command leaves `model` empty and sends the older `name`."""
    name = request.get("model") or request.get("name")
    return name if isinstance(name, str) else ""


def older_name(request: dict[str, Any]) -> str:
    """The model of a request that has it only in `name`; else empty."""
    return "" if request.get("model") else requested_model(request)


def asks_to_unload(request: dict[str, Any]) -> bool:
    """Whether a request to generate is that of `ollama stop`: no input, and `keep_alive` 0."""
    return not has_input(request) and has_zero_keep_alive(request)


def has_zero_keep_alive(request: dict[str, Any]) -> bool:
    """Tell whether a request wants its model unloaded as soon as it is answered."""
    return _ZERO.fullmatch(str(request.get("keep_alive"))) is not None


def capabilities_of(about: ModelDescription) -> tuple[str, ...]:
    """Name the capabilities that clients see, on every route."""
    if about.capabilities is not None:
        return about.capabilities
    # llama-server needs no flag for tools, so nothing says that its model lacks them.
    unflagged = ("tools",) if about.engine == "llamacpp" else ()
    return tuple(dict.fromkeys(("completion", *about.flagged, *unflagged)))


def describe_tag(
    name: str, entry: Entry, about: ModelDescription, created: int, *, varies: bool = False
) -> str:
    """An entry of `/api/tags`, with every member that clients read.

    It has no capabilities where `/api/show` may have others: if Ollama has answered that itself, or if the
    name is an alias whose model `varies`.
    """
    is_open = varies or (about.capabilities is None and (entry.shown or entry.tag))
    known = {} if is_open else {"capabilities": capabilities_of(about)}
    return json_text(known | _tag(name, entry, about, created))


def describe_running(name: str, entry: Entry, about: ModelDescription, created: int, idle: float) -> str:
    """An entry of `/api/ps`, for a model that has had no request for `idle` seconds."""
    tag = _tag(name, entry, about, created)
    memory = {"size": about.memory or tag["size"], "size_vram": about.device_memory}
    running = {**tag, **memory, "context_length": about.context, **entry.loaded}
    if about.sleep_after is not None or "expires_at" not in running:
        running["expires_at"] = _expiry(about, idle)
    return json_text(running | {member: tag[member] for member in ("name", "model", "digest")})


def list_reply(entries: Iterable[str]) -> Reply:
    """The answer to `GET /api/tags` or `GET /api/ps`."""
    return text_reply(f'{{"models":[{",".join(entries)}]}}')


def derived_digest(digest: str, *differences: str) -> str:
    """Make the digest of a name that has the weights of `digest`, but answers differently."""
    return hashlib.sha256("\0".join((digest, *differences)).encode()).hexdigest()


def version_reply(version: str) -> Reply:
    """The answer to `GET /api/version`; `version` is an engine's, or empty."""
    return json_reply(200, {"version": version or API_VERSION})


def show_reply(entry: Entry, about: ModelDescription, created: int) -> Reply:
    """The answer to `POST /api/show`: Ollama's own, else one from the model's description."""
    if entry.shown:
        return text_reply(entry.shown)
    kind = about.architecture or "unknown"
    lengths = {f"{kind}.context_length": about.context, f"{kind}.embedding_length": about.embedding_length}
    known = {name: length for name, length in lengths.items() if length}
    capabilities = capabilities_of(about)
    context = f"{'num_ctx':<30} {about.context}" if about.context else ""
    # Continue sends a suffix only if the template has this variable.
    plain_template = "{{ .Prompt }}{{ .Suffix }}" if "insert" in capabilities else "{{ .Prompt }}"
    shown = {
        "parameters": "\n".join(filter(None, (context, about.parameters))),
        "template": about.template or plain_template,
        **({"system": about.system} if about.system else {}),
        "details": _details(about),
        "model_info": {"general.architecture": kind, **known} if known else {},
        "capabilities": capabilities,
        "modified_at": _timestamp(created),
    }
    return json_reply(200, shown)


def done_reply(path: bytes, name: str, reason: str) -> Reply:
    """The answer to a request without input; `reason` is `load` or `unload`."""
    return json_reply(200, empty_piece(path, name) | {"done": True, "done_reason": reason})


def empty_piece(path: bytes, name: str) -> dict[str, Any]:
    """Make a piece of an answer that has no content."""
    empty = {"message": {"role": "assistant", "content": ""}} if path == b"/api/chat" else {"response": ""}
    return {"model": name, "created_at": datetime.now(UTC).isoformat(), **empty, "done": False}


def pulled_reply(request: dict[str, Any]) -> Reply:
    """The answer to a pull of a model that is served already."""
    body = b'{"status":"success"}\n'
    media = b"application/json" if request.get("stream") is False else JSON_LINES
    return Reply(200, ((b"content-type", media), (b"content-length", b"%d" % len(body))), body)


def has_input(request: dict[str, Any]) -> bool:
    """Tell whether a request to generate does more than load or unload its model."""
    return bool(request.get("prompt") or request.get("messages"))


def _tag(name: str, entry: Entry, about: ModelDescription, created: int) -> dict[str, Any]:
    # `ollama list` crashes on a digest of less than 12 characters.
    digest = about.digest or entry.tag.get("digest") or hashlib.sha256(name.encode()).hexdigest()
    described = {"modified_at": _timestamp(created), "size": about.size, "details": _details(about)}
    return {**described, **entry.tag, "digest": digest, "name": with_tag(name), "model": with_tag(name)}


def _details(about: ModelDescription) -> dict[str, Any]:
    return {
        "parent_model": "",
        "format": about.format,
        "family": about.architecture,
        "families": [about.architecture] if about.architecture else [],
        "parameter_size": about.parameter_size,
        "quantization_level": about.quantization,
    }


def _expiry(about: ModelDescription, idle: float) -> str:
    if about.sleep_after == NEVER:
        return _NO_EXPIRY
    whole = _USUAL_IDLE_TIME if about.sleep_after is None else about.sleep_after
    if about.pinned_until > time.time() + max(whole - idle, 0):
        return _timestamp(about.pinned_until)
    # A pin, a schedule or another gateway's requests keep it, and `ollama ps` would say that it is stopping.
    left = whole if idle > whole + _SCALER_DELAY else whole - idle
    return _timestamp(round(time.time() + left))


@lru_cache(maxsize=1024)
def _timestamp(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()
