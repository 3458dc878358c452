"""What a provider gets of a request. Head and body are written anew, so that the provider can't read another
path or another model in them than the gateway does."""

from __future__ import annotations

import re
import secrets
from collections.abc import Callable, Sequence
from typing import Final

import msgspec

from noctaya_gateway.bodies.members import BYTE_ORDER_MARK, FIELD_LIMIT
from noctaya_gateway.bodies.outer_members import read_members
from noctaya_gateway.bodies.renamed_request import PLAIN_LIMIT, inflate
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import BadRequest

_PATHS: Final = frozenset(
    (
        *(b"/chat/completions", b"/completions", b"/embeddings", b"/rerank", b"/moderations"),
        *(b"/responses", b"/responses/compact", b"/responses/input_tokens"),
        *(b"/messages", b"/messages/count_tokens"),
        *(b"/audio/speech", b"/audio/transcriptions", b"/audio/translations"),
        *(b"/images/generations", b"/images/edits", b"/images/variations"),
    )
)
_PASSED_HEADERS: Final = (b"accept", b"anthropic-version", b"anthropic-beta", b"x-noctaya-fallback")

_REFUSED_FIELDS: Final = re.compile(
    r"model|fallback|lora|adapter|provider|preset|plugin|deployment|^route|^engine"
    r"|^api.?(?:base|key|version)|base.?url|^extra.?(?:body|headers|query)|^headers|user.?config",
    re.IGNORECASE,
)
"""Fields with which OpenRouter, LiteLLM or an engine would use other weights, another server or another key.
Servers that are written in Go ignore the case of a name."""
_UNSET: Final = (b"null", b"false", b"[]", b"{}", b'""')

FORM_BOUNDARY: Final = re.compile(rb'multipart/form-data\s*;.*?\bboundary="?([^";]+)', re.IGNORECASE)
_FIELD_HEAD: Final = re.compile(
    rb'^content-disposition: *form-data; *name="?([-\w.\[\]]+)"?(?=[;\r])(?:; *filename="([^"\r\n]*)")?',
    re.IGNORECASE | re.MULTILINE,
)
_FIELD_TYPE: Final = re.compile(rb"^content-type: *([-\w.+]+/[-\w.+]+)", re.IGNORECASE | re.MULTILINE)


def remote_path(request: Request) -> bytes:
    """Return the request's path below a provider's base URL; empty if the request may not go there."""
    path = request.target.partition(b"?")[0].removeprefix(b"/v1")
    return path if path in _PATHS and request.method == b"POST" and not request.upgrade else b""


def remote_request(request: Request, parts: Sequence[bytes], model: str) -> tuple[list[bytes], bytes]:
    """Write the header lines and the body of a request for `model`, from the client's whole body `parts`.

    Raises:
        BadRequest: the body is neither a JSON object nor a form, or has a field that is refused.
        RequestTooLarge: a compressed body is too large when it is plain.
    """
    # `passing` describes the body as it is now: a rename may have inflated it.
    pairs = [line.partition(b":") for line in request.passing]
    headers = {name.lower(): value.strip() for name, _, value in pairs}
    if headers.get(b"content-encoding", b"").lower() not in (b"", b"identity"):
        parts = inflate(parts, PLAIN_LIMIT)
    if boundary := FORM_BOUNDARY.match(headers.get(b"content-type", b"")):
        content_type, body = rewrite_form(b"".join(parts), boundary[1], model, _passes)
    else:
        content_type, body = b"application/json", _document(parts, model)
    passed = ((name.lower(), value.strip()) for name, _, value in pairs)  # a header may come several times
    lines = [b"%b: %b" % (name, value) for name, value in passed if name in _PASSED_HEADERS]
    # Only a plain answer can be searched for the key.
    lines += (b"Content-Type: " + content_type, b"Accept-Encoding: identity", b"User-Agent: noctaya")
    return lines, body


def _document(parts: Sequence[bytes], model: str) -> bytes:
    data = b"".join(parts).removeprefix(BYTE_ORDER_MARK)
    try:
        members = read_members(data)
    except (ValueError, RecursionError, msgspec.MsgspecError) as error:
        raise BadRequest(f"The body is not valid JSON: {error}.") from None
    kept = {name: value for name, value in members.items() if _passes(name, value)}
    return msgspec.json.encode({"model": model, **kept})


def rewrite_form(
    body: bytes, boundary: bytes, model: str, passes: Callable[[str, bytes], bool]
) -> tuple[bytes, bytes]:
    """Write a form anew, with `model` and each other field that `passes`. Return its type and its bytes."""
    *fields, end = (b"\r\n" + body).split(b"\r\n--" + boundary, FIELD_LIMIT + 1)
    if not (fields and end.startswith(b"--")):
        raise BadRequest(f"The form ends early, or has more than {FIELD_LIMIT:,} fields.")
    own = secrets.token_hex(16).encode()
    start = b"--" + own + b'\r\nContent-Disposition: form-data; name="%b"'
    written = [start % b"model", b"\r\n\r\n", model.encode(), b"\r\n"]
    for field in fields[1:]:
        head, _, value = field.partition(b"\r\n\r\n")
        if (found := _FIELD_HEAD.search(head + b"\r")) is None:
            raise BadRequest("A field of the form has no plain name.")
        if found[1] != b"model" and passes(found[1].decode(), value):
            written.append(start % found[1])
            if found[2] is not None:
                written.append(b'; filename="%b"' % found[2].replace(b"\\", b"_"))
            if media := _FIELD_TYPE.search(head):
                written.append(b"\r\nContent-Type: " + media[1])
            written += (b"\r\n\r\n", value, b"\r\n")
    return b"multipart/form-data; boundary=" + own, b"".join([*written, b"--%b--\r\n" % own])


def _passes(name: str, value: bytes | msgspec.Raw) -> bool:
    """Tell whether a field of the client goes to the provider. Raises BadRequest if it is refused."""
    # A job in the background could never be fetched, and its tokens never counted.
    if not (_REFUSED_FIELDS.search(name) or name == "background"):
        return True
    if name == "model" or bytes(value) in _UNSET:
        return False
    raise BadRequest(f"A remote model does not take the field {name[:80]!r}. Send the request without it.")
