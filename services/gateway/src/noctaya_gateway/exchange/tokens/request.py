"""Which requests have usage, and how the gateway asks for it where a stream would come without."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import unquote_to_bytes

import msgspec

from noctaya_gateway.bodies.body import MEBIBYTE
from noctaya_gateway.bodies.conversation import LARGEST_BODY
from noctaya_gateway.bodies.members import BYTE_ORDER_MARK
from noctaya_gateway.exchange.tokens.reports import UNREADABLE

if TYPE_CHECKING:
    from noctaya_gateway.services.service import Service

COMPLETION_PATHS: Final = frozenset(
    version + path for version in (b"/v1", b"") for path in (b"/chat/completions", b"/completions")
)
"""Their streams have usage only on request."""
USAGE_PATHS: Final = COMPLETION_PATHS | {
    *(b"/v1/embeddings", b"/v1/responses", b"/responses", b"/v1/messages"),
    *(b"/api/chat", b"/api/generate", b"/api/embed"),
}
"""Their successful answers should have usage. On other paths of inference it counts where it comes."""

RESTORABLE: Final = frozenset(("vllm", "ollama"))
"""Engines whose streams AskedStream can restore. llama.cpp needs no asking."""

# Engines that are written in Python take these for truth values too.
_TRUE = ("true", "1", "1.0", "t", "yes", "y", "on")
_FALSE = ("none", "false", "0", "0.0", "f", "no", "n", "off")

_NULL = msgspec.Raw(b"null")
_LONGEST_VALUE = 512
"""Bytes of `stream` or `stream_options` that are decoded; lists can take 25 times their size in memory."""


class _Streaming(msgspec.Struct, gc=False):
    stream: msgspec.Raw = _NULL
    stream_options: msgspec.Raw = _NULL
    timings_per_token: msgspec.Raw = _NULL
    return_progress: msgspec.Raw = _NULL
    stop: msgspec.Raw = _NULL


_decode = msgspec.json.Decoder(_Streaming).decode
_decode_options = msgspec.json.Decoder(dict[str, Any] | None).decode


def engine_path(target: bytes) -> bytes:
    """The path of a request as engines read it."""
    return target if target in USAGE_PATHS else unquote_to_bytes(target.partition(b"?")[0])


def engine_to_ask(service: Service, target: bytes) -> str:
    """The service's engine, if a stream on this path is to be asked for its usage; else empty."""
    if target not in COMPLETION_PATHS and engine_path(target) not in COMPLETION_PATHS:
        return ""
    catalogue, mode = service.models.catalogue, service.settings.stream_usage
    engine = "" if catalogue is None else catalogue.engine
    if engine in RESTORABLE:
        return "" if mode == "never" else engine
    return "other" if mode == "always" and engine != "llamacpp" else ""


def asking_for_usage(parts: Sequence[bytes], thorough: bool = True) -> list[bytes] | None:
    """The whole body `parts` with `include_usage`; None if it asks for no stream, has asked for the usage
    itself, or can't be read.

    Unless `thorough`, a small body without the word `true` is not decoded, which misses `"stream": 1`; and
    options without `include_usage` stay, since older releases of vLLM take them as a request for usage.
    The options are appended: of two members with one name, engines take the last.
    """
    if not thorough and len(parts) == 1 and parts[0].find(b"true") < 0:
        return None
    if (found := _stream_request(parts)) is None:
        return None
    options = found[1]
    if not (thorough or "include_usage" in options) or not _is_off(options, "include_usage"):
        return None
    options.pop("continuous_usage_stats", None)  # it had no effect without `include_usage`
    return with_member(parts, b"stream_options", {**options, "include_usage": True})


def asking_for_running_counts(parts: Sequence[bytes], engine: str) -> list[bytes] | None:
    """The whole body `parts` with the option of vLLM or llama.cpp for counts in each chunk; None if it asks
    for no stream, gets such counts already, or can't be read."""
    if (found := _stream_request(parts)) is None:
        return None
    request, options = found
    if engine == "llamacpp":
        # With any of these, some chunks have timings that the client must get.
        others = (request.timings_per_token, request.return_progress, request.stop)
        unset = all(bytes(value) in (b"null", b"false", b"[]") for value in others)
        return with_member(parts, b"timings_per_token", True) if unset else None
    if _is_off(options, "include_usage") or not _is_off(options, "continuous_usage_stats"):
        return None
    return with_member(parts, b"stream_options", {**options, "continuous_usage_stats": True})


def _is_off(options: dict[str, Any], name: str) -> bool:
    return str(options.get(name)).lower() in _FALSE


def with_member(parts: Sequence[bytes], name: bytes, value: object) -> list[bytes]:
    """Append a member to the whole JSON object `parts`."""
    member = b',"%b":%b}' % (name, json.dumps(value).encode())
    *asking, last = parts
    while b"}" not in last:
        last = asking.pop()
    return [*asking, last[: last.rindex(b"}")] + member]


def _stream_request(parts: Sequence[bytes]) -> tuple[_Streaming, dict[str, Any]] | None:
    """The request and its `stream_options` in force; None if it is for no stream or can't be read."""
    if len(parts) > 1 and sum(map(len, parts)) > LARGEST_BODY:
        return None
    try:
        return _decoded_stream_request(b"".join(parts))
    except UNREADABLE:
        return None


def _decoded_stream_request(body: bytes) -> tuple[_Streaming, dict[str, Any]] | None:
    try:
        request = _decode(body)
    except UNREADABLE:
        if len(body) > MEBIBYTE:
            raise
        request = _decode(_standard_json(body))
    if max(len(request.stream), len(request.stream_options)) > _LONGEST_VALUE:
        return None
    if str(msgspec.json.decode(request.stream)).lower() not in _TRUE:
        return None
    options: dict[str, Any] | None = _decode_options(request.stream_options)
    return request, {"include_usage": False} if options is None else options


def _standard_json(body: bytes) -> bytes:
    """A copy without what only Python's engines take: a byte order mark, NaN, half a surrogate pair."""
    for odd, plain in ((b"NaN", b"0"), (b"Infinity", b"0"), (b"\\ud", b"\\u0"), (b"\\uD", b"\\u0")):
        body = body.replace(odd, plain)
    return body.removeprefix(BYTE_ORDER_MARK)
