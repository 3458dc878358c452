"""Which model a request names in its query, or in its body: JSON, compressed JSON or a form.

A JSON body that came in one piece is decoded by msgspec, which skips all but `model`. Every other body is
read by a MemberReader while it arrives.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from typing import Protocol
from urllib.parse import quote, unquote_to_bytes

import msgspec

from noctaya_gateway.bodies.members import TOKEN_LIMIT, MemberReader, NamedModel
from noctaya_gateway.errors import ModelRequired

SYNTAX_LIMIT = 64 * 1024
"""Bytes of a body in which the place of a syntax error is looked for."""
_MODEL_FIELD = b"model="


class _Named(msgspec.Struct, gc=False):
    model: str = ""


_decode = msgspec.json.Decoder(_Named).decode


class Body(Protocol):
    """What is here of a request's body."""

    @property
    def parts(self) -> Sequence[bytes]:
        """Its bytes, as they came."""

    @property
    def whole(self) -> bool:
        """Nothing more is to come."""

    def members(self) -> MemberReader:
        """The reader that has read them."""


def plain_model(data: bytes) -> str:
    """The model of a whole and valid JSON object; empty for any other body, which a MemberReader may read."""
    try:
        name = _decode(data).model
    except (ValueError, RecursionError, msgspec.MsgspecError):
        return ""
    return name if len(name) <= TOKEN_LIMIT else ""


def whole_model(body: Body) -> str:
    """The `plain_model` of a body that came in one piece; else empty."""
    return plain_model(body.parts[0]) if body.whole and len(body.parts) == 1 else ""


def locate_model(body: Body) -> NamedModel | None:
    """The model that the body names so far, and its place.

    Until the body is whole, or its reader `done`, another `model` may follow, which then counts instead.
    """
    return place_model(body, whole_model(body))


def place_model(body: Body, name: str) -> NamedModel | None:
    """Locate the model in a body whose `whole_model` is `name`."""
    if name:
        # The decoder gives no place. It is certain if the text stands once, and no escape can spell it too.
        data, quoted = body.parts[0], b'"%b"' % name.encode()
        start = data.find(quoted)
        if start >= 0 and data.find(quoted, start + 1) < 0 and not _may_be_escaped(name, data):
            return NamedModel(name, start + 1, start + len(quoted) - 1)
    return body.members().model


def _may_be_escaped(name: str, data: bytes) -> bool:
    plain = name.isascii() and name.isprintable() and '"' not in name and "\\" not in name
    return not plain or b"\\u00" in data or ("/" in name and b"\\/" in data)


def find_model(body: Body, names: Callable[[], Iterable[str]]) -> NamedModel | None:
    """Locate the model in a body that must name one; None while that is still to come.

    Raises:
        ModelRequired: there is none; the error lists `names()`.
    """
    if (model := locate_model(body)) is not None:
        return model
    reader = body.members()
    if not (body.whole or reader.done):
        return None
    raise ModelRequired(_fault(body, reader), names())


def _fault(body: Body, reader: MemberReader) -> str:
    if not body.parts:
        return "The request has no body."
    if reader.ended:
        return reader.fault or "The request names no model."
    return syntax_error(body) or reader.fault or "The body ends early, before a `model`."


def body_fault(body: Body) -> str:
    """Why a body that names a model is broken all the same; empty if it is not, or has not all come."""
    if not body.whole:
        return ""
    return syntax_error(body) or ("" if body.members().done else "The body ends early, after its `model`.")


def syntax_error(body: Body) -> str:
    """Where a small body that is neither a form nor compressed breaks JSON's syntax; empty if it doesn't."""
    if sum(map(len, body.parts)) <= SYNTAX_LIMIT and type(body.members()) is MemberReader:
        try:
            json.loads(b"".join(body.parts).decode("utf-8-sig", "replace"))
        except RecursionError:
            pass
        except ValueError as error:
            return f"The body is not valid JSON: {error}."
    return ""


def query_model(target: bytes) -> str:
    """The value of the last parameter `model` in the query of `target`; empty without one."""
    if b"?" not in target:
        return ""
    fields = target.partition(b"?")[2].split(b"&")
    value = next((field for field in reversed(fields) if field.startswith(_MODEL_FIELD)), _MODEL_FIELD)[
        len(_MODEL_FIELD) :
    ]
    return unquote_to_bytes(value.replace(b"+", b" ")).decode("utf-8", "replace")


def with_query_model(target: bytes, name: str) -> bytes:
    """`target` with `name` as the value of each parameter `model`; every other byte stays as it is."""
    path, _, query = target.partition(b"?")
    renamed = _MODEL_FIELD + quote(name, safe="").encode()
    return (
        path
        + b"?"
        + b"&".join(renamed if field.startswith(_MODEL_FIELD) else field for field in query.split(b"&"))
    )
