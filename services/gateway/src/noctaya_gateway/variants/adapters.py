"""How each engine is asked for an adapter, and how it says that it lacks one."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import Final

import msgspec

from noctaya_gateway.bodies.outer_members import read_object
from noctaya_gateway.errors import BadRequest
from noctaya_gateway.variants.parameters import Members

LLAMACPP: Final = "llamacpp"
SGLANG: Final = "sglang"
CHOICE_HEADERS: Final = (b"x-amzn-sagemaker-adapter-identifier", b"x-amzn-sagemaker-adapter-alias")
"""On vLLM's /invocations, these take the place of `model`."""

_TEXT: Final = frozenset((b"/chat/completions", b"/completions", b"/api/chat", b"/api/generate"))
_VECTORS: Final = frozenset((b"/embeddings", b"/api/embed", b"/api/embeddings"))
_PATHS: Final = {
    "vllm": {
        *_TEXT,
        *_VECTORS,
        *(b"/responses", b"/messages", b"/chat/completions/batch", b"/inference/v1/generate"),
        *(b"/rerank", b"/v2/rerank", b"/v2/embed", b"/score", b"/classify", b"/pooling"),
        *(b"/audio/transcriptions", b"/audio/translations"),
    },
    SGLANG: {*_TEXT, *_VECTORS, b"/messages"},
    LLAMACPP: {*_TEXT, b"/responses", b"/completion", b"/infill"},
}
"""The paths, without /v1, on which an engine applies an adapter. On others it may drop it in silence."""

_CHOICE: Final = re.compile(r"(?:^|_)loras?(?:_|$)", re.IGNORECASE)
_UNSET: Final = (b"null", b"[]", b'""')
_LACKS: Final = re.compile(rb"does not exist|could not be loaded|never been loaded|LoRA is not enabled")
_OWNER: Final = re.compile(rb'"owned_by":\s*"(\w+)"')


class ListedAdapter(msgspec.Struct):
    """An entry of llama-server's `/lora-adapters`."""

    id: int
    path: str
    scale: float

    def is_in(self, folders: Collection[str]) -> bool:
        """Tell whether its file lies in one of these folders."""
        return any(part in folders for part in self.path.split("/"))


def applies_adapters(engine: str, path: bytes) -> bool:
    """Tell whether an engine is known to apply an adapter on this path."""
    return path.removeprefix(b"/v1") in _PATHS.get(engine, ())


def passes_member(name: str, value: bytes | msgspec.Raw) -> bool:
    """Tell whether a client's member goes to an engine with adapters. Raises BadRequest if it chooses one."""
    if name == "parameters" and bytes(value).startswith(b"{"):  # SGLang's /vertex_generate
        for inner in filter(_CHOICE.search, read_object(bytes(value))):
            raise _refusal(inner)
    if not _CHOICE.search(name):
        return True
    if bytes(value) in _UNSET:
        return False
    raise _refusal(name)


def _refusal(name: str) -> BadRequest:
    return BadRequest(f"This model does not take the field {name[:80]!r}. Choose an adapter with `model`.")


def says_it_lacks(error: bytes, folder: str) -> bool:
    """Tell whether vLLM or SGLang has refused a request because it does not have the adapter."""
    return folder.encode() in error and _LACKS.search(error) is not None


def load_failure(error: bytes, folder: str) -> str:
    """Return vLLM's message if it has found an adapter and can't load it; else an empty text."""
    try:
        document = msgspec.json.decode(error)
    except (ValueError, RecursionError, msgspec.MsgspecError):
        return ""
    match document:
        case {"error": {"message": str(message)}} | {"message": str(message)}:
            if message.startswith(f"LoRA adapter '{folder}' was found but could not be loaded"):
                return message
    return ""


def engine_of(models: bytes) -> str:
    """Name the engine by the beginning of its answer to `GET /v1/models`; empty if that does not say."""
    owner = _OWNER.search(models)
    return owner[1].decode() if owner else ""


def read_listed(document: bytes) -> list[ListedAdapter] | None:
    """Read llama-server's list of adapters; None if the document is no such list."""
    try:
        return msgspec.json.decode(document, type=list[ListedAdapter])
    except (ValueError, RecursionError, msgspec.MsgspecError):
        return None


def find_listed(listed: Sequence[ListedAdapter], folders: Sequence[str]) -> ListedAdapter | None:
    """Return the adapter of the first of `folders` that llama-server has loaded."""
    return next((each for folder in folders for each in listed if f"/{folder}/" in each.path), None)


def set_scales(
    members: Members, listed: Sequence[ListedAdapter], chosen: ListedAdapter | None, ours: Collection[str]
) -> None:
    """Have llama-server apply `chosen`, and no other adapter in the folders that are `ours`.

    The engine clears the cache of a slot that another adapter has used only if `lora` is not empty. So it is
    started without prompt caching, and a request that has `lora` switches that on.
    """
    if not listed:
        members.pop("cache_prompt", None)
        return
    scales = [{"id": each.id, "scale": each.scale} for each in listed if each.scale and not each.is_in(ours)]
    if chosen is not None:
        scales.append({"id": chosen.id, "scale": 1})
    members["lora"] = scales or [{"id": listed[0].id, "scale": 0}]
    members.setdefault("cache_prompt", True)
